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

    package init(
        producer: TransactionalProducer, state: TransactionState, timeoutMs: Int32, ageMs: UInt64?,
        partitions: [NamedPartition]
    ) {
        (self.producer, self.state, self.timeoutMs) = (producer, state, timeoutMs)
        (self.ageMs, self.partitions) = (ageMs, partitions)
    }
}

/// The transactional ids of the coordinators that one node leads.
package struct TransactionListing: Hashable, Sendable {
    /// Sorted by id.
    package let transactions: [TransactionDescription]
    /// The coordinators that this listing covers. Ask other nodes for the rest.
    package let coordinators: [UInt32]
    /// 0 if the cluster has no coordinators yet.
    package let coordinatorCount: UInt32

    package init(transactions: [TransactionDescription], coordinators: [UInt32], coordinatorCount: UInt32) {
        (self.transactions, self.coordinators, self.coordinatorCount) = (transactions, coordinators, coordinatorCount)
    }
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

/// The transactions of a cluster.
///
/// A transactional id belongs to the coordinator that a group of the same name would have. Other nodes answer
/// `notLeader`. A refusal is `RequestError.invalid` with a `groupErrorCode`: see ``TransactionRefusal/Reason``. Until
/// every member can read transactions, changes fail with `unsupported`. A request may be repeated after any failure.
package protocol TransactionService: AnyObject, Sendable {
    /// Fences the earlier instances of an id, and ends their transaction before it answers.
    /// - Parameter former: the caller's last identity, if it only wants a higher epoch.
    func initProducer(
        _ id: String, timeoutMs: Int32, former: TransactionalProducer?,
        completion: @escaping @Sendable (Result<TransactionalProducer, RequestError>) -> Void)

    /// Tells for each partition why it can't take part in a transaction; nil if it can.
    func check(
        _ partitions: [NamedPartition],
        completion: @escaping @Sendable (Result<[RequestError?], RequestError>) -> Void)

    /// Adds all these participants or none, and opens a transaction if none is open.
    /// Completes with the transaction's number.
    func add(
        _ partitions: [NamedPartition], groups: [String], to producer: TransactionalProducer,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Keeps offsets until the transaction ends. The group's coordinator answers, and the group must have been added.
    /// A commit without a member is not checked against the group's members.
    func commit(
        _ commit: NamedCommit, in producer: TransactionalProducer,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Commits or aborts. It answers when all participants have their markers, or a second after the decision.
    /// Fails with ``RequestError/Invalid/lateEnd`` if the proof does not cover the open transaction.
    func end(
        _ producer: TransactionalProducer, commits: Bool, proof: TransactionProof,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Reads a group's offsets as ``ConsumerGroupService/offsets(of:completion:)`` does.
    func stableOffsets(of group: String, completion: @escaping @Sendable (Result<StableOffsets, RequestError>) -> Void)

    /// Describes an id at its coordinator's leader.
    func describeTransaction(
        _ id: String, completion: @escaping @Sendable (Result<TransactionDescription, RequestError>) -> Void)

    /// Fails with `unavailable` while a coordinator on this node has no leader.
    /// - Parameter isWanted: selects the ids, in memory and on disk. Nil lists all that are in memory, which include
    ///   those with unfinished transactions. More than ``TransactionLimits/listedIDsMax`` on disk are refused.
    func listTransactions(
        where isWanted: (@Sendable (TransactionDescription) -> Bool)?,
        completion: @escaping @Sendable (Result<TransactionListing, RequestError>) -> Void)

    /// Carries out a step of a backup's cut at all coordinators. Any node may be asked.
    ///
    /// Completes with false if the cluster has no coordinators, or can't have transactions yet. Fails with the reason
    /// `invalidState` if the backup must begin again with a higher number.
    /// - Parameter number: above 0; Unix milliseconds times 65,536, plus a random part.
    func cut(_ step: CutStep, number: UInt64, completion: @escaping @Sendable (Result<Bool, RequestError>) -> Void)

    /// The statistics of the coordinators that this node leads. Returns at once.
    var transactionStatistics: TransactionStatistics { get }
}

extension RequestError.Invalid {
    /// A request to end a transaction may be meant for an earlier one. Nothing was changed.
    package static let lateEnd: Self = Self(rawValue: 44)

    /// Nil unless a coordinator has refused for one of these reasons.
    package var transactionRefusal: TransactionRefusal.Reason? { groupErrorCode.flatMap { .init(rawValue: $0) } }
}
