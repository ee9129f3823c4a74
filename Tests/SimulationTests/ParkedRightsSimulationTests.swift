// A write that waits in a node that is cut off goes on only if the users are still those that allowed it.
import Cluster
import KeyCalls
import KeyValue
import Raft
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct ParkedRightsSimulationTests {
    private static let second: UInt64 = 1_000_000_000

    private final class Rights: UserRights {
        let changes = Atomic<UInt64>(0)
        var version: UInt64 { changes.load(ordering: .relaxed) }
        func isCurrent() -> Bool { true }
    }

    @Test(arguments: [false, true]) func aParkedWriteEndsWithAChangeOfTheUsers(isRevoked: Bool) throws {
        let (cluster, rights) = (try SimulatedCluster(seed: 1), Rights())
        cluster.world.run(for: 2 * Self.second)
        let away = try #require(cluster.nodes.first { $0 !== cluster.leader })
        let keys = try #require(away.node?.keyValue)
        away.post(.run { $0.resumeParked(under: rights) }, lane: .control)
        cluster.isolated = [away.member.id]
        cluster.world.run(for: 2 * Self.second)
        let answer = try cluster.answer { (done: @escaping SimulatedCluster.Completion<UInt64>) in
            keys.put(key: [1], value: [2], completion: done)
            cluster.world.run(for: Self.second / 10)
            if isRevoked { rights.changes.add(1, ordering: .relaxed) }
            cluster.isolated = []
        }
        switch answer {
        case .success: #expect(!isRevoked)
        case .failure(let error): #expect(isRevoked && "\(error)".contains("users or roles were changed"))
        }
    }
}
