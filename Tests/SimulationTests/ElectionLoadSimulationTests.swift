// Many groups hold elections at once, and each vote is a separate durable write. A vote then waits for the disk longer
// than the election retry time. Retries must not make the disk queue grow.
import Broker
import Cluster
import Raft
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct ElectionLoadSimulationTests {
    private static let partitions = 300
    private static let second: UInt64 = 1_000_000_000
    private static let syncTime: UInt64 = 1_500_000

    private func cluster(seed: UInt64) throws -> SimulatedCluster {
        let cluster = try SimulatedCluster(seed: seed)
        #expect(cluster.world.run(for: 5 * Self.second, until: { cluster.leader != nil }), "seed \(seed): no leader")
        cluster.nodes[0].node?.broker.createTopic(
            name: "many", partitions: UInt32(Self.partitions), ifNotExists: true
        ) { _ in }
        #expect(areAllLed(in: cluster, within: 20 * Self.second), "seed \(seed): partitions are missing")
        cluster.world.run(for: 5 * Self.second)
        cluster.syncTime = Self.syncTime
        return cluster
    }

    /// Groups that one of the nodes leads.
    private func ledGroups(_ cluster: SimulatedCluster) -> Int {
        var led: Set<GroupID> = []
        for node in cluster.nodes where node.isUp {
            for (group, status) in node.node?.statuses.all ?? [] where status.role == .leader { led.insert(group) }
        }
        return led.count
    }

    private func areAllLed(in cluster: SimulatedCluster, within duration: UInt64) -> Bool {
        let end = cluster.world.now + duration
        while cluster.world.now < end {
            if ledGroups(cluster) == Self.partitions + 2 { return true }
            cluster.world.run(for: Self.second / 50)
        }
        return false
    }

    /// Times that groups of the nodes that are up have stood for election.
    private func candidacies(_ cluster: SimulatedCluster) -> Int {
        cluster.nodes.reduce(0) { $0 + Int($1.counters?.candidacies.load(ordering: .relaxed) ?? 0) }
    }

    @Test func groupsOfADeadNodeFindLeaders() throws {
        let cluster = try cluster(seed: 1)
        let dead = try #require(cluster.leader)
        dead.crash()
        let before = candidacies(cluster)
        #expect(areAllLed(in: cluster, within: 2 * Self.second), "\(ledGroups(cluster)) groups have a leader")
        let tries = candidacies(cluster) - before
        #expect(tries <= Self.partitions, "\(tries) candidacies for a third of \(Self.partitions) groups")
    }

    /// The partitions that a node leads, with their terms.
    private func terms(on node: SimulatedNode) -> [GroupID: Term] {
        let led = (node.node?.statuses.all ?? []).filter { $0.group >= .firstPartition && $0.status.role == .leader }
        return Dictionary(uniqueKeysWithValues: led.map { ($0.group, $0.status.term) })
    }

    @Test(arguments: [false, true]) func aShortSilenceMovesNoPartitionAndALongOneMovesAll(areAwake: Bool) throws {
        let cluster = try cluster(seed: 3)
        let (silent, before) = (cluster.nodes[0], cluster.nodes.map(terms))
        #expect(before[0].count == Self.partitions / 3)
        if areAwake {
            silent.node?.broker.describe(topics: ["many"], waitMilliseconds: 0) { _ in }
            silent.turnIfWoken()
            // The silence begins late in the gap between two heartbeats, shortly before the partitions sleep again.
            cluster.world.run(for: Self.second / 4)
            #expect(silent.counters?.groupsAwake.load(ordering: .relaxed) ?? 0 >= before[0].count)
        }
        silent.pausedUntil = cluster.world.now + Self.second * 7 / 10
        cluster.world.run(for: 3 * Self.second)
        #expect(cluster.nodes.map(terms) == before)
        silent.pausedUntil = .max
        cluster.world.run(for: 3 * Self.second)
        #expect(cluster.nodes.dropFirst().reduce(0) { $0 + terms(on: $1).count } == Self.partitions)
    }

    /// Keeps the partitions of "many" awake, with nothing to do.
    private func runAwake(_ cluster: SimulatedCluster, for duration: UInt64) {
        for _ in 0..<duration / (Self.second / 4) {
            for node in cluster.nodes {
                node.node?.broker.describe(topics: ["many"], waitMilliseconds: 0) { _ in }
                node.turnIfWoken()
            }
            cluster.world.run(for: Self.second / 4)
        }
    }

    @Test(arguments: 5..<8 as Range<UInt64>) func becomingCrowdedAndBackDisturbsNoPartition(seed: UInt64) throws {
        let cluster = try SimulatedCluster(seed: seed)
        #expect(cluster.world.run(for: 5 * Self.second, until: { cluster.leader != nil }))
        let broker = try #require(cluster.nodes[0].node?.broker)
        broker.createTopic(name: "many", partitions: 250, ifNotExists: true) { _ in }
        cluster.world.run(for: 10 * Self.second)
        let (before, tries) = (cluster.nodes.map(terms), candidacies(cluster))
        #expect(before.reduce(0) { $0 + $1.count } == 250)
        broker.createTopic(name: "more", partitions: 10, ifNotExists: true) { _ in }
        runAwake(cluster, for: 5 * Self.second)
        let triesOfNew = candidacies(cluster) - tries
        #expect(triesOfNew <= 20)
        broker.deleteTopic("more") { _ in }
        runAwake(cluster, for: 5 * Self.second)
        #expect(cluster.nodes.map(terms) == before)
        #expect(candidacies(cluster) == tries + triesOfNew)
    }

    @Test func aNodeThatHearsNobodyGivesUpItsSleepingPartitions() throws {
        let cluster = try cluster(seed: 4)
        let deaf = cluster.nodes[0].member.id
        cluster.admits = { _, _, _, to in to != deaf }
        cluster.world.run(for: Self.second * 13 / 10)
        #expect(terms(on: cluster.nodes[0]).isEmpty)
        cluster.world.run(for: 2 * Self.second)
        #expect(cluster.nodes.dropFirst().reduce(0) { $0 + terms(on: $1).count } == Self.partitions)
    }

    @Test func allGroupsFindLeadersAfterAFullRestart() throws {
        let cluster = try cluster(seed: 2)
        for node in cluster.nodes { node.crash() }
        for node in cluster.nodes { try node.start() }
        #expect(areAllLed(in: cluster, within: 5 * Self.second), "\(ledGroups(cluster)) groups have a leader")
        let tries = candidacies(cluster)
        // Expect three per group, because the first candidates retry before the others have written their votes. An
        // election storm causes more than ten.
        #expect(tries <= 4 * Self.partitions, "\(tries) candidacies for \(Self.partitions) groups")
    }
}
