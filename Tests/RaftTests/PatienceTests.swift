// Patient members wait longer for a leader or a majority that they know, and for nothing else.
import SuiteTraits
import Testing

@testable import Raft

@Suite(.shared) struct PatienceTests {
    private static let patience = 75

    /// Node 1 leads, and all have applied its log.
    private func cluster(seed: UInt64 = 1, leaseReads: Bool = false) -> Cluster {
        var settings = RaftCore.Settings()
        settings.leaseReads = leaseReads
        var (cluster, pace) = (Cluster(size: 3, seed: seed, settings: settings), RaftCore.Pace(settings))
        (pace.patienceTicks, pace.isPatienceShared) = (Self.patience, true)
        for node in 1...3 { cluster[node].setPace(pace) }
        // A member with leases votes only a loss time after its start.
        if leaseReads { for node in 1...3 { cluster[node].promiseElapsed = settings.lossTicks } }
        cluster.elect(1)
        for node in 1...3 { cluster.step(node, .applied(cluster[node].commitIndex)) }
        return cluster
    }

    @Test(arguments: 0..<10 as Range<UInt64>) func aBusyLeaderOutlastsASilenceOfThePatienceOnly(seed: UInt64) throws {
        var cluster = cluster(seed: seed)
        cluster.isCut = { _, to in to == NodeID(1) }
        try cluster.propose(1)
        cluster.settle()
        cluster.isCut = { $0 == NodeID(1) || $1 == NodeID(1) }
        cluster.tick(Self.patience + 14)
        #expect(cluster.cores.allSatisfy { $0.leader == NodeID(1) })
        cluster.tick(30)
        #expect(cluster[2].role == .leader || cluster[3].role == .leader)
        cluster.tick(Self.patience)
        #expect(cluster[1].role != .leader)
    }

    @Test(arguments: 0..<30) func theGapBetweenIdleHeartbeatsTakesNothingFromThePatience(phase: Int) {
        var cluster = cluster(seed: UInt64(phase))
        cluster.tick(phase)
        cluster.isCut = { $0 == NodeID(1) || $1 == NodeID(1) }
        cluster.tick(Self.patience + 10)
        #expect(cluster[2].leader == NodeID(1) && cluster[3].leader == NodeID(1))
        cluster.tick(60)
        #expect(cluster[2].role == .leader || cluster[3].role == .leader)
    }

    @Test(arguments: [1, 2]) func aLeaderResignsSoonOnlyIfItsMajorityIsUnreachable(count: Int) {
        var cluster = cluster()
        cluster.tick(Self.patience + 15)
        let lost = [NodeID(2), NodeID(3)].prefix(count)
        cluster.isCut = { from, to in to == NodeID(1) && lost.contains(from) }
        for node in lost { cluster.step(1, .unreachable(node)) }
        cluster.tick(15)
        #expect((cluster[1].role == .leader) == (count == 1))
    }

    @Test func membersWithoutALeaderElectOneAtOnce() {
        var cluster = cluster()
        cluster.isCut = { $0 == NodeID(1) || $1 == NodeID(1) }
        for node in 2...3 { cluster.step(node, .forgetLeader) }
        cluster.tick(15)
        #expect(cluster[2].role == .leader || cluster[3].role == .leader)
    }

    @Test func aTransferThatFailsEndsAfterTheLossTime() {
        var cluster = cluster()
        cluster.isCut = { $1 == NodeID(2) }
        cluster.step(1, .transferLeadership(to: NodeID(2)))
        cluster.tick(14)
        #expect(cluster[1].transferTarget == NodeID(2) && cluster[1].quietTicks == 0)
        cluster.tick()
        #expect(cluster[1].transferTarget == nil && cluster[1].role == .leader)
    }

    @Test(arguments: [(false, false, 3), (true, false, 18), (false, true, 18)])
    func onlyAnIdleLeaderWithoutALeaseSendsFewerHeartbeats(isBusy: Bool, leaseReads: Bool, count: Int) throws {
        var cluster = cluster(leaseReads: leaseReads)
        if isBusy {
            cluster.isCut = { $1 == NodeID(3) }
            try cluster.propose(1)
            cluster.settle()
        }
        var heartbeats = 0
        for _ in 0..<90 {
            cluster.step(1, .tick)
            heartbeats += cluster.network.count { $0.kind == .heartbeat && $0.to == NodeID(2) }
            cluster.settle()
        }
        #expect(heartbeats == count)
    }
}
