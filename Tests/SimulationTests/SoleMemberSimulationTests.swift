// A group with one member serves reads without a confirmation. That must end before another member can show a write.
import Cluster
import KeyCalls
import KeyValue
import Raft
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct SoleMemberSimulationTests {
    /// A counter that only grows. A read must return at least what any client had seen when the read began.
    private final class Counter: Sendable {
        private static let key: [UInt8] = [1]
        private let state = Mutex((seen: UInt64(0), reads: 0, stale: 0))

        var reads: Int { state.withLock { $0.reads } }
        var staleReads: Int { state.withLock { $0.stale } }

        func increment(at node: Node) {
            node.keyValue.write(.increment(key: Self.key, by: 1), session: nil) { result in
                if case .success(let sum) = result { self.state.withLock { $0.seen = max($0.seen, sum) } }
            }
        }

        func read(at node: Node) {
            let least = state.withLock { $0.seen }
            node.keyValue.get(key: Self.key, consistency: .linearizable) { result in
                guard case .success(let value) = result else { return }
                let number = UInt64(String(decoding: value ?? [48], as: UTF8.self)) ?? 0
                self.state.withLock { $0 = (max($0.seen, number), $0.reads + 1, $0.stale + (number < least ? 1 : 0)) }
            }
        }
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>) func readsStayLinearizableWhileMembersAreAdded(seed: UInt64) throws {
        let (cluster, counter) = (try SimulatedCluster(seed: seed, size: 1), Counter())
        let founder = cluster.nodes[0]
        func load(milliseconds: Int) {
            for _ in 0..<milliseconds / 2 {
                let nodes = cluster.nodes.compactMap(\.node)
                if let node = nodes.randomElement(using: &cluster.world.random) { counter.increment(at: node) }
                for node in nodes { counter.read(at: node) }
                cluster.world.run(for: 2_000_000)
            }
        }
        try #require(cluster.world.run(for: 5_000_000_000, until: { cluster.leader != nil }))
        load(milliseconds: 100)
        #expect(founder.node?.keyValue.confirmAtOnce(.linearizable) == true)
        for name in ["node2", "node3"] {
            let joiner = try cluster.addNode(named: name)
            founder.node?.administration.change(.add(joiner.member, .voter)) { _ in }
            load(milliseconds: 1500)
            #expect(founder.node?.keyValue.confirmAtOnce(.linearizable) == false)
        }
        cluster.isolated = [founder.member.id]
        load(milliseconds: 1500)
        #expect(cluster.nodes.dropFirst().contains { $0.node?.statuses.status(of: .keyValue)?.role == .leader })
        #expect(counter.reads > 1000 && counter.staleReads == 0)
    }
}
