// What a handler knows of its request beside the message: who asks, the node's services, and when to stop waiting. The
// connection has applied the rates before a handler runs. A handler gets the engine only by an admission, for each
// name.
import AccessControl
import Base
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import Synchronization

/// An error as a response carries it.
struct KafkaFailure: Error, Hashable {
    let code: KafkaErrorCode
    let message: String

    init(_ code: KafkaErrorCode, _ message: String) {
        self.code = code
        let isShort = message.utf8.count <= KafkaLimits.messageBytesMax
        self.message =
            isShort ? message : String(decoding: message.utf8.prefix(KafkaLimits.messageBytesMax), as: UTF8.self)
    }
}

/// One request. Any thread may use it.
final class KafkaContext: Sendable {
    /// Why the connection ends with this request.
    struct Ending {
        let reason: String
        let sendsAnswer: Bool
    }

    private struct State {
        /// Every operation gets this refusal while the node can't confirm that the caller's permissions are current.
        var refusal: AccessRefusal?
        var outcome: RequestOutcome = .ok
        var begun: UInt64 = MonotonicClock.now()
        var ending: Ending?
        var records: FetchRecords?
    }

    let session: KafkaSession
    let caller: Caller
    let version: Int16
    let correlationID: Int32
    let clientID: String
    let terms: KafkaThrottle.Terms
    let entry: KafkaServer.Entry
    /// The request's place among those of its connection.
    let number: UInt64
    private let state: Mutex<State>

    init(
        _ header: consuming KafkaRequestHeader, _ entry: KafkaServer.Entry, number: UInt64, _ session: KafkaSession,
        _ admission: consuming KafkaSession.Admission
    ) {
        (self.session, self.entry, self.number) = (session, entry, number)
        (version, correlationID, clientID) = (header.version, header.correlationID, header.clientID)
        (caller, terms) = (admission.caller, admission.terms)
        state = Mutex(State(refusal: admission.refusal))
    }

    /// Reached when the client has stopped sending, or the node drains. Only a request that runs alone may wait for it.
    var end: StreamEnd { session.end }
    var services: KafkaServices { session.server.services }
    var memory: MemoryBudget { session.server.authenticator.connections.memory }
    var brokers: KafkaBrokers { brokers(services.members()) }
    /// The most bytes of records that a Fetch may collect now.
    var answerBytesMax: Int { min(session.server.fetchBytesMax, caller.bytesPerSecond) }

    func brokers(_ members: [MemberAddress]) -> KafkaBrokers { KafkaBrokers(members, reachedAt: session.localAddress) }

    // MARK: Permissions

    /// Returns the engine if the caller may do this now.
    func admit(_ operation: ServiceOperation, _ codes: KafkaCalls.Codes) -> Result<KafkaEngine.Handle, KafkaFailure> {
        if let failure = hindrance(codes) { return .failure(failure) }
        do throws(AccessRefusal) {
            return .success(try services.admission.admit(operation, from: caller, rates: .paid))
        } catch {
            return .failure(failure(error, codes))
        }
    }

    /// Why no operation of this request can be admitted; nil if one can.
    func hindrance(_ codes: KafkaCalls.Codes) -> KafkaFailure? {
        if terms.isDeclined {
            note(RequestOutcome.rejected)
            return KafkaFailure(
                codes.unavailable, "a rate limit is reached; nothing was stored; slow down and try again")
        }
        return state.withLock { $0.refusal }.map { failure($0, codes) }
    }

    /// Counts and translates a refusal. If the users can't be confirmed, later operations fail without a wait.
    func failure(_ refusal: AccessRefusal, _ codes: KafkaCalls.Codes) -> KafkaFailure {
        if refusal.reason == .unavailable { state.withLock { $0.refusal = refusal } }
        let isPassing = refusal.reason == .unavailable || refusal.reason == .limited
        note(isPassing ? RequestOutcome.unavailable : .rejected)
        return KafkaFailure(isPassing ? codes.unavailable : codes.denied, refusal.message)
    }

    /// Whether the caller's permissions may be outdated.
    var needsConfirmation: Bool { state.withLock { $0.refusal != nil } }

    /// Brings the caller's permissions up to date after a wait. If that fails, later checks fail too.
    func confirm() async {
        let refusal =
            caller.isConfirmed
            ? nil
            : await withCheckedContinuation { continuation in
                caller.whenConfirmed { continuation.resume(returning: $0) }
            }
        state.withLock { $0.refusal = refusal }
    }

    /// The operations of Kafka's access control that the caller's permissions amount to, one bit each.
    func authorizedOperations(on resource: Resource) -> Int32 {
        let (read, write, create, delete, alter): (Int32, Int32, Int32, Int32, Int32) = (8, 16, 32, 64, 128)
        let (describe, describeConfigs, alterConfigs): (Int32, Int32, Int32) = (256, 1024, 2048)
        let grants = caller.grants
        func bits(_ action: Action, _ bits: Int32) -> Int32 { grants.allows(action, resource) ? bits : 0 }
        let isVisible = grants.allowsAnyAction(on: resource)
        switch resource {
        case .topic:
            let managing: Int32 = bits(.manage, create | delete | alter | alterConfigs)
            return (isVisible ? describe | describeConfigs : 0) | bits(.read, read) | bits(.write, write) | managing
        case .group: return (isVisible ? describe : 0) | bits(.read, read) | bits(.manage, delete)
        case .cluster: return describe | bits(.read, describeConfigs) | bits(.manage, alter)
        case .key, .users: return 0
        }
    }

    // MARK: The end of the request

    /// Counts the request under this error's outcome, unless it has failed before.
    func note(_ error: RequestError) { note(RequestOutcome(error)) }

    func note(_ outcome: RequestOutcome) { state.withLock { if $0.outcome == .ok { $0.outcome = outcome } } }

    /// Leaves the time until now out of the metrics, because the client has asked to wait.
    func restartClock() { state.withLock { $0.begun = MonotonicClock.now() } }

    /// Closes the connection once the handler has returned. The first call counts.
    func closeConnection(because reason: String, sendingAnswer: Bool) {
        state.withLock { $0.ending = $0.ending ?? Ending(reason: reason, sendsAnswer: sendingAnswer) }
    }

    /// Closes the connection if the request has failed on a node that is cut off. Clients prefer an open connection, so
    /// they would repeat the request here for as long as the node is cut off.
    func closeConnectionIfCutOff() {
        let outcome = state.withLock { $0.outcome }
        guard outcome != .ok, outcome != .rejected else { return }
        guard ClusterView(services.cluster(), self).isCutOff || services.isAnyMemberAway && session.keepsMissingLeader()
        else { return }
        closeConnection(because: "this node is cut off from the others", sendingAnswer: true)
    }

    /// Has the response's batches sent in chunks.
    func sendInChunks(_ records: FetchRecords) { state.withLock { $0.records = records } }

    /// Detaches what the handler has asked for beside its response.
    func detachExtras() -> (ending: Ending?, records: FetchRecords?) {
        state.withLock { ($0.ending, $0.records.take()) }
    }

    /// How long the client should pause, so that its next request is within the rates.
    var throttleMilliseconds: Int32 {
        let pause = max(terms.pauseNanoseconds, caller.pauseNanoseconds(withBytes: terms.countsBytes))
        return Int32(clamping: (min(pause, terms.pauseNanosecondsMax) + 999_999) / 1_000_000)
    }

    func record(in metrics: OperationMetrics) {
        let (begun, outcome) = state.withLock { ($0.begun, $0.outcome) }
        let now = MonotonicClock.now()
        metrics.record(since: begun, outcome, now: now)
        metrics.recordSpan(since: begun, outcome, now: now)
    }
}
