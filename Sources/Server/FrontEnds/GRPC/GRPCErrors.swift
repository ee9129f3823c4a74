// The form of a failed request over gRPC. In CreateTopic, Produce and ProduceStream a `RequestError` is data: a code
// with Kafka's number, a message, and the leader to ask. Where a response has no field for it (metadata, Consume, the
// key-value calls) it is a gRPC status, and the same code and leader travel in the status's metadata.
import Broker
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import StrataProtocol

/// Names of the metadata that accompany a failed status.
enum StatusMetadata {
    /// A number of `ErrorCode`.
    static let errorCode = "strata-error"
    /// The node to ask instead, when the asked one does not lead.
    static let leaderID = "strata-leader-id"
    /// host:port of its gRPC listener.
    static let leaderAddress = "strata-leader-address"
    /// The offset to resume from: after an unreadable batch, or the nearest valid offset.
    static let nextOffset = "strata-next-offset"
}

extension RequestError {
    var code: Strata_V1_ErrorCode {
        switch self {
        case .notLeader: .errorNotLeader
        case .unavailable: .errorNotEnoughReplicas
        case .unknown: .errorRequestTimedOut
        case .storage: .errorStorage
        case .invalid(let what, _):
            switch what {
            case .unknownTopic: .errorUnknownTopicOrPartition
            case .invalidTopicName: .errorInvalidTopic
            case .topicExists: .errorTopicAlreadyExists
            case .invalidPartitions: .errorInvalidPartitions
            case .invalidReplicationFactor: .errorInvalidReplicationFactor
            case .invalidSetting, .compactedTopic: .errorInvalidConfig
            case .tooManyPartitions, .tooManyTransactions: .errorPolicyViolation
            case .corruptBatch: .errorCorruptMessage
            case .batchTooLarge, .valueTooLong, .keyTooLong: .errorMessageTooLarge
            case .offsetOutOfRange: .errorOffsetOutOfRange
            case .sessionExpired, .forgottenProducer: .errorUnknownProducerID
            case .sequenceForgotten, .duplicateSequence: .errorDuplicateSequenceNumber
            case .outOfOrderSequence: .errorOutOfOrderSequenceNumber
            case .staleProducerEpoch: .errorInvalidProducerEpoch
            // Includes reasons that only a newer node knows.
            default: .errorInvalidRecord
            }
        }
    }

    /// The node to ask instead.
    var leaderHint: Strata_V1_NodeEndpoint? {
        guard case .notLeader(let leader?) = self else { return nil }
        return Strata_V1_NodeEndpoint(leader)
    }

    /// The failure as a status. UNAVAILABLE and FAILED_PRECONDITION with `strata-error` were certainly not applied;
    /// after DEADLINE_EXCEEDED a write may have been. A client's library also gives UNAVAILABLE for a broken
    /// connection, but without that metadata.
    var status: RPCError {
        let statusCode: RPCError.Code =
            switch self {
            case .notLeader: .failedPrecondition
            case .unavailable: .unavailable
            case .unknown: .deadlineExceeded
            case .storage: .internalError
            case .invalid(.unknownTopic, _): .notFound
            case .invalid(.topicExists, _): .alreadyExists
            case .invalid(.offsetOutOfRange, _): .outOfRange
            case .invalid(.tooManyPartitions, _): .resourceExhausted
            case .invalid(.unsupported, _): .unimplemented
            case .invalid(.sessionExpired, _), .invalid(.sequenceForgotten, _): .aborted
            case .invalid: .invalidArgument
            }
        var metadata: Metadata = [StatusMetadata.errorCode: "\(code.rawValue)"]
        if let leaderHint {
            metadata.addString(leaderHint.id, forKey: StatusMetadata.leaderID)
            metadata.addString(leaderHint.address, forKey: StatusMetadata.leaderAddress)
        }
        return RPCError(code: statusCode, message: "\(self)", metadata: metadata)
    }
}

extension Result where Failure == RequestError {
    /// The value, or the failure as a gRPC status.
    func orStatus() throws(RPCError) -> Success {
        switch self {
        case .success(let value): return value
        case .failure(let error): throw error.status
        }
    }
}

extension Strata_V1_NodeEndpoint {
    init(_ member: MemberAddress) {
        self.init()
        id = member.name
        address = member.address
    }
}

extension AccessRefusal: RPCErrorConvertible {
    var rpcErrorCode: RPCError.Code {
        switch reason {
        case .unauthenticated: .unauthenticated
        case .denied: .permissionDenied
        case .limited: .resourceExhausted
        case .unavailable: .unavailable
        }
    }

    var rpcErrorMessage: String { message }

    /// For a temporary refusal, a code that tells clients that nothing was stored and that they may try again.
    var rpcErrorMetadata: Metadata {
        guard reason == .limited || reason == .unavailable else { return [:] }
        return [StatusMetadata.errorCode: "\(Strata_V1_ErrorCode.errorNotEnoughReplicas.rawValue)"]
    }
}
