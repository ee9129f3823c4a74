// What a member may leave out when it has little to do: ticks, heartbeats, and entries in memory.
import SuiteTraits
import Testing

@testable import Raft

@Suite(.shared) struct QuietTickTests {
    private func member(leads: Bool, quiesceTicks: Int = 0) -> Solo {
        var settings = RaftCore.Settings()
        (settings.announcesCommits, settings.quiesceTicks, settings.heartbeatTicks) = (false, quiesceTicks, 4)
        var solo = Solo(settings: settings)
        if leads { solo.leadAndCommit() }
        return solo
    }

    private func commitOne(_ solo: inout Solo, acknowledgedBy members: [UInt64]) throws {
        let index = try solo.propose()
        solo.complete()
        for member in members { solo.acknowledge(from: member, index) }
        solo.step(.applied(solo.core.commitIndex))
        solo.drain()
    }

    @Test(arguments: [true, false], [0, 7])
    func quietTicksHaveNoOutput(leads: Bool, quiesceTicks: Int) throws {
        var solo = member(leads: leads, quiesceTicks: quiesceTicks)
        var skipped = 0
        for tick in 0..<200 {
            if solo.core.role == .leader, tick < 100, tick % 11 == 0 {
                try commitOne(&solo, acknowledgedBy: tick % 3 == 0 ? [2] : [2, 3])
            }
            var ahead = solo
            ahead.tick(solo.core.quietTicks)
            #expect(ahead.ready.isEmpty && ahead.core.isAsleep == solo.core.isAsleep, "after tick \(tick)")
            skipped += solo.core.quietTicks
            solo.tick(1)
            solo.complete()
            solo.drain()
        }
        #expect(skipped > 0)
    }

    @Test(arguments: [[2, 3], [2]] as [[UInt64]])
    func aCommitReplacesTheHeartbeatOnlyIfAllHaveTheEntries(members: [UInt64]) throws {
        var solo = member(leads: true)
        var heartbeats = 0
        for _ in 0..<40 {
            try commitOne(&solo, acknowledgedBy: members)
            solo.tick(2)
            heartbeats += solo.drain().messages.of(.heartbeat).count
        }
        #expect(solo.core.role == .leader && (heartbeats == 0) == (members.count == 2))
        solo.tick(4)
        #expect(!solo.drain().messages.of(.heartbeat).isEmpty)
    }

    @Test func theSlowestFollowerSaysWhatIsReplicated() throws {
        var solo = member(leads: true)
        try commitOne(&solo, acknowledgedBy: [2])
        #expect(solo.core.replicatedIndex == solo.core.lastIndex - 1)
        solo.acknowledge(from: 3, solo.core.lastIndex)
        #expect(solo.core.replicatedIndex == solo.core.lastIndex)
    }
}
