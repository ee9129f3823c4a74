// Whole nodes whose partitions share the journal's syncs, while the power fails and journals get lost.
import Broker
import Cluster
import FileIO
import Records
import SegmentedLog
import SimulatedIO
import StrataNode
import SuiteTraits
import Synchronization
import Testing

@testable import NodeSimulation

@Suite(.shared) struct JournalSimulationTests {
    private static let second: UInt64 = 1_000_000_000
    private static let path = "data/node/journal"

    private struct Run {
        let cluster: SimulatedCluster
        let oracle = TopicOracle(partitions: 8)
        var world: SimulatedWorld { cluster.world }

        init(
            seed: UInt64, size: Int = 3, featureLevel: UInt32 = FeatureLevel.supported,
            configure: @escaping (inout Node.Options) -> Void = { _ in }
        ) throws {
            cluster = try SimulatedCluster(seed: seed, size: size, configure: configure)
            world.run(for: 10 * second, until: { [cluster] in cluster.leader != nil })
            if featureLevel < FeatureLevel.supported { createTopic(thenGoBackTo: featureLevel) }
            oracle.create(in: cluster)
            world.run(for: 3 * second)
            produce(300)
        }

        /// Topics can't be created at an older level, so the nodes go back to it as soon as one has the topic.
        private func createTopic(thenGoBackTo level: UInt32) {
            let nodes = cluster.nodes.compactMap(\.node)
            world.run(for: 3 * second) { nodes.allSatisfy { $0.host.inbox.allows(FeatureLevel.supported) } }
            nodes[0].broker.createTopic(name: TopicOracle.topic, partitions: 8, ifNotExists: false) { _ in }
            world.run(for: 3 * second) { nodes.contains { $0.topics.record(TopicOracle.topic) != nil } }
            for node in nodes {
                node.host.noteSupport(of: cluster.nodes[0].member.id, level: level)
                node.host.inbox.featureLevel.store(level, ordering: .relaxed)
            }
        }

        func produce(_ count: Int) {
            for _ in 0..<count {
                oracle.produce(in: cluster)
                world.run(for: UInt64.random(in: 0...600_000, using: &world.random))
            }
        }

        /// Each node gets a record for each partition. The oracle does not know them.
        func produceToAllPartitions(_ value: String) {
            var batch = RecordBatch()
            batch.append(key: nil, value: Array(value.utf8), timestamp: 1)
            for node in cluster.nodes.compactMap(\.node) {
                for partition in 0..<8 as Range<UInt32> {
                    node.broker.produce(
                        topic: TopicOracle.topic, partition: partition, batch: batch.encoded(), acks: .quorum
                    ) { _ in }
                }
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

    /// The position of the newest batch in a crashed node's journal.
    private func newestBatch(of node: SimulatedNode) throws -> UInt64 {
        let bytes = try #require(try node.fileSystem.readFile(Self.path))
        let starts = stride(from: 8192, to: bytes.count, by: 4096).filter { bytes[$0...].starts(with: "SLJ1".utf8) }
        func sequence(at start: Int) -> UInt64 {
            bytes[start + 16..<start + 24].reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        return UInt64(try #require(starts.max { sequence(at: $0) < sequence(at: $1) }))
    }

    /// Only the journal has the last records: its background work has had too little time for a checkpoint.
    @Test func aZeroedEndIsFoundWithinASecond() throws {
        let run = try Run(seed: 2, size: 1) { $0.journal?.fileBytes = 8 << 20 }
        let node = run.cluster.nodes[0]
        run.world.run(for: Self.second * 9 / 10)
        node.crash()
        try node.fileSystem.open(Self.path, .readWrite)
            .write(bytes: Array(repeating: 0, count: 4096), at: try newestBatch(of: node))
        let error = #expect(throws: NodeError.self) { try node.start() }
        #expect(error?.description.contains("were recorded as durable") == true)
    }

    /// Each journal loses its newest batch, which holds only records that came after those of the oracle.
    @Test(arguments: 0..<3 as Range<UInt64>, [1, 3])
    func ifAllJournalsAreDamagedTheAdviceBringsTheRecordsBack(seed: UInt64, size: Int) throws {
        let run = try Run(seed: seed, size: size) { $0.journal?.fileBytes = 8 << 20 }
        for round in 0..<5 {
            run.world.run(for: 30_000_000)
            run.produceToAllPartitions("later-\(round)")
        }
        run.world.run(for: 30_000_000)
        for node in run.cluster.nodes { node.crash() }
        for node in run.cluster.nodes {
            #expect(try !LogJournal.unsettledFiles(directory: "data", fileSystem: node.fileSystem).isEmpty)
            try node.fileSystem.damage(Self.path, at: try newestBatch(of: node) + 60, mask: 1)
        }
        let first = run.cluster.nodes[0]
        guard size > 1 else {
            let error = #expect(throws: NodeError.self) { try first.start() }
            #expect(error?.description.contains("Server storage repair --accept-loss journal --data data") == true)
            #expect(try JournalRepair.acceptLoss(in: "data", fileSystem: first.fileSystem) != nil)
            return try run.check(seed)
        }
        try run.cluster.heal()
        run.world.run(for: 5 * Self.second)
        for node in run.cluster.nodes {
            #expect(node.reports.texts(of: .damagedReplica).contains { $0.hasSuffix("Server recover --data data") })
            #expect(try node.fileSystem.exists(Self.path + ".damaged"))
        }
        #expect(run.cluster.leader == nil)
        for node in run.cluster.nodes { node.stop() }
        let successor = try SimulatedCluster(seed: seed + 1_000, size: 1)
        successor.nodes[0].crash()
        try successor.nodes[0].takeOver(from: first)
        try successor.nodes[0].start()
        successor.world.run(for: 10 * Self.second)
        try run.oracle.check(successor, seed: seed)
    }

    /// The first start replays and removes the journal, but can't read the log. The copy lacks the replayed entries.
    @Test(arguments: 0..<3 as Range<UInt64>) func aCopyFromBeforeTheReplayStaysClosed(seed: UInt64) throws {
        let run = try Run(seed: seed) { $0.journal?.fileBytes = 8 << 20 }
        for round in 0..<5 {
            run.world.run(for: 30_000_000)
            run.produceToAllPartitions("later-\(round)")
        }
        run.world.run(for: 30_000_000)
        let node = run.cluster.nodes[0]
        node.crash()
        let unsettled = try LogJournal.unsettledFiles(directory: "data", fileSystem: node.fileSystem)
        let segment = try #require(unsettled.first { $0.hasPrefix("data/\(TopicOracle.topic)-") })
        let folder = node.fileSystem.directory(of: segment)
        let copy = try DiskImage(of: folder, on: node.fileSystem)
        // A node opens its partitions only with a majority, and rebuilds one at once if all peers answer.
        func startWithOnePeer() throws -> [String] {
            run.cluster.isolated = [run.cluster.nodes[2].member.id]
            try node.start()
            run.world.run(for: 5 * Self.second)
            return (node.node?.statuses.outages ?? []).map { "data/\($0.name)" }
        }
        node.fileSystem.failReads(.max, pathSuffixes: [segment])
        #expect(try startWithOnePeer() == [folder])
        node.crash()
        try copy.restore(folder, on: node.fileSystem)
        #expect(try startWithOnePeer() == [folder], "seed \(seed): it would vote without entries that it had")
        try run.check(seed)
    }

    @Test func aStoppedNodeAndAnOlderClusterHaveNoJournal() throws {
        let (stopped, older) = (try Run(seed: 4), try Run(seed: 4, featureLevel: FeatureLevel.oldest - 1))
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
