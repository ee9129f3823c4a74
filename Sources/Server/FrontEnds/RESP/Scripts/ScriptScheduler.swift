// Decides which scripts of one event loop run together. Scripts that share a key would make each other start again,
// so they wait in a queue, and all that have waited then share one draft and one write. Scripts that arrive in one pass
// share them too, as a *mixed* batch, which is split by keys at the first trouble.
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

    /// Whether it may share a batch with scripts on other keys. Those of several signed-in connections would need a
    /// round trip more, and a call that can't write must not wait for a write.
    var mayMix: Bool {
        caller.user == nil && members.allSatisfy { $0.job.scripts.allSatisfy { $0.call.mode == .writes } }
    }

    /// The hashes of the keys that it names, in any database. A transaction shares no draft, because others would seem
    /// to change its watched keys.
    fileprivate var keys: [KeyDigest] {
        guard members.allSatisfy({ $0.job.comparisons.isEmpty }) else { return [] }
        var keys: [KeyDigest] = []
        for member in members {
            for script in member.job.scripts {
                for key in script.call.arguments.prefix(min(script.call.keyCount, ScriptLimits.keysMax - keys.count)) {
                    keys.append(KeyDigest(key))
                }
            }
        }
        return keys
    }
}

/// The scripts of one event loop. The connections and the deadline bound their number.
final class ScriptScheduler {
    let engine: ScriptEngine
    let requests: KeyDispatcher
    let metrics: OperationMetrics
    private let loop: any EventLoop
    /// Has an entry while a batch of that queue is under way: the batch, its keys, and the scripts that wait for it.
    private var queues: [Int: (batch: ScriptBatch, keys: [KeyDigest], waiting: [ScriptGroup])] = [:]
    private var queueOfKey: [KeyDigest: Int] = [:]
    private var newestQueue: Int = 0
    private var due: [ScriptBatch] = []
    /// No batch is mixed before this time, on the monotonic clock.
    private var mixesFrom: UInt64 = 0

    init(_ engine: ScriptEngine, on loop: any EventLoop, requests: KeyDispatcher, metrics: OperationMetrics) {
        (self.engine, self.loop, self.requests, self.metrics) = (engine, loop, requests, metrics)
    }

    /// Each member gets one answer, never inside this call.
    func submit(_ group: ScriptGroup) {
        let keys = group.keys
        guard !keys.isEmpty else { return start(ScriptBatch([group], queue: nil, of: self)) }
        for key in keys {
            guard let queue = queueOfKey[key], let place = queues.index(forKey: queue) else { continue }
            guard queues.values[place].waiting.isEmpty, queues.values[place].batch.take(group) else {
                return queues.values[place].waiting.append(group)
            }
            return add(keys, to: queue)
        }
        if group.begun >= mixesFrom, let place = queues.index(forKey: newestQueue),
            queues.values[place].waiting.isEmpty, queues.values[place].batch.take(group, mixing: true)
        {
            return add(keys, to: newestQueue)
        }
        start([group], on: keys, before: [])
    }

    private func add(_ keys: [KeyDigest], to queue: Int) {
        for key in keys where queueOfKey[key] == nil {
            queueOfKey[key] = queue
            queues[queue]?.keys.append(key)
        }
    }

    /// Ends a queue whose batch is mixed and has written nothing. Its scripts are queued again by their keys.
    func split(_ queue: Int, of groups: [ScriptGroup]) {
        mixesFrom = MonotonicClock.now() + ScriptLimits.unmixedNanoseconds
        for group in groups + (remove(queue)?.waiting ?? []) { submit(group) }
    }

    private func remove(_ queue: Int) -> (isMixed: Bool, waiting: [ScriptGroup])? {
        guard let (batch, keys, waiting) = queues.removeValue(forKey: queue) else { return nil }
        for key in keys where queueOfKey[key] == queue { queueOfKey[key] = nil }
        return (batch.isMixed, waiting)
    }

    private func start(
        _ groups: [ScriptGroup], on keys: [KeyDigest], before waiting: [ScriptGroup], isMixed: Bool = false
    ) {
        newestQueue &+= 1
        for key in keys where queueOfKey[key] == nil { queueOfKey[key] = newestQueue }
        let batch = ScriptBatch(groups, queue: newestQueue, isMixed: isMixed, of: self)
        queues[newestQueue] = (batch, keys, waiting)
        start(batch)
    }

    /// Lets the next batch of a queue begin. It holds the groups of one user, who proposes their writes.
    func release(_ queue: Int) {
        guard let (isMixed, all) = remove(queue), !all.isEmpty else { return }
        var waiting = all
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
        start(groups, on: groups.flatMap(\.keys), before: rest, isMixed: isMixed && waiting.count > 1)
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
