// Followers learn of a commit either at once, or with the next entries or tick.
import SuiteTraits
import Testing

@testable import Raft

@Suite(.shared) struct CommitAnnouncementTests {
    @Test func followersLearnACommitWithoutWaitingForMore() throws {
        var solo = Solo()
        solo.leadAndCommit()
        solo.drain()
        let index = try solo.propose()
        solo.complete()
        // Each follower is told as soon as it has acknowledged the entry. The announcement needs no answer.
        for member in [2, 3] as [UInt64] {
            solo.acknowledge(from: member, index)
            let sent = solo.drain().messages.of(.append)
            #expect(sent.map(\.to) == [NodeID(member)] && sent.map(\.commit) == [index])
            #expect(sent.allSatisfy { $0.entries.isEmpty && $0.force })
        }
    }

    @Test func aCommitThatIsNotAnnouncedTravelsWithTheNextEntriesOrTick() throws {
        var settings = RaftCore.Settings()
        settings.announcesCommits = false
        var solo = Solo(settings: settings)
        solo.leadAndCommit()
        for _ in 0..<2 {
            let before = solo.core.commitIndex
            let index = try solo.propose()
            let entries = solo.complete().messages.of(.append)
            #expect(entries.map(\.to) == [NodeID(2), NodeID(3)] && entries.allSatisfy { $0.commit == before })
            for member in [2, 3] as [UInt64] { solo.acknowledge(from: member, index) }
            #expect(solo.core.commitIndex == index)
            #expect(solo.drain().messages.isEmpty)
        }
        solo.tick(1)
        let sent = solo.drain().messages
        #expect(sent.map(\.to) == [NodeID(2), NodeID(3)])
        #expect(sent.allSatisfy { $0.commit == solo.core.commitIndex && $0.entries.isEmpty && $0.force })
        solo.tick(1)
        #expect(solo.drain().messages.isEmpty)
    }
}
