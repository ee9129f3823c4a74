// Tests the host's monitors in isolation: peer liveness, round-trip times, stalls, and groups that are out of service.
import Raft
import SuiteTraits
import Synchronization
import Testing

@testable import Cluster

@Suite(.shared) struct PeerWatchTests {
    @Test func aSilentPeerIsNamedOnceAndComesBack() {
        var peers = PeerWatch()
        peers.hear(NodeID(1), now: 100)
        peers.hear(NodeID(2), now: 150)
        expectTrue(peers.drainSilent(now: 200, limit: 100).isEmpty)
        expectTrue(peers.drainSilent(now: 201, limit: 100) == [NodeID(1)])
        expectTrue(peers.drainSilent(now: 202, limit: 100).isEmpty && peers.alive == [NodeID(2)])
        peers.hear(NodeID(1), now: 203)
        expectTrue(peers.lastContact(of: NodeID(1)) == 203)
    }

    @Test func whoeverStoodStillJudgesNobody() {
        var peers = PeerWatch()
        peers.hear(NodeID(1), now: 100)
        peers.excuseAll(for: 4890, now: 5000)
        expectTrue(peers.drainSilent(now: 5050, limit: 100).isEmpty)
    }

    @Test func aSilenceGoesOnAfterAPause() {
        var peers = PeerWatch()
        peers.hear(NodeID(1), now: 100)
        peers.excuseAll(for: 30, now: 190)
        expectTrue(peers.drainSilent(now: 230, limit: 100).isEmpty && peers.lastAnswer(of: NodeID(1)) == 130)
        expectTrue(peers.drainSilent(now: 231, limit: 100) == [NodeID(1)])
    }
}

@Suite(.shared) struct RoundTripsTests {
    private func settled(_ trips: inout RoundTrips, every time: UInt64) -> Int {
        var now: UInt64 = 1_000_000_000
        for _ in 0..<100 {
            trips.note(answerTo: now, from: NodeID(2), now: now + time)
            now += time
        }
        _ = trips.updatePace(alive: [NodeID(2)], settings: ClusterHost.Settings())
        return trips.pace.lossTicks
    }

    @Test func electionTimesFollowTheNetworkAndOnlyGrow() {
        let settings = ClusterHost.Settings()
        var (near, far) = (RoundTrips(settings.raft), RoundTrips(settings.raft))
        expectTrue(settled(&near, every: 50_000) == settings.raft.lossTicks)
        expectTrue(settled(&far, every: 200_000_000) > settings.raft.lossTicks)
    }

    /// After a network partition heals, TCP first retransmits old messages. Their delay must not raise the election
    /// time-out, or the next leader failure would be detected late.
    @Test func whatWasStuckBehindACutIsNoSlowWay() {
        let settings = ClusterHost.Settings()
        var trips = RoundTrips(settings.raft)
        expectTrue(settled(&trips, every: 50_000) == settings.raft.lossTicks)
        let healed: UInt64 = 5_000_000_000
        trips.voidAnswers(of: NodeID(2), now: healed)
        let delivered = healed + 1_100_000_000
        for question in 1...5 as ClosedRange<UInt64> {
            trips.note(answerTo: healed + question * 200_000_000, from: NodeID(2), now: delivered)
        }
        expectTrue(!trips.updatePace(alive: [NodeID(2)], settings: settings))
        // Later slow answers count.
        for question in 0..<5 as Range<UInt64> {
            let asked = delivered + question * 200_000_000
            trips.note(answerTo: asked, from: NodeID(2), now: asked + 800_000_000)
        }
        expectTrue(trips.updatePace(alive: [NodeID(2)], settings: settings))
    }

    /// Raised time-outs return to normal within two seconds of fast answers, so a leader failure soon after a network
    /// disturbance is detected quickly.
    @Test func electionTimesFallSoonAfterADisturbance() {
        let settings = ClusterHost.Settings()
        var trips = RoundTrips(settings.raft)
        expectTrue(settled(&trips, every: 300_000_000) > 2 * settings.raft.lossTicks)
        var now: UInt64 = 100_000_000_000
        let healed = now
        while trips.pace.lossTicks > settings.raft.lossTicks, now < healed + 10_000_000_000 {
            if trips.isEchoDue(now: now, isIdle: false) {
                trips.note(answerTo: now, from: NodeID(2), now: now + 300_000)
                _ = trips.updatePace(alive: [NodeID(2)], settings: settings)
            }
            now += settings.tickInterval
        }
        expectTrue(now - healed < 2_000_000_000, "\((now - healed) / 1_000_000) ms")
    }

    /// The timestamp in an answer is untrusted input.
    @Test func impossibleAndVoidAnswersSayNothing() {
        let settings = ClusterHost.Settings()
        var trips = RoundTrips(settings.raft)
        trips.voidAnswers(of: NodeID(2), now: 1000)
        for time in [UInt64.max, 2001, 999] { trips.note(answerTo: time, from: NodeID(2), now: 2000) }
        trips.note(answerTo: 0, from: NodeID(3), now: RoundTrips.roundTripMax + 1)
        expectTrue(!trips.updatePace(alive: [NodeID(2), NodeID(3)], settings: settings))
    }
}

@Suite(.shared) struct StallWatchTests {
    @Test func aStallIsToldOnceAndAgainAfterItsInterval() {
        var stalls = StallWatch()
        expectTrue(!stalls.watchStorage(busySince: 0, now: 100, limit: 100))
        expectTrue(stalls.watchStorage(busySince: 0, now: 101, limit: 100))
        expectTrue(stalls.isNoticeDue(now: 101, isNew: true, interval: 50))
        expectTrue(!stalls.watchStorage(busySince: 0, now: 102, limit: 100))
        expectTrue(!stalls.isNoticeDue(now: 102, isNew: false, interval: 50))
        expectTrue(stalls.isNoticeDue(now: 151, isNew: false, interval: 50))
        expectTrue(!stalls.watchStorage(busySince: nil, now: 160, limit: 100) && !stalls.isStorageStalled)
    }

    /// A pause of the process must not count as a stall of the disk.
    @Test func pausesDoNotCount() {
        var stalls = StallWatch()
        stalls.notePause(of: 995, until: 1000)
        expectTrue(!stalls.watchStorage(busySince: 10, now: 1100, limit: 100))
        expectTrue(stalls.watchStorage(busySince: 10, now: 1101, limit: 100))
    }

    /// Regression: each pause restarted the timers, so a process that was held once a second never saw its disk hang.
    @Test func theTimeBetweenPausesAddsUp() {
        var stalls = StallWatch()
        for round: UInt64 in 0...5 {
            let now = 100 * round
            if round > 0 { stalls.notePause(of: 70, until: now) }
            _ = stalls.watchStorage(busySince: 0, now: now, limit: 100)
            _ = stalls.watchMaintenance(stuckSince: 0, now: now, limit: 100)
            stalls.watchCommits(waitingAt: 7, now: now, limit: 100)
            let states = [stalls.isStorageStalled, stalls.isMaintenanceStalled, stalls.areCommitsStalled]
            #expect(states == Array(repeating: round >= 4, count: 3), "round \(round)")
        }
    }

    @Test func commitsThatAdvanceAreNotStalled() {
        var stalls = StallWatch()
        for index: UInt64 in 1...10 {
            stalls.watchCommits(waitingAt: index, now: 90 * index, limit: 100)
            expectTrue(!stalls.areCommitsStalled)
        }
        stalls.watchCommits(waitingAt: 10, now: 1001, limit: 100)
        expectTrue(stalls.areCommitsStalled)
        stalls.watchCommits(waitingAt: nil, now: 1002, limit: 100)
        expectTrue(!stalls.areCommitsStalled)
    }
}

@Suite(.shared) struct OutageTableTests {
    @Test func whatMayPassIsTriedWithGrowingDelays() {
        let outage = GroupOutage(group: GroupID(rawValue: 16), name: "t-0", reason: "no descriptor", isRetried: true)
        var outages = OutageTable()
        let tries = Atomic<Int>(0)
        var now: UInt64 = 0
        for attempt in 0..<8 {
            outages.add(outage, now: now, retry: { _ = tries.add(1, ordering: .relaxed) }, closed: nil)
            let delay = min(ClusterHost.reopenDelayMin << UInt64(attempt), ClusterHost.reopenDelayMax)
            expectTrue(outages.drainDue(now: now + delay - 1, isInUse: { _ in false }).isEmpty, "attempt \(attempt)")
            now += delay
            expectTrue(outages.drainDue(now: now, isInUse: { $0 == outage.group }).isEmpty, "its files are in use")
            for retry in outages.drainDue(now: now, isInUse: { _ in false }) { retry() }
            expectTrue(outages.drainDue(now: .max - 1, isInUse: { _ in false }).isEmpty, "one attempt is under way")
        }
        expectTrue(tries.load(ordering: .relaxed) == 8)
        expectTrue(outages.remove(outage.group) && outages.isEmpty)
    }
}

@Suite(.shared) struct TickClockTests {
    @Test func twoLateTicksAreMadeUpForAndALongerGapIsAPause() {
        let clock = TickClock(interval: 10)
        var ticks = 0
        #expect(clock.beginTurn(now: 100) == nil && clock.beginTurn(now: 129) == nil)
        clock.runDue(now: 129) { ticks += 1 }
        #expect(ticks == 2 && clock.next == 130)
        #expect(clock.beginTurn(now: 205) == 75)
        clock.runDue(now: 205) { ticks += 1 }
        #expect(ticks == 4 && clock.next == 215)
    }

    @Test func anIdleNodeSkipsToItsHeartbeatUntilItHasWork() {
        let clock = TickClock(interval: 10)
        #expect(clock.beginTurn(now: 100) == nil && clock.isHeartbeatDue(thenAfter: 1000))
        clock.skipToHeartbeat(now: 100)
        #expect(clock.next == 100 + 10 * UInt64(TickClock.idleHeartbeatTicks))
        clock.resume(now: 120)
        #expect(clock.next == 130 && clock.isHeartbeatDue(thenAfter: 2) && !clock.isHeartbeatDue(thenAfter: 2))
    }
}
