// How a member of a consumer group behaves.

/// Options of a ``Consumer``.
public struct ConsumerOptions: Hashable, Sendable {
    /// How long this consumer may be silent before its partitions go to others.
    public var sessionTimeout: Duration = .seconds(10)
    /// The time to finish the current record of a revoked partition. A slower consumer loses all its partitions.
    public var rebalanceTimeout: Duration = .seconds(60)
    /// How often the offsets of processed records are committed; nil: only by ``Consumer/commit()`` or a transaction.
    public var commitInterval: Duration? = .seconds(5)
    /// Where to begin reading a partition that has no committed offset.
    ///
    /// `latest` applies when the group begins to read a topic. These ends are committed at once, also without a
    /// ``commitInterval``. Partitions and topics that are created later are read from their first record.
    public var start: ConsumeStart = .earliest
    /// The name of a static member. Two processes must never use the same name.
    ///
    /// A static member that restarts within `sessionTimeout` gets its partitions back, without a rebalance.
    public var instanceID: String?
    /// This consumer's name in descriptions of the group.
    public var clientID = ""
    /// The partition assignor, `uniform` or `range`; nil lets the group choose.
    public var assignor: String?
    /// The most records that wait for delivery per partition. Each partition's read buffers about 1 MiB more.
    public var recordsPerPartitionMax = 1_000
    /// Whether followers may serve reads; see ``ReadOptions/allowsFollowers``.
    public var allowsFollowers = false
    /// Whether the records of open and of aborted transactions are read too.
    public var readsUncommitted: Bool = false

    /// The defaults, which suit most consumers.
    public init() {}
}
