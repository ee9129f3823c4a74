// The age of the segment that takes a partition's new records. Retention closes it when it is old, and compaction
// spares it while it is young, as Kafka does. It reads no clock and no file.

/// What one replica knows of its active segment. Times are milliseconds since 1970.
struct ActiveSegment {
    /// Copied records bring old timestamps. So `segment.ms` frees a segment for cleaning only after this node has seen
    /// it for that long too, or for a day. A longer wait might never end on a node that restarts now and then.
    static let seenMillisecondsMax: UInt64 = 24 * 3600 * 1000

    let firstOffset: UInt64
    /// When this node first saw records in it.
    let seen: Int64
    /// The time of its first batch; nil until that was read.
    var firstTime: Int64?

    /// Whether its first batch is older than a limit; nil is no limit.
    func isOlder(than milliseconds: UInt64?, at time: Int64) -> Bool {
        RetentionPolicy(milliseconds: milliseconds, bytes: nil).isExpired(min(firstTime ?? seen, seen), at: time)
    }

    /// Whether cleaning must leave its records alone, so that a consumer who is a little behind sees every change.
    func isSpared(by settings: TopicSettings, at time: Int64) -> Bool {
        if isOlder(than: settings[.maxCompactionLagMilliseconds], at: time) { return false }
        guard let limit = settings.segmentMilliseconds, isOlder(than: limit, at: time) else { return true }
        return time - seen < Int64(min(limit, Self.seenMillisecondsMax))
    }
}
