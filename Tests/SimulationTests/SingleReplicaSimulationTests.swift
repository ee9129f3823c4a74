// A topic that begins with one replica in a cluster of three. A damaged replica must never wait for peers that it does
// not have, nor stay closed when it has some.
import Broker
import Cluster
import Raft
import SimulatedIO
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct SingleReplicaSimulationTests {
    private static let timeout: UInt64 = 20_000_000_000
    private let cluster: SimulatedCluster

    init() throws {
        cluster = try SimulatedCluster(seed: 9)
        try wait { cluster.leader != nil }
        let topic = NewTopic(name: "t", partitions: 1, replicationFactor: 1)
        cluster.nodes[0].node?.broker.createTopic(topic, ifNotExists: false) { _ in }
        try wait { cluster.nodes.contains { status(on: $0)?.role == .leader } }
    }

    private func wait(until condition: () -> Bool) throws {
        let isReached = cluster.world.run(for: Self.timeout, until: condition)
        try #require(isReached)
    }

    private func group(on node: SimulatedNode) -> GroupID? { node.node?.topics.record("t")?.group(of: 0) }

    private func status(on node: SimulatedNode) -> GroupStatus? {
        group(on: node).flatMap { node.node?.statuses.status(of: $0) }
    }

    /// Restarts the first holder without its log.
    private func loseLog(replicas: UInt32) throws -> SimulatedNode {
        let holder = try #require(cluster.nodes.first { status(on: $0) != nil })
        holder.node?.broker.changeTopic("t", replicationFactor: replicas, settings: []) { _ in }
        cluster.world.run(for: Self.timeout)
        holder.stop()
        for name in try holder.fileSystem.list("data/t-0") where name.hasSuffix(".log") {
            try holder.fileSystem.remove("data/t-0/\(name)")
        }
        try holder.start()
        return holder
    }

    @Test func theOnlyReplicaIsRefusedUntilTheLossIsAccepted() throws {
        let holder = try loseLog(replicas: 1)
        try wait { holder.reports.texts(of: .groupUnavailable).contains { $0.contains("--accept-loss t-0") } }
        holder.stop()
        _ = try GroupRepair.acceptLoss(of: "t-0", in: "data", fileSystem: holder.fileSystem)
        try holder.start()
        try wait { status(on: holder)?.role == .leader }
    }

    @Test func aRepairFitsTheMembersToTheShorterLog() throws {
        cluster.world.run(for: Self.timeout / 10)
        let holder = try #require(cluster.nodes.first { status(on: $0) != nil })
        let id = try #require(group(on: holder))
        holder.stop()
        // Trimming the log advances the stored membership in this way.
        let members = MembershipFile(path: "data/node/raft/t-0@\(id.rawValue).members", fileSystem: holder.fileSystem)
        let stored = try members.load()?.membership
        try members.store(index: 1, membership: try #require(stored))
        for name in try holder.fileSystem.list("data/t-0") where name.hasSuffix(".log") {
            try holder.fileSystem.remove("data/t-0/\(name)")
        }
        _ = try GroupRepair.acceptLoss(of: "t-0", in: "data", fileSystem: holder.fileSystem)
        try holder.start()
        try wait { status(on: holder)?.role == .leader }
    }

    @Test func aReplicaThatGotPeersLaterIsRebuilt() throws {
        let holder = try loseLog(replicas: 3)
        try wait { status(on: holder) != nil }
        #expect(holder.reports.texts(of: .damagedReplica).contains { $0.contains("rebuilt from its peers") })
    }

    @Test func noNodeDeniesAPartitionThatWasJustAdded() throws {
        cluster.world.run(for: Self.timeout / 10)
        cluster.nodes[0].node?.broker.addPartitions(to: "t", count: 2) { _ in }
        try wait { cluster.nodes.contains { $0.node?.topics.record("t")?.partitionCount == 2 } }
        let answers = Mutex<[String]>([])
        for node in cluster.nodes {
            node.node?.broker.fetch(topic: "t", partition: 1, offset: 0, maxBytes: 1, waitMilliseconds: 0) { result in
                answers.withLock { $0.append("\(result)") }
            }
        }
        try wait { answers.withLock { $0.count } == cluster.nodes.count }
        let denials = answers.withLock { $0 }.filter { $0.contains("there is no partition") }
        #expect(denials.isEmpty)
    }
}
