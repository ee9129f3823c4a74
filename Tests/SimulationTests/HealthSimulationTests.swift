// `/health` tells the truth about a leader that can't commit, and about a process that is paused again and again.
import Cluster
import KeyCalls
import KeyValue
import Raft
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct HealthSimulationTests {
    private let second: UInt64 = 1_000_000_000

    private func start(seed: UInt64, size: Int = 3) throws -> (SimulatedCluster, leader: SimulatedNode) {
        let cluster = try SimulatedCluster(seed: seed, size: size)
        cluster.world.run(for: 3 * second)
        return (cluster, try #require(cluster.leader))
    }

    private func problem(of node: SimulatedNode) -> String? {
        guard let running = node.node else { return "the node is down" }
        return NodeStatusReader(node: running, cluster: node.formed, member: node.member).status().problem
    }

    /// Holds a process for 50 ms in each period of 150 ms.
    private func pauseRepeatedly(_ node: SimulatedNode, in cluster: SimulatedCluster, for duration: UInt64) {
        let end = cluster.world.now + duration
        while cluster.world.now < end {
            node.pausedUntil = cluster.world.now + 50_000_000
            cluster.world.run(for: 150_000_000)
        }
    }

    @Test func pausesDoNotHideAHungDisk() throws {
        let (cluster, node) = try start(seed: 1, size: 1)
        node.diskStalledUntil = .max
        node.node?.keyValue.put(key: [1], value: [1]) { _ in }
        pauseRepeatedly(node, in: cluster, for: 2 * second)
        #expect(problem(of: node) == nil)
        pauseRepeatedly(node, in: cluster, for: 3 * second)
        #expect(problem(of: node)?.contains("stuck on the disk") == true)
    }

    @Test func pausesDoNotHideTheLossOfASleepingLeader() throws {
        let (cluster, leader) = try start(seed: 2)
        let follower = try #require(cluster.nodes.first { $0 !== leader })
        cluster.isolated = [follower.member.id]
        pauseRepeatedly(follower, in: cluster, for: 2 * second)
        #expect(problem(of: follower) != nil)
    }

    @Test(arguments: [UInt64(3), 4]) func aLeaderWhoseEntriesAreDroppedIsNotHealthy(seed: UInt64) throws {
        let (cluster, leader) = try start(seed: seed)
        cluster.admits = { _, lane, _, _ in lane == .control }
        leader.node?.keyValue.put(key: [1], value: [UInt8](repeating: 1, count: 100_000)) { _ in }
        cluster.world.run(for: 2 * second)
        #expect(problem(of: leader) == nil)
        cluster.world.run(for: 3 * second)
        #expect(cluster.nodes.allSatisfy { problem(of: $0)?.contains("can't commit") == true })
        cluster.admits = { _, _, _, _ in true }
        #expect(cluster.world.run(for: 5 * second, until: { cluster.nodes.allSatisfy { problem(of: $0) == nil } }))
    }

    @Test func aSleepingLeaderIsHealthyOnlyWhileAMajorityOfTheReplicasRuns() throws {
        let (cluster, leader) = try start(seed: 5)
        for (place, follower) in cluster.nodes.filter({ $0 !== leader }).enumerated() {
            follower.post(.run { $0.setUnavailable(.keyValue, because: "it is closed") }, lane: .control)
            cluster.world.run(for: 6 * second)
            #expect((problem(of: leader) == nil) == (place == 0))
        }
    }

    @Test func loadAndElectionsAreNoStall() throws {
        let (cluster, _) = try start(seed: 6)
        cluster.syncTime = 40_000_000
        for round in 0..<500 {
            cluster.leader?.node?.keyValue.put(key: [1], value: [1]) { _ in }
            if round == 250 { cluster.leader?.crash() }
            cluster.world.run(for: 20_000_000)
            #expect(cluster.nodes.allSatisfy { $0.counters?.areCommitsStalled.load(ordering: .relaxed) != true })
        }
    }
}
