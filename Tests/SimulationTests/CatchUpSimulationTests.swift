// After its start a node is ready only once its replicas have caught up. Nothing else may keep it from being ready.
import Broker
import Cluster
import KeyCalls
import KeyValue
import Raft
import Records
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct CatchUpSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let seeds = (0..<4).map { UInt64($0) }

    private func watch(_ node: SimulatedNode) throws -> NodeStatusReader {
        let reader = NodeStatusReader(node: try #require(node.node), cluster: node.formed, member: node.member)
        reader.catchUp.start()
        return reader
    }

    /// A running cluster with a topic of four partitions.
    private func cluster(_ seed: UInt64, size: Int = 3, replicas: UInt32 = 3) throws -> SimulatedCluster {
        let cluster = try SimulatedCluster(seed: seed, size: size)
        #expect(cluster.world.run(for: 5 * Self.second, until: { cluster.hasConverged }))
        cluster.world.run(for: Self.second)
        let topic = NewTopic(name: "events", partitions: 4, replicationFactor: replicas)
        cluster.nodes[0].node?.broker.createTopic(topic, ifNotExists: false) { _ in }
        cluster.world.run(for: 2 * Self.second)
        return cluster
    }

    @Test(arguments: seeds, [1, 3])
    func aNewClusterBecomesReady(seed: UInt64, size: Int) throws {
        let cluster = try SimulatedCluster(seed: seed, size: size)
        let readers = try cluster.nodes.map(watch)
        #expect(cluster.world.run(for: 2 * Self.second, until: { readers.allSatisfy { $0.status().isReady } }))
    }

    /// The node is cut off at first, for longer than it waits for a partition's leader.
    @Test(arguments: seeds)
    func aRestartedNodeIsReadyOnlyWithAllThatItMissed(seed: UInt64) throws {
        let cluster = try cluster(seed)
        let (node, others) = (cluster.nodes[0], cluster.nodes.dropFirst().compactMap(\.node))
        node.crash()
        cluster.world.run(for: Self.second)
        var batch = RecordBatch()
        batch.append(key: nil, value: [UInt8](repeating: 1, count: 1000), timestamp: 1)
        for number in UInt32(0)..<80 {
            others[0].keyValue.put(key: Array("k\(number)".utf8), value: [1]) { _ in }
            for other in others {
                other.broker.produce(topic: "events", partition: number % 4, batch: batch.encoded(), acks: .quorum) {
                    _ in
                }
            }
            cluster.world.run(for: 5_000_000)
        }
        let missed = others[0].statuses.all
        #expect(missed.count { $0.status.commitIndex > 15 } >= 5)
        cluster.isolated = [node.member.id]
        try node.start()
        let reader = try watch(node)
        #expect(!cluster.world.run(for: 4 * Self.second, until: { reader.status().isReady }))
        cluster.isolated = []
        node.diskStalledUntil = cluster.world.now + 3 * Self.second
        #expect(!cluster.world.run(for: 3 * Self.second - 1, until: { reader.status().isReady }))
        #expect(reader.status().isHealthy && reader.status().lag?.contains("catching up") == true)
        #expect(cluster.world.run(for: 5 * Self.second, until: { reader.status().isReady }))
        for (group, status) in missed {
            #expect(node.node?.statuses.status(of: group)?.appliedIndex ?? 0 >= status.commitIndex, "\(group)")
        }
    }

    @Test(arguments: seeds)
    func aPartitionWithoutALeaderIsNotAwaited(seed: UInt64) throws {
        let cluster = try cluster(seed, replicas: 2)
        for node in cluster.nodes { node.crash() }
        let running = cluster.nodes.dropLast()
        for node in running { try node.start() }
        let readers = try running.map(watch)
        #expect(cluster.world.run(for: 6 * Self.second, until: { readers.allSatisfy { $0.status().isReady } }))
        let groups = running.flatMap { $0.node?.statuses.all ?? [] }
        #expect(groups.contains { $0.status.leader == nil })
    }
}
