// Nodes that are short of processors, and so let the appends wait that no commit needs.
import Cluster
import KeyCalls
import KeyValue
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct SpareAppendSimulationTests {
    private static let millisecond: UInt64 = 1_000_000

    private struct Run {
        let cluster: SimulatedCluster
        let oracle = TopicOracle(partitions: 9)
        var world: SimulatedWorld { cluster.world }
        var spareAppends: UInt64 {
            cluster.nodes.reduce(0) { $0 + ($1.counters?.spareAppends.load(ordering: .relaxed) ?? 0) }
        }

        init(seed: UInt64, size: Int = 3, isShort: Bool = true) throws {
            cluster = try SimulatedCluster(seed: seed, size: size, isShortOfProcessors: isShort)
            // As over TCP, nothing overtakes on a lane.
            (cluster.resendDelay, cluster.delayMax, cluster.syncDelayMax) = (millisecond, millisecond, millisecond)
            world.run(for: 10_000 * millisecond, until: { [cluster] in cluster.leader != nil })
            oracle.create(in: cluster)
            world.run(for: 3000 * millisecond)
        }

        func produce(_ count: Int) {
            for _ in 0..<count {
                oracle.produce(in: cluster)
                world.run(for: UInt64.random(in: 0...millisecond, using: &world.random))
            }
        }
    }

    @Test(arguments: [false, true]) func noAnswerWaitsForASpareAppend(isShort: Bool) throws {
        let run = try Run(seed: 1, isShort: isShort)
        for count in 1...50 {
            run.oracle.produce(in: run.cluster)
            // Otherwise an idle node would see the batch only after the world's next event.
            for node in run.cluster.nodes { node.turnIfWoken() }
            run.world.run(for: 15 * Self.millisecond)
            #expect(run.oracle.acknowledgedCount == count)
        }
        #expect((run.spareAppends > 0) == isShort)
        run.world.run(for: 200 * Self.millisecond)
        try run.oracle.check(run.cluster, seed: 1)
    }

    /// Writes a key through a node, and returns how long that took.
    @discardableResult private func put(_ value: UInt8, on node: SimulatedNode, _ run: Run) throws -> UInt64 {
        let start = run.world.now
        _ = try run.cluster.answer { node.node?.keyValue.put(key: [1], value: [value], completion: $0) }.get()
        return run.world.now - start
    }

    private func get(_ consistency: ReadConsistency, on node: SimulatedNode, _ run: Run) throws -> [UInt8]? {
        try run.cluster.answer { node.node?.keyValue.get(key: [1], consistency: consistency, completion: $0) }.get()
    }

    @Test func aFollowerThatNobodyAsksGetsKeysALittleLater() throws {
        let run = try Run(seed: 2)
        let (leader, before) = (try #require(run.cluster.leader), run.spareAppends)
        let times = try (1...20).map { try put($0, on: leader, run) }
        let other = try Run(seed: 2, isShort: false)
        let usual = try (1...20).map { try put($0, on: try #require(other.cluster.leader), other) }
        #expect(zip(times, usual).allSatisfy { $0 < $1 + 5 * Self.millisecond }, "\(times) against \(usual)")
        #expect(run.spareAppends >= before + 10)
        run.world.run(for: 30 * Self.millisecond)
        for node in run.cluster.nodes { #expect(try get(.stale, on: node, run) == [20]) }
    }

    @Test(arguments: [false, true]) func aFollowerWithClientsGetsKeysAtOnce(reads: Bool) throws {
        let run = try Run(seed: 2)
        let leader = try #require(run.cluster.leader)
        try put(1, on: leader, run)
        for node in run.cluster.nodes {
            let start = run.world.now
            if reads { #expect(try get(.linearizable, on: node, run) == [1]) } else { try put(2, on: node, run) }
            #expect(run.world.now - start < 10 * Self.millisecond)
        }
        let before = run.spareAppends
        for value in 3...20 as ClosedRange<UInt8> { try put(value, on: leader, run) }
        #expect(run.spareAppends == before)
        run.world.run(for: 1000 * Self.millisecond)
        try put(21, on: leader, run)
        #expect(run.spareAppends > before)
    }

    /// Each node is in turn the leader of some partitions, and the needed and the spare follower of others.
    @Test(arguments: 0..<6 as Range<UInt64>) func lostNodesLoseNoRecord(seed: UInt64) throws {
        let run = try Run(seed: seed, size: seed < 4 ? 3 : 5)
        for node in run.cluster.nodes {
            run.produce(200)
            #expect(run.spareAppends > 0, "seed \(seed)")
            if seed % 2 == 0 { node.crash() } else { run.cluster.isolated = [node.member.id] }
            run.produce(50)
            run.world.run(for: 2000 * Self.millisecond)
            let before = run.oracle.acknowledgedCount
            run.produce(100)
            #expect(run.oracle.acknowledgedCount > before, "seed \(seed): the others did not go on")
            try run.cluster.heal()
            run.world.run(for: 3000 * Self.millisecond)
        }
        run.world.run(for: 15_000 * Self.millisecond)
        try run.oracle.check(run.cluster, seed: seed)
    }
}
