// A command as steps of a transaction, with the function that turns their results into the reply. The same plan serves
// alone and as a part of EXEC. It must not trap on results of another shape: a session may repeat an earlier answer.
import Cluster
import KeyValue

/// A command's steps in the store, and the function that makes its reply. It stays on its connection's event loop.
struct RESPPlan {
    /// The results of the steps.
    struct Outcome {
        /// Whether the comparisons held.
        var succeeded: Bool = true
        var results: ArraySlice<StepResult> = []
        var revision: UInt64 = 0
        /// The Unix time in milliseconds by which the store judged deadlines.
        var now: Int64 = 0
    }

    /// A script, and the number of the steps before it.
    struct PlacedScript: Sendable {
        var step: Int
        let call: ScriptCall
    }

    private(set) var steps: [TransactionStep]
    /// Each gives its encoded reply as `.bytes`, among the results of the steps.
    var scripts: [PlacedScript] = []
    /// Stands for the plan in an EXEC that has scripts, so that it acts in its place among them.
    var amongScripts: ScriptCall?
    var comparisons: [KeyComparison] = []
    var session: WriteSequence?
    /// `reply` changes the connection's state, so later commands wait for it.
    var isBarrier: Bool = false
    /// The steps name their databases already.
    var hasDatabases: Bool = false
    /// `reply` reports the numbers of keys, so it waits a moment for a new count.
    var awaitsCensus: Bool = false
    let reply: (Outcome) -> RESPReply

    init(steps: [TransactionStep], reply: @escaping (Outcome) -> RESPReply) {
        self.steps = steps
        self.reply = reply
    }

    /// A plan that needs no store.
    init(_ reply: RESPReply) { self.init(steps: []) { _ in reply } }

    /// A plan of one step. If `reply` gives nil, the answer is the step's failure.
    init(_ step: TransactionStep, reply: @escaping (StepResult) -> RESPReply?) {
        self.init(steps: [step]) { outcome in
            guard let result = outcome.results.first else { return .mismatch }
            if let answer = reply(result) { return answer }
            guard case .failed(let failure) = result else { return .mismatch }
            return RESPReply(failure)
        }
    }

    init(_ call: ScriptCall, in database: KeyDatabase) {
        self.init(steps: []) { outcome in
            guard case .bytes(let reply?)? = outcome.results.first else { return .mismatch }
            return .encoded(reply)
        }
        var call = call
        call.database = database
        scripts = [PlacedScript(step: 0, call: call)]
    }

    var needsStore: Bool { !steps.isEmpty || !comparisons.isEmpty }
    var transaction: KeyTransaction { KeyTransaction(if: comparisons, then: steps) }
    var request: KeyspaceRequest { .transaction(transaction) }

    /// The plan of a connection that has selected a database.
    func inside(_ database: KeyDatabase) -> RESPPlan {
        guard database != .zero, !hasDatabases else { return self }
        var plan = self
        (plan.steps, plan.hasDatabases) = (steps.map { $0.inside(database) }, true)
        return plan
    }

    /// The bytes that the values which it reads or returns have now; nil unless a few keys in memory tell that.
    func valueBytes(in store: any KeyValueBatchService) -> Int? {
        guard steps.count <= RESPLimits.keysAtOnceMax else { return nil }
        var bytes = 0
        for step in steps {
            let range: KeyRange
            switch step {
            case .range(let query): range = query.range
            case .put(let put) where put.returnsPrevious: range = .key(put.key)
            case .delete(let deleted, _, true): range = deleted
            case .inDatabase, .transaction: return nil
            default: continue
            }
            // The key is only read during the call.
            guard case .key(let key) = range, let own = key.withUnsafeBytes(store.valueBytes) else { return nil }
            bytes += own
        }
        return bytes
    }

    /// Whether a read is cheap enough for the log, where every replica copies its values, also for their metadata.
    func suitsLog(of store: (any KeyValueBatchService)?) -> Bool {
        store.flatMap(valueBytes).map { $0 <= MemoryBudget.smallBytesMax } ?? (steps.count == 1)
    }

    /// The steps as the store's limit counts them.
    var stepCount: Int {
        steps.reduce(0) { count, step in
            guard case .transaction(let nested) = step.bare else { return count + 1 }
            return count + 1 + nested.comparisons.count + nested.success.count
        }
    }
}

// MARK: - Plans that several commands share

extension RESPPlan {
    /// Reads one key. `reply` gets nil for a missing key.
    static func read(
        _ key: [UInt8], _ content: RangeQuery.Content, reply: @escaping (KeyRecord?, _ now: Int64) -> RESPReply
    ) -> RESPPlan {
        RESPPlan(steps: [.range(RangeQuery(.key(key), content: content))]) { outcome in
            reply(outcome.results.first?.record, outcome.now)
        }
    }

    static func delete(_ keys: [[UInt8]]) -> RESPPlan { sum(keys.map { .delete(.key($0)) }) }

    /// Answers with the step's number.
    static func number(_ step: TransactionStep) -> RESPPlan { RESPPlan(steps: [step], reply: RESPShape.number.reply) }

    /// Answers with the sum of the steps' numbers.
    static func sum(_ steps: [TransactionStep]) -> RESPPlan {
        RESPPlan(steps: steps) { outcome in .integer(outcome.results.reduce(0) { $0 &+ ($1.number ?? 0) }) }
    }
}

extension KeyValueBatchService {
    /// The size of a key's value; nil unless memory tells it.
    func valueBytes(of key: UnsafeRawBufferPointer) -> Int? {
        var bytes = 0
        return withValueInMemory(of: key) { bytes = $0?.count ?? 0 } ? bytes : nil
    }
}

extension StepResult {
    /// The key that the step read, replaced or deleted.
    var record: KeyRecord? {
        switch self {
        case .range(let page): page.records.first
        case .put(_, let previous): previous
        case .deleted(_, let previous): previous.first
        default: nil
        }
    }

    /// A count, a length or a sum; 1 and 0 for yes and no.
    var number: Int? {
        switch self {
        case .range(let page): page.count
        case .deleted(let count, _): count
        case .number(let number): Int(number)
        case .put(let isDone, _), .done(let isDone), .transaction(let isDone, _): isDone ? 1 : 0
        case .bytes, .failed: nil
        }
    }
}

extension RESPReply {
    static let mismatch: RESPReply = .error("ERR the session has used this sequence number for another command")

    init(valueOf record: KeyRecord?) { self = record.map { .bulk($0.value) } ?? .null }

    /// A step's failure in Redis's words.
    init(_ failure: StepFailure) {
        let message: String =
            switch failure {
            case .notAnInteger: "value is not an integer or out of range"
            case .outOfRange: "increment or decrement would overflow"
            case .notADecimal: "value is not a valid float"
            case .notFinite: "increment would produce NaN or Infinity"
            case .valueTooLong: "string exceeds maximum allowed size (proto-max-bulk-len)"
            case .noSuchKey: "no such key"
            case .invalidExpiry: "invalid expire time"
            }
        self = .error("ERR " + message)
    }

    init(_ refusal: KeyspaceRefusal) {
        if case .exhausted = refusal { self = .error("TRYAGAIN \(refusal)") } else { self = .error("ERR \(refusal)") }
    }

    /// The store's answer to a plan.
    init(_ answer: KeyspaceAnswer, by reply: (RESPPlan.Outcome) -> RESPReply) {
        switch answer.outcome {
        case .transaction(let succeeded, let results):
            self = reply(
                RESPPlan.Outcome(
                    succeeded: succeeded, results: results[...], revision: answer.revision, now: answer.now))
        case .refused(let refusal): self.init(refusal)
        case .lease, .leases, .done: self = .mismatch
        }
    }
}
