// A leader's process is killed: its connections end at once, and that starts the election. Nobody waits for the loss
// time, which is there for nodes that fall silent.
import Cluster
import KeyCalls
import KeyValue
import Raft
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct LostLeaderSimulationTests {
    private static let millisecond: UInt64 = 1_000_000

    /// Virtual time from a crash of the leader, under load, until another one leads; in nanoseconds.
    private func gap(seed: UInt64) throws -> UInt64 {
        let cluster = try SimulatedCluster(seed: seed)
        let world = cluster.world
        #expect(world.run(for: 5000 * Self.millisecond, until: { cluster.leader != nil }), "seed \(seed): no leader")
        for number in 0..<200 {
            for node in cluster.nodes { node.node?.keyValue.put(key: Array("k\(number)".utf8), value: [1]) { _ in } }
            world.run(for: Self.millisecond)
        }
        let dead = try #require(cluster.leader)
        dead.crash()
        let crashed = world.now
        #expect(world.run(for: 5000 * Self.millisecond, until: { cluster.leader != nil }), "seed \(seed): nobody leads")
        return world.now - crashed
    }

    @Test func theNextLeaderDoesNotWaitForTheLossTime() throws {
        let settings = ClusterHost.Settings()
        let lossTime = UInt64(settings.raft.lossTicks) * settings.tickInterval
        let gaps = try (0..<40).map { try gap(seed: UInt64($0)) }.sorted()
        #expect(gaps[20] < 40 * Self.millisecond, "\(gaps.map { $0 / Self.millisecond }) ms")
        #expect(gaps[39] < lossTime, "\(gaps.map { $0 / Self.millisecond }) ms")
    }
}
