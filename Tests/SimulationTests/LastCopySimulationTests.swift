// Moves and changes of roles while a node is down or a replica is damaged. The last whole copy of a partition is never
// set aside or outvoted, and what a node can't know is never reported as zero.
import Broker
import Cluster
import FileIO
import GroupService
import Raft
import Records
import SimulatedIO
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct LastCopySimulationTests {
    private static let timeout: UInt64 = 30_000_000_000
    private static let segment = "data/t-0/00000000000000000000.log"
    private let cluster: SimulatedCluster

    init() throws {
        cluster = try SimulatedCluster(seed: 9)
        try wait { cluster.leader != nil }
    }

    private func wait(_ location: SourceLocation = #_sourceLocation, until condition: () -> Bool) throws {
        let isReached = cluster.world.run(for: Self.timeout, until: condition)
        try #require(isReached, sourceLocation: location)
    }

    private func settle() { cluster.world.run(for: Self.timeout / 2) }

    private func partition(on node: SimulatedNode) -> PartitionDescription? {
        node.node?.broker.describe().topics.first { $0.name == "t" }?.partitions.first
    }

    private var leader: SimulatedNode? { cluster.nodes.first { partition(on: $0)?.leader?.name == $0.member.name } }

    /// Creates `t` with six records in its first partition, and returns that partition's leader.
    private func fill(replicas: UInt32, partitions: UInt32 = 1) throws -> SimulatedNode {
        let topic = NewTopic(name: "t", partitions: partitions, replicationFactor: replicas)
        cluster.nodes[0].node?.broker.createTopic(topic, ifNotExists: false) { _ in }
        settle()
        let holder = try #require(leader)
        for number in 1...6 {
            var batch = RecordBatch()
            batch.append(key: nil, value: Array("m\(number)".utf8), timestamp: 1)
            holder.node?.broker.produce(topic: "t", partition: 0, batch: batch.encoded(), acks: .quorum) { _ in }
            try wait { partition(on: holder)?.highWatermark == UInt64(number) }
        }
        settle()
        return holder
    }

    private func other(than node: SimulatedNode) throws -> SimulatedNode {
        try #require(cluster.nodes.first { $0 !== node })
    }

    private func place(on nodes: [SimulatedNode], through asked: SimulatedNode) {
        asked.node?.broker.place(topic: "t", partition: 0, on: nodes.map(\.member.name), isDryRun: false) { _ in }
        settle()
    }

    /// Restarts a node with a damaged fourth record, and expects that it keeps its files and says what to do.
    private func expectRefusal(afterDamaging holder: SimulatedNode, saying advice: String) throws {
        holder.stop()
        try holder.fileSystem.damage(Self.segment, at: 500, mask: 4)
        let files = try holder.fileSystem.list("data")
        try holder.start()
        settle()
        #expect(holder.refusal?.contains(advice) == true, "\(holder.reports.texts(of: .damagedReplica))")
        #expect(try holder.fileSystem.list("data").sorted() == files.sorted())
    }

    @Test func anOnlyReplicaThatIsDamagedDuringAMoveWaitsForTheOperator() throws {
        let holder = try fill(replicas: 1)
        let target = try other(than: holder)
        target.stop()
        settle()
        place(on: [target], through: holder)
        try expectRefusal(afterDamaging: holder, saying: "start all nodes")
        try target.start()
        settle()
        #expect(holder.refusal?.contains("--accept-loss t-0") == true && leader == nil)

        holder.stop()
        let report = try GroupRepair.acceptLoss(of: "t-0", in: "data", fileSystem: holder.fileSystem)
        try holder.start()
        try wait { leader === target }
        #expect(partition(on: target)?.offsets == 0..<6 && report.lostOffsets.joined().count <= 1)
    }

    @Test func anOnlyReplicaThatIsDamagedWhileItGrowsNamesTheWayBack() throws {
        let holder = try fill(replicas: 1)
        holder.stop()
        try holder.start()
        settle()
        try holder.fileSystem.damage(Self.segment, at: 500, mask: 4)
        place(on: cluster.nodes, through: holder)
        holder.stop()
        try holder.start()
        try wait { holder.refusal?.contains("assign it to this node alone") == true }
        place(on: [holder], through: holder)
        holder.stop()
        let report = try GroupRepair.acceptLoss(
            of: "t-0", on: (holder.member, holder.formed), in: "data", fileSystem: holder.fileSystem)
        try holder.start()
        try wait { leader === holder && partition(on: holder)?.offsets == 0..<6 }
        #expect(report.lostOffsets.joined().count <= 1)
    }

    @Test(arguments: [segment, "data/node/raft/t-0@16.state"])
    func anOnlyReplicaAdvisesNothingUntilAMajorityConfirmsIt(missing: String) throws {
        let holder = try fill(replicas: 1)
        // With a new term the node stores how far the controller's log is committed, so it knows `t` at a start.
        for node in cluster.nodes.prefix(2) {
            holder.node?.administration.transfer(group: nil, to: node.member.name) { _ in }
            cluster.world.run(for: Self.timeout / 30)
        }
        for node in cluster.nodes { node.stop() }
        try holder.fileSystem.rename(missing, to: "away")
        try holder.start()
        settle()
        #expect(Set(holder.advice.drain().map(\.message.remedy)) == [.startNodes])
        try cluster.heal()
        settle()
        #expect(holder.advice.drain().map(\.message.remedy).filter { $0 != .startNodes } == [.acceptLoss])
        holder.stop()
        holder.reports.removeAll()
        try holder.fileSystem.rename("away", to: missing)
        try holder.start()
        try wait { leader === holder && partition(on: holder)?.offsets == 0..<6 }
        #expect(holder.reports.texts(of: .damagedReplica) == [])
    }

    @Test func aReplicaWhosePeersHaveLeftIsNotSetAside() throws {
        let holder = try fill(replicas: 3)
        place(on: [holder], through: holder)
        try expectRefusal(afterDamaging: holder, saying: "--accept-loss t-0")
    }

    @Test func aCopyThatEndsAtTheDamageGetsNoVote() throws {
        let holder = try fill(replicas: 1)
        holder.stop()
        try holder.start()
        settle()
        try holder.fileSystem.damage(Self.segment, at: 500, mask: 4)
        place(on: [try other(than: holder)], through: holder)
        let group = holder.node?.host.groupMemberships.first { $0.group == .firstPartition }
        #expect(group?.configuration.voters == [holder.member.id])
        #expect(!holder.reports.texts(of: .damagedReplica).isEmpty)
    }

    @Test func liveReplicasDoNotLeaveThePartitionToAStoppedOne() throws {
        let holder = try fill(replicas: 3)
        let stopped = try other(than: holder)
        stopped.stop()
        settle()
        place(on: [stopped], through: holder)
        #expect(leader.flatMap(partition(on:))?.offsets == 0..<6)
        try stopped.start()
        try wait { leader === stopped && partition(on: holder)?.offsets == nil }
    }

    @Test func aDemotionWaitsWhileItWouldCostTheMajority() throws {
        let live = try #require(cluster.leader)
        let stopped = try other(than: live)
        let demoted = try #require(cluster.nodes.first { $0 !== live && $0 !== stopped })
        stopped.stop()
        settle()
        live.node?.administration.change(.setRole(name: demoted.member.name, .learner)) { _ in }
        settle()
        #expect(live.node?.host.groupMemberships.allSatisfy { $0.configuration.voters.count == 3 } == true)
        try stopped.start()
        try wait { live.node?.host.groupMemberships.allSatisfy { $0.configuration.voters.count == 2 } == true }
    }

    @Test func aStoppedOnlyReplicaHasNoLeaderAndNoOffsets() throws {
        let holder = try fill(replicas: 1)
        let witness = try other(than: holder)
        let node = try #require(witness.node)
        func leaderless() -> Int {
            BrokerStatistics(topics: node.topics, statuses: node.statuses, members: node.host.members)
                .leaderlessPartitions
        }
        #expect(partition(on: holder)?.offsets == 0..<6 && partition(on: witness)?.offsets == nil && leaderless() == 0)
        holder.stop()
        try wait { leaderless() == 1 }
        try holder.start()
        try wait { leaderless() == 0 }
    }

    @Test(arguments: [(nil, 6), (1, 4), (3, 3), (99, 0)] as [(UInt64?, UInt64)])
    func theMeasuredLagIsWhatCanStillBeRead(committed: UInt64?, lag: UInt64) throws {
        let holder = try fill(replicas: 3, partitions: 2)
        if committed != nil { holder.node?.broker.deleteRecords(topic: "t", partition: 0, before: 2) { _ in } }
        let offset = NamedOffset(topic: "t", partition: committed == nil ? 1 : 0, offset: committed ?? 0)
        for _ in 0..<2 {
            for node in cluster.nodes { node.node?.consumerGroups.setOffsets([offset], of: "g") { _ in } }
            settle()
        }
        #expect(cluster.nodes.flatMap { $0.node?.consumerGroups.lags ?? [] }.map(\.knownRecords) == [lag])
    }
}
