// A repair of a group's only copy keeps all that is readable, says what is not, and leaves no damage behind.
import Broker
import Cluster
import ConsumerGroups
import FileIO
import GroupService
import KeyValue
import Raft
import SegmentedLog
import SimulatedIO
import Storage
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct SalvageSimulationTests {
    /// Starts the node if it is down. Its store must have no damage, also after more writes.
    private func expectWholeStore(_ run: RepairRun) throws {
        let node = run.nodes[0]
        try run.writeKeys(2)
        node.stop()
        #expect(try StorageInspection.verify(run.store, fileSystem: node.fileSystem).compactMap(\.fault) == [])
        try node.start()
    }

    @Test(arguments: [2, 3] as [UInt64], [1, 3]) func aBadBlockCostsOnlyItsKeys(seed: UInt64, size: Int) throws {
        let run = try RepairRun(seed: seed, size: size)
        try run.writeKeys()
        try run.writeKeys(3, flushes: false)
        run.stop()
        try run.damage(key: 20, in: run.store, on: run.nodes[0])
        let damaged = try DiskImage(of: run.store, on: run.nodes[0].fileSystem).files.values.map(\.count).sorted()
        let lines: [String]
        if size == 1 {
            lines = try run.acceptLoss(of: "keyvalue", on: run.nodes[0]).findings(about: "keyvalue")
            try run.cluster.heal()
        } else {
            let outcome = try run.recover(run.nodes[0])
            #expect(outcome.preview.damage.count == 1)
            lines = outcome.lines
        }
        #expect(lines.count == 2 && lines[0].hasPrefix("LOST: keys of keyvalue"), "\(lines)")
        let missing = try run.missingKeys()
        #expect(missing.contains(20) && missing.count <= (seed == 2 ? 7 : 1), "\(missing)")
        let kept = try DiskImage(of: "\(run.store)~damaged-1", on: run.nodes[0].fileSystem)
        #expect(kept.files.values.map(\.count).sorted() == damaged)
        try expectWholeStore(run)
    }

    @Test(arguments: [2, 3] as [UInt64]) func aWholeLogReplacesTheStore(seed: UInt64) throws {
        let run = try RepairRun(seed: seed, size: 1, keepsLogs: true)
        try run.writeKeys()
        run.stop()
        try run.damage(key: 20, in: run.store, on: run.nodes[0])
        let report = try run.acceptLoss(of: "keyvalue", on: run.nodes[0])
        #expect(report.lostRows == [] && report.kept == ["\(run.store)~damaged-1"])
        try run.cluster.heal()
        #expect(try run.missingKeys() == [])
    }

    /// A negative position counts from the file's end, where a table has its filter, index and footer.
    @Test(
        arguments: [
            (2, "CURRENT", 3), (2, "MANIFEST", 20), (2, ".sst", -10), (2, ".sst", -260), (3, "CHECKPOINT", 20),
            (3, ".data", 20),
        ] as [(UInt64, String, Int)])
    func damageBesideTheDataCostsNoKey(seed: UInt64, name: String, position: Int) throws {
        let run = try RepairRun(seed: seed, size: 1)
        try run.writeKeys()
        run.stop()
        let node = run.nodes[0]
        for (path, bytes) in try DiskImage(of: run.store, on: node.fileSystem).files where path.contains(name) {
            try DiskImage.flip(path, at: UInt64((bytes.count + position) % bytes.count), mask: 1, on: node.fileSystem)
        }
        let report = try run.acceptLoss(of: "keyvalue", on: node)
        #expect(report.lostRows.isEmpty == !["MANIFEST", "CHECKPOINT"].contains(name), "\(report)")
        try node.start()
        #expect(try run.missingKeys() == [])
        try expectWholeStore(run)
    }

    /// The row `state` tells a value from its header.
    @Test(arguments: [2, 3] as [UInt64], [true, false])
    func valuesStayAsTheyWereWithoutTheRowThatDescribesThem(seed: UInt64, hasLog: Bool) throws {
        let run = try RepairRun(seed: seed, size: 1, history: true)
        try run.writeKeys()
        run.stop()
        let node = run.nodes[0]
        var hits = 0
        for (path, bytes) in try DiskImage(of: run.store, on: node.fileSystem).files where !path.contains("MANIFEST") {
            for range in bytes.ranges(of: "state".utf8) {
                try DiskImage.flip(path, at: UInt64(range.lowerBound), mask: 1, on: node.fileSystem)
                hits += 1
            }
        }
        if !hasLog { try DiskImage.delete(RepairRun.keyLog, on: node.fileSystem) }
        #expect(try hits > 0 && !run.acceptLoss(of: "keyvalue", on: node).lostRows.isEmpty)
        try node.start()
        #expect(try run.missingKeys().count < 30)
        try expectWholeStore(run)
    }

    @Test func aBadEntryOfTheKeysCostsOnlyItself() throws {
        let run = try RepairRun(seed: 2, size: 1)
        try run.writeKeys(5, flushes: false)
        run.stop()
        try run.damage(key: 2, in: RepairRun.keyLog, on: run.nodes[0])
        #expect(try run.acceptLoss(of: "keyvalue", on: run.nodes[0]).lostEntries.map(\.count) == [1])
        try run.cluster.heal()
        #expect(try run.missingKeys() == [2])
    }

    @Test func aReadThatFailsOnceCostsNothing() throws {
        let run = try RepairRun(seed: 2, size: 1)
        try run.writeKeys()
        run.stop()
        for ending in [".sst", ".log"] {
            run.nodes[0].fileSystem.failNext(operation: .read, reason: .device, pathSuffix: ending)
        }
        #expect(try run.acceptLoss(of: "keyvalue", on: run.nodes[0]).findings(about: "keyvalue") == [])
        try run.cluster.heal()
        #expect(try run.missingKeys() == [])
    }

    @Test(arguments: [2, 3] as [UInt64]) func aRepairThatLosesPowerCanBeRepeated(seed: UInt64) throws {
        let run = try RepairRun(seed: seed, size: 1)
        try run.writeKeys()
        try run.writeKeys(3, flushes: false)
        run.stop()
        let node = run.nodes[0]
        try run.damage(key: 20, in: run.store, on: node)
        try run.damage(key: RepairRun.keyCount - 2, in: RepairRun.keyLog, on: node)
        let image = try DiskImage(of: "data", on: node.fileSystem)
        var counts: Set<Int> = []
        for changes in stride(from: 1, to: 1_000, by: 3) {
            try image.restore("data", on: node.fileSystem)
            node.fileSystem.cutPower(afterChanges: changes)
            let isDone = (try? run.acceptLoss(of: "keyvalue", on: node)) != nil
            node.fileSystem.crash()
            try run.acceptLoss(of: "keyvalue", on: node)
            let store = try openStore(kind: run.cluster.engine, directory: run.store, fileSystem: node.fileSystem)
            counts.insert(try store.scan(from: Array("key".utf8), to: nil, limit: .max).count)
            store.close()
            if isDone { break }
        }
        try node.start()
        #expect(try counts == [RepairRun.keyCount + 3 - run.missingKeys().count] && counts.allSatisfy { $0 > 140 })
    }

    // MARK: other groups

    @Test(arguments: [1, 3], ["delete", "compact"])
    func aPartitionKeepsTheRecordsAfterItsDamage(size: Int, policy: String) throws {
        let run = try RepairRun(seed: 2, size: size)
        try run.createTopic("t", ["cleanup.policy": policy, "min.compaction.lag.ms": "600000"])
        try run.writeRecords()
        run.stop()
        try run.damage(run.files(in: "data/t-0", ".log", on: run.nodes[0])[0], on: run.nodes[0])
        let lines =
            size == 1
            ? try run.acceptLoss(of: "t-0", on: run.nodes[0]).findings(about: "t-0")
            : try run.recover(run.nodes[0]).lines
        try run.cluster.heal()
        try run.writeRecords(1)
        let lost = Set(0...RepairRun.recordCount).subtracting(try run.offsets())
        let offset = try #require(lost.first)
        #expect(lost.count == 1 && lines.contains("LOST: the records at offsets \(offset) to \(offset) of t-0"))
        guard policy == "compact" else { return }
        let changes = try CompactionRun.changes(["segment.ms": "1"])
        try run.cluster.ask { $0.broker.changeTopic("t", replicationFactor: 0, settings: changes, completion: $1) }
        run.cluster.skippedMilliseconds += 3_600_000
        run.pass(seconds: 60)
        #expect(try run.offsets().count < 15, "the cleaner stops at the gap")
    }

    @Test func aRecoveryKeepsTheTopicsBeforeTheControllersDamage() throws {
        let run = try RepairRun(seed: 2)
        try run.createTopic()
        try run.writeRecords(3)
        for name in ["damaged", "later"] { try run.createTopic(name) }
        run.stop()
        let node = run.nodes[0]
        let segment = try run.files(in: "data/node/controller", ".log", on: node)[0]
        let place = try #require(try node.fileSystem.readFile(segment)?.firstRange(of: "damaged".utf8))
        try DiskImage.flip(segment, at: UInt64(place.lowerBound), mask: 1, on: node.fileSystem)
        let (preview, lines) = try run.recover(node)
        #expect(!preview.damage.isEmpty && lines.contains { $0.hasPrefix("LOST") && $0.contains("of controller") })
        #expect([preview.findings, lines].allSatisfy { $0.contains { $0.hasPrefix("LOST: the topic of later-0,") } })
        #expect(try run.offsets() == [0, 1, 2] && run.nodes[0].node?.topics.records.map(\.name) == ["t"])
        #expect(try run.nodes[0].fileSystem.exists("data/later-0"), "the files of a lost topic stay")
    }

    /// The store's first block has the groups, and its later ones their offsets.
    @Test(arguments: [1, 3]) func aCoordinatorKeepsOffsetsWhoseGroupIsLost(size: Int) throws {
        let run = try RepairRun(seed: 2, size: size)
        try run.createTopic()
        try run.writeRecords(3)
        try run.commit(1, of: "g")
        let number = TransactionRun(on: run.cluster).coordinator(of: "g")
        let names = (0..<2_000).map { String(repeating: "\($0)-", count: 30) }
            .filter { TransactionRun(on: run.cluster).coordinator(of: $0) == number }.prefix(40)
        for name in names { try run.commit(2, of: name) }
        // These push the others out of the log.
        for round in 0..<800 { try run.commit(UInt64(round % 3), of: "g") }
        run.pass(seconds: 2)
        run.stop()
        let (node, folder) = (run.nodes[0], "data/\(number.name)")
        let table = try #require(try run.files(in: "\(folder)/lsm", ".sst", on: node).first)
        try DiskImage.flip(table, at: 30, mask: 1, on: node.fileSystem)
        // A whole log would be replayed instead.
        let segment = try run.files(in: "\(folder)/log", ".log", on: node)[0]
        let commit = try #require(try node.fileSystem.readFile(segment)?.firstRange(of: names[0].utf8))
        try DiskImage.flip(segment, at: UInt64(commit.lowerBound), mask: 1, on: node.fileSystem)
        if size == 1 {
            let report = try run.acceptLoss(of: number.name, on: node)
            #expect(report.lostRows.count == 1, "\(report)")
            try node.start()
        } else {
            #expect(try run.recover(node).preview.consumerGroups.count > 30)
        }
        #expect(try names.count { try run.committed(by: $0) == 2 } > 30)
    }
}
