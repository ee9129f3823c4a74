// Sessions and increments over gRPC.
import Cluster
import FrontEndKit
import GRPCCore
import KeyValue
import StrataProtocol
import SwiftProtobuf

extension KeyValueGRPCService {
    /// Returns the session of a write. Throws if it belongs to another user.
    func ownSession(_ message: Strata_V1_SessionSequence) throws -> WriteSequence {
        if let failure = Caller.ofCall.failure(usingSession: message.client) { throw failure.status }
        return WriteSequence(message)
    }

    func increment(
        request: Strata_V1_IncrementRequest, context: ServerContext
    ) async throws -> Strata_V1_IncrementResponse {
        let write = KeyValueWrite.increment(key: Array(request.key), by: request.hasBy ? request.by : 1)
        let session = request.hasSession ? try ownSession(request.session) : nil
        let bits = try await pending.run(.write) {
            keyValue.write(write, session: session, completion: $0)
        }.orStatus()
        return .with { $0.value = Int64(bitPattern: bits) }
    }

    func openSession(
        request: Strata_V1_OpenSessionRequest, context: ServerContext
    ) async throws -> Strata_V1_OpenSessionResponse {
        let owner = Caller.ofCall.sessionOwner
        let client = try await pending.run(.write) { keyValue.openSession(of: owner, completion: $0) }.orStatus()
        return .with { $0.client = client }
    }

    func closeSession(
        request: Strata_V1_CloseSessionRequest, context: ServerContext
    ) async throws -> Strata_V1_CloseSessionResponse {
        if let failure = Caller.ofCall.failure(usingSession: request.client) { throw failure.status }
        _ = try await pending.run(.write) { keyValue.closeSession(request.client, completion: $0) }.orStatus()
        return .init()
    }
}

extension WriteSequence {
    init(_ message: Strata_V1_SessionSequence) {
        self.init(client: message.client, sequence: message.sequence, acknowledged: message.acknowledged)
    }
}
