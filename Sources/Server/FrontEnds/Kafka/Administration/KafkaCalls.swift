// The steps around each call that a request for groups or topics makes to the engine: its admission, the request's
// deadline, and the translation of a failure. A request may name many things; each gets its own answer.
import Broker
import Cluster
import FrontEndKit
import GroupService
import KafkaProtocol

/// The calls of one request.
struct KafkaCalls: Sendable {
    typealias Completion<Value> = @Sendable (Result<Value, RequestError>) -> Void

    /// The error codes of one API. They differ by API, because the codes after which clients retry differ too.
    struct Codes: Sendable {
        let denied: KafkaErrorCode
        /// The code for a call that did nothing.
        let unavailable: KafkaErrorCode
        /// The code for a call whose outcome is unknown.
        let unknown: KafkaErrorCode
        let storage: KafkaErrorCode
        /// Whether the node repeats a call that did nothing, because no error code makes clients retry this API.
        var retries: Bool = false
        /// The code for a call that not all members of the cluster support yet.
        var unsupported: KafkaErrorCode = .invalidConfig
        /// Replaces the codes from 110 on, which belong to the consumer protocol, so that a classic client joins again.
        /// Nil for a client that knows those codes.
        var staleMember: KafkaErrorCode? = .unknownMemberID
    }

    /// The most calls to the engine that one request has under way. The others wait.
    static let concurrentMax: Int = 32
    /// How long a request may begin calls if its client has gone; the rest is not done. A client often closes right
    /// after its last commit.
    static let abandonedTimeMax: Duration = .seconds(1)
    private static let retryPause: Duration = .milliseconds(100)

    let context: KafkaContext
    private let codes: Codes
    private let begun: ContinuousClock.Instant = .now
    /// The time for the whole request: its own timeout or the default, and at most `PendingRequests.millisecondsMax`. A
    /// request for groups then gets `NOT_COORDINATOR`, and one for topics `REQUEST_TIMED_OUT`.
    private let limitMilliseconds: Int64

    /// - Parameter timeoutMs: for all calls together; 0 or less for the server's default.
    init(_ context: KafkaContext, _ codes: Codes, timeoutMs: Int32 = 0) {
        self.context = context
        self.codes = codes
        limitMilliseconds =
            timeoutMs > 0 ? min(Int64(timeoutMs), PendingRequests.millisecondsMax) : PendingRequests.defaultMilliseconds
    }

    /// Why the caller may not do this now; nil if it may.
    func refusal(of operation: ServiceOperation, _ codes: Codes? = nil) -> KafkaFailure? {
        context.admit(operation, codes ?? self.codes).refusal
    }

    /// Makes a change if the caller may, and records it if it is administrative.
    /// - Parameter problem: what is wrong with the request. Only a caller with the permission learns of it.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func change<Value: Sendable>(
        _ operation: ServiceOperation, unless problem: KafkaFailure? = nil, audit: AuditNote = .detail(""),
        _ start: (KafkaEngine, @escaping Completion<Value>) -> Void
    ) async -> Result<Value, KafkaFailure> {
        await perform(operation, isCheckedAgain: false, audit: audit) { engine in
            if let problem {
                context.note(.invalid(.invalidSetting, problem.message))
                return (.failure(problem), .failed)
            }
            switch await run(.write, on: engine, until: nil, start) {
            case .success(let value): return (.success(value), .ok)
            case .failure(let error): return (.failure(failure(error)), AuditEvent.Outcome(error))
            }
        }
    }

    /// Asks for something if the caller may see it, both before the wait and after it.
    /// - Parameter end: ends the wait early.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func read<Value: Sendable>(
        _ operation: ServiceOperation, until end: StreamEnd? = nil,
        _ start: (KafkaEngine, @escaping Completion<Value>) -> Void
    ) async -> Result<Value, KafkaFailure> {
        await read(operation) { engine in await run(.read, on: engine, until: end, start).mapError(failure) }
    }

    /// Checks the caller's permission in the same way, for a read that keeps its own deadline.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func read<Value: Sendable>(
        _ operation: ServiceOperation, by body: (KafkaEngine.Handle) async -> Result<Value, KafkaFailure>
    ) async -> Result<Value, KafkaFailure> {
        assert(operation.audit == nil, "an administrative operation is a change")
        return await perform(operation, isCheckedAgain: true, audit: .dryRun) { (await body($0), .ok) }
    }

    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    private func perform<Value: Sendable>(
        _ operation: ServiceOperation, isCheckedAgain: Bool, audit: AuditNote,
        _ body: (KafkaEngine.Handle) async -> (result: Result<Value, KafkaFailure>, outcome: AuditEvent.Outcome)
    ) async -> Result<Value, KafkaFailure> {
        while context.needsConfirmation, await pauseBeforeRetry() { await context.confirm() }
        if let failure = context.hindrance(codes) { return .failure(failure) }
        do {
            return try await context.services.admission.perform(
                operation, from: context.caller, rates: .paid, isCheckedAgain: isCheckedAgain, audit: audit,
                outcome: { $0.outcome }, body
            ).result
        } catch {
            return .failure(context.failure(error as? AccessRefusal ?? AccessRefusal(.unavailable, "\(error)"), codes))
        }
    }

    /// Describes the named topics that exist, by the bytes of their names. Show each only with its permission.
    func topics(named names: [String]) async -> Result<[[UInt8]: TopicDescription], KafkaFailure> {
        guard !names.isEmpty else { return .success([:]) }
        let cluster = await read(.describeTopics([])) {
            $0.broker.describe(topics: names, waitMilliseconds: 0, completion: $1)
        }
        return cluster.map { cluster in
            Dictionary(cluster.topics.filter { !$0.isInternal }.map { (Array($0.name.utf8), $0) }) { $1 }
        }
    }

    /// Waits until the partitions that the request has made have leaders. They exist either way, so the wait takes at
    /// most half of the time that is left, and the client learns of its success.
    func waitForLeaders(of names: [String]) async {
        guard !names.isEmpty, case .success(let engine) = context.admit(.describeTopics([]), codes) else { return }
        await engine.awaitLeaders(of: names, for: timeLeft / 2) { $0.broker }
    }

    private var timeLeft: Duration { .milliseconds(limitMilliseconds) - begun.duration(to: .now) }

    /// Answers each item, several at a time, and returns the answers in the order of the items.
    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    func each<Item: Sendable, Answer: Sendable>(
        _ items: [Item], _ answer: @escaping @Sendable (Item) async -> Answer
    ) async -> [Answer] {
        if items.count == 1 { return [await answer(items[0])] }
        return await withTaskGroup(of: (Int, Answer).self, returning: [Answer].self) { tasks in
            var answers: [Answer?] = Array(repeating: nil, count: items.count)
            for (place, item) in items.enumerated() {
                if place >= Self.concurrentMax, let done = await tasks.next() { answers[done.0] = done.1 }
                tasks.addTask { (place, await answer(item)) }
            }
            while let done = await tasks.next() { answers[done.0] = done.1 }
            return answers.compactMap { $0 }
        }
    }

    /// Returns false at once if the request makes no more attempts.
    private func pauseBeforeRetry() async -> Bool {
        guard codes.retries, timeLeft > Self.retryPause, !context.end.isReached else { return false }
        try? await Task.sleep(for: Self.retryPause)
        return true
    }

    @_semantics("optimize.sil.specialize.generic.never")  // Saves compile time; see decision 29.
    private func run<Value: Sendable>(
        _ kind: PendingRequests.Kind, on engine: KafkaEngine.Handle, until end: StreamEnd?,
        _ start: (KafkaEngine, @escaping Completion<Value>) -> Void
    ) async -> Result<Value, RequestError> {
        while true {
            let result = await attempt(kind, on: engine, until: end, start)
            guard case .failure(let error) = result else { return result }
            switch error {
            case .notLeader, .unavailable: if await pauseBeforeRetry() { continue }
            case .unknown, .storage, .invalid: break
            }
            context.note(error)
            return result
        }
    }

    private func attempt<Value: Sendable>(
        _ kind: PendingRequests.Kind, on engine: KafkaEngine.Handle, until end: StreamEnd?,
        _ start: (KafkaEngine, @escaping Completion<Value>) -> Void
    ) async -> Result<Value, RequestError> {
        let spent = begun.duration(to: ContinuousClock.now)
        let left = limitMilliseconds - Int64(spent / Duration.milliseconds(1))
        if left < 0 || spent > Self.abandonedTimeMax && context.end.isReached {
            return .failure(.unavailable("the request has timed out; put fewer items in one request"))
        }
        return await engine.call(kind, within: left, until: end, start)
    }

    func failure(_ error: RequestError) -> KafkaFailure {
        let code: KafkaErrorCode =
            switch error {
            case .notLeader, .unavailable: codes.unavailable
            case .unknown: codes.unknown
            case .storage: codes.storage
            case .invalid(let kind, _): self.code(of: kind)
            }
        return KafkaFailure(code, "\(error)")
    }

    private func code(of kind: RequestError.Invalid) -> KafkaErrorCode {
        if let code = kind.groupErrorCode {
            return (code < 110 ? nil : codes.staleMember) ?? KafkaErrorCode(rawValue: code)
        }
        return switch kind {
        case .unknownTopic: .unknownTopicOrPartition
        case .invalidTopicName: .invalidTopic
        case .topicExists: .topicAlreadyExists
        case .invalidPartitions: .invalidPartitions
        case .tooManyPartitions, .compactedTopic: .policyViolation
        case .invalidReplicationFactor: .invalidReplicationFactor
        case .invalidAssignment: .invalidReplicaAssignment
        case .notMoving: .noReassignmentInProgress
        case .invalidSetting: .invalidConfig
        case .unsupported: codes.unsupported
        case .offsetOutOfRange: .offsetOutOfRange
        case .valueTooLong: .messageTooLarge
        default: .invalidRequest
        }
    }
}

extension KafkaCalls.Codes {
    /// Creates the codes of an API that has one code for every temporary failure.
    init(denied: KafkaErrorCode, otherwise code: KafkaErrorCode) {
        self.init(denied: denied, unavailable: code, unknown: code, storage: code)
    }
}

extension Result where Failure == KafkaFailure {
    /// Nil after a success.
    var refusal: KafkaFailure? {
        if case .failure(let failure) = self { failure } else { nil }
    }

    /// The code to answer with.
    var errorCode: KafkaErrorCode { refusal?.code ?? KafkaErrorCode.none }
}

extension Array {
    /// The first element with each name. A request that repeats a name must not multiply its answer.
    func withoutRepeats(of name: (Element) -> String) -> [Element] {
        var seen: Set<[UInt8]> = []
        return filter { seen.insert([UInt8](name($0).utf8)).inserted }
    }

    /// The bytes of the names that more than one element has.
    func repeated(_ name: (Element) -> String) -> Set<[UInt8]> {
        var seen: Set<[UInt8]> = []
        return Set(map { [UInt8](name($0).utf8) }.filter { !seen.insert($0).inserted })
    }
}
