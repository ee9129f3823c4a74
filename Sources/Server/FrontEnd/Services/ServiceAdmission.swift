// The way from a front end to topics, groups and the cluster. It holds the services, and hands them out only for an
// operation that is admitted. A front end translates its message to a ``ServiceOperation``, whose rules decide when the
// users must be up to date, which permission and which rates apply, and what the audit log gets.
import AccessControl

/// Admits operations on some services, and releases their answers.
package struct ServiceAdmission<Services: Sendable>: Sendable {
    /// How long a stream sleeps before it asks again whether the rates have room.
    private static var pacingPause: Duration { .milliseconds(20) }

    private let services: Services
    private let topicName: @Sendable (UInt64) -> String?

    /// - Parameter topicName: finds a topic by its id.
    package init(to services: Services = (), topicName: @escaping @Sendable (UInt64) -> String?) {
        self.services = services
        self.topicName = topicName
    }

    /// Admits an operation, runs it, records it, and releases its answer.
    /// - Parameters:
    ///   - isCheckedAgain: the answer needs the permission once more, also if the operation is no read.
    ///   - detail: for the audit log, without a secret; nil for a dry run, which is not recorded.
    ///   - outcome: for an answer that can tell of a failure.
    /// - Throws: an ``AccessRefusal``, or what `body` throws.
    package func perform<Value>(
        _ operation: ServiceOperation, from caller: Caller, rates: RateCharge, isCheckedAgain: Bool = false,
        detail: @autoclosure () -> String? = "", outcome: (Value) -> AuditEvent.Outcome = { _ in .ok },
        _ body: (Services) async throws -> Value
    ) async throws -> Value {
        if operation.effect == .changes { try await caller.confirm() }
        let services = try admit(operation, from: caller, rates: rates)
        let value: Value
        do {
            value = try await body(services)
        } catch {
            caller.record(operation, AuditEvent.Outcome(error), detail: detail)
            throw error
        }
        caller.record(operation, outcome(value), detail: detail)
        guard isCheckedAgain || operation.effect == .reads, caller.isUser else { return value }
        try await caller.confirm()
        try caller.require(operation, topicName: topicName)
        return value
    }

    /// The step of ``perform(_:from:rates:isCheckedAgain:detail:outcome:_:)`` that never waits. It is for an operation
    /// that is not audited, on a connection that has confirmed its caller if the operation needs that.
    package func admit(
        _ operation: ServiceOperation, from caller: Caller, rates: RateCharge
    ) throws(AccessRefusal) -> Services {
        guard caller.isChecked else { return services }
        try caller.require(operation, topicName: topicName)
        guard case .request(let bytes) = rates else { return services }
        if operation.rates != .exempt {
            try caller.admit(bytes: operation.rates == .all ? bytes : nil, isUrgent: operation.isUrgent)
        }
        if operation.rates != .all { caller.count(bytes: bytes) }
        return services
    }

    /// Waits until the rates have room for a part of a streamed answer. Throws unless it may be sent then.
    package func release(
        part bytes: Int, of operation: ServiceOperation, to caller: Caller, isCancelled: () -> Bool
    ) async throws {
        let authenticator = caller.authenticator
        let deadline = authenticator.clock.now() + RateTable.debtNanosecondsMax
        while authenticator.limits.countsBytes, operation.rates == .all,
            let refusal = authenticator.limits.admit(
                requests: 0, bytes: bytes, host: caller.origin.host, user: caller.user)
        {
            guard authenticator.clock.now() < deadline, !isCancelled(), !Task.isCancelled else { throw refusal }
            await authenticator.clock.sleep(Self.pacingPause)
        }
        if operation.effect == .changes { try await caller.confirm() }
        try caller.require(operation, topicName: topicName)
    }
}

/// How an operation counts against the rates.
package enum RateCharge: Sendable {
    case request(bytes: Int)
    /// It is a part of a request that was counted when it arrived.
    case paid
}

extension Caller {
    fileprivate func record(_ operation: ServiceOperation, _ outcome: AuditEvent.Outcome, detail: () -> String?) {
        guard authenticator.audit != nil, let (action, subject) = operation.audit, let detail = detail() else { return }
        record(action, subject.auditName, outcome, detail: detail)
    }
}
