// Says where the log has the last batch of each producer that has left the producer table. The index may name a range
// for a producer that never wrote. It must never miss an evicted producer.
import Base

/// A sparse index from producer ids to offsets.
struct EvictedProducers: Equatable, Sendable {
    /// Every evicted producer among `ids` has its last batch within `offsets`.
    private struct Run: Equatable, Sendable {
        let ids: ClosedRange<Int64>
        let offsets: Range<UInt64>

        func joined(with next: Run) -> Run {
            let start = min(offsets.lowerBound, next.offsets.lowerBound)
            let end = max(offsets.upperBound, next.offsets.upperBound)
            return Run(ids: ids.lowerBound...next.ids.upperBound, offsets: start..<end)
        }
    }

    /// The most runs, of 32 bytes each. A full index joins neighbours, which only makes later searches longer.
    static let runsMax: Int = 8192

    /// Ascending by id, without overlaps.
    private var runs: [Run] = []

    init() {}

    var isEmpty: Bool { runs.isEmpty }
    var memoryBytes: Int { runs.capacity * MemoryLayout<Run>.stride }

    /// The offsets that hold the producer's last batch before its eviction; nil if it was never evicted.
    func offsets(of id: Int64) -> Range<UInt64>? {
        let place = runs.partitioningIndex { $0.ids.upperBound >= id }
        return place < runs.count && runs[place].ids.contains(id) ? runs[place].offsets : nil
    }

    mutating func insert(_ id: Int64, lastBatch: Range<UInt64>) {
        // A run may split into three.
        if runs.count + 2 > Self.runsMax { joinNeighbours() }
        let place = runs.partitioningIndex { $0.ids.upperBound >= id }
        let own = Run(ids: id...id, offsets: lastBatch)
        guard place < runs.count, runs[place].ids.contains(id) else { return runs.insert(own, at: place) }
        let old = runs[place]
        var parts = [own]
        if old.ids.lowerBound < id { parts.insert(Run(ids: old.ids.lowerBound...id - 1, offsets: old.offsets), at: 0) }
        if id < old.ids.upperBound { parts.append(Run(ids: id + 1...old.ids.upperBound, offsets: old.offsets)) }
        runs.replaceSubrange(place...place, with: parts)
    }

    /// Joins the pairs that together span the fewest offsets. That frees at least an eighth of the runs.
    private mutating func joinNeighbours() {
        let widths = zip(runs, runs.dropFirst()).map { $0.joined(with: $1).offsets.count }
        let widest = widths.sorted()[widths.count / 4]
        var joined: [Run] = []
        var place = 0
        while place < runs.count {
            let joins = place < widths.count && widths[place] <= widest
            joined.append(joins ? runs[place].joined(with: runs[place + 1]) : runs[place])
            place += joins ? 2 : 1
        }
        runs = joined
    }

    // MARK: Encoding

    /// See Docs/Formats/producers.md.
    func write(to writer: inout ByteWriter) {
        writer.write(UInt32(runs.count))
        for run in runs {
            writer.write(run.ids.lowerBound)
            writer.write(run.ids.upperBound)
            writer.write(run.offsets.lowerBound)
            writer.write(run.offsets.upperBound)
        }
    }

    /// Decodes an index whose offsets are all before `endOffset`.
    init?(_ reader: inout ByteReader, below endOffset: UInt64) {
        guard let count = reader.read(UInt32.self), count <= Self.runsMax else { return nil }
        for _ in 0..<count {
            guard let first = reader.read(Int64.self), let last = reader.read(Int64.self),
                let start = reader.read(UInt64.self), let end = reader.read(UInt64.self),
                first > runs.last?.ids.upperBound ?? -1, first <= last, start < end, end <= endOffset
            else { return nil }
            runs.append(Run(ids: first...last, offsets: start..<end))
        }
    }
}
