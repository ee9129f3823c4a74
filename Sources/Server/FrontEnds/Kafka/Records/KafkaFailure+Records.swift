// Kafka's codes for failed writes and reads of records. Clients act on the code alone, so a code must never say "not
// written" of a batch that may have been, and a temporary failure must get a code that every client retries.
import Broker
import Cluster
import KafkaProtocol

extension KafkaFailure {
    /// - Parameter isLeader: whether this node still serves the partition.
    init(producing error: RequestError, isLeader: Bool, version: Int16) {
        let code: KafkaErrorCode =
            switch error {
            case .notLeader: .notLeaderOrFollower
            // Both say "not written, try again". Only the second makes the client look for another leader.
            case .unavailable: isLeader ? .notEnoughReplicas : .notLeaderOrFollower
            // Clients send the batch again. It may then be stored twice, unless the producer is idempotent.
            case .unknown: .requestTimedOut
            case .storage: version >= 4 ? .kafkaStorageError : .notLeaderOrFollower
            case .invalid(let kind, _): Self.code(of: kind)
            }
        self.init(code, error.description)
    }

    /// - Parameter knowsStorageError: whether the request's version has that code.
    init(reading error: RequestError, knowsStorageError: Bool) {
        let code: KafkaErrorCode =
            switch error {
            // Some consumers pass every other temporary code on to their application.
            case .notLeader, .unavailable, .unknown: .notLeaderOrFollower
            case .storage: knowsStorageError ? .kafkaStorageError : .notLeaderOrFollower
            case .invalid(let kind, _): Self.code(of: kind)
            }
        self.init(code, error.description)
    }

    /// Nil if the client's leader epoch is the leader's term, or if the client names none (KIP-320).
    init?(leaderEpoch: Int32, term: UInt64) {
        guard leaderEpoch >= 0, leaderEpoch != Int32(clamping: term) else { return nil }
        self.init(
            leaderEpoch < Int32(clamping: term) ? .fencedLeaderEpoch : .unknownLeaderEpoch,
            "this node leads in epoch \(term), not in \(leaderEpoch); ask for metadata again")
    }

    /// Nil for `read_uncommitted` and `read_committed`.
    init?(isolationLevel: Int8) {
        guard isolationLevel != 0, isolationLevel != 1 else { return nil }
        self.init(.invalidRequest, "there is no isolation level \(isolationLevel); use 0 or 1")
    }

    private static func code(of kind: RequestError.Invalid) -> KafkaErrorCode {
        switch kind {
        case .unknownTopic: .unknownTopicOrPartition
        case .invalidTopicName: .invalidTopic
        case .corruptBatch: .corruptMessage
        case .batchTooLarge, .valueTooLong: .messageTooLarge
        case .offsetOutOfRange: .offsetOutOfRange
        case .outOfOrderSequence: .outOfOrderSequenceNumber
        case .duplicateSequence: .duplicateSequenceNumber
        case .staleProducerEpoch: .invalidProducerEpoch
        case .outsideTransaction: .invalidTxnState
        // Transactions time out, so the failure is temporary. After a permanent code, aiokafka could commit its
        // transaction without the batch.
        case .tooManyTransactions: .notEnoughReplicas
        case .invalidTimestamp: .invalidTimestamp
        default: .invalidRecord
        }
    }
}

extension ReadReplica {
    /// Any replica answers tools such as `kafka-replica-verification`, which send the replica id -2.
    init(id: Int32, orIf mayFollow: Bool = false) { self = id == -2 || mayFollow ? .any : .leader }
}

extension Isolation {
    /// - Parameter level: 1 is `read_committed`.
    init(level: Int8) { self = level == 1 ? .committed : .uncommitted }
}
