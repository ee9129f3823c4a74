// Lets a search by time skip the parts of a log that hold only older records. Timestamps come in any order, so the
// search can't bisect. The index is in memory, and searches build it from the start of the log as far as they get.
import Records

/// The newest timestamp of each span of a log, without gaps from the log's start to ``endOffset``.
struct TimeIndex {
    /// The size at which a span is full.
    static let spanBytes = 4 * 1024 * 1024
    /// The bytes that one step of a search adds to the index.
    static let bytesPerStep = 32 * 1024 * 1024

    private struct Span {
        var offsets: Range<UInt64>
        var newest: Int64
        var bytes: Int
    }

    /// The version of the partition's base. Cleaning may remove a span's newest record.
    let version: UInt64
    private var spans: [Span] = []
    /// The first offset that the index does not cover.
    private(set) var endOffset: UInt64 = 0

    init(version: UInt64 = 0) { self.version = version }

    /// Forgets the records before the log's start.
    mutating func discard(before start: UInt64) {
        spans.removeFirst(spans.prefix { $0.offsets.upperBound <= start }.count)
        endOffset = max(endOffset, start)
    }

    /// Adds the next batch, which ends at `end`. Ignores a batch that another search has added.
    mutating func append(newest: Int64, bytes: Int, end: UInt64) {
        guard end > endOffset else { return }
        assert(spans.last?.offsets.upperBound ?? endOffset == endOffset, "the spans have no gaps")
        var span = Span(offsets: endOffset..<end, newest: newest, bytes: bytes)
        if let last = spans.last, last.bytes < Self.spanBytes {
            spans.removeLast()
            span = Span(
                offsets: last.offsets.lowerBound..<end, newest: max(last.newest, newest), bytes: last.bytes + bytes)
        }
        spans.append(span)
        endOffset = end
    }

    /// The newest time of the spans that lie wholly in a range. The oldest span is left out, because its first batch
    /// may begin with removed records.
    func newest(in offsets: Range<UInt64>) -> Int64? {
        spans.dropFirst().lazy.filter { $0.offsets.clamped(to: offsets) == $0.offsets }.map(\.newest).max()
    }

    /// The first indexed offset from `offset` on whose span has a record at `time` or later.
    func firstCandidate(from offset: UInt64, at time: Int64) -> UInt64? {
        spans.first { $0.offsets.upperBound > offset && $0.newest >= time }.map { max($0.offsets.lowerBound, offset) }
    }
}
