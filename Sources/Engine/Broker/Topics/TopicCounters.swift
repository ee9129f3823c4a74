// The traffic of a topic on one node, for metrics. Partitions hold the counters of their topic from the moment they are
// opened, so that a request costs a few atomic additions and never looks anything up.
public import Synchronization

/// What this node has written and read of a topic since it started. Totals only grow.
public final class TopicCounters: Sendable {
    /// Records that this node, as leader, has written to the logs of the topic's partitions.
    public let producedRecords = Atomic<UInt64>(0)
    /// Bytes of the produced batches.
    public let producedBytes = Atomic<UInt64>(0)
    /// Records that this node has read for consumers.
    public let consumedRecords = Atomic<UInt64>(0)
    /// Bytes of the consumed batches.
    public let consumedBytes = Atomic<UInt64>(0)
    /// The number of partitions with waiting consumers.
    let awaitedPartitions = Atomic<Int>(0)

    /// Creates counters at zero.
    public init() {}

    func countProduced(records: UInt32, bytes: Int) {
        producedRecords.add(UInt64(records), ordering: .relaxed)
        producedBytes.add(UInt64(bytes), ordering: .relaxed)
    }

    func countConsumed(records: UInt64, bytes: Int) {
        consumedRecords.add(records, ordering: .relaxed)
        consumedBytes.add(UInt64(bytes), ordering: .relaxed)
    }
}
