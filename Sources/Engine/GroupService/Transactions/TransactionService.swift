// Transactions as front ends see them. Completions run on an engine thread or inside the call: they must not block.
package import Cluster
package import ConsumerGroups

/// A partition, with its topic given by name.
package struct NamedPartition: Hashable, Sendable {
    package let topic: String
    package let partition: UInt32

    package init(topic: String, partition: UInt32) { (self.topic, self.partition) = (topic, partition) }
}

/// Tells which transaction a request to end one means. A delayed request must never end the producer's next one.
package struct TransactionProof: Hashable, Sendable {
    /// The number that the sender got when it last added a participant.
    let number: UInt64?
    /// When the sender connected, in nanoseconds of the node's monotonic clock. It vouches for older transactions.
    let connectedAt: UInt64?

    package init(number: UInt64?, connectedAt: UInt64? = nil) {
        (self.number, self.connectedAt) = (number, connectedAt)
    }
}

/// A transactional id for an administrator.
package struct TransactionDescription: Hashable, Sendable {
    package let producer: TransactionalProducer
    package let state: TransactionState
    package let timeoutMs: Int32
    /// The time since the transaction was opened; nil unless it is open, committing or aborting.
    package let ageMs: UInt64?
    /// Sorted; empty in a listing. A group's coordinator is a partition of the internal topic.
    package let partitions: [NamedPartition]
}

/// The transactional ids of the coordinators that one node leads.
package struct TransactionListing: Hashable, Sendable {
    /// Sorted by id.
    package let transactions: [TransactionDescription]
    /// The coordinators that this listing covers. Ask other nodes for the rest.
    package let coordinators: [UInt32]
    /// 0 if the cluster has no coordinators yet.
    package let coordinatorCount: UInt32
}

/// A group's offsets, and the partitions for which an unfinished transaction holds a newer one.
package struct StableOffsets: Hashable, Sendable {
    package let offsets: [CommittedOffset]
    package let unstable: [NamedPartition]

    package init(offsets: [CommittedOffset], unstable: [NamedPartition]) {
        (self.offsets, self.unstable) = (offsets, unstable)
    }
}

/// The transactions of the coordinators that one node leads.
package struct TransactionStatistics: Hashable, Sendable {
    package var idCount: Int = 0
    /// Transactions that are open, committing or aborting.
    package var openCount: Int = 0
    /// The age of the oldest of them; 0 without one.
    package var oldestAgeMs: UInt64 = 0
    /// The transactions that this node has decided since it started. A timeout is not counted as an abort.
    package var commitCount: UInt64 = 0
    package var abortCount: UInt64 = 0
    package var timeoutCount: UInt64 = 0

    package init() {}

    mutating func add(_ other: TransactionStatistics) {
        (idCount, openCount) = (idCount + other.idCount, openCount + other.openCount)
        oldestAgeMs = max(oldestAgeMs, other.oldestAgeMs)
        (commitCount, abortCount) = (commitCount + other.commitCount, abortCount + other.abortCount)
        timeoutCount += other.timeoutCount
    }
}

extension RequestError.Invalid {
    /// A request to end a transaction may be meant for an earlier one. Nothing was changed.
    package static let lateEnd: Self = Self(rawValue: 44)

    /// Nil unless a coordinator has refused for one of these reasons.
    package var transactionRefusal: TransactionRefusal.Reason? { groupErrorCode.flatMap { .init(rawValue: $0) } }
}
