// The errors of etcd's API. etcd's clients compare the texts of errors (its package `rpctypes`), so those must stay
// exactly as they are, without advice. A failure that etcd does not have keeps Strata's own message.
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import StrataProtocol

/// The statuses of etcd's API.
enum EtcdError {
    static let emptyKey: RPCError = etcd(.invalidArgument, "key is not provided")
    static let keyNotFound: RPCError = etcd(.invalidArgument, "key not found")
    static let valueProvided: RPCError = etcd(.invalidArgument, "value is provided")
    static let leaseProvided: RPCError = etcd(.invalidArgument, "lease is provided")
    static let tooManyOperations: RPCError = etcd(.invalidArgument, "too many operations in txn request")
    static let duplicateKey: RPCError = etcd(.invalidArgument, "duplicate key given in txn request")
    static let invalidSortOption: RPCError = etcd(.invalidArgument, "invalid sort option")
    static let requestTooLarge: RPCError = etcd(.invalidArgument, "request is too large")
    static let compacted: RPCError = etcd(.outOfRange, "mvcc: required revision has been compacted")
    static let futureRevision: RPCError = etcd(.outOfRange, "mvcc: required revision is a future revision")
    static let noSpace: RPCError = etcd(.resourceExhausted, "mvcc: database space exceeded")
    static let tooManyRequests: RPCError = etcd(.resourceExhausted, "too many requests")

    static let leaseNotFound: RPCError = etcd(.notFound, "requested lease not found")
    static let leaseExists: RPCError = etcd(.failedPrecondition, "lease already exists")
    static let leaseTooLong: RPCError = etcd(.outOfRange, "too large lease TTL")

    static let userEmpty: RPCError = etcd(.invalidArgument, "user name is empty")
    static let authenticationFailed: RPCError = etcd(
        .invalidArgument, "authentication failed, invalid user ID or password")
    static let authenticationIsOff: RPCError = etcd(.failedPrecondition, "authentication is not enabled")
    static let invalidToken: RPCError = etcd(.unauthenticated, "invalid auth token")
    static let permissionDenied: RPCError = etcd(.permissionDenied, "permission denied")

    static let noLeader: RPCError = etcd(.unavailable, "no leader")
    static let stopped: RPCError = etcd(.unavailable, "server stopped")
    static let timedOut: RPCError = etcd(.unavailable, "request timed out")

    static let notLeader: RPCError = etcd(.failedPrecondition, "not leader")
    static let badTransferee: RPCError = etcd(.failedPrecondition, "bad leader transferee")
    static let transferTimedOut: RPCError = etcd(.unavailable, "request timed out, leader transfer took too long")

    // etcd's services of locks and elections give their failures the code UNKNOWN.
    static let emptyQueueKey: RPCError = RPCError(code: .unknown, message: emptyKey.message)
    static let queueLeaseNotFound: RPCError = RPCError(code: .unknown, message: leaseNotFound.message)
    static let lockExpired: RPCError = RPCError(code: .unknown, message: "mutex: session is expired")
    static let campaignExpired: RPCError = RPCError(code: .unknown, message: "election: session is expired")
    static let notElected: RPCError = RPCError(code: .unknown, message: "election: not leader")
    static let nobodyElected: RPCError = RPCError(code: .unknown, message: "election: no leader")
    static let missingLeaderKey: RPCError = RPCError(code: .unknown, message: #""leader" field must be provided"#)

    static let malformed: RPCError = RPCError(
        code: .internalError, message: "grpc: error unmarshalling request: the message is malformed")
    static let historyIsOff: RPCError = RPCError(
        code: .failedPrecondition,
        message: "etcd's API needs the history of keys, which is off; start the nodes with --history on")
    static let historyIsStarting: RPCError = RPCError(
        code: .unavailable, message: "the cluster has not turned the history of keys on yet; try again in a moment")

    static let noMessage: RPCError = RPCError(code: .internalError, message: "this method takes exactly one message")
    static let malformedSession: RPCError = RPCError(
        code: .invalidArgument, message: "strata-session must be three numbers: CLIENT,SEQUENCE,ACKNOWLEDGED")
    static let unknownComparison: RPCError = RPCError(
        code: .invalidArgument, message: "a comparison has a result or a target that etcd 3.5 does not know")
    static let unknownAlarm: RPCError = RPCError(
        code: .invalidArgument, message: "the type of alarm is not known; use NONE, NOSPACE or CORRUPT")
    static let alarmsAreAutomatic: RPCError = RPCError(
        code: .unimplemented, message: "alarms can only be listed; NOSPACE ends by itself once the disk has free space")
    static let answerTooLarge: RPCError = RPCError(
        code: .resourceExhausted,
        message: "the answer would have more than \(EtcdLimits.answerBytesMax) bytes; read it in pages, with a limit")
    static let keysTooLong: RPCError = RPCError(
        code: .resourceExhausted,
        message: "the range has too many long keys for this node's memory; read it in pages, with a limit")
    static let rangeOutlived: RPCError = RPCError(
        code: .unavailable, message: "the revision was compacted while the range was read; try again")
    static let rangeTooLarge: RPCError = RPCError(
        code: .resourceExhausted,
        message: "this range can have at most \(KeyspaceLimits.pageBytesMax) bytes; give a smaller limit, or read it "
            + "by itself, sorted by key")

    private static func etcd(_ code: RPCError.Code, _ text: String) -> RPCError {
        RPCError(code: code, message: "etcdserver: " + text)
    }

    static func status(of refusal: KeyspaceRefusal) -> RPCError {
        switch refusal {
        case .compacted: compacted
        case .futureRevision: futureRevision
        case .historyIsOff: historyIsOff
        case .needsOrder, .stepFailed: RPCError(code: .failedPrecondition, message: refusal.description)
        case .leaseNotFound: leaseNotFound
        case .leaseExists: leaseExists
        case .leaseNotPermitted: permissionDenied
        case .keyNotFound: keyNotFound
        case .invalid(let reason): RPCError(code: .invalidArgument, message: reason)
        case .tooLarge(let reason), .exhausted(let reason): RPCError(code: .resourceExhausted, message: reason)
        }
    }

    /// etcd's clients sign in again after ``invalidToken`` and ``userEmpty``.
    static func status(of refusal: AccessRefusal) -> RPCError {
        switch refusal.reason {
        case .unauthenticated: refusal == .noCredentials ? userEmpty : invalidToken
        case .denied: permissionDenied
        case .limited: tooManyRequests.coded(.errorNotEnoughReplicas)
        case .unavailable: RPCError(code: .unavailable, message: refusal.message).coded(.errorNotEnoughReplicas)
        }
    }

    /// As in `strata.v1`, the trailer `strata-error` says whether a write may have been applied.
    static func status(of error: RequestError) -> RPCError {
        switch error {
        case .notLeader: noLeader.coded(.errorNotEnoughReplicas)
        case .unavailable where error.isForLackOfSpace: noSpace.coded(.errorNotEnoughReplicas)
        case .unavailable: RPCError(code: .unavailable, message: "\(error)").coded(.errorNotEnoughReplicas)
        case .unknown: timedOut.coded(.errorRequestTimedOut)
        case .storage, .invalid(.appliedInPart, _):
            RPCError(code: .internalError, message: "\(error)").coded(.errorStorage)
        case .invalid(.sessionExpired, _): RPCError(code: .aborted, message: "\(error)").coded(.errorUnknownProducerID)
        case .invalid(.sequenceForgotten, _):
            RPCError(code: .aborted, message: "\(error)").coded(.errorDuplicateSequenceNumber)
        case .invalid(.unsupported, _): RPCError(code: .unimplemented, message: "\(error)").coded(.errorInvalidRecord)
        case .invalid: RPCError(code: .invalidArgument, message: "\(error)").coded(.errorInvalidRecord)
        }
    }

    /// The status of an answer that is a failure.
    static func status(of answer: KeyAnswer) -> RPCError {
        switch answer {
        case .failed(let error, let id): status(of: error).with(FailedRequests.header, id)
        case .refused(let refusal, let id): status(of: refusal).with(FailedRequests.header, id)
        case .number, .value, .keyspace:
            RPCError(code: .internalError, message: "the store's answer does not fit the request")
        }
    }
}

extension RequestError {
    /// Whether nothing was done, and the end of an election or of the node's start may cure it.
    var mayPass: Bool {
        switch self {
        case .notLeader: true
        case .unavailable(let why): !isForLackOfSpace && !why.hasSuffix("slow down")
        case .unknown, .invalid, .storage: false
        }
    }

    /// Whether a full disk has caused the failure. Only the end of the message tells this, also between nodes, so the
    /// engine must keep those words.
    fileprivate var isForLackOfSpace: Bool {
        if case .unavailable(let why) = self { why.hasSuffix("once there is room") } else { false }
    }
}

extension RPCError {
    /// Adds the trailer `strata-error`.
    func coded(_ code: Strata_V1_ErrorCode) -> RPCError { with("strata-error", "\(code.rawValue)") }

    /// Adds a trailer, unless `value` is nil.
    func with(_ name: String, _ value: String?) -> RPCError {
        var status = self
        if let value { status.metadata.replaceOrAddString(value, forKey: name) }
        return status
    }
}
