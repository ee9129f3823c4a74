// Other brokers' bugs in compaction, as tests with power cuts. K is an issue of Kafka, R one of Redpanda.
import Base
import Broker
import Cluster
import FileIO
import Records
import SegmentedLog
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

@Suite(.shared) struct CompactionSimulationTests {
    private static let retention = CompactionOracle.retention

    /// R28087, R16295, R15672.
    @Test(arguments: 0..<2 as Range<UInt64>)
    func aReplicaThatMissedATombstoneBringsNoKeyBack(seed: UInt64) throws {
        let run = try CompactionRun(seed: seed)
        try run.write([run.update("gone")])
        try run.churn(batches: 10)
        // The replica has the value in its base, or in its log.
        if seed == 0 { try run.awaitCleaning() } else { run.pass(seconds: 1) }
        let away = try run.follower()
        away.crash()
        try run.write([run.tombstone("gone")])
        try run.churn(batches: 20)
        try run.outliveTombstones()
        #expect(try !run.read().contains { $0.key == "gone" })
        try away.start()
        try run.makeLeader(away)
        #expect(try !run.read().contains { $0.key == "gone" })
        try run.cleanAndCheck()
    }

    /// K4529, K8522. The time counts from the removal of the value, however old the tombstone is by then.
    @Test func aTombstoneOutlivesItsValueByTheFullTimeAndGoesOnAnIdleTopic() throws {
        let run = try CompactionRun(seed: 2)
        run.holdCleaners()
        try run.write([run.update("gone"), run.update("kept")])
        try run.write([KeyedRecord(key: "gone", time: 1), run.update("last")])
        run.skip(0)
        run.skip(Self.retention - 80_000)
        #expect(try run.read().count == 4)
        let lastServed = run.cluster.date
        #expect(try run.cleanAndCheck().map(\.offset) == [1, 2, 3])
        run.skip(lastServed + Self.retention - 20_000 - run.cluster.date)
        #expect(try run.read().map(\.offset) == [1, 2, 3])
        run.skip(Self.retention)
        try run.awaitCleaning(tombstonesEnd: 3)
        #expect(try run.cleanAndCheck().map(\.offset) == [1, 3])
    }

    /// The mutant of K4529: a round removes a tombstone together with its value, while a reader is between the two.
    @Test(arguments: [false, true])
    func theOracleCatchesAnEarlyRemovalOfATombstone(isPlanted: Bool) throws {
        let run = try CompactionRun(seed: 3)
        run.holdCleaners()
        for record in [run.update("gone"), run.update("kept"), run.tombstone("gone")] { try run.write([record]) }
        var reader = run.reader()
        try run.advance(&reader, maxBytes: 1)
        try #require(reader.records.map(\.offset) == [0])
        if isPlanted { try run.proposeRound(end: 3, tombstonesEnd: 3) }
        run.holdCleaners(false)
        try run.awaitCleaning()
        try run.cutPower(of: [run.leader()])
        try run.finish(reader)
        let caught = ["the tombstone 2:gone=- went early", "a reader ends with a wrong value of gone"]
        #expect(run.oracle.problems == (isPlanted ? caught : []))
    }

    /// K13194, R4824, R6664. A leader that is cut off cleans while its log has records that will be overwritten.
    @Test(arguments: 4..<6 as Range<UInt64>)
    func anUncommittedRecordDisplacesNoCommittedOne(seed: UInt64) throws {
        let run = try CompactionRun(seed: seed)
        run.holdCleaners()
        for _ in 0..<2 { try run.write([run.update("a"), run.update("b")]) }
        try run.proposeRound(end: 4)
        let old = try run.leader()
        let (broker, group) = (try #require(old.node).broker, try #require(run.partition(on: old)).group)
        run.cluster.isolated = [old.member.id]
        let batch = CompactionRun.batch([run.update("a"), run.tombstone("b")])
        broker.produce(topic: CompactionRun.topic, partition: 0, batch: batch, acks: .quorum) { _ in }
        try run.wait("the uncommitted records") { old.node?.host.log(of: group)?.nextOffset == 6 }
        run.holdCleaners(false)
        try run.awaitCleaning()
        run.skip(60_000)
        #expect(run.round(on: old)?.end == 4)
        try run.write([run.update("c")])
        if seed == 4 { try run.cutPower(of: [old]) }
        try run.cluster.heal()
        try run.makeLeader(old)
        #expect(try run.cleanAndCheck().map(\.offset) == [2, 3, 4])
    }

    /// K3587, K3894, K13727. One segment, and even one batch, has more keys than the map takes.
    @Test(arguments: [1, 5]) func aMapThatFillsInsideASegmentLosesNothing(keysMax: Int) throws {
        let limits = LogCleaner.Limits(keysMax: keysMax, stepBytes: 700, fileBytes: 900)
        let run = try CompactionRun(seed: 6, size: 1, limits: limits)
        for _ in 0..<2 {
            try run.write((0..<20).map { run.update("k\($0)") })
            try run.churn(batches: 15)
            try run.cleanAndCheck()
        }
        #expect(try run.baseFiles(on: run.nodes[0]).count > 1)
        try run.outliveTombstones()
        try run.check()
    }

    /// A file is written again as a whole, so its bound is also that of the disk space which cleaning needs.
    @Test func theLastFileDoesNotGrowWithEveryRound() throws {
        let run = try CompactionRun(seed: 11, size: 1)
        for number in 0..<12 {
            try run.write([run.update("hot"), run.update("k\(number)", bytes: 400)])
            try run.awaitCleaning()
        }
        try run.cleanAndCheck()
        let node = run.nodes[0]
        let sizes = try run.baseFiles(on: node).map {
            try node.fileSystem.open("\(CompactionRun.folder)/\($0)", .read).size()
        }
        // The bound, one batch and the index.
        #expect(sizes.allSatisfy { $0 < 2_000 }, "\(sizes)")
    }

    /// K17076, K7385, K9065, quix-streams 1017.
    @Test(arguments: [false, true]) func readersReachTheEndBehindHoles(keepsFirst: Bool) throws {
        let run = try CompactionRun(seed: 7)
        try run.write([run.update(keepsFirst ? "kept" : "a"), run.update("a"), run.update("b")])
        try run.write([run.tombstone("a"), run.tombstone("b")])
        try run.outliveTombstones()
        #expect(try run.cleanAndCheck().map(\.offset) == (keepsFirst ? [0, 4] : [4]))
        // Release a0428014 also removed the last tombstone.
        try run.proposeRound(end: 5, tombstonesEnd: 5)
        try run.awaitCleaning(tombstonesEnd: 5)
        #expect(try run.cleanAndCheck().count == (keepsFirst ? 1 : 0))
        for (offset, takesHoles) in (0..<run.oracle.end).flatMap({ [($0, false), ($0, true)] }) {
            var reader = run.reader(takesHoles: takesHoles)
            reader.position = offset
            while reader.position < run.oracle.end { try run.advance(&reader, maxBytes: 1) }
            #expect(reader.position == run.oracle.end)
        }
        try run.write([run.update("a")])
        #expect(try run.read().last?.offset == 5)
    }

    /// K2024, K5413, K8764, K9826. The hole comes from a repair, after the log was moved far ahead of the base.
    @Test func aHoleOfBillionsOfOffsetsIsCleanedAndRead() throws {
        let run = try CompactionRun(seed: 8, size: 1, ["cleanup.policy": "compact,delete"])
        let (node, far) = (run.nodes[0], UInt64(3) << 32)
        for _ in 0..<2 { try run.write([run.update("a"), run.update("b"), run.update("c")]) }
        try run.awaitCleaning()
        node.stop()
        do {
            let log = try SegmentedLog.open(directory: CompactionRun.folder, fileSystem: node.fileSystem)
            try log.reset(to: log.lastIndex + 1, term: log.lastTerm, nextOffset: far)
        }
        _ = try GroupRepair.acceptLoss(of: "table-0", in: "data", fileSystem: node.fileSystem)
        try node.start()
        (run.oracle.end, run.producer) = (far, RecordBatch.Producer(id: 2, epoch: 0, baseSequence: 0))
        #expect(try run.read().map(\.offset) == [3, 4, 5])
        try run.write([run.update("b"), run.update("d")])
        #expect(try run.cleanAndCheck().map(\.offset) == [3, 5, far, far + 1])
        // The next round begins in the hole.
        try run.deleteRecords(before: far / 2)
        try run.write([run.update("d")])
        #expect(try run.cleanAndCheck().map(\.offset) == [far, far + 2])
    }

    /// K6834, K5316. The batch's second half repeats its first, so compressed it hardly shrinks when it is thinned.
    @Test(arguments: RecordCodec.allCases) func aBatchBeyondALoweredLimitIsCleaned(codec: RecordCodec) throws {
        let run = try CompactionRun(seed: 9, size: 1)
        run.holdCleaners()
        let noise = (0..<20).map { _ in (0..<12).map { _ in "\(run.cluster.world.random.next())" }.joined() }
        try run.write(
            (0..<40).map { KeyedRecord(key: "k\($0)", value: noise[$0 % 20], time: run.cluster.date - Int64($0)) },
            codec: codec)
        try run.write(stride(from: 0, to: 20, by: 2).map { run.tombstone("k\($0)") }, codec: codec)
        try run.change(["max.message.bytes": "200"])
        #expect(try run.send(CompactionRun.batch([run.update("a", bytes: 300)])).invalidity == .batchTooLarge)
        #expect(try run.cleanAndCheck().count == 40)
        for takesHoles in [false, true] {
            #expect(try run.finish(run.reader(takesHoles: takesHoles), maxBytes: 1).count == 40)
        }
        // The thinned batch is thinned again.
        try run.write([run.update("k39", bytes: 1)], codec: codec)
        try run.outliveTombstones()
        #expect(try run.check().count == 30)
    }

    /// K5490, K7190.
    @Test(arguments: ["at once", "after a power cut", "after a snapshot"])
    func aProducerIsKnownWhenItsLastBatchIsGone(when: String) throws {
        let run = try CompactionRun(seed: 10)
        let away = when == "after a snapshot" ? try run.follower() : nil
        away?.crash()
        func batch(_ record: KeyedRecord, sequence: Int32) -> [UInt8] {
            CompactionRun.batch([record], by: RecordBatch.Producer(id: 7, epoch: 0, baseSequence: sequence))
        }
        let (last, next) = (run.update("k0"), run.update("next"))
        try run.write([run.update("first")])
        run.oracle.acknowledge([last], at: try run.send(batch(last, sequence: 0)).get())
        for _ in 0..<20 { try run.write([run.update("k0", bytes: 4_000)]) }
        try run.awaitCleaning()
        try run.wait("trimmed logs") { run.holders.allSatisfy { run.logStart(on: $0) > 1 } }
        if when == "after a power cut" { try run.cutPower(of: run.nodes) }
        if let away {
            try away.start()
            try run.makeLeader(away)
        }
        #expect(try run.send(batch(last, sequence: 0)) == .success(1))
        #expect(try run.send(batch(next, sequence: 2)).invalidity == .outOfOrderSequence)
        run.oracle.acknowledge([next], at: try run.send(batch(next, sequence: 1)).get())
        #expect(try !run.check().contains { $0.offset == 1 })
    }

    // MARK: During a round

    /// A run whose cleaners are held before a round that removes values and tombstones from the base and the log.
    private func runBeforeARound(seed: UInt64, size: Int) throws -> CompactionRun {
        let run = try CompactionRun(seed: seed, size: size, ["cleanup.policy": "compact,delete"])
        try run.churn(batches: 10, keys: 20)
        try run.awaitCleaning()
        let cleaned = run.oracle.end
        run.holdCleaners()
        try run.churn(batches: 10, keys: 20)
        run.cluster.skippedMilliseconds += 2 * Self.retention
        try run.proposeRound(end: run.oracle.end, tombstonesEnd: cleaned)
        return run
    }

    /// K7322, K12840, K9133, K1819, R28730. The change meets each replica at another step.
    @Test(arguments: ["policy", "records", "all records", "topic"], [1, 7])
    func aRoundSurvivesAChange(of what: String, step: Int) throws {
        let run = try runBeforeARound(seed: UInt64(step), size: 3)
        for (place, node) in run.nodes.enumerated() {
            for _ in 0..<step + 2 * place { try #require(node.stepCleaner(), "the round has ended too soon") }
        }
        let end = run.oracle.end
        switch what {
        case "policy": try run.change(["cleanup.policy": "delete"])
        case "records": try run.deleteRecords(before: end - UInt64(5 * step))
        case "all records": try run.deleteRecords(before: end)
        default:
            try run.cluster.ask { $0.broker.deleteTopic(CompactionRun.topic, completion: $1) }
            run.pass(seconds: 5)
            try run.createTopic()
        }
        run.holdCleaners(false)
        for _ in 0..<2 { try run.write([run.update("k1"), run.update("k2")]) }
        if what == "policy" {
            try run.awaitCleaning(before: end)
            run.skip(60_000)
            try run.cutPower(of: run.nodes)
            #expect(try run.check().count { $0.offset >= end } == 4, "cleaning has gone on")
            try run.change(["cleanup.policy": "compact"])
        }
        try run.cleanAndCheck()
        #expect(run.nodes.flatMap { $0.reports.texts(of: .cleaningFailed) } == [])
    }

    /// K1819, R28730. The power fails at each change of a file, from the round's first step to the trim of the log.
    @Test func aRoundSurvivesAPowerCutAtEachFileOperation() throws {
        let run = try runBeforeARound(seed: 12, size: 1)
        let node = run.nodes[0]
        node.stop()
        let (image, oracle, date) = (try DiskImage(of: "data", on: node.fileSystem), run.oracle, run.cluster.date)
        var hasPower: Bool { (try? node.fileSystem.exists("data")) != nil }
        for change in 1... {
            try image.restore("data", on: node.fileSystem)
            run.oracle = oracle
            run.cluster.skippedMilliseconds += date - run.cluster.date
            try node.start()
            _ = try run.leader()
            node.fileSystem.cutPower(afterChanges: change)
            try run.wait("the power cut") {
                while node.stepCleaner() {}
                return !hasPower || run.logStart(on: node) == oracle.end
            }
            let isLast = hasPower
            try run.cutPower(of: [node])
            try run.read()
            try run.wait("the round after power cut \(change)") {
                while node.stepCleaner() {}
                return run.round(on: node)?.end == oracle.end
            }
            try run.check()
            #expect(try !node.fileSystem.exists("\(CompactionRun.folder)/base.new"))
            node.crash()
            guard isLast else { continue }
            #expect(change > 30, "the round was too small")
            break
        }
    }

    // MARK: All at once

    /// Slow readers go on across power cuts, cut-off nodes and elections, while tombstones come and go.
    @Test(arguments: 20..<26 as Range<UInt64>) func readersEndWithTheLastValuesWhateverFails(seed: UInt64) throws {
        let run = try CompactionRun(seed: seed)
        var readers = [run.reader(), run.reader(takesHoles: true)]
        var (rounds, finished) = (Set<CleaningRound.Goal>(), 0)
        for _ in 0..<35 {
            try run.churn(batches: 3)
            try disturb(run)
            for place in readers.indices {
                try run.advance(&readers[place], maxBytes: 1_500)
                guard readers[place].position == run.oracle.end || run.cluster.world.random.chance(0.2) else {
                    continue
                }
                try run.finish(readers[place])
                readers[place] = run.reader(takesHoles: readers[place].takesHoles)
                finished += 1
            }
            run.cluster.skippedMilliseconds += Int64.random(in: 0...50_000, using: &run.cluster.world.random)
            run.pass(seconds: UInt64.random(in: 0...12, using: &run.cluster.world.random))
            rounds.formUnion(run.nodes.compactMap(run.round))
        }
        try run.cluster.heal()
        try run.cleanAndCheck()
        #expect(finished > 3 && rounds.count > 3 && rounds.contains { $0.tombstonesEnd > 0 }, "\(rounds)")
    }

    /// Leaves a majority.
    private func disturb(_ run: CompactionRun) throws {
        let cluster = run.cluster
        guard cluster.isolated.isEmpty, run.nodes.allSatisfy(\.isUp) else {
            if cluster.world.random.chance(0.4) { try cluster.heal() }
            return
        }
        let node = try #require(run.nodes.randomElement(using: &cluster.world.random))
        switch Int.random(in: 0..<7, using: &cluster.world.random) {
        case 0: node.crash()
        case 1: cluster.isolated = [node.member.id]
        case 2: try run.makeLeader(node)
        case 3: try run.cutPower(of: run.nodes)
        case 4:
            node.fileSystem.cutPower(afterChanges: Int.random(in: 1...30, using: &cluster.world.random))
            cluster.world.run(for: 1_000_000_000) { (try? node.fileSystem.exists("data")) == nil }
            try run.cutPower(of: [node])
        default: break
        }
    }
}
