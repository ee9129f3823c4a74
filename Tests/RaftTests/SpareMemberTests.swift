// Which members a leader's next commit can do without.
import SuiteTraits
import Testing

@testable import Raft

@Suite(.shared) struct SpareMemberTests {
    private func spare(_ solo: Solo) -> [UInt64] { (2...6).filter { solo.core.isSpare(NodeID($0)) } }

    @Test(arguments: [(2, []), (3, [3]), (4, [4]), (5, [4, 5])] as [(Int, [UInt64])])
    func aMajorityIsNeverSpare(voters: Int, expected: [UInt64]) {
        var solo = Solo(voters: voters)
        #expect(spare(solo).isEmpty, "it does not lead")
        solo.leadAndCommit()
        #expect(spare(solo) == expected)
    }

    @Test func aMemberIsNeededWhileTheOtherIsBehindIt() throws {
        var solo = Solo()
        solo.leadAndCommit()
        let index = try solo.propose()
        solo.complete()
        #expect(spare(solo) == [3])
        solo.acknowledge(from: 3, index)
        #expect(spare(solo).isEmpty)
        solo.acknowledge(from: 2, index)
        #expect(spare(solo) == [3])
    }

    @Test(arguments: [Input.unreachable(NodeID(2)), .unreachable(NodeID(3)), .transferLeadership(to: NodeID(3))])
    func nobodyIsSpareAfter(_ input: Input) {
        var solo = Solo()
        solo.leadAndCommit()
        solo.step(input)
        #expect(spare(solo).isEmpty)
    }
}
