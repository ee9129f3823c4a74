// Once a node has lost its leader, it no longer trusts that leader's earlier announcement.
import Raft
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct LostLeaderTests {
    private static let group = GroupID.keyValue
    private static let leader = NodeID(2)

    private func status(leader: NodeID?, term: Term = 1) -> GroupStatus {
        GroupStatus(
            role: .follower, term: term, leader: leader, commitIndex: 0, appliedIndex: 0, lastIndex: 0, firstIndex: 1)
    }

    @Test func aLostLeadersWordHoldsNoMore() {
        let statuses = StatusTable()
        statuses.note(leader: Self.leader, of: Self.group, term: 1)
        statuses.set(status(leader: nil), of: Self.group)
        #expect(statuses.leader(of: Self.group) == Self.leader, "it said so, and this node has not met it yet")
        statuses.set(status(leader: Self.leader), of: Self.group)
        statuses.set(status(leader: nil), of: Self.group)
        #expect(statuses.leader(of: Self.group) == nil)
        statuses.note(leader: NodeID(3), of: Self.group, term: 2)
        #expect(statuses.leader(of: Self.group) == NodeID(3))
    }
}
