// Which records of a partition are too old or too many: a pure function of the log's segments, the topic's settings and
// the time. Only whole segments go, the oldest first, and what is not committed always stays.
import SegmentedLog

/// A topic's bounds on what its partitions keep.
struct RetentionPolicy: Hashable, Sendable {
    /// A segment is removed when its newest record is older than this; nil: no limit.
    var milliseconds: UInt64?
    /// A closed segment is removed when the later segments hold at least this many bytes; nil: no limit.
    var bytes: UInt64?
    /// No record is older than this time, in milliseconds since 1970.
    private var restoreTime: Int64 = 0

    init(milliseconds: UInt64?, bytes: UInt64?) {
        self.milliseconds = milliseconds
        self.bytes = bytes
    }

    init(_ settings: TopicSettings) {
        self.init(milliseconds: settings.retentionMilliseconds, bytes: settings.retentionBytes)
        restoreTime = settings.restoreTime
    }

    /// Finds the first offset that stays.
    /// - Parameters:
    ///   - segments: of the whole log, ascending.
    ///   - time: now, in milliseconds since 1970.
    ///   - newestTime: returns a segment's highest timestamp; with nil, the segment does not expire. Called for as few
    ///     segments as possible.
    /// - Returns: nil if nothing is removed.
    func firstOffsetKept(
        of segments: [SegmentedLog.Extent], highWatermark: UInt64, time: Int64,
        newestTime: (SegmentedLog.Extent) -> Int64?
    ) -> UInt64? {
        var first: UInt64?
        var bytesBehind = segments.reduce(0) { $0 &+ $1.byteCount }
        for segment in segments {
            bytesBehind &-= segment.byteCount
            guard segment.holdsRecords else { continue }
            guard segment.endOffset <= highWatermark else { break }
            let isTooMuch = bytes.map { !segment.isActive && bytesBehind >= $0 } ?? false
            guard isTooMuch || milliseconds != nil && isExpired(newestTime(segment), at: time) else { break }
            first = segment.endOffset
        }
        return first
    }

    /// Whether a batch of this time is too old. One from the future is not, nor one without a time (-1).
    func isExpired(_ batchTime: Int64?, at time: Int64) -> Bool {
        guard let milliseconds, let batchTime, batchTime >= 0 else { return false }
        let start = max(batchTime, restoreTime)
        return time > start && UInt64(time - start) > milliseconds
    }
}
