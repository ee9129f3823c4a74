// Cluster metrics: a produced record counts once across all nodes, and a partition counts as under-replicated until its
// missing replica returns.
import Broker
import Cluster
import Records
import SegmentedLog
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct BrokerStatisticsSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let partitions: UInt32 = 6

    private static func statistics(of cluster: SimulatedCluster) -> [BrokerStatistics] {
        cluster.nodes.compactMap(\.node).map { node in
            BrokerStatistics(topics: node.topics, statuses: node.statuses, members: node.host.members)
        }
    }

    private static func underReplicated(_ cluster: SimulatedCluster) -> UInt64 {
        cluster.nodes.reduce(0) { $0 + ($1.counters?.underReplicatedPartitions.load(ordering: .relaxed) ?? 0) }
    }

    /// Sends a record to every partition of the topic, whichever node leads it.
    private static func produce(to cluster: SimulatedCluster) -> Int {
        let stored = Mutex(0)
        for number in 0..<partitions {
            var batch = RecordBatch()
            batch.append(key: nil, value: [UInt8](repeating: 7, count: 100), timestamp: 1)
            for node in cluster.nodes {
                node.node?.broker.produce(topic: "t", partition: number, batch: batch.encoded(), acks: .quorum) {
                    if case .success = $0 { stored.withLock { $0 += 1 } }
                }
            }
        }
        cluster.world.run(for: second)
        return stored.withLock { $0 }
    }

    @Test func theNumbersOfACluster() throws {
        let cluster = try SimulatedCluster(seed: 4)
        let world = cluster.world
        #expect(world.run(for: 10 * Self.second, until: { cluster.leader != nil }))
        cluster.nodes[0].node?.broker.createTopic(NewTopic(name: "t", partitions: Self.partitions), ifNotExists: false)
        {
            _ in
        }
        let isLed = world.run(
            for: 20 * Self.second,
            until: {
                Self.statistics(of: cluster).allSatisfy {
                    $0.topics.first?.name == "t" && $0.leaderlessPartitions == 0 && $0.leaderSkew == 0
                }
            })
        #expect(isLed, "each of three nodes leads two of six partitions")
        #expect(Self.produce(to: cluster) == Int(Self.partitions))
        let topics = Self.statistics(of: cluster).compactMap(\.topics.first)
        let produced = topics.map { $0.counters.producedRecords.load(ordering: .relaxed) }
        #expect(produced == [2, 2, 2], "only leaders count")
        #expect(topics.map(\.records) == [2, 2, 2])
        #expect(topics.allSatisfy { $0.logBytes > 600 })
        #expect(topics.allSatisfy { $0.counters.producedBytes.load(ordering: .relaxed) > 200 })
        #expect(Self.statistics(of: cluster).allSatisfy { $0.replicaSkew == 0 })

        let partition = try #require(cluster.nodes[0].node?.topics.partitions.first)
        _ = try partition.read(from: 0, maxBytes: 1_000)
        #expect(topics[0].counters.consumedRecords.load(ordering: .relaxed) == 1)

        world.run(for: 3 * Self.second)
        #expect(Self.underReplicated(cluster) == 0)
        cluster.nodes[2].crash()
        world.run(for: 5 * Self.second)
        #expect(Self.underReplicated(cluster) == UInt64(Self.partitions), "every partition lacks a replica")
        #expect(Self.statistics(of: cluster).allSatisfy { $0.leaderlessPartitions == 0 && $0.leaderSkew >= 2 })
        try cluster.nodes[2].start()
        let isWhole = world.run(for: 20 * Self.second, until: { Self.underReplicated(cluster) == 0 })
        #expect(isWhole, "the replicas are back")
    }

    @Test(arguments: [("retention.ms", "3000", RemovalReason.age), ("retention.bytes", "20000", .size)])
    func removalsHaveAReason(setting: String, value: String, reason: RemovalReason) throws {
        let cluster = try SimulatedCluster(seed: 5)
        let world = cluster.world
        #expect(world.run(for: 10 * Self.second, until: { cluster.leader != nil }))
        let topic = NewTopic(name: "t", partitions: 1, settings: [try .init(name: setting, value: value)])
        cluster.nodes[0].node?.broker.createTopic(topic, ifNotExists: false) { _ in }
        world.run(for: 5 * Self.second)
        for _ in 0..<60 {
            var batch = RecordBatch()
            batch.append(
                key: nil, value: [UInt8](repeating: 7, count: 1_000), timestamp: Int64(world.now / 1_000_000))
            for node in cluster.nodes {
                node.node?.broker.produce(topic: "t", partition: 0, batch: batch.encoded(), acks: .quorum) { _ in }
            }
            world.run(for: 20_000_000)
        }
        world.run(for: 15 * Self.second)
        let nodes = cluster.nodes.compactMap(\.node)
        let starts = Set(nodes.compactMap { $0.topics.partitions.first?.logStartOffset })
        let start = try #require(starts.first)
        #expect(starts.count == 1 && start > 0)
        for one in RemovalReason.allCases {
            let amounts = nodes.map { $0.topics.removals.amount(one) }
            #expect(amounts.reduce(0) { $0 + $1.records } == (one == reason ? start : 0), "\(one)")
            #expect(amounts.contains { $0.bytes > 10_000 } == (one == reason), "\(one)")
        }
    }
}
