// The request layer for topics, groups and the cluster: when a caller's permissions and rates are checked, and what the
// audit log gets. A front end translates its message to a ``ServiceOperation``, and calls these steps around it.
import AccessControl

/// Admits operations, and releases their answers.
package struct ServiceRequests: Sendable {
    /// How long a stream sleeps before it asks again whether the rates have room.
    private static let pacingPause: Duration = .milliseconds(20)

    private let topicName: @Sendable (UInt64) -> String?

    /// - Parameter topicName: finds a topic by its id.
    package init(topicName: @escaping @Sendable (UInt64) -> String?) { self.topicName = topicName }

    /// Throws unless the operation may begin, and counts it against the rates.
    package func admit(_ operation: ServiceOperation, from caller: Caller, bytes: Int) async throws {
        try await check(operation, caller)
        switch operation.rates {
        case .all: return try caller.admit(bytes: bytes, isUrgent: operation.isUrgent)
        case .requests: try caller.admit(bytes: nil, isUrgent: operation.isUrgent)
        case .exempt: break
        }
        caller.count(bytes: bytes)
    }

    /// Throws unless the operation may begin. For a front end that has counted the request itself.
    package func permit(_ operation: ServiceOperation, from caller: Caller) async throws {
        try await check(operation, caller)
    }

    /// Throws unless the next operation of a stream may begin.
    package func admit(next operation: ServiceOperation, from caller: Caller) async throws {
        try await check(operation, caller)
        try caller.admit()
    }

    /// Returns why an operation is not permitted; nil if it is. For a request with many operations, whose front end has
    /// confirmed the caller and applied the rates.
    package func refusal(_ operation: ServiceOperation, _ caller: Caller) -> AccessRefusal? {
        do throws(AccessRefusal) {
            try caller.require(operation, topicName: topicName)
            return nil
        } catch {
            return error
        }
    }

    /// Throws unless the operation's only answer may be sent.
    package func release(answerOf operation: ServiceOperation, to caller: Caller) async throws {
        guard operation.effect == .reads, caller.isUser else { return }
        try await caller.confirm()
        try caller.require(operation, topicName: topicName)
    }

    /// Waits until the rates have room for a part of a streamed answer. Throws unless it may be sent then.
    package func release(
        part bytes: Int, of operation: ServiceOperation, to caller: Caller, isCancelled: () -> Bool
    ) async throws {
        let authenticator: Authenticator = caller.authenticator
        let deadline: UInt64 = authenticator.clock.now() + RateTable.debtNanosecondsMax
        while authenticator.limits.countsBytes, operation.rates == .all,
            let refusal: AccessRefusal = authenticator.limits.admit(
                requests: 0, bytes: bytes, host: caller.origin.host, user: caller.user)
        {
            guard authenticator.clock.now() < deadline, !isCancelled(), !Task.isCancelled else { throw refusal }
            await authenticator.clock.sleep(Self.pacingPause)
        }
        try await check(operation, caller)
    }

    private func check(_ operation: ServiceOperation, _ caller: Caller) async throws {
        if operation.effect == .changes { try await caller.confirm() }
        try caller.require(operation, topicName: topicName)
    }
}

extension Caller {
    /// Records an operation if it is administrative. The detail must hold no secret.
    package func record(_ operation: ServiceOperation, _ outcome: AuditEvent.Outcome, detail: @autoclosure () -> String)
    {
        guard authenticator.audit != nil, let (action, subject) = operation.audit else { return }
        record(action, subject.auditName, outcome, detail: detail())
    }
}
