// A line in the log of a consumer group's member. LoadGen writes these logs, and the tests judge them.

/// Something that a member of a consumer group did or saw. Times are nanoseconds of one clock.
public struct GroupEvent: Hashable, Sendable {
    /// The kinds of events that a member logs.
    public enum Kind: Hashable, Sendable {
        /// The member believes that it owns these partitions. It logs this periodically.
        case owns([UInt32])
        /// The member received a record to process.
        case reads(partition: UInt32, offset: UInt64)
        /// The group acknowledged the commit of this offset; `since` is when the commit was sent.
        case committed(partition: UInt32, offset: UInt64, since: UInt64)
    }

    /// When the event happened, in nanoseconds.
    public var time: UInt64
    /// What the member did or saw.
    public var kind: Kind

    /// Creates an event at `time`, in nanoseconds.
    public init(time: UInt64, kind: Kind) {
        self.time = time
        self.kind = kind
    }

    /// One line of a member's log.
    public var line: String {
        switch kind {
        case .owns(let partitions): "owns \(time) " + partitions.map(String.init).joined(separator: ",")
        case .reads(let partition, let offset): "reads \(time) \(partition) \(offset)"
        case .committed(let partition, let offset, let since): "committed \(time) \(partition) \(offset) \(since)"
        }
    }
}
