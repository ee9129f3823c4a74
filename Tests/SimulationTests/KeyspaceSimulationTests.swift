// Transactions, expiry, leases and watches, while nodes crash, stop, pause, are cut off, come back by snapshot, and
// have wrong clocks. The seed's lowest bits choose the engine, history, and whether clocks jump.
import Base
import Cluster
import Foundation
import KeyCalls
import KeyValue
import LabKit
import Storage
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared(minutes: 60)) struct KeyspaceSimulationTests {
    static var seeds: Range<UInt64> {
        let environment = ProcessInfo.processInfo.environment
        let first = environment["STRATA_KEYSPACE_FIRST"].flatMap { UInt64($0) } ?? 0
        let usual: UInt64 = isLongTier ? 200 : 8
        return first..<first + (environment["STRATA_KEYSPACE_SEEDS"].flatMap { UInt64($0) } ?? usual)
    }

    @Test(arguments: seeds)
    func transactionsLeasesAndWatchesKeepTheirPromises(seed: UInt64) throws {
        try KeyspaceRun(seed: seed).go()
    }

    @Test func theSameSeedIsTheSameRun() throws {
        let runs = try (0..<2).map { _ in try KeyspaceRun(seed: 4) }
        for run in runs { try run.go() }
        #expect(runs[0].cluster.world.hash == runs[1].cluster.world.hash)
    }
}

/// One seed.
private final class KeyspaceRun {
    let cluster: SimulatedCluster
    private let seed: UInt64
    private let clients: KeyspaceOracle
    private var watchers: [SimulatedWatcher] = []
    private var history = KeyspaceHistory()
    private var snapshots: UInt64 = 0
    private var steps = 0

    private var world: SimulatedWorld { cluster.world }
    private var hasHistory: Bool { seed.isMultiple(of: 4) }
    private var clocksJump: Bool { seed & 4 != 0 }
    /// The revision from which every watcher can go on.
    private var watchedRevision: UInt64 { watchers.map(\.told.next).min() ?? 0 }

    init(seed: UInt64) throws {
        self.seed = seed
        cluster = try SimulatedCluster(seed: seed, snapshots: .small, runsKeyUpkeep: true)
        clients = KeyspaceOracle(cluster, seed: seed)
    }

    func go() throws {
        try switchAStoreWithOldValues()
        for _ in 0..<30 { try disturb() }
        try forceSnapshot()
        for _ in 0..<30 { try disturb() }
        try settle()
        try check()
    }

    /// Repeats a request on the leader until it is answered.
    private func insist<Value: Sendable>(
        _ request: (ReplicatedKeyValue, @escaping SimulatedCluster.Completion<Value>) -> Void
    ) throws -> Value {
        var value: Value?
        for _ in 0..<100 where value == nil {
            if let node = cluster.leader?.node { value = try? cluster.answer { request(node.keyValue, $0) }.get() }
            if value == nil { world.run(for: 100_000_000) }
        }
        return try #require(value, "seed \(seed): a well cluster gave no answer")
    }

    private func perform(_ request: KeyspaceRequest) throws -> KeyspaceAnswer {
        try insist { $0.perform(request, completion: $1) }
    }

    private func read(_ request: KeyspaceHistory.Request) throws -> ([KeyspaceHistory.Record], UInt64) {
        let start = world.now
        let outcome = KeyspaceOracle.outcome(try perform(KeyspaceOracle.request(request)), of: request)
        history.calls.append(KeyspaceHistory.Call(request, outcome, start: start, end: world.now))
        guard case .found(let records, let revision) = outcome else { throw RequestError.unavailable("\(outcome)") }
        return (records, revision)
    }

    /// Old values keep their bytes, and get a revision that is not behind any that a client was told.
    private func switchAStoreWithOldValues() throws {
        let keys = Array(clients.plan.settings.dropLast())
        var told: UInt64 = 0
        for key in keys {
            told = try insist { $0.put(key: Array(key.utf8), value: Array("old \(key)".utf8), completion: $1) }
        }
        if hasHistory {
            cluster.history = true
            for node in cluster.nodes {
                node.stop()
                try node.start()
            }
            world.run(for: 3_000_000_000)
        }
        let (records, revision) = try read(clients.plan.readAll)
        #expect(records.map(\.value) == keys.map { "old \($0)" }, "seed \(seed)")
        #expect(records.allSatisfy { (told...max(told, revision)).contains($0.revision) }, "seed \(seed): \(records)")
        history.initial = records
        // A member that has not yet applied the switch would rightly refuse a watch.
        world.run(for: 500_000_000)
        watchers = cluster.nodes.indices.map { SimulatedWatcher(cluster, member: $0, from: revision + 1) }
    }

    /// Runs the workload for 10 ms. Large plain puts beside it push entries out of the log.
    private func step(beginsCalls: Bool = true) {
        steps += 1
        clients.advance(beginsCalls: beginsCalls)
        // The last watcher is a slow reader.
        for watcher in watchers.dropLast(steps.isMultiple(of: 15) ? 0 : 1) { watcher.advance() }
        if beginsCalls, let node = cluster.leader?.node?.keyValue {
            node.put(key: Array("filler/\(steps % 20)".utf8), value: [UInt8](repeating: 7, count: 600)) { _ in }
            if hasHistory, steps.isMultiple(of: 100) {
                node.perform(.compact(revision: watchedRevision - 1)) { _ in }
            }
        }
        world.run(for: 10_000_000)
        snapshots = max(snapshots, cluster.nodes.map { $0.node?.host.snapshotCounters.received ?? 0 }.max() ?? 0)
    }

    /// Perhaps begins or ends a fault, and runs for 150 ms.
    private func disturb() throws {
        let anyNode = cluster.nodes[world.random.below(cluster.nodes.count)]
        let victim = world.random.chance(0.5) ? cluster.leader ?? anyNode : anyNode
        switch world.random.below(30) {
        case 0, 1: victim.crash()
        case 2: victim.stop()
        case 3: if world.random.chance(0.3) { for node in cluster.nodes { node.crash() } }
        case 4, 5: victim.pausedUntil = world.now + UInt64.random(in: 100_000_000...1_500_000_000, using: &world.random)
        case 6, 7: cluster.isolated = [victim.member.id]
        case 8: cluster.lossProbability = 0.05
        case 9...14: (cluster.isolated, cluster.lossProbability) = ([], 0)
        case 15...18 where clocksJump:
            victim.setWallClock(aheadMilliseconds: [-3_600_000, -300, 300, 3_600_000][world.random.below(4)])
            history.clockFaults.append(world.now...UInt64.max)
        case 19...24: restoreClocks()
        default: break
        }
        for _ in 0..<15 { step() }
        for node in cluster.nodes where !node.isUp && world.random.chance(0.4) { try node.start() }
    }

    private func restoreClocks() {
        let end = cluster.clockFaultEnd
        for node in cluster.nodes { node.setWallClock(aheadMilliseconds: 0) }
        history.clockFaults = history.clockFaults.map { $0.upperBound == .max ? $0.lowerBound...end : $0 }
    }

    /// Cuts a node off, with its watches open, until the leader's log has moved past it.
    private func forceSnapshot() throws {
        try cluster.heal()
        restoreClocks()
        let away = cluster.nodes[world.random.below(cluster.nodes.count)]
        cluster.isolated = [away.member.id]
        func isBeyondTheLog() -> Bool {
            guard let leader = cluster.leader?.node?.statuses.status(of: .keyValue) else { return false }
            return leader.firstIndex > (away.node?.statuses.status(of: .keyValue)?.lastIndex ?? .max - 1) + 1
        }
        for _ in 0..<2000 where !isBeyondTheLog() { step() }
        cluster.isolated = []
        for _ in 0..<2000 where away.node?.host.snapshotCounters.received == 0 { step() }
    }

    /// Ends the faults and the calls. Leases and deadlines must then pass with nobody reading their keys.
    private func settle() throws {
        try cluster.heal()
        restoreClocks()
        for _ in 0..<3000 where !clients.isIdle { step(beginsCalls: false) }
        #expect(clients.isIdle, "seed \(seed): a request never got its answer")
        world.run(for: 10_000_000_000)
        let (_, before) = try read(.read([clients.plan.settings[0]]))
        let (records, revision) = try read(clients.plan.readAll)
        #expect(revision == before, "seed \(seed): expired keys stayed until they were read")
        #expect(try perform(.listLeases).outcome == .leases([]), "seed \(seed): a lease never ended")
        history.last = (records, revision)
        for _ in 0..<3000 where watchedRevision <= revision { step(beginsCalls: false) }
        clients.advance(beginsCalls: false)
    }

    private func check() throws {
        history.calls += clients.calls
        history.watchers = watchers.map(\.told)
        let verdict = KeyspaceChecker.check(history)
        if !verdict.isClean { Issue.record("seed \(seed): \(verdict.line); \(verdict.examples)") }
        let problems = clients.problems + clients.wrongPlainReads(in: history) + watchers.flatMap(\.problems)
        if !problems.isEmpty { Issue.record("seed \(seed): \(problems.prefix(3))") }
        let counts = [verdict.commits, verdict.conflicts, verdict.expiries, verdict.leaseEnds, verdict.events]
        #expect(
            !counts.contains(0) && snapshots > 0 && clients.repeatedAnswers > 0,
            "seed \(seed): the run means too little: \(verdict.line)")
        let cluster = cluster
        let isEqual = world.run(for: 20_000_000_000, until: { cluster.hasConverged })
        let hashes = try cluster.nodes.compactMap { try $0.node?.store?.stateHash() }
        #expect(isEqual && hashes.count == 3 && Set(hashes).count == 1, "seed \(seed): replicas differ")
    }
}
