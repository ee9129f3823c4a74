// The host's metrics. Totals only grow; most gauges are refreshed with each node heartbeat.
package import Raft
package import Synchronization

/// The counters and gauges of a host. Any thread may read them.
package final class HostCounters: Sendable {
    /// The number of elections in which this node was a candidate, over all groups.
    package let candidacies = Atomic<UInt64>(0)
    /// The number of elections that this node won, over all groups.
    package let leaderships = Atomic<UInt64>(0)
    /// Turns that began at least two ticks after a tick was due.
    package let pauses = Atomic<UInt64>(0)
    /// Times that the log's disk was stuck.
    package let storageStalls = Atomic<UInt64>(0)
    /// The current loss time: the configured value, or more on a slow network.
    package let lossMilliseconds = Atomic<UInt64>(0)
    /// 1 while the store's background work makes no progress although writers wait for it.
    package let maintenanceStalled = Atomic<UInt64>(0)
    /// True while the controller's leader has been missing for longer than an election takes.
    package let lacksController: Atomic<Bool> = Atomic(false)
    /// True while a write of a log has been under way for seconds.
    package let isStorageStuck: Atomic<Bool> = Atomic(false)
    /// True while the leader of the keys receives no messages from this node, although its own messages arrive here.
    package let isUnheard: Atomic<Bool> = Atomic(false)
    /// True while the leader of the keys, this node or another, has been unable to commit for seconds.
    package let areCommitsStalled: Atomic<Bool> = Atomic(false)
    /// The longest time for which a replica with a store has known of a committed entry without applying it.
    package let applyLagMilliseconds: Atomic<UInt64> = Atomic(0)
    /// The largest proven difference between this node's Unix time and that of a live peer.
    package let clockSkewMilliseconds: Atomic<UInt64> = Atomic(0)
    /// The bytes that the scrub has read, and how often it has read all replicas.
    package let scrubbedBytes: Atomic<UInt64> = Atomic(0)
    package let scrubPasses: Atomic<UInt64> = Atomic(0)
    /// Whether this node is in contact with a majority of the cluster's voters, itself included.
    package let hearsMajority: Atomic<Bool> = Atomic(true)
    /// The number of commands that this node, as leader, acknowledged as committed.
    package let committedCommands = Atomic<UInt64>(0)
    /// The number of reads submitted for confirmation by quorum or lease.
    package let reads = Atomic<UInt64>(0)
    /// The number of reads that the leader's lease confirmed.
    package let leaseReads = Atomic<UInt64>(0)
    /// Bytes of messages handed to the transport since the start, by the peer's name.
    package let peerBytes = Mutex<[String: UInt64]>([:])
    /// Time for which proposals were throttled because the store is behind.
    package let throttledNanoseconds = Atomic<UInt64>(0)
    /// Bytes of unanswered proposals, including a fixed overhead for each.
    package let clientBytes = Atomic<UInt64>(0)
    /// Requests that wait: for a leader, for a quorum, for the store.
    package let waitingRequests = Atomic<UInt64>(0)
    /// Bytes of entries that were sent to followers and not acknowledged.
    package let bytesInFlight = Atomic<UInt64>(0)
    /// The number of groups that receive ticks.
    package let groupsAwake = Atomic<UInt64>(0)
    /// The number of partitions led here that have a missing or lagging replica.
    package let underReplicatedPartitions = Atomic<UInt64>(0)
    /// Replication lag and snapshot progress, refreshed once a second.
    package let progress = Mutex(ReplicationProgress())
    /// Appends that were allowed to wait for later ones, because no commit needed them.
    package let spareAppends: Atomic<UInt64> = Atomic(0)
    /// Kafka's Fetches that have rested because processors were short.
    package let fetchRests: Atomic<UInt64> = Atomic(0)
    /// The members with which this node has no contact.
    package let silentMembers: Mutex<[NodeID]> = Mutex([])

    /// Creates counters at zero.
    package init() {}

    static func add(_ amount: UInt64 = 1, to counter: borrowing Atomic<UInt64>) {
        counter.add(amount, ordering: .relaxed)
    }
}
