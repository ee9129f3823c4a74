// Calls of etcd's API, which carries transactions, ranges, leases and watches: their metadata, retries and errors.
internal import Foundation
internal import GRPCCore
internal import StrataProtocol
internal import SwiftProtobuf

extension StrataClient {
    /// Lets a cluster without history serve every call that does not need it.
    static let etcdMetadata: Metadata = ["strata-history": "optional"]

    /// Sends a request that may be repeated, until it is answered.
    func ask<Request: Message, Response: Message>(
        _ method: MethodDescriptor, _ request: Request, until deadline: ClientClock.Instant? = nil
    ) async throws -> Response {
        try await retrying(first: nil, until: deadline ?? newDeadline) {
            (address, options) async -> Attempt<Response> in
            do {
                return .done(try await self.call(method, request, at: address, options, session: nil, sent: SentFlag()))
            } catch {
                return self.judge(error, from: address, wasSent: true, isIdempotent: true)
            }
        }
    }

    /// Sends a write until it is answered. Unless it is idempotent, a session makes it apply once.
    func write<Request: Message, Response: Message>(
        _ method: MethodDescriptor, _ request: Request, isIdempotent: Bool = false
    ) async throws -> Response {
        try await once(isIdempotent: isIdempotent) { (address, options, session, sent) async throws -> Response in
            try await self.call(method, request, at: address, options, session: session, sent: sent)
        }
    }

    private func call<Request: Message, Response: Message>(
        _ method: MethodDescriptor, _ request: Request, at address: String, _ options: CallOptions,
        session: Strata_V1_SessionSequence?, sent: SentFlag
    ) async throws -> Response {
        var metadata: Metadata = Self.etcdMetadata
        if let session {
            let numbers: String = "\(session.client),\(session.sequence),\(session.acknowledged)"
            metadata.addString(numbers, forKey: "strata-session")
        }
        do {
            return try await pool.connection(to: address)
                .once(request, method, metadata: metadata, options: options, sent: sent)
        } catch let error as RPCError {
            if let refusal: ClientError = ClientError(etcd: error, from: address) { throw refusal }
            throw error
        }
    }
}

extension ClientError {
    /// Converts a failure that no retry mends. Returns nil for those that all of Strata's calls share.
    init?(etcd error: RPCError, from address: String) {
        let hasCode: Bool = error.metadata[stringValues: StrataClient.errorKey].contains { _ in true }
        if error.code == .unimplemented {
            // With a code, the node knows the call, and says why the cluster can't serve it yet.
            let text: String = "\(address) has no transactions, ranges, leases or watches over gRPC; upgrade it"
            self.init(.invalid, hasCode ? error.message : text, reason: .unsupported)
        } else if error.code != .unavailable, let known: ClientError = ClientError(etcdText: error.message) {
            self = known
        } else if hasCode {
            return nil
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

    static let leaseNotFound: ClientError = ClientError(
        .invalid, "the lease does not exist or has ended; grant a new one", reason: .leaseEnded)

    static func compacted(oldestRevision: UInt64?) -> ClientError {
        var error: ClientError = ClientError(
            .invalid, "the revision is no longer kept; read the keys again and continue from there", reason: .compacted)
        error.oldestRevision = oldestRevision
        return error
    }
}
