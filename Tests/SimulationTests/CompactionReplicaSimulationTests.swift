// The cleaned records are a partition's snapshot. They must reach new replicas and backups whole, and their loss must
// never pass for cleaning.
import Broker
import Cluster
import FileIO
import Raft
import Records
import SegmentedLog
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct CompactionReplicaSimulationTests {
    /// A run whose logs are trimmed behind a base of several files.
    private func cleanedRun(seed: UInt64, size: Int = 3) throws -> CompactionRun {
        let run = try CompactionRun(seed: seed, size: size)
        try run.churn(batches: 20)
        try run.awaitCleaning()
        try run.wait("trimmed logs") { run.nodes.allSatisfy { run.logStart(on: $0) == run.oracle.end } }
        try #require(try run.baseFiles(on: run.nodes[0]).count > 1)
        return run
    }

    /// R28087. The new replica loses its power while it gets the snapshot, and the others go on cleaning.
    @Test(arguments: [5, 15, 25, 43]) func aPartitionMovesToANewNode(changes: Int) throws {
        let run = try cleanedRun(seed: UInt64(changes))
        let new = try run.cluster.addNode(named: "node4")
        _ = try run.cluster.ask { $0.administration.change(.add(new.member, .voter), completion: $1) }
        try run.wait("the new member") { new.node?.topics.record(CompactionRun.topic) != nil }
        let names = ["node4", "node2", "node3"]
        try run.cluster.ask {
            $0.broker.place(topic: CompactionRun.topic, partition: 0, on: names, isDryRun: false, completion: $1)
        }
        run.cluster.world.run(for: 10_000_000_000) { run.partition(on: new) != nil }
        new.fileSystem.cutPower(afterChanges: changes)
        try run.wait("the power cut") {
            try run.churn(batches: 1)
            return (try? new.fileSystem.exists("data")) == nil
        }
        try run.cutPower(of: [new])
        try run.wait("the move") { try !run.nodes[0].fileSystem.exists(CompactionRun.folder) }
        try run.makeLeader(new)
        try run.cleanAndCheck()
        #expect(run.holders.map(\.member.name) == names.sorted())
        #expect(try !run.nodes[0].fileSystem.list("data/node/raft").contains { $0.hasSuffix(".base") })
    }

    /// The backup begins in the middle of a round, and its files are read after the next one.
    @Test(arguments: [(30, 0), (32, 6), (34, 14)])
    func aBackupDuringCleaningIsRestored(seed: UInt64, steps: Int) throws {
        let run = try steps == 0 ? CompactionRun(seed: seed) : cleanedRun(seed: seed)
        run.holdCleaners()
        try run.churn(batches: 15)
        try run.proposeRound(end: run.oracle.end)
        for node in run.nodes { for _ in 0..<steps { try #require(node.stepCleaner()) } }
        try run.churn(batches: 3)
        run.pass(seconds: 3)
        let (oracle, producer, group) = (run.oracle, run.producer, run.partition(on: run.nodes[0])?.group)
        func cleanOn(_ copied: GroupID) throws {
            guard copied == group else { return }
            run.holdCleaners(false)
            try run.churn(batches: 5)
            try run.awaitCleaning()
            run.pass(seconds: 10)
        }
        let backup = try SimulatedBackup(of: run.cluster, isInOldOrder: false, beforeReading: cleanOn, meanwhile: {})
        try #require(run.oracle.end > oracle.end)
        try run.restore(backup, seed: seed + 1_000)
        (run.oracle, run.producer) = (oracle, producer)
        try run.read()
        try run.churn(batches: 3)
        try run.cleanAndCheck()
    }

    // MARK: Damage

    private static let faults = ["no list", "damaged list", "no file", "short file", "damaged block"]

    /// Damages the files of a stopped node.
    private func inflict(_ fault: String, on node: SimulatedNode, of run: CompactionRun) throws {
        let list = "\(CompactionRun.folder)/base"
        let file = "\(CompactionRun.folder)/\(try #require(try run.baseFiles(on: node).first))"
        switch fault {
        case "no list": try DiskImage.delete(list, on: node.fileSystem)
        case "damaged list": try DiskImage.flip(list, at: 60, mask: 1, on: node.fileSystem)
        case "no file": try DiskImage.delete(file, on: node.fileSystem)
        case "short file": try DiskImage.cut(file, to: 70, on: node.fileSystem)
        // A batch's own checksum does not cover its offset.
        case "damaged block": try DiskImage.flip(file, at: 7, mask: 1, on: node.fileSystem)
        default: try DiskImage.delete(CompactionRun.folder, on: node.fileSystem)
        }
    }

    private func contradictions(on node: SimulatedNode) throws -> [String] {
        let logs = try SegmentedLog.verifyAll(below: "data", fileSystem: node.fileSystem)
        return try EvidenceCheck.contradictions(in: "data", logs: logs, fileSystem: node.fileSystem)
    }

    /// Reads a replica's batches one by one, as consumers would. Returns false if any read fails.
    private func servesAll(_ node: SimulatedNode, of run: CompactionRun) throws -> Bool {
        let broker = try #require(node.node).broker
        let answers = try run.cluster.answers(to: Int(run.oracle.end)) {
            broker.fetch(
                topic: CompactionRun.topic, partition: 0, offset: UInt64($0), maxBytes: 1, waitMilliseconds: 0,
                from: .any, completion: $1)
        }
        return answers.allSatisfy { (try? $0.get()) != nil }
    }

    @Test(arguments: faults + ["no folder"]) func aDamagedBaseIsRebuiltFromPeers(fault: String) throws {
        let run = try cleanedRun(seed: 40)
        let node = try run.follower()
        node.stop()
        try inflict(fault, on: node, of: run)
        try node.start()
        // A start reads no blocks. The next round does.
        try run.churn(batches: 3)
        try run.awaitCleaning()
        #expect(try servesAll(node, of: run))
        #expect(!node.reports.texts(of: .damagedReplica).isEmpty)
        try run.makeLeader(node)
        try run.check()
    }

    @Test(arguments: faults) func aDamagedBaseIsRefusedAloneUntilItsLossIsAccepted(fault: String) throws {
        let run = try cleanedRun(seed: 42, size: 1)
        let node = run.nodes[0]
        run.holdCleaners()
        try run.write([run.update("in the log")])
        let before = try run.read()
        node.stop()
        #expect(try contradictions(on: node) == [])
        try inflict(fault, on: node, of: run)
        #expect(try contradictions(on: node).map { $0.hasPrefix("table-0: ") } == [true])
        try node.start()
        run.pass(seconds: 30)
        #expect(try !servesAll(node, of: run))
        if fault != "damaged block" { #expect(node.refusal?.contains("--accept-loss table-0") == true) }
        node.stop()

        let lost = try GroupRepair.acceptLoss(of: "table-0", in: "data", fileSystem: node.fileSystem).lostOffsets
        #expect(try contradictions(on: node) == [])
        try node.start()
        let rest = before.filter { record in !lost.contains { $0.contains(record.offset) } }
        #expect(rest.count > 1 && (rest == before) == fault.hasSuffix("list"))
        #expect(try run.finish(run.reader()) == rest)
        run.producer = RecordBatch.Producer(id: 2, epoch: 0, baseSequence: 0)
        try run.write([run.update("in the log")])
        run.holdCleaners(false)
        try run.awaitCleaning()
        #expect(try run.finish(run.reader()) == rest.dropLast() + run.oracle.written.suffix(1))
    }

    // MARK: Slow and full replicas

    /// Another replica may soon remove tombstones whose values this one still has.
    @Test func aReplicaThatIsLateWithARoundRefusesOlderRecords() throws {
        let run = try CompactionRun(seed: 50)
        let late = try run.follower()
        late.holdsCleaner = true
        try run.write([run.update("gone"), run.update("kept"), run.tombstone("gone")])
        try run.wait("the others' round") { run.nodes.count { run.round(on: $0)?.end == 3 } == 2 }
        func fetch(from offset: UInt64) throws -> Result<FetchedBatches, RequestError> {
            try run.makeLeader(late)
            return try run.cluster.answer {
                late.node?.broker.fetch(
                    topic: CompactionRun.topic, partition: 0, offset: offset, maxBytes: 1, waitMilliseconds: 0,
                    completion: $0)
            }
        }
        #expect(try fetch(from: 0).get().nextOffset == 3)
        try run.write([run.update("new")])
        run.skip(CompactionOracle.retention)
        for _ in 0..<2 {
            let error = #expect(throws: RequestError.self) { try fetch(from: 0).get() }
            if case .unavailable(let why)? = error { #expect(why.contains("late")) } else { Issue.record("no retry") }
            try run.cutPower(of: [late])
        }
        try run.cleanAndCheck()
    }

    /// It can't know which rounds it has missed, and so which of its values have lost their tombstones.
    @Test func aFollowerThatIsCutOffServesNoReader() throws {
        let run = try CompactionRun(seed: 51)
        try run.write([run.update("gone")])
        let away = try run.follower()
        func offsets() throws -> Result<PartitionOffsets, RequestError> {
            try run.cluster.answer {
                away.node?.broker.offsets(topic: CompactionRun.topic, partition: 0, from: .any, completion: $0)
            }
        }
        #expect(try offsets().get().highWatermark == 1)
        run.cluster.isolated = [away.member.id]
        #expect(throws: RequestError.self) { try offsets().get() }
    }

    /// It drops the records in front of the leader's round, so that round never reaches it.
    @Test func aFollowerWithAFullDiskCleansByItself() throws {
        let plain = ["cleanup.policy": "delete", "segment.ms": ""]
        let run = try CompactionRun(seed: 53, limits: LogCleaner.Limits(), plain)
        let full = try run.follower()
        full.fileSystem.capacityBytes = 2_000_000
        for count in 0..<600 {
            try run.write([run.update("k\(count % 3)", bytes: 4_000)])
            run.cluster.world.run(for: 5_000_000)
        }
        try #require(run.partition(on: full)?.highWatermark ?? .max < run.oracle.end)
        // Otherwise the leader would trim its log, and send a snapshot.
        for node in run.nodes { node.holdsCleaner = node !== full }
        try run.change(["cleanup.policy": "compact", "segment.ms": "1"])
        try run.wait("the follower to catch up") { run.partition(on: full)?.highWatermark == run.oracle.end }
        #expect(try run.cleanAndCheck().count == 3)
    }

    /// Cleaning needs little free space, and its round must pass a disk that refuses records.
    @Test(arguments: [1, 3]) func aFullDiskTakesRecordsAgainOnceItIsCleaned(size: Int) throws {
        let run = try CompactionRun(seed: 52, size: size, limits: LogCleaner.Limits())
        for node in run.nodes { node.fileSystem.capacityBytes = 2_000_000 }
        run.holdCleaners()
        func fill() throws -> Int {
            for count in 0..<300 {
                let record = run.update("k\(count % 5)", bytes: 12_000)
                let (broker, batch) = (try #require(try run.leader().node).broker, CompactionRun.batch([record]))
                let answer = try run.cluster.answer {
                    broker.produce(
                        topic: CompactionRun.topic, partition: 0, batch: batch, acks: .quorum, completion: $0)
                }
                if case .failure(let error) = answer, "\(error)".contains("nearly full") { return count }
                run.oracle.acknowledge([record], at: try answer.get().baseOffset)
                run.cluster.world.run(for: 5_000_000)
            }
            return .max
        }
        let stored = try fill()
        try #require((20..<300).contains(stored))
        #expect(try run.cleanAndCheck().count == 5)
        run.holdCleaners()
        run.pass(seconds: 20)
        #expect(try fill() > stored / 2)
    }
}
