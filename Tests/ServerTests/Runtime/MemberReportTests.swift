// What `/cluster` makes of the members' answers.
import Cluster
import FrontEndKit
import Raft
import SuiteTraits
import Testing

@testable import ServerRuntime

@Suite(.shared) struct MemberReportTests {
    private static let group = GroupID.firstPartition

    private func ids(_ numbers: [UInt64]) -> [NodeID] { numbers.map { NodeID($0) } }

    /// The answers of the nodes 1, 2 and so on, each with one replica.
    private func answers(_ replicas: [ReplicaReport]) -> [NodeID: MemberAnswer] {
        let answers = replicas.map { MemberAnswer(version: "1", replicas: [Self.group: $0]) }
        return Dictionary(uniqueKeysWithValues: zip((1...).lazy.map { NodeID($0) }, answers))
    }

    private func replica(committed: UInt64 = 5, voters: [UInt64], outgoing: [UInt64] = []) -> ReplicaReport {
        ReplicaReport(committed: committed, last: committed, voters: ids(voters), outgoing: ids(outgoing))
    }

    private func configuration(placed: [UInt64], _ replicas: [ReplicaReport]) -> Configuration {
        MemberAnswer.configuration(
            of: PlacedGroup(Self.group, name: "t-0", replicas: ids(placed)), by: answers(replicas))
    }

    @Test func aRemoteGroupHasAllItsMembersInAnyOrder() {
        let found = configuration(placed: [9, 3, 7, 1, 8, 5, 2, 6, 4], [replica(voters: [5, 1, 4, 2, 3])])
        #expect(found == Configuration(voters: ids([1, 2, 3, 4, 5]), learners: ids([6, 7, 8, 9])))
    }

    @Test func thePlacementStandsInIfNoReplicaNamesTheVoters() {
        let placed = Configuration(voters: ids([1, 2, 3]))
        #expect(configuration(placed: [3, 1, 2], []) == placed)
        #expect(configuration(placed: [3, 1, 2], [replica(voters: [])]) == placed)
    }

    @Test func theNewestReplicaThatNamesTheVotersCounts() {
        let replicas = [
            replica(committed: 4, voters: [1]), replica(committed: 5, voters: [1, 2]),
            replica(committed: 6, voters: []),
        ]
        #expect(configuration(placed: [1, 2, 3], replicas) == Configuration(voters: ids([1, 2]), learners: ids([3])))
    }

    @Test func aRemoteGroupShowsThatItsVotersChange() {
        let found = configuration(placed: [2, 3, 4], [replica(voters: [2, 3, 4], outgoing: [1, 2, 3])])
        #expect(found.isJoint && found.voters == ids([2, 3, 4]) && found.learners.isEmpty)
    }

    @Test func aMalformedAnswerNeitherTrapsNorEmptiesTheGroup() {
        #expect(configuration(placed: [1, 2], [replica(voters: [2, 0, 2, 1])]).voters == ids([1, 2]))
        #expect(configuration(placed: [1, 2], [replica(voters: [0], outgoing: [1])]).voters == ids([1, 2]))
    }

    private func lags(_ replicas: [ReplicaReport], voters: [UInt64]) -> [UInt64?] {
        let reports = MemberAnswer.reports(answers(replicas), of: [], voters: ids(voters))
        return replicas.indices.map { reports[NodeID(UInt64($0) + 1)]?.entriesBehind }
    }

    @Test func onlyAMinorityIsComparedByItsLogs() {
        // Both have restarted, and know an old commit index.
        let replicas = [ReplicaReport(committed: 3, last: 205), ReplicaReport(committed: 4, last: 5)]
        #expect(lags(replicas, voters: [1, 2, 3, 4, 5]) == [0, 200])
        #expect(lags(replicas, voters: [1, 2, 3, 4]) == [0, 200], "half is no majority")
        #expect(lags(replicas, voters: [1, 3]) == [0, 200], "a learner does not count for a majority")
        #expect(lags(replicas, voters: [1, 2, 3]) == [0, 0], "a majority counts only committed entries")
    }

    @Test func aLoneSurvivorHasNoKnownLag() {
        let alone = [ReplicaReport(committed: 5, last: 5)]
        #expect(lags(alone, voters: [1, 2, 3]) == [nil])
        #expect(lags(alone, voters: [1]) == [0])
    }
}
