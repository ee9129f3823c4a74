// The APIs of transactions, and the codes of their failures. InitProducerId is among the APIs of records.
import ConsumerGroups
import KafkaProtocol

extension KafkaAPI {
    static let transactions: [KafkaAPI] = [
        KafkaAPI(TransactionHandlers.addPartitions, countsAs: "AddParticipants"),
        KafkaAPI(TransactionHandlers.addOffsets, countsAs: "AddParticipants"),
        KafkaAPI(TransactionHandlers.end, countsAs: "EndTransaction"),
        KafkaAPI(CommitHandlers.commitInTransaction, countsAs: "CommitOffsets"),
        KafkaAPI(TransactionAdminHandlers.describe, countsAs: "Admin"),
        KafkaAPI(TransactionAdminHandlers.list, countsAs: "Admin"),
    ]
}

extension KafkaCalls.Codes {
    /// Every client repeats every request of a transaction after NOT_COORDINATOR, and a repetition does no harm.
    ///
    /// A cluster that can't have transactions yet denies them. After most other codes, UNSUPPORTED_VERSION too,
    /// librdkafka keeps asking until its time is over.
    static let transactions: Self = Self(
        denied: .transactionalIDAuthorizationFailed, unavailable: .notCoordinator, unknown: .notCoordinator,
        storage: .notCoordinator, unsupported: .transactionalIDAuthorizationFailed, staleMember: .illegalGeneration)
    /// The codes for FindCoordinator, which any broker answers.
    static let transactionCoordinators: Self = Self(
        denied: .transactionalIDAuthorizationFailed, otherwise: .coordinatorNotAvailable)
    /// Java's admin client repeats ListTransactions after no other code.
    static let transactionLists: Self = Self(
        denied: .transactionalIDAuthorizationFailed, otherwise: .coordinatorLoadInProgress)
}

extension KafkaFailure {
    /// Nil if a producer may have this transactional id.
    init?(transactionalID id: String) {
        guard !(1...TransactionLimits.idBytesMax).contains(id.utf8.count) else { return nil }
        self.init(.invalidRequest, "a transactional id has 1 to \(TransactionLimits.idBytesMax) bytes")
    }
}

extension KafkaErrorCode {
    /// The code for a client that may not know PRODUCER_FENCED (KIP-588).
    func forClient(knowsFenced: Bool) -> Self { self == .producerFenced && !knowsFenced ? .invalidProducerEpoch : self }

    /// The code for TxnOffsetCommit. Clients abort after ILLEGAL_GENERATION and go on; Java's ends after a code that
    /// Kafka does not send here.
    var forTransactionalCommit: Self {
        switch self {
        // The request was checked before, so the coordinator calls it invalid only for an unassigned partition.
        case .invalidRequest, .groupIDNotFound, .rebalanceInProgress: .illegalGeneration
        // aiokafka repeats this request after COORDINATOR_LOAD_IN_PROGRESS, and not after CONCURRENT_TRANSACTIONS.
        case .concurrentTransactions: .coordinatorLoadInProgress
        default: forClient(knowsFenced: false)
        }
    }
}
