// A host that has stopped refuses requests, so that no caller waits forever.
import Cluster
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct ClosedHostSimulationTests {
    @Test func queuedAndLateRequestsAreRefused() throws {
        let cluster = try SimulatedCluster(seed: 9)
        let node = try #require(cluster.nodes[0].node)
        let hashes = try #require(cluster.nodes[0].stateHash)
        let refusals = Mutex(0)
        @Sendable func count<Value>(_ result: Result<Value, RequestError>) {
            if case .failure(.unavailable) = result { refusals.withLock { $0 += 1 } }
        }
        func ask() {
            node.administration.overview { count($0) }
            hashes.stateHash(group: .keyValue, index: nil, from: nil, unless: { false }, completion: { count($0) })
        }
        ask()
        node.host.stop(because: "the disk failed")
        #expect(refusals.withLock { $0 } == 2)
        ask()
        #expect(refusals.withLock { $0 } == 4)
        withExtendedLifetime(cluster) {}
    }
}
