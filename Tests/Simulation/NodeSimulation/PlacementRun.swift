// A simulated cluster with one topic that is spread over its nodes, and producers that write to it all the time. Knows
// where its partitions are and should be; changes members as an operator would.
import Broker
import Cluster
import Raft
import SimulatedIO
import StrataNode
import Synchronization
import Testing

/// A cluster with one spread topic and its producers.
final class PlacementRun {
    let seed: UInt64
    let cluster: SimulatedCluster
    let oracle: TopicOracle
    var world: SimulatedWorld { cluster.world }

    private static let second: UInt64 = 1_000_000_000

    init(seed: UInt64, nodes: Int, partitions: UInt32) throws {
        self.seed = seed
        cluster = try SimulatedCluster(seed: seed, size: nodes)
        oracle = TopicOracle(partitions: partitions)
        let isLed = cluster.world.run(for: 10 * Self.second, until: { [cluster] in cluster.leader != nil })
        #expect(isLed, "seed \(seed)")
        oracle.create(in: cluster)
    }

    /// Runs with producers for `duration`, or until `done`.
    @discardableResult
    func produce(for duration: UInt64, until done: () -> Bool = { false }) -> Bool {
        let end = world.now + duration
        while world.now < end {
            for _ in 0..<3 { oracle.produce(in: cluster) }
            world.run(for: 20_000_000)
            if done() { return true }
        }
        return done()
    }

    var topic: TopicRecord? { cluster.leader?.node?.topics.record(TopicOracle.topic) }

    /// Every node runs the groups that it was given, with the members that they should have, and no others.
    var isSettled: Bool {
        guard let topic else { return false }
        return cluster.nodes.allSatisfy { node in
            guard let running = node.node, running.topics.record(TopicOracle.topic) == topic else { return false }
            let held = topic.partitions.filter { $0.isHeld(by: node.member.id) }
            let groups = running.host.groupMemberships.filter { $0.group >= .firstPartition }
            return topic.partitions.allSatisfy(\.leaving.isEmpty) && groups.map(\.group) == held.map(\.group)
                && zip(groups, held).allSatisfy { $0.configuration.voters == $1.replicas.sorted() }
        }
    }

    /// Partitions that each node leads.
    var led: [Int] {
        cluster.nodes.map { node in
            node.node?.host.groupMemberships.count { $0.group >= .firstPartition && $0.leader == node.member.id } ?? 0
        }
    }

    var held: [Int] {
        cluster.nodes.map { node in topic?.partitions.count { $0.replicas.contains(node.member.id) } ?? 0 }
    }

    func change(_ command: MembershipCommand) {
        let isDone = Atomic<Bool>(false)
        for _ in 0..<10 where !isDone.load(ordering: .relaxed) {
            cluster.leader?.node?.administration.change(command) { result in
                if case .success = result { isDone.store(true, ordering: .relaxed) }
            }
            produce(for: 2 * Self.second) { isDone.load(ordering: .relaxed) }
        }
        let wasTaken = isDone.load(ordering: .relaxed)
        #expect(wasTaken, "seed \(seed): \(command) was never taken")
    }

    /// The partition folders on a node's disk.
    func folders(of node: SimulatedNode) throws -> [String] {
        try node.fileSystem.list("data").filter { $0 != "node" }.sorted()
    }

    /// The difference between the largest and the smallest count.
    static func spread(_ counts: [Int]) -> Int { (counts.max() ?? 0) - (counts.min() ?? 0) }
}
