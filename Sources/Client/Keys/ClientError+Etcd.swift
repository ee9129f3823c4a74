// Converts the failures of etcd's API.
internal import Foundation
internal import GRPCCore

extension ClientError {
    /// Converts a failure that no retry can fix. Returns nil for the failures that all of Strata's calls share.
    init?(etcd error: RPCError, from address: String) {
        let hasCode = error.metadata[stringValues: StrataClient.errorKey].contains { _ in true }
        if error.code == .unimplemented {
            // With a code, the node knows the call, and says why the cluster can't serve it yet.
            let text = "\(address) has no transactions, ranges, leases or watches over gRPC; upgrade it"
            self.init(.invalid, hasCode ? error.message : text, reason: .unsupported)
        } else if error.code != .unavailable, let known = ClientError(etcdText: error.message) {
            self = known
        } else if hasCode {
            return nil
        } else if error.code == .internalError, error.message.hasPrefix("Failed to decode message") {
            // These are the words of gRPC's library for a message beyond the client's limit.
            self.init(.invalid, Self.answerTooLargeText)
            isTooLarge = true
        } else if [.outOfRange, .failedPrecondition, .notFound, .resourceExhausted].contains(error.code) {
            self.init(.invalid, error.message)
            isTooLarge = error.code == .resourceExhausted
        } else {
            return nil
        }
    }

    /// Recognises an error by its text, which is how etcd's API tells errors apart.
    init?(etcdText text: String) {
        if text.contains("required revision has been compacted") {
            self = .compacted(oldestRevision: nil)
        } else if text.contains("requested lease not found") {
            self = .leaseNotFound
        } else if text.contains("--history on") {
            self.init(.invalid, text, reason: .historyOff)
        } else if text.contains("etcdserver: permission denied") {
            self.init(.permissionDenied, "no role of the user allows this request for all of its keys")
        } else if ["invalid auth token", "user name is empty", "authentication failed"].contains(where: {
            text.contains("etcdserver: " + $0)
        }) {
            self.init(.unauthenticated, "the credentials are missing, wrong, expired or revoked")
        } else {
            return nil
        }
    }

    /// Whether this client has dropped an answer, as opposed to a server that has refused the request.
    var isAnswerTooLarge: Bool { description == Self.answerTooLargeText }

    private static let answerTooLargeText: String = "the answer is larger than responseBytesMax; raise it, or read less"

    static let leaseNotFound: ClientError = ClientError(
        .invalid, "the lease does not exist or has ended; grant a new one", reason: .leaseEnded)

    static func compacted(oldestRevision: UInt64?) -> ClientError {
        var error = ClientError(
            .invalid, "the revision is no longer kept; read the keys again and continue from there", reason: .compacted)
        error.oldestRevision = oldestRevision
        return error
    }
}
