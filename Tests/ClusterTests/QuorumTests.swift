// A node reports each loss and each return of the quorum once. It reports no loss right after it starts.
import Raft
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct QuorumTests {
    private let voters = [NodeID(1), NodeID(2), NodeID(3)]

    private func look(_ watch: inout PeerWatch) -> Bool? { watch.quorumChange(voters: voters, own: NodeID(1)) }

    @Test func aMajorityIsLostAndFoundOnce() {
        var watch = PeerWatch()
        watch.hear(NodeID(2), now: 0)
        #expect(look(&watch) == nil, "it is expected at the start")
        _ = watch.drainSilent(now: 100, limit: 10)
        #expect(look(&watch) == false)
        #expect(look(&watch) == nil)
        watch.hear(NodeID(3), now: 200)
        #expect(look(&watch) == true)
        watch.forget(NodeID(3))
        #expect(look(&watch) == false)
    }

    @Test func aNodeThatStartsWaitsForItsPeers() {
        var watch = PeerWatch()
        for _ in 0..<PeerWatch.awaitedChecksMax { #expect(look(&watch) == nil) }
        #expect(look(&watch) == false)
    }
}
