// Which ends of a peer's connections count as the loss of that peer.
import Base
import Cluster
import Raft
import SuiteTraits
import Testing

@testable import PeerNetworking

@Suite(.shared) struct PeerArrivalsTests {
    @Test(arguments: [true, false])
    func anOldLaneEndsUnreportedOnceANewerLinkCarries(carries: Bool) {
        let (arrivals, peer) = (PeerArrivals(), NodeID(2))
        let old = [PeerLane.control, .bulk].map { arrivals.begin(from: peer, lane: $0) {} }
        for connection in old { connection.note() }
        let newer = arrivals.begin(from: peer, lane: .control, now: MonotonicClock.now() + 5_000_000_000) {}
        if carries { newer.note() }
        #expect(old.reversed().map { $0.end() } == [!carries, !carries])
        #expect(newer.end() == carries)
    }
}
