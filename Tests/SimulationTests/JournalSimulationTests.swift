// Whole nodes whose partitions share the journal's syncs, while the power fails and journals get lost.
import Cluster
import FileIO
import SegmentedLog
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct JournalSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let path = "data/node/journal"

    private struct Run {
        let cluster: SimulatedCluster
        let oracle = TopicOracle(partitions: 8)
        var world: SimulatedWorld { cluster.world }

        init(seed: UInt64, size: Int = 3, featureLevel: UInt32 = FeatureLevel.supported) throws {
            cluster = try SimulatedCluster(seed: seed, size: size, featureLevel: featureLevel)
            world.run(for: 10 * second, until: { [cluster] in cluster.leader != nil })
            oracle.create(in: cluster)
            world.run(for: 3 * second)
            produce(300)
        }

        func produce(_ count: Int) {
            for _ in 0..<count {
                oracle.produce(in: cluster)
                world.run(for: UInt64.random(in: 0...600_000, using: &world.random))
            }
        }

        func check(_ seed: UInt64) throws {
            try cluster.heal()
            world.run(for: 15 * second)
            try oracle.check(cluster, seed: seed)
        }
    }

    @Test(arguments: 0..<8 as Range<UInt64>) func powerCutsLoseNothing(seed: UInt64) throws {
        let run = try Run(seed: seed)
        var unsettled = 0
        for round in 0..<6 {
            let victims = round % 2 == 0 ? run.cluster.nodes : [run.cluster.nodes[round % 3]]
            for node in victims {
                #expect(node.node?.journal?.statistics.appends ?? 0 > 0, "seed \(seed): the journal was not used")
                node.crash()
                unsettled += try LogJournal.unsettledFiles(directory: "data", fileSystem: node.fileSystem).count
            }
            run.produce(50)
            try run.cluster.heal()
            run.world.run(for: 3 * Self.second)
            run.produce(300)
        }
        #expect(unsettled > 0, "seed \(seed): no log ever needed the journal")
        try run.check(seed)
    }

    /// An old leader comes back with entries that nobody else has. The journal must not undo their truncation.
    @Test(arguments: 0..<6 as Range<UInt64>) func overruledEntriesStayGone(seed: UInt64) throws {
        let run = try Run(seed: seed)
        for node in run.cluster.nodes {
            run.cluster.isolated = [node.member.id]
            for _ in 0..<40 {
                run.produce(5)
                run.world.run(for: 20_000_000)
            }
            try run.cluster.heal()
            run.produce(400)
            node.crash()
            try node.start()
            run.world.run(for: 2 * Self.second)
            #expect(node.reports.texts(of: .damagedReplica).isEmpty, "seed \(seed)")
        }
        try run.check(seed)
    }

    @Test(arguments: 0..<3 as Range<UInt64>) func aNodeWithoutItsJournalVotesOnlyAfterCatchingUp(seed: UInt64) throws {
        let run = try Run(seed: seed)
        let node = run.cluster.nodes[0]
        node.crash()
        try node.fileSystem.remove(Self.path)
        run.cluster.isolated = [node.member.id]
        try node.start()
        run.world.run(for: Self.second)
        func records() throws -> [HardStateRecord] {
            try node.fileSystem.list("data/node/raft").filter { $0.hasSuffix(".state") }.compactMap {
                try HardStateFile.read(path: "data/node/raft/\($0)", fileSystem: node.fileSystem)
            }
        }
        #expect(try records().count == 10 && records().allSatisfy { $0.isRecovering || $0.unsyncedIn != 0 })
        #expect(node.reports.texts(of: .damagedReplica).contains { $0.contains("the journal is missing") })
        try run.check(seed)
        #expect(try records().allSatisfy { !$0.isRecovering && $0.unsyncedIn == 0 })
    }

    @Test func aLoneNodeWithoutItsJournalIsRefusedUntilTheLossIsAccepted() throws {
        let run = try Run(seed: 2, size: 1)
        let node = run.cluster.nodes[0]
        run.world.run(for: 3 * Self.second)
        node.crash()
        try node.fileSystem.remove(Self.path)
        let error = #expect(throws: NodeError.self) { try node.start() }
        #expect(error?.description.contains("--accept-loss journal") == true)
        #expect(throws: NodeError.self) {
            try GroupRepair.acceptLoss(of: "events-0", in: "data", fileSystem: node.fileSystem)
        }
        #expect(try JournalRepair.acceptLoss(in: "data", fileSystem: node.fileSystem) != nil)
        // The logs were idle, and so had all their entries.
        try run.check(2)
    }

    @Test func aStoppedNodeAndAnOlderClusterHaveNoJournal() throws {
        let (stopped, older) = (try Run(seed: 4), try Run(seed: 4, featureLevel: FeatureLevel.journal - 1))
        for node in stopped.cluster.nodes {
            #expect(try node.fileSystem.exists(Self.path))
            node.stop()
        }
        for node in stopped.cluster.nodes + older.cluster.nodes {
            node.crash()
            #expect(try !node.fileSystem.exists(Self.path))
        }
        for run in [stopped, older] { try run.check(4) }
    }
}
