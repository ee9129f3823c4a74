// The loads on keys, each with the oracle that judges it.
import Base
import Cluster
import KeyValue
import LabKit
import Storage
import StrataNode
import Testing

/// Clients that run beside any others.
protocol SimulatedLoad: AnyObject {
    /// The requests that each client has completed, by its name.
    var progress: [String: Int] { get }
    /// Takes the answers, and sends what is due.
    func advance()
    /// Ends the load on a healed cluster, and adds what its oracle has found to the story.
    func finish() throws
}

final class KeyspaceLoad: SimulatedLoad {
    private let site: ClusterSite
    private let nemesis: Nemesis
    private let clients: KeyspaceOracle
    private var watchers: [SimulatedWatcher] = []
    private var history: KeyspaceHistory = KeyspaceHistory()

    init(_ site: ClusterSite, nemesis: Nemesis) throws {
        (self.site, self.nemesis, clients) = (site, nemesis, KeyspaceOracle(site.cluster, seed: site.plan.seed))
        let (records, revision) = try readAll()
        history.initial = records
        // A member that has not yet begun to keep revisions would rightly refuse a watch.
        site.world.run(for: 200 * SimulatedTime.millisecond)
        watchers = (0..<2).map { SimulatedWatcher(site.cluster, member: $0, from: revision + 1) }
    }

    var progress: [String: Int] {
        var progress = [
            "the clients of the keyspace": clients.calls.count { $0.outcome != .unknown && $0.outcome != .notApplied }
        ]
        for (number, watcher) in watchers.enumerated() { progress["watcher \(number)"] = watcher.newsCount }
        return progress
    }

    func advance() { advance(beginsCalls: true) }

    private func advance(beginsCalls: Bool) {
        clients.advance(beginsCalls: beginsCalls)
        for watcher in watchers {
            watcher.mayLackHistory = site.story.counts[ClusterPlan.Fault.fullDisk.rawValue] != nil
            watcher.advance()
        }
    }

    private func run(until isDone: () -> Bool) -> Bool {
        for _ in 0..<1500 where !isDone() {
            advance(beginsCalls: false)
            site.world.run(for: 20 * SimulatedTime.millisecond)
        }
        return isDone()
    }

    private func readAll() throws -> (records: [KeyspaceHistory.Record], revision: UInt64) {
        let (request, start) = (clients.plan.readAll, site.world.now)
        let answer = try site.cluster.askKeys { $0.perform(KeyspaceOracle.request(request), completion: $1) }
        let outcome = KeyspaceOracle.outcome(answer, of: request)
        history.calls.append(KeyspaceHistory.Call(request, outcome, start: start, end: site.world.now))
        guard case .found(let records, let revision) = outcome else { throw RequestError.unavailable("\(outcome)") }
        return (records, revision)
    }

    func finish() throws {
        if !run(until: { clients.isIdle }) { site.story.fail("each request gets its answer", "one on keys got none") }
        // All leases end, and all deadlines but those that a wrong clock has set.
        site.world.run(for: 8 * SimulatedTime.second)
        let (records, revision) = try readAll()
        history.last = (records, revision)
        _ = run { watchers.allSatisfy { $0.told.next > revision } }
        history.calls += clients.calls
        history.watchers = watchers.map(\.told)
        history.clockFaults = nemesis.clockFaults
        let verdict = KeyspaceChecker.check(history)
        if !verdict.isClean { site.story.fail("the keyspace has one history", "\(verdict.line); \(verdict.examples)") }
        for problem in clients.problems + clients.wrongPlainReads(in: history) + watchers.flatMap(\.problems) {
            site.story.fail("answers about keys are right", problem)
        }
    }
}

final class CounterLoad: SimulatedLoad {
    private let site: ClusterSite
    private let oracle: CounterOracle = CounterOracle(clients: 2)

    init(_ site: ClusterSite) { self.site = site }

    var progress: [String: Int] {
        Dictionary(uniqueKeysWithValues: oracle.doneCounts.enumerated().map { ("counter \($0)", Int($1)) })
    }

    func advance() { oracle.advance(in: site.cluster) }

    /// Each answer has the sum of all increments before it, so the answers of the healed cluster prove the rest.
    func finish() {
        for problem in oracle.problems { site.story.fail("a write in a session is applied once", problem) }
    }
}

/// Overwrites a few keys with large values. On small disks, it first fills over half of each.
final class BulkLoad: SimulatedLoad {
    private let site: ClusterSite
    private let stored: Mailbox<Bool>
    private var storedCount: Int = 0

    init(_ site: ClusterSite) throws {
        (self.site, stored) = (site, Mailbox(site.world))
        for number in 0..<(site.plan.diskBytes ?? 0) * 56 / 100 / 32_768 {
            let (key, value) = (Array("ballast/\(1000 + number)".utf8), site.noise(32_768))
            _ = try site.cluster.askKeys { $0.put(key: key, value: value, completion: $1) }
            site.world.run(for: 10 * SimulatedTime.millisecond)
        }
    }

    var progress: [String: Int] { ["the writer of large values": storedCount] }

    func advance() {
        storedCount += stored.drain().count
        let keys = site.pick(site.running)?.node.requests
        put(bytes: 1_600, through: keys)
        guard site.plan.hasLargeWrites, site.chance(0.02) else { return }
        for _ in 0..<24 { put(bytes: 20_000, through: keys) }
    }

    private func put(bytes: Int, through keys: SimulatedRequests?) {
        keys?.put(key: Array("bulk/\(site.world.random.below(20))".utf8), value: site.noise(bytes)) { [stored] in
            if case .success = $0 { stored.post(true) }
        }
    }

    func finish() {}
}

/// Uses keys that only the stores' files have. It increments values that are no numbers: each replica reads the value
/// when it applies the command, and leaves it where it is. Other writes push the old entries out of the log.
final class ColdLoad: SimulatedLoad {
    private let site: ClusterSite
    private let values: [[UInt8]]
    /// Whether each read gave the value that was written.
    private let answers: Mailbox<Bool>
    private var readCount: Int = 0

    init(_ site: ClusterSite) throws {
        (self.site, values, answers) = (site, (0..<32).map { _ in site.noise(2_000) }, Mailbox(site.world))
        for (number, value) in values.enumerated() {
            _ = try site.cluster.askKeys { $0.put(key: Self.key(number), value: value, completion: $1) }
        }
        site.world.run(for: 100 * SimulatedTime.millisecond)
        for server in site.running { try server.node.node?.store?.flush() }
    }

    private static func key(_ number: Int) -> [UInt8] { Array("cold/\(number)".utf8) }

    var progress: [String: Int] { ["the reader of old keys": readCount] }

    func advance() {
        for (isRight, _) in answers.drain() { note(isRight) }
        guard let keys = site.pick(site.running)?.node.requests else { return }
        let number = site.world.random.below(values.count)
        switch site.world.random.below(4) {
        case 0: keys.write(.increment(key: Self.key(number), by: 1), session: nil) { _ in }
        case 1:
            keys.get(key: Self.key(number), consistency: .linearizable) { [answers, value = values[number]] in
                if case .success(let found) = $0 { answers.post(found == value) }
            }
        case 2: keys.put(key: Array("warm/\(number)".utf8), value: site.noise(2_000)) { _ in }
        default: break
        }
    }

    func finish() throws {
        for (number, value) in values.enumerated() {
            let found = try site.cluster.askKeys {
                $0.get(key: Self.key(number), consistency: .linearizable, completion: $1)
            }
            note(found == value)
        }
    }

    private func note(_ isRight: Bool) {
        readCount += 1
        if !isRight { site.story.fail("an old key keeps its value", "read \(readCount) gave another one") }
    }
}
