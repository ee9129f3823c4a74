// Decides when a compacted partition gets its next round of cleaning. The leader asks it at each check of retention. It
// reads no clock and no file. It must never plan a round that takes a record younger than `min.compaction.lag.ms`, or a
// tombstone that a consumer may still need.

/// What one partition's leader remembers between its checks.
struct RoundPlanner {
    /// Calls its second argument with the newest time and the end of each batch in a range, until that returns false.
    typealias Visit = (Range<UInt64>, (_ newest: Int64, _ end: UInt64) -> Bool) -> Void

    /// The state of a partition at one check.
    struct Input {
        let manifest: BaseManifest
        /// The committed offsets that are not cleaned.
        let dirty: Range<UInt64>
        /// The bytes that the log still has of cleaned records.
        let leftoverBytes: UInt64
        let isDiskTight: Bool
        /// Milliseconds since 1970.
        let time: Int64
        /// The records from this offset on are the newest, and stay unless the disk is tight; nil if there are none.
        var spared: UInt64?
    }

    /// A round that frees fewer bytes is a small round.
    static let smallRoundBytes: UInt64 = 1 << 20
    /// The least time between the last round and a small round, because each round costs several syncs.
    static let smallRoundMilliseconds: Int64 = 15_000
    /// A replica has `delete.retention.ms` to finish a round, and at least this long. A late replica refuses reads of
    /// the round's offsets as unavailable until it has finished.
    static let roundMillisecondsMin: UInt64 = 300_000

    /// The end at the last check. Later records stay, so that a consumer who keeps up sees every one.
    private var lastEnd: UInt64 = 0
    /// The records before this offset are older than `ripeLag`, the `min.compaction.lag.ms` of the last check.
    private var ripeEnd: UInt64 = 0
    private var ripeLag: UInt64 = 0
    /// An end offset, and the time at which it was seen. It gives an age to records without a usable timestamp.
    private var seen: (end: UInt64, time: Int64)?
    /// The first offset that is not cleaned, and the time from which it ages.
    private var oldest: (offset: UInt64, time: Int64)?
    private var lastRoundBytes: UInt64 = 0

    /// Notes the end of a partition whose round is not planned here and now.
    mutating func skip(end: UInt64) { lastEnd = end }

    /// Returns the next round if one is due. The replica must have finished all earlier ones.
    /// - Parameter bytes: the log's size from the first dirty offset to a later one.
    mutating func plan(
        _ input: Input, _ settings: TopicSettings, bytes: (UInt64) -> UInt64, visit: Visit
    ) -> CleaningRound? {
        let (finished, first) = (input.manifest.finished, input.dirty.lowerBound)
        let settled = min(exchange(&lastEnd, with: input.dirty.upperBound), input.dirty.upperBound)
        let limit = input.isDiskTight ? settled : min(settled, input.spared ?? .max)
        let end = ripeEnd(
            of: first..<max(first, limit), input, lag: settings[.minCompactionLagMilliseconds] ?? 0, visit)
        let retention = settings[.deleteRetentionMilliseconds] ?? TopicSettings.deleteRetentionMillisecondsDefault
        // Kafka never removes a partition's last record. Faust waits for it, and kafka-go loops without it.
        let mayGo = input.dirty.upperBound - min(input.dirty.upperBound, 1)
        // After a restore, consumers get their time to reach a tombstone once more.
        let isHeld = settings.restoreTime > 0 && input.time < Self.time(settings.restoreTime, plus: retention)
        let expired = isHeld ? 0 : Self.tombstonesEnd(input, retention: retention)
        let tombstonesEnd = max(min(expired, mayGo), finished.tombstonesEnd)
        let dirtyBytes = end > first ? bytes(end) : 0
        let isCleaningDue =
            end > first && (isWorthwhile(dirtyBytes, end: end, input, settings) || isOverdue(input, settings, visit))
        guard isCleaningDue || tombstonesEnd > max(input.manifest.firstTombstone, finished.tombstonesEnd) else {
            return nil
        }
        if isCleaningDue { lastRoundBytes = dirtyBytes }
        // A round for tombstones alone reads only the files that have some.
        let goal = CleaningRound.Goal(end: isCleaningDue ? end : finished.end, tombstonesEnd: tombstonesEnd)
        let lateTime = Self.time(input.time, plus: max(retention, Self.roundMillisecondsMin))
        return CleaningRound(goal, time: input.time, lateTime: min(lateTime, .max - 1))
    }

    /// A replica may serve a deleted value for `retention` after a round was proposed, and a consumer then has that
    /// long again to reach the tombstone. The leader's own delay counts even if it is longer.
    private static func tombstonesEnd(_ input: Input, retention: UInt64) -> UInt64 {
        input.manifest.marks.last { mark in
            time(max(time(mark.roundTime, plus: retention), mark.finishTime), plus: retention) <= input.time
        }?.end ?? 0
    }

    private func isWorthwhile(_ bytes: UInt64, end: UInt64, _ input: Input, _ settings: TopicSettings) -> Bool {
        // A round to the very end also frees the segments that earlier rounds had to leave, here and on the followers.
        let freed = bytes + (end == input.dirty.upperBound ? max(input.leftoverBytes, lastRoundBytes) : 0)
        if freed < Self.smallRoundBytes {
            guard
                input.time &- input.manifest.round.time >= Self.smallRoundMilliseconds
                    || input.time < input.manifest.round.time
            else { return false }
        } else if input.isDiskTight, bytes >= Self.smallRoundBytes {
            return true
        }
        let ratio = settings[.minCleanableDirtyRatio].map(Double.init(bitPattern:)) ?? 0.5
        return Double(freed) >= ratio * Double(freed + input.manifest.byteCount)
    }

    private mutating func isOverdue(_ input: Input, _ settings: TopicSettings, _ visit: Visit) -> Bool {
        guard let lag = settings[.maxCompactionLagMilliseconds], lag < TopicSettings.unlimited else { return false }
        var time = oldest?.time ?? input.time
        if oldest?.offset != input.dirty.lowerBound {
            time = input.time
            visit(input.dirty) { newest, _ in
                if newest >= 0 { time = min(newest, time) }
                return false
            }
            oldest = (input.dirty.lowerBound, time)
        }
        return Self.time(time, plus: lag) <= input.time
    }

    /// The end of the batches at the start of a range that are all older than `lag`.
    private mutating func ripeEnd(of offsets: Range<UInt64>, _ input: Input, lag: UInt64, _ visit: Visit) -> UInt64 {
        guard lag > 0 else { return offsets.upperBound }
        var ripe = lag > ripeLag ? offsets.lowerBound : max(ripeEnd, offsets.lowerBound)
        let seen = seen.flatMap { $0.end > ripe ? $0 : nil } ?? (end: input.dirty.upperBound, time: input.time)
        visit(min(ripe, offsets.upperBound)..<offsets.upperBound) { newest, end in
            let hasTime = SegmentAges.counts(newest, arrival: input.time)
            guard hasTime || end <= seen.end, Self.time(hasTime ? newest : seen.time, plus: lag) <= input.time else {
                return false
            }
            ripe = end
            return true
        }
        (self.seen, ripeEnd, ripeLag) = (seen, ripe, lag)
        return min(ripe, offsets.upperBound)
    }

    private static func time(_ time: Int64, plus milliseconds: UInt64) -> Int64 {
        let (sum, overflows) = time.addingReportingOverflow(Int64(clamping: milliseconds))
        return overflows ? .max : sum
    }
}
