// The commands that one connection has queued since MULTI, and the keys that it watches. EXEC joins them into one
// transaction: the watched keys are its comparisons, and the commands' plans are its steps. Nothing of a transaction
// may run if one of its commands was refused, or if a WATCH before it failed.
import KeyValue

/// The transaction of one connection. It lives on the connection's event loop.
final class RESPTransaction {
    enum Control {
        case multi, exec, discard, unwatch
        case watch([[UInt8]])
        /// An EXEC that was itself refused.
        case abort(reason: String)
    }

    private struct Queue {
        var plans: [RESPPlan] = []
        var steps: Int = 0
        var bytes: Int = 0
        var hasRefusal: Bool = false
        /// The database of the last queued SELECT.
        var database: KeyDatabase?
    }

    private struct WatchedKey: Hashable {
        let database: KeyDatabase
        let key: [UInt8]
    }

    private struct Watches {
        var comparisons: [WatchedKey: KeyComparison] = [:]
        var bytes: Int = 0
        /// A WATCH has failed, or is not answered yet.
        var isIncomplete: Bool = false
    }

    /// Whether commands are queued instead of run.
    private(set) var isOpen: Bool = false
    private var queue: Queue = Queue()
    private var watches: Watches = Watches()

    /// Drops the queued commands and the watched keys.
    func reset() { (isOpen, queue, watches) = (false, Queue(), Watches()) }

    // MARK: Between MULTI and EXEC

    /// The database of the commands that are queued from here on, if one of them has selected it.
    var database: KeyDatabase? { queue.database }
    var queuedCount: Int { queue.plans.count }
    var queuedBytes: Int { queue.bytes }
    /// The approximate memory of the queued commands and the watched keys. Each has a plan or a comparison beside its
    /// bytes.
    var memoryBytes: Int { queue.bytes + 2 * watches.bytes + 256 * (queue.steps + watches.comparisons.count) }

    /// Queues or refuses a request. Returns nil for one that the connection has to handle itself.
    func intercept(_ request: RESPRequest, _ parser: RESPParser, in database: KeyDatabase) -> RESPReply? {
        switch request {
        case .refusal(let reply): return refuse(reply)
        case .reply(let reply) where reply.endsConnection: return nil
        case .reply(let reply): return enqueue(RESPPlan(reply), bytes: max(reply.size, parser.argumentBytes))
        case .transaction(.unwatch): return enqueue(RESPPlan(.ok), bytes: 0)
        case .transaction(.exec), .transaction(.discard), .transaction(.abort): return nil
        case .client(.select(let other)):
            queue.database = other
            return nil
        case .node(.role), .node(.settings), .node(.slowLog): return nil
        case .scan, .info, .client, .reset, .crossProtocol, .scriptControl: return nil
        case .script(let call): return enqueue(RESPPlan(call, in: database), bytes: parser.argumentBytes)
        case .get, .read, .put, .steps, .change, .plan, .between, .hello, .signIn, .transaction(.multi),
            .transaction(.watch), .node:
            guard let plan = request.asPlan(parser, in: database), plan.session == nil else {
                return refuse(.error("ERR Command '\(parser.text(0).lowercased())' not allowed inside a transaction"))
            }
            return enqueue(plan, bytes: parser.argumentBytes)
        }
    }

    /// - Parameter bytes: the size of the command's arguments.
    func enqueue(_ plan: RESPPlan, bytes: Int) -> RESPReply {
        if plan.needsStore, let problem = plan.request.problem { return refuse(RESPReply(problem)) }
        guard !queue.hasRefusal else { return .status("QUEUED") }
        queue.steps += max(1, plan.stepCount)
        queue.bytes += bytes
        guard queue.steps <= RESPLimits.queuedStepsMax, queue.bytes <= RESPLimits.queuedBytesMax else {
            return refuse(
                .error(
                    "ERR a transaction has at most \(RESPLimits.queuedStepsMax) commands or keys, and "
                        + "\(RESPLimits.queuedBytesMax) bytes; send several"))
        }
        queue.plans.append(plan)
        return .status("QUEUED")
    }

    private func refuse(_ reply: RESPReply) -> RESPReply {
        queue = Queue(hasRefusal: true)
        return reply
    }

    // MARK: The commands

    /// Changes the state, and returns what is left to do. Call it once for each command.
    func perform(_ control: Control, in database: KeyDatabase) -> RESPPlan {
        switch control {
        case .multi: isOpen = true
        case .unwatch: watches = Watches()
        case .watch(let keys): return watch(keys, in: database)
        case .exec: return isOpen ? execute() : RESPPlan(.error("ERR EXEC without MULTI"))
        case .discard:
            guard isOpen else { return RESPPlan(.error("ERR DISCARD without MULTI")) }
            reset()
        case .abort(let reason):
            reset()
            return RESPPlan(.error("EXECABORT Transaction discarded because of: \(reason)"))
        }
        return RESPPlan(.ok)
    }

    private func execute() -> RESPPlan {
        defer { reset() }
        guard !queue.hasRefusal else {
            return RESPPlan(.error("EXECABORT Transaction discarded because of previous errors."))
        }
        guard !watches.isIncomplete else { return RESPPlan(.nullArray) }
        if queue.plans.contains(where: { !$0.scripts.isEmpty }) {
            queue.plans = queue.plans.map { plan in plan.amongScripts.map { RESPPlan($0, in: .zero) } ?? plan }
        }
        let parts: [(count: Int, reply: (RESPPlan.Outcome) -> RESPReply)] = queue.plans.map {
            ($0.steps.count + $0.scripts.count, $0.reply)
        }
        var whole = RESPPlan(steps: queue.plans.flatMap(\.steps)) { outcome in
            guard outcome.succeeded else { return .nullArray }
            var own = outcome
            var rest = outcome.results
            var replies: [RESPReply] = []
            for part in parts {
                (own.results, rest) = (rest.prefix(part.count), rest.dropFirst(part.count))
                replies.append(part.reply(own))
            }
            return .array(replies)
        }
        whole.comparisons = Array(watches.comparisons.values)
        whole.isBarrier = queue.plans.contains { $0.isBarrier }
        whole.awaitsCensus = queue.plans.contains { $0.awaitsCensus }
        whole.hasDatabases = true
        var steps = 0
        for plan in queue.plans {
            whole.scripts += plan.scripts.map { RESPPlan.PlacedScript(step: steps, call: $0.call) }
            steps += plan.steps.count
        }
        return whole
    }

    /// Reads the keys' revisions. A key that is watched already keeps its comparison.
    private func watch(_ named: [[UInt8]], in database: KeyDatabase) -> RESPPlan {
        let keys = Array(Set(named).filter { watches.comparisons[WatchedKey(database: database, key: $0)] == nil })
        let bytes = keys.reduce(watches.bytes) { $0 + $1.count }
        let wasIncomplete = watches.isIncomplete
        watches.isIncomplete = true
        guard watches.comparisons.count + keys.count <= RESPLimits.watchedKeysMax, bytes <= RESPLimits.watchedBytesMax
        else {
            return RESPPlan(
                .error(
                    "ERR a connection watches at most \(RESPLimits.watchedKeysMax) keys, of "
                        + "\(RESPLimits.watchedBytesMax) bytes in all; send UNWATCH"))
        }
        let steps: [TransactionStep] = keys.map { .range(RangeQuery(.key($0), content: .keys)) }
        var plan: RESPPlan = RESPPlan(steps: steps) { [self] outcome in
            for (key, result) in zip(keys, outcome.results) {
                // A missing key may be written and deleted again, which only its last change shows.
                watches.comparisons[WatchedKey(database: database, key: key)] =
                    result.record.map { KeyComparison(.key(key), .equal, .modRevision($0.modRevision), in: database) }
                    ?? KeyComparison(.key(key), .less, .lastChange(outcome.revision + 1), in: database)
            }
            (watches.bytes, watches.isIncomplete) = (bytes, wasIncomplete)
            return .ok
        }
        plan.isBarrier = true
        return plan.inside(database)
    }
}
