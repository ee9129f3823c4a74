// Says where the log has the last batch of each producer that has left the producer table, and what is known if the log
// has lost it. The index may name a range for a producer that never wrote. It must never miss an evicted producer.
import Base
import Records

/// A sparse index from producer ids to offsets.
struct EvictedProducers: Equatable, Sendable {
    /// What is known of an evicted producer's last batch.
    struct Trace: Hashable, Sendable {
        /// The batch lies within these.
        let offsets: Range<UInt64>
        /// The batch's epoch and first sequence number are at most these, compared in this order.
        let epoch: Int16
        let sequence: UInt32
        /// No batch of the producer with sequence 0 has a later base timestamp.
        let startTime: Int64
        /// Whether the offsets, the epoch and the sequence number are those of the batch itself.
        let isExact: Bool

        fileprivate func joined(with other: Trace) -> Trace {
            let start = min(offsets.lowerBound, other.offsets.lowerBound)
            let end = max(offsets.upperBound, other.offsets.upperBound)
            let later = (epoch, sequence) < (other.epoch, other.sequence) ? other : self
            return Trace(
                offsets: start..<end, epoch: later.epoch, sequence: later.sequence,
                startTime: max(startTime, other.startTime), isExact: false)
        }

        /// Judges a batch without the log. One that may have been written before is never written.
        /// - Parameter time: the batch's base timestamp.
        func verdict(for producer: RecordBatch.Producer, count: UInt32, time: Int64) -> ProducerVerdict {
            let isLater = (producer.epoch, UInt32(bitPattern: producer.baseSequence)) > (epoch, sequence)
            if isExact {
                let last = ProducerHistory.Batch(
                    firstSequence: sequence, count: UInt32(clamping: offsets.count), baseOffset: offsets.lowerBound)
                let history = ProducerHistory(epoch: epoch, batches: [last])
                if !history.mayLack(producer) { return history.verdict(for: producer, count: count) }
            } else if isLater || producer.baseSequence == 0 && max(time, 0) - retryTimeMax > startTime {
                // A joined run may also cover producers that never wrote here, whose first batch must pass.
                return .write
            }
            return .forgotten(producer)
        }
    }

    /// The trace holds for every evicted producer among `ids`.
    private struct Run: Equatable, Sendable {
        let ids: ClosedRange<Int64>
        /// Has the ``bit(of:)`` of each of those producers, so that a joined run covers few that never wrote.
        let filter: UInt64
        let trace: Trace

        static func bit(of id: Int64) -> UInt64 { 1 << UInt64(id & 63) }

        func holds(_ id: Int64) -> Bool { ids.contains(id) && filter & Self.bit(of: id) != 0 }

        func limited(to ids: ClosedRange<Int64>) -> Run { Run(ids: ids, filter: filter, trace: trace) }

        func joined(with next: Run) -> Run {
            let ids = self.ids.lowerBound...next.ids.upperBound
            return Run(ids: ids, filter: filter | next.filter, trace: trace.joined(with: next.trace))
        }
    }

    /// The most runs, of 64 bytes each. A full index joins neighbours. That makes later searches longer, and a batch
    /// that the log can no longer judge may be refused.
    static let runsMax: Int = 8192

    /// Milliseconds by which a retry may be newer than its first copy: KafkaJS stamps each attempt anew. Kafka itself
    /// recognizes a retry for as long (`producer.id.expiration.ms`).
    static let retryTimeMax: Int64 = 86_400_000

    /// Ascending by id, without overlaps.
    private var runs: [Run] = []

    init() {}

    var memoryBytes: Int { runs.capacity * MemoryLayout<Run>.stride }

    /// The producer's last batch before its eviction; nil if it was never evicted.
    func trace(of id: Int64) -> Trace? {
        let place = runs.partitioningIndex { $0.ids.upperBound >= id }
        return place < runs.count && runs[place].holds(id) ? runs[place].trace : nil
    }

    mutating func insert(_ id: Int64, _ history: ProducerHistory, startTime: Int64) {
        // A run may split into three.
        if runs.count + 2 > Self.runsMax { joinNeighbours() }
        let place = runs.partitioningIndex { $0.ids.upperBound >= id }
        let last = history.newest
        let offsets = last.baseOffset..<last.baseOffset + UInt64(last.count)
        let own = Run(
            ids: id...id, filter: Run.bit(of: id),
            trace: Trace(
                offsets: offsets, epoch: history.epoch, sequence: last.firstSequence,
                startTime: max(startTime, trace(of: id)?.startTime ?? .min), isExact: true))
        guard place < runs.count, runs[place].ids.contains(id) else { return runs.insert(own, at: place) }
        let old = runs[place]
        var parts = [own]
        if old.ids.lowerBound < id { parts.insert(old.limited(to: old.ids.lowerBound...id - 1), at: 0) }
        if id < old.ids.upperBound { parts.append(old.limited(to: id + 1...old.ids.upperBound)) }
        runs.replaceSubrange(place...place, with: parts)
    }

    /// Joins the pairs that together span the fewest offsets. That frees at least an eighth of the runs.
    private mutating func joinNeighbours() {
        let widths = zip(runs, runs.dropFirst()).map { $0.joined(with: $1).trace.offsets.count }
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
            writer.write(run.trace.offsets.lowerBound)
            writer.write(run.trace.offsets.upperBound)
            writer.write(run.trace.epoch)
            writer.write(run.trace.sequence)
            writer.write(run.trace.startTime)
            writer.write(UInt8(run.trace.isExact ? 1 : 0))
            writer.write(run.filter)
        }
    }

    /// Decodes an index whose offsets are all before `endOffset`.
    init?(_ reader: inout ByteReader, below endOffset: UInt64) {
        guard let count = reader.read(UInt32.self), count <= Self.runsMax else { return nil }
        for _ in 0..<count {
            guard let first = reader.read(Int64.self), let last = reader.read(Int64.self),
                let start = reader.read(UInt64.self), let end = reader.read(UInt64.self),
                let epoch = reader.read(Int16.self), let sequence = reader.read(UInt32.self),
                let time = reader.read(Int64.self), let exact = reader.read(UInt8.self), exact <= 1,
                let filter = reader.read(UInt64.self),
                first > runs.last?.ids.upperBound ?? -1, first <= last, start < end, end <= endOffset
            else { return nil }
            let trace = Trace(
                offsets: start..<end, epoch: epoch, sequence: sequence, startTime: time, isExact: exact == 1)
            runs.append(Run(ids: first...last, filter: filter, trace: trace))
        }
    }
}
