// Calls of etcd's API, which carries transactions, ranges, leases and watches: their metadata and retries.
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
        try await retryingIdempotent(until: deadline ?? newDeadline) { (address, options) -> Attempt<Response> in
            .done(try await self.call(method, request, at: address, options, session: nil, sent: SentFlag()))
        }
    }

    /// Sends a write until it is answered. Unless it is idempotent, a session makes it apply once.
    func write<Request: Message, Response: Message>(
        _ method: MethodDescriptor, _ request: Request, isIdempotent: Bool = false
    ) async throws -> Response {
        do {
            return try await once(isIdempotent: isIdempotent) {
                (address, options, session, sent) async throws -> Response in
                try await self.call(method, request, at: address, options, session: session, sent: sent)
            }
        } catch  where error.isAnswerTooLarge {
            throw ClientError(
                .unknown,
                "the write may have been applied, but its answer is larger than responseBytesMax; raise that, "
                    + "or read less in a transaction")
        }
    }

    private func call<Request: Message, Response: Message>(
        _ method: MethodDescriptor, _ request: Request, at address: String, _ options: CallOptions,
        session: Strata_V1_SessionSequence?, sent: SentFlag
    ) async throws -> Response {
        var metadata = Self.etcdMetadata
        if let session {
            let numbers = "\(session.client),\(session.sequence),\(session.acknowledged)"
            metadata.addString(numbers, forKey: "strata-session")
        }
        do {
            return try await pool.connection(to: address)
                .once(request, method, metadata: metadata, options: options, sent: sent)
        } catch let error as RPCError {
            if let refusal = ClientError(etcd: error, from: address) { throw refusal }
            throw error
        }
    }
}
