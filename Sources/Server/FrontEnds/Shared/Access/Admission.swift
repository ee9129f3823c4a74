// Decides whether a request may go on, in the same way for every protocol. A front end translates its message to a
// `KeyOperation` or a ``ServiceOperation``, which then passes these steps:
//
// 1. Before a change, the node confirms that its users are up to date (``UsersLease``). A node that is cut off would
//    otherwise act on a permission that has been revoked.
// 2. The caller must have the permission. Caller+Keys.swift and ServiceOperation.swift say which one.
// 3. The request counts against the rates. That comes after the permission, so a refused request uses up no rate.
// 4. The operation runs until its deadline at most. An administrative one goes to the audit log, with its outcome.
// 5. A read takes steps 1 and 2 before its answer leaves, because it may have waited for a long time.
//
// A task takes all steps in ``ServiceAdmission``. An event loop can't wait, so ``KeyDispatcher`` calls steps 2 and 3
// here, and keeps its requests in queues during the others.
import AccessControl
import KeyValue

/// How an operation counts against the rates.
package enum RateCharge: Sendable {
    case request(bytes: Int)
    /// It is a part of a request that was counted when it arrived.
    case paid
}

/// The rates that can refuse an operation. Its bytes count in any case, and later requests pay for them.
enum RateRule {
    case all
    /// An operator needs the operation while clients use up the node's rates, so only the caller's own apply.
    case urgent
    /// Only the rates of requests apply: a consumer needs the operation while its streams use up those of bytes.
    case requests
    /// A refusal would end a lease, cost a group its member, or make a probe take the node for dead.
    case exempt
}

/// The note that the audit log records for an administrative operation, besides its action and its outcome.
package enum AuditNote: Sendable {
    /// The text must hold no secret.
    case detail(String)
    /// The operation changes nothing, and is not recorded.
    case dryRun
}

extension Caller {
    /// Admits an operation on keys, and returns it as the store may get it.
    /// - Parameter bytes: the size of its keys and values.
    func admit(_ operation: KeyOperation, bytes: Int, for ticket: KeyTicket) throws(AccessRefusal) -> KeyOperation {
        let permitted = try permitted(operation)
        guard case .request = ticket.counting else { return permitted }
        if case .keyspace(.renewLease, _, _) = operation {
            try charge(bytes: ticket.receivedBytes, by: .exempt)
        } else {
            try charge(bytes: max(bytes, ticket.receivedBytes), by: .all)
        }
        return permitted
    }

    /// Admits a plain read or put of one key, without copying the key.
    func admit(_ action: Action, key: UnsafeRawBufferPointer, bytes: Int, for ticket: KeyTicket) throws(AccessRefusal) {
        try require(action, Resource.key(Array(key)).auditName) { $0.allows(action, .key, named: key) }
        if case .request = ticket.counting { try charge(bytes: max(bytes, ticket.receivedBytes), by: .all) }
    }

    /// Counts a request that has its permission but is not an operation yet, or throws because a rate is reached.
    package func charge(bytes: Int) throws(AccessRefusal) { try charge(bytes: bytes, by: .all) }

    /// Counts a request unless a rate is reached. It is for a protocol that delays such a request, and refuses none.
    package func admitIfWithinRates(bytes: ByteCharge, isUrgent: Bool) -> Bool {
        rateRefusal(bytes: bytes, isUrgent: isUrgent) == nil
    }

    fileprivate func charge(bytes: Int, by rule: RateRule) throws(AccessRefusal) {
        guard authenticator.limits.hasRates else { return }
        let refusal: AccessRefusal? =
            switch rule {
            case .all, .urgent: rateRefusal(bytes: .limited(bytes), isUrgent: rule == .urgent)
            case .requests: rateRefusal(bytes: .exempt, isUrgent: false)
            case .exempt: nil
            }
        if let refusal { throw refuse(refusal, "request", "") }
        if rule == .requests || rule == .exempt { count(bytes: bytes) }
    }

    private func rateRefusal(bytes: ByteCharge, isUrgent: Bool) -> AccessRefusal? {
        authenticator.limits.admit(requests: 1, bytes: bytes, host: origin.host, user: user, isUrgent: isUrgent)
    }

    fileprivate func record(_ operation: ServiceOperation, _ outcome: AuditEvent.Outcome, note: () -> AuditNote) {
        guard authenticator.audit != nil, let (action, subject) = operation.audit, case .detail(let detail) = note()
        else { return }
        record(action, subject, outcome, detail: detail)
    }
}

/// Holds some services, and hands them out only for an operation that is admitted. So a handler can't forget a check.
package struct ServiceAdmission<Services: Sendable>: Sendable {
    /// How long a stream sleeps before it asks again whether it is within the rates.
    private static var pacingPause: Duration { .milliseconds(20) }

    private let services: Services
    private let topicName: @Sendable (UInt64) -> String?

    /// - Parameter topicName: finds a topic by its id.
    package init(to services: Services = (), topicName: @escaping @Sendable (UInt64) -> String?) {
        self.services = services
        self.topicName = topicName
    }

    /// Creates the admission of a front end that commits no offsets, and so never names a topic by its id.
    package init(to services: Services = ()) {
        self.init(to: services) { _ in
            assertionFailure("the admission of offsets needs the names of the topics")
            return nil
        }
    }

    /// Admits an operation, runs it, records it, and releases its answer.
    /// - Parameters:
    ///   - isCheckedAgain: the answer needs the permission once more, also if the operation is no read.
    ///   - outcome: tells the audit log whether an answer means a failure.
    /// - Throws: an ``AccessRefusal``, or what `body` throws.
    package func perform<Value>(
        _ operation: ServiceOperation, from caller: Caller, rates: RateCharge, isCheckedAgain: Bool = false,
        audit: @autoclosure () -> AuditNote = .detail(""), outcome: (Value) -> AuditEvent.Outcome = { _ in .ok },
        _ body: (Services) async throws -> Value
    ) async throws -> Value {
        if operation.effect == .changes { try await caller.confirm() }
        let services = try admit(operation, from: caller, rates: rates)
        let value: Value
        do {
            value = try await body(services)
        } catch {
            caller.record(operation, AuditEvent.Outcome(error), note: audit)
            throw error
        }
        caller.record(operation, outcome(value), note: audit)
        guard isCheckedAgain || operation.effect == .reads, caller.isUser else { return value }
        try await caller.confirm()
        try caller.require(operation, topicName: topicName)
        return value
    }

    /// Admits an operation without waiting. The connection must have confirmed its caller if the operation needs that.
    /// Nothing goes to the audit log but a refusal, so an administrative change must be performed instead.
    package func admit(
        _ operation: ServiceOperation, from caller: Caller, rates: RateCharge
    ) throws(AccessRefusal) -> Services {
        guard caller.isChecked else { return services }
        try caller.require(operation, topicName: topicName)
        if case .request(let bytes) = rates { try caller.charge(bytes: bytes, by: operation.rates) }
        return services
    }

    /// Waits until the rates allow a part of a streamed answer. Throws if the part may not be sent then.
    package func release(
        part bytes: Int, of operation: ServiceOperation, to caller: Caller, isCancelled: () -> Bool
    ) async throws {
        let authenticator = caller.authenticator
        let deadline = authenticator.clock.now() + RateTable.debtNanosecondsMax
        while authenticator.limits.countsBytes, operation.rates == .all,
            let refusal = authenticator.limits.admit(
                requests: 0, bytes: .limited(bytes), host: caller.origin.host, user: caller.user)
        {
            guard authenticator.clock.now() < deadline, !isCancelled(), !Task.isCancelled else { throw refusal }
            await authenticator.clock.sleep(Self.pacingPause)
        }
        if operation.effect == .changes { try await caller.confirm() }
        try caller.require(operation, topicName: topicName)
    }
}
