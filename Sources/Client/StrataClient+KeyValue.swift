// Keys and values. Any server takes them: a follower forwards to the leader.
internal import Foundation
internal import GRPCCore
internal import StrataProtocol

/// How fresh a read has to be.
public enum ReadFreshness: Hashable, Sendable {
    /// Sees every write acknowledged before it began.
    case linearizable
    /// Sees the writes that the answering server has applied, which may lag.
    case stale
}

extension StrataClient {
    /// Stores a value.
    ///
    /// Set `isIdempotent` if writing twice is harmless, because no other client writes the key. The write then uses no
    /// session, and is retried even if its outcome is unknown.
    /// - Returns: the store's revision.
    @discardableResult
    public func put(
        _ key: [UInt8], _ value: [UInt8], isIdempotent: Bool = false
    ) async throws(ClientError) -> UInt64 {
        var request = Strata_V1_PutRequest()
        request.key = Data(key)
        request.value = Data(value)
        let message = request
        return try await once(isIdempotent: isIdempotent) { (address, options, session, sent) async throws -> UInt64 in
            var message = message
            if let session { message.session = session }
            return try await self.pipelines.send(message, to: address, options: options, sent: sent).revision
        }
    }

    /// Removes a key, and succeeds if the key is missing.
    ///
    /// Set `isIdempotent` only if no other client writes the key. The call is then retried without a session.
    /// - Returns: the store's revision.
    @discardableResult
    public func delete(_ key: [UInt8], isIdempotent: Bool = false) async throws(ClientError) -> UInt64 {
        var request = Strata_V1_DeleteRequest()
        request.key = Data(key)
        let message = request
        return try await once(isIdempotent: isIdempotent) { (address, options, session, sent) async throws -> UInt64 in
            var message = message
            if let session { message.session = session }
            return try await self.pipelines.send(message, to: address, options: options, sent: sent).revision
        }
    }

    /// Adds to the decimal number that a key holds; a missing key holds 0.
    /// - Returns: the new number.
    @discardableResult
    public func increment(_ key: [UInt8], by: Int64 = 1) async throws(ClientError) -> Int64 {
        var request = Strata_V1_IncrementRequest()
        request.key = Data(key)
        request.by = by
        let message = request
        return try await once(isIdempotent: false) { (address, options, session, sent) async throws -> Int64 in
            var message = message
            if let session { message.session = session }
            return try await self.pipelines.send(message, to: address, options: options, sent: sent).value
        }
    }

    /// Reads a key; nil when it does not exist.
    public func get(
        _ key: [UInt8], freshness: ReadFreshness = .linearizable
    ) async throws(ClientError) -> [UInt8]? {
        var request = Strata_V1_GetRequest()
        request.key = Data(key)
        request.consistency = freshness == .stale ? .stale : .linearizable
        let message = request
        return try await retrying(first: sharedServer(isRead: true), until: newDeadline) {
            (address, options) async -> Attempt<[UInt8]?> in
            do {
                let response = try await self.pipelines.send(message, to: address, options: options, sent: SentFlag())
                return .done(response.found ? Array(response.value) : nil)
            } catch {
                return self.judge(error, from: address, wasSent: true, isIdempotent: true)
            }
        }
    }
}
