// The client's error. Its code tells the caller whether nothing was written, the outcome is unknown, or the request
// itself is wrong.
internal import StrataProtocol

/// A failed request.
public struct ClientError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kinds of failure.
    public enum Code: Hashable, Sendable {
        /// No server served the request in time. Nothing was written.
        case unavailable
        /// The request may have been carried out. The client retries such a request only if that is safe.
        ///
        /// Once an attempt of a write is in doubt, the write fails with this code, whatever ends it.
        case unknown
        /// The request is wrong and would fail again.
        case invalid
        /// There is no such topic, or no such partition of it.
        case unknownTopic
        /// A topic of this name exists already.
        case topicExists
        /// The records were removed or don't exist yet. Reading can resume at ``ClientError/nextOffset``.
        case offsetOutOfRange
        /// A stored record batch can't be read. Reading can resume at ``ClientError/nextOffset``.
        case corruptBatch
        /// The session, producer id, group membership or held lease has expired. This attempt wrote nothing.
        case sessionExpired
        /// There is no such consumer group.
        case unknownGroup
        /// The consumer group has members; stop them first.
        case groupInUse
        /// The server's storage failed.
        case storage
        /// The credentials are missing, wrong, expired or revoked. Not retried.
        case unauthenticated
        /// No role of the user allows the request. Not retried.
        case permissionDenied
        /// One side refused the other's certificate, or the server does not speak TLS 1.3.
        case tlsRefused
        /// The client was closed.
        case closed
    }

    /// A cause that is more exact than the code. Later releases may add reasons.
    public struct Reason: Hashable, Sendable, CustomStringConvertible {
        /// The reason's name.
        public let description: String

        /// The revision is no longer kept. Read the keys again, and continue from the revision of that read.
        public static let compacted: Reason = Reason(description: "compacted")
        /// The request needs the history of keys, which is off.
        public static let historyOff: Reason = Reason(description: "historyOff")
        /// The lease has ended or may have, and with it any lock that it held.
        public static let leaseEnded: Reason = Reason(description: "leaseEnded")
        /// Somebody else held the lock for the whole wait.
        public static let notAcquired: Reason = Reason(description: "notAcquired")
        /// The server is of a release that lacks the call.
        public static let unsupported: Reason = Reason(description: "unsupported")
        /// A producer's transaction has not committed and never will. The producer can begin another one.
        public static let aborted: Reason = Reason(description: "aborted")
        /// The transaction has not committed: it has timed out, or another producer has the transactional id.
        public static let fenced: Reason = Reason(description: "fenced")
        /// The commit of a producer's transaction had no answer. All of the transaction counts, or none of it.
        public static let commitUnknown: Reason = Reason(description: "commitUnknown")
        /// There is no such transactional id.
        public static let unknownTransaction: Reason = Reason(description: "unknownTransaction")
    }

    /// The kind of failure, for programs to act on.
    public var code: Code
    /// The cause of a failed transaction, range, lease, watch or lock; nil if the code says all that is known.
    public var reason: Reason?
    /// With ``Reason/compacted``, the oldest revision that can be watched; nil if it is not known.
    public var oldestRevision: UInt64?
    /// What happened and what to do.
    public var description: String
    /// The offset at which reading can resume; nil if it is not known.
    ///
    /// With `corruptBatch` it is the offset after the bad batch; with `offsetOutOfRange`, the nearest readable offset.
    public var nextOffset: UInt64?
    /// The broker refused the request for its size.
    var isTooLarge = false
    /// With `unavailable`: a server runs, and the description has its reason.
    package var isServersAnswer = false

    /// Creates an error, for example to test a program's error handling.
    public init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }

    init(_ code: Code, _ description: String, reason: Reason) {
        self.init(code, description)
        self.reason = reason
    }

    /// This error as `unknown`, for a write that an earlier attempt may have carried out.
    var afterDoubt: ClientError {
        code == .unknown ? self : ClientError(.unknown, "\(self); an earlier attempt may have been carried out")
    }

    /// Converts the broker's error code. Returns nil for success.
    init?(_ code: Strata_V1_ErrorCode, _ message: String) {
        switch code {
        case .errorNone: return nil
        case .errorNotLeader, .errorNotEnoughReplicas:
            self.init(.unavailable, message)
            isServersAnswer = true
        case .errorRequestTimedOut: self.init(.unknown, message)
        case .errorUnknownTopicOrPartition: self.init(.unknownTopic, message)
        case .errorTopicAlreadyExists: self.init(.topicExists, message)
        case .errorOffsetOutOfRange: self.init(.offsetOutOfRange, message)
        case .errorUnknownProducerID, .errorOutOfOrderSequenceNumber, .errorInvalidProducerEpoch:
            self.init(.sessionExpired, message)
        case .errorDuplicateSequenceNumber: self.init(.unknown, message)
        case .errorStorage: self.init(.storage, message)
        case .errorMessageTooLarge:
            self.init(.invalid, message)
            isTooLarge = true
        case .errorCorruptMessage, .errorInvalidTopic, .errorInvalidPartitions,
            .errorInvalidReplicationFactor, .errorInvalidConfig, .errorInvalidRecord, .errorPolicyViolation:
            self.init(.invalid, message)
        case .UNRECOGNIZED(let number):
            self.init(.unknown, "error \(number), which this client does not know: \(message)")
        }
    }
}
