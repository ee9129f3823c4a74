// The traffic of a topic on one node, for metrics. Partitions hold the counters of their topic from the moment they are
// opened, so that a request costs a few atomic additions and never looks anything up.
package import Synchronization

/// What this node has written and read of a topic since it started. Totals only grow.
package final class TopicCounters: Sendable {
    /// Records that this node, as leader, has written to the logs of the topic's partitions.
    package let producedRecords = Atomic<UInt64>(0)
    /// Bytes of the produced batches.
    package let producedBytes = Atomic<UInt64>(0)
    /// Records that this node has read for consumers.
    package let consumedRecords = Atomic<UInt64>(0)
    /// Bytes of the consumed batches.
    package let consumedBytes = Atomic<UInt64>(0)
    /// The number of partitions with waiting consumers.
    let awaitedPartitions = Atomic<Int>(0)

    /// Creates counters at zero.
    package init() {}

    func countProduced(records: UInt32, bytes: Int) {
        producedRecords.add(UInt64(records), ordering: .relaxed)
        producedBytes.add(UInt64(bytes), ordering: .relaxed)
    }

    func countConsumed(records: UInt64, bytes: Int) {
        consumedRecords.add(records, ordering: .relaxed)
        consumedBytes.add(UInt64(bytes), ordering: .relaxed)
    }
}
