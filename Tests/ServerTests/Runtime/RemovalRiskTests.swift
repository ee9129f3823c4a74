// What the removal of a member would destroy, from the members' own reports.
import Cluster
import FrontEndKit
import Raft
import SuiteTraits
import Testing

@testable import ServerRuntime

@Suite(.shared) struct RemovalRiskTests {
    private static let group = GroupID.firstPartition

    private func ids(_ names: String) -> [NodeID] { names.map { Member.nodeID(for: String($0)) } }

    /// Each letter is a node, and `x` is removed. `running` gives the voters that each running replica knows.
    private func risk(
        replicas: String, leaving: String = "", running: [String: String], removed: String = ""
    ) -> RemovalRisk {
        let reports = running.map { node, voters in
            (Member.nodeID(for: node), [Self.group: ReplicaReport(committed: 5, last: 5, voters: ids(voters))])
        }
        return RemovalRisk(
            removing: Member(name: "x", incarnation: "1", address: "x:1"),
            from: [PlacedGroup(Self.group, name: "t-0", replicas: ids(replicas), leaving: ids(leaving))],
            replicas: Dictionary(uniqueKeysWithValues: reports), removed: Set(ids(removed)))
    }

    @Test func aStoppedOnlyReplicaIsLostAlsoWhileItIsCopied() {
        #expect(risk(replicas: "x", running: [:]).lost == ["t-0"])
        #expect(risk(replicas: "y", leaving: "x", running: ["y": "x"]).lost == ["t-0"])
        #expect(risk(replicas: "xyz", running: ["y": "x", "z": "x"]).lost == ["t-0"])
        #expect(risk(replicas: "y", leaving: "x", running: ["y": "w"]).harm != nil, "a learner knows older voters")
        #expect(risk(replicas: "y", leaving: "x", running: ["y": "y"]).harm == nil, "the move is done")
    }

    @Test func aRunningOnlyReplicaIsHandedOver() {
        let risk = risk(replicas: "x", running: ["x": "x"])
        #expect(risk.harm == nil && risk.handedOver == ["t-0"])
    }

    @Test func aMajorityMustBeLeft() {
        #expect(risk(replicas: "xy", running: ["y": "xy"]).withoutMajority == ["t-0"])
        #expect(risk(replicas: "xyz", running: ["x": "xyz", "y": "xyz"]).withoutMajority == ["t-0"])
        #expect(risk(replicas: "xyz", running: ["y": "xyz", "z": "xyz"]).warning == nil)
        #expect(risk(replicas: "xy", running: ["x": "xy", "y": "xy"]).warning == nil)
        #expect(risk(replicas: "xy", leaving: "z", running: ["x": "xyz", "y": "xyz"], removed: "z").harm == nil)
        #expect(risk(replicas: "y", running: [:]).warning == nil, "it is not this member's partition")
    }

    @Test func olderMembersAreJudgedByThePlacement() {
        #expect(risk(replicas: "xyz", running: ["y": "", "z": ""]).harm == nil)
        #expect(risk(replicas: "y", leaving: "x", running: ["y": ""]).harm != nil)
    }

    @Test func aMemberWhoseReplicaDoesNotRunIsNotUpToDate() {
        let nodes = ids("xyz")
        func answer(_ last: UInt64?) -> MemberAnswer {
            MemberAnswer(
                version: "1", replicas: last.map { [Self.group: ReplicaReport(committed: $0, last: $0)] } ?? [:])
        }
        let reports = MemberAnswer.reports(
            [nodes[0]: answer(9), nodes[1]: answer(5), nodes[2]: answer(nil)],
            of: [PlacedGroup(Self.group, name: "t-0", replicas: nodes)], voters: nodes)
        #expect(nodes.map { reports[$0]?.entriesBehind } == [0, 4, nil])
    }
}
