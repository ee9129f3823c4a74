// Decides which scripts of one event loop run together. Scripts on the same key would only make each other start again,
// so they wait in a queue, and all that have waited then share one draft and one write.
import Base
import FrontEndKit
import KeyValue
import NIOCore

/// The scripts that one connection has sent in a row. They run in their order.
struct ScriptGroup {
    struct Member {
        let job: ScriptJob
        let tag: UInt64
        let receivedBytes: Int
    }

    let client: any KeyClient
    /// On the monotonic clock.
    let begun: UInt64
    /// Never empty.
    var members: [Member]

    var caller: Caller { members[0].job.caller }

    /// The hash of the first key that it names. A transaction shares no draft, because others would seem to change its
    /// watched keys.
    fileprivate var queue: Int? {
        guard members.allSatisfy({ $0.job.comparisons.isEmpty }), let call = members[0].job.scripts.first?.call,
            call.keyCount > 0
        else { return nil }
        return call.arguments[0].hashValue &+ Int(call.database.rawValue)
    }
}

/// The scripts of one event loop. The connections and the deadline bound their number.
final class ScriptScheduler {
    let engine: ScriptEngine
    let requests: KeyDispatcher
    let metrics: OperationMetrics
    private let loop: any EventLoop
    /// Has an entry while a batch of that queue is under way.
    private var queues: [Int: [ScriptGroup]] = [:]
    private var due: [ScriptBatch] = []

    init(_ engine: ScriptEngine, on loop: any EventLoop, requests: KeyDispatcher, metrics: OperationMetrics) {
        (self.engine, self.loop, self.requests, self.metrics) = (engine, loop, requests, metrics)
    }

    /// Each member gets one answer, never inside this call.
    func submit(_ group: ScriptGroup) {
        let queue = group.queue
        if let queue, let place = queues.index(forKey: queue) { return queues.values[place].append(group) }
        if let queue { queues[queue] = [] }
        start(ScriptBatch([group], queue: queue, of: self))
    }

    /// Lets the next batch of a queue begin. It holds the groups of one user, who proposes their writes.
    func release(_ queue: Int) {
        guard var waiting = queues.removeValue(forKey: queue), !waiting.isEmpty else { return }
        let now = MonotonicClock.now()
        let late = Array(waiting.prefix { $0.begun + ScriptBatch.timeout <= now })
        waiting.removeFirst(late.count)
        defer { if !late.isEmpty { ScriptBatch(late, queue: nil, of: self).giveUp() } }
        guard let first = waiting.first else { return }
        var (groups, rest, count): ([ScriptGroup], [ScriptGroup], Int) = ([], [], 0)
        for group in waiting {
            if count < ScriptLimits.batchMax, group.caller.user == first.caller.user {
                groups.append(group)
                count += group.members.count
            } else {
                rest.append(group)
            }
        }
        queues[queue] = rest
        start(ScriptBatch(groups, queue: queue, of: self))
    }

    /// Lets a batch go on once the loop has read its sockets.
    func start(_ batch: ScriptBatch) {
        due.append(batch)
        guard due.count == 1 else { return }
        loop.assumeIsolatedUnsafeUnchecked().execute { [self] in
            for batch in exchange(&due, with: []) { batch.begin() }
        }
    }
}
