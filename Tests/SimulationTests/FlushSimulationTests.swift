// Topics that acknowledge records before they are synced. A power loss on one machine must lose no record. A power loss
// on all machines must be reported as possible data loss.
import Broker
import Cluster
import Raft
import SegmentedLog
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct FlushSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    private final class Run {
        let seed: UInt64
        let cluster: SimulatedCluster
        let oracle = TopicOracle()
        var world: SimulatedWorld { cluster.world }

        init(seed: UInt64, replicas: UInt32, flush: String) throws {
            self.seed = seed
            cluster = try SimulatedCluster(seed: seed)
            world.run(for: 10 * second, until: { [cluster] in cluster.leader != nil })
            var topic = NewTopic(name: TopicOracle.topic, partitions: 1, replicationFactor: replicas)
            topic.settings = [try .init(name: "flush", value: flush)]
            cluster.nodes[0].node?.broker.createTopic(topic, ifNotExists: false) { _ in }
            let isOpen = world.run(for: 20 * second, until: { self.leader != nil })
            #expect(isOpen, "seed \(seed): no topic")
        }

        var group: GroupID? {
            cluster.nodes.lazy.compactMap { $0.node?.topics.record(TopicOracle.topic)?.group(of: 0) }.first
        }

        var leader: SimulatedNode? {
            guard let group else { return nil }
            return cluster.nodes.first { $0.node?.statuses.status(of: group)?.role == .leader }
        }

        func produce(_ count: Int) {
            for _ in 0..<count {
                oracle.produce(in: cluster)
                world.run(for: UInt64.random(in: 0...5_000_000, using: &world.random))
            }
        }

        /// Waits for a leader and gives the replicas time to catch up. Returns whether a leader was elected.
        func settle() -> Bool {
            let isLed = world.run(for: 20 * second, until: { self.leader != nil })
            world.run(for: 5 * second)
            return isLed
        }

        func reports(of node: SimulatedNode) -> [String] {
            node.reports.texts(of: .damagedReplica).filter { $0.contains("went down before all records") }
        }
    }

    /// The others have the records that the node lost. It must not vote for a candidate that lacks them too.
    @Test(arguments: 0..<3 as Range<UInt64>)
    func oneMachineAfterTheOtherMayLosePower(seed: UInt64) throws {
        let run = try Run(seed: seed, replicas: 3, flush: seed.isMultiple(of: 2) ? "os" : "interval")
        for node in run.cluster.nodes {
            run.produce(60)
            node.crash()
            run.produce(20)
            try node.start()
            run.world.run(for: 5 * Self.second)
            #expect(run.reports(of: node).contains { $0.contains("no vote until") }, "seed \(seed): not noticed")
        }
        #expect(run.settle(), "seed \(seed): no leader")
        try run.oracle.check(run.cluster, seed: seed)
    }

    /// The end of a process loses nothing that was written, and one that is told to stop syncs its logs.
    @Test func aCleanStopIsNoLoss() throws {
        let run = try Run(seed: 7, replicas: 3, flush: "os")
        run.produce(60)
        run.world.run(for: Self.second)
        for node in run.cluster.nodes {
            node.stop()
            node.fileSystem.crash()
        }
        try run.cluster.heal()
        #expect(run.settle(), "no leader")
        #expect(run.cluster.nodes.allSatisfy { run.reports(of: $0).isEmpty })
        try run.oracle.check(run.cluster, seed: 7)
    }

    /// No node knows which records are missing, so an operator must accept the loss.
    @Test func whenAllLosePowerSomebodyHasToAcceptTheLoss() throws {
        let run = try Run(seed: 8, replicas: 3, flush: "os")
        run.produce(60)
        for node in run.cluster.nodes { node.crash() }
        try run.cluster.heal()
        #expect(!run.world.run(for: 10 * Self.second, until: { run.leader != nil }), "a leader without a majority")
        for node in run.cluster.nodes {
            node.stop()
            _ = try GroupRepair.acceptLoss(of: "\(TopicOracle.topic)-0", in: "data", fileSystem: node.fileSystem)
        }
        try run.cluster.heal()
        #expect(run.settle(), "no leader")
    }

    @Test func aLoneReplicaGoesOnWithWhatIsLeft() throws {
        let run = try Run(seed: 9, replicas: 1, flush: "os")
        run.produce(60)
        let holder = try #require(run.leader)
        holder.crash()
        try holder.start()
        #expect(run.settle(), "no leader")
        #expect(run.reports(of: holder).contains { $0.contains("no other replica") })
    }
}
