// Transactions in logs that are cleaned, trimmed, copied and damaged. K is an issue of Kafka, R one of Redpanda.
import Base
import Broker
import Cluster
import ConsumerGroups
import FileIO
import GroupService
import Raft
import Records
import SimulatedIO
import StrataNode
import SuiteTraits
import Testing

@testable import NodeSimulation

private let (left, right, table) = (TransactionRun.left, TransactionRun.right, TransactionRun.table)
private let (group, second) = (TransactionRun.group, TransactionRun.second)

@Suite(.shared) struct TransactionLogSimulationTests {
    // MARK: Compaction

    /// R28087, R16295, R15672. The replica has the records, and the others have cleaned the marker away. The
    /// producer's next transaction ends in the other way, and its marker must not decide the first.
    @Test(arguments: [false, true]) func aReplicaThatMissedAMarkerReadsAsTheOthers(commits: Bool) throws {
        let run = try TransactionRun(seed: commits ? 20 : 21, speed: 20)
        let (producer, away) = (try run.producer(), run.nodes[2])
        try run.write(["first"], to: table, by: producer)
        try run.wait("the records") { run.replica(of: table, on: away)?.highWatermark == 1 }
        away.crash()
        try run.perform(producer.end(commits: commits))
        for _ in 0..<20 { try run.write(["filler"], to: table, bytes: 4_000) }
        try run.awaitCleaning()
        try run.wait("trimmed logs") { run.nodes[..<2].allSatisfy { run.logStart(of: table, on: $0) > 2 } }
        for node in run.nodes { node.holdsCleaner = true }
        try run.write(["second"], to: table, by: producer)
        try run.perform(producer.end(commits: !commits))
        try away.start()
        try run.make(away, lead: table)
        for node in run.nodes { node.holdsCleaner = false }
        try run.awaitCleaning()
        #expect(try run.keys(of: table) == (commits ? ["first", "filler"] : ["filler", "second"]))
        try run.check()
    }

    /// K13194, R4824, R6664. The transaction has a new value of one key, and a tombstone of another.
    @Test(arguments: [false, true]) func anOpenOrAbortedRecordDisplacesNoCommittedOne(commits: Bool) throws {
        let run = try TransactionRun(seed: 22, speed: 20)
        let producer = try run.producer()
        for _ in 0..<2 { try run.write(["a", "b", "c"], to: table) }
        try run.write(["a"], to: table, by: producer)
        try run.write(["b"], to: table, by: producer, bytes: nil)
        try run.write(["c"], to: table)
        for _ in 0..<2 {
            try run.awaitCleaning()
            run.world.run(for: second)
            #expect(run.nodes.map(run.cleanedEnd) == [6, 6, 6])
            #expect(try run.keys(of: table) == ["a", "b", "c"])
            try run.cutPower(of: run.nodes)
        }
        try run.perform(producer.end(commits: commits))
        try run.awaitCleaning()
        let reader = CommittedReader(.kafka, of: table, oracle: run.oracle)
        try run.advance(reader)
        #expect(reader.records.map(\.offset) == (commits ? [6, 7, 8] : [3, 4, 8]))
        try run.check()
    }

    /// K14055.
    @Test func aKeyThatEqualsAMarkersKeyIsKept() throws {
        let run = try TransactionRun(seed: 23, speed: 20)
        let (producer, keys) = (try run.producer(), ["\0\0\0\0", "\0\0\0\u{1}"])
        for _ in 0..<2 { try run.write(keys, to: table) }
        for commits in [true, false] {
            try run.write(["other"], to: table, by: producer)
            try run.perform(producer.end(commits: commits))
        }
        try run.awaitCleaning()
        #expect(try run.keys(of: table) == keys + ["other"])
        // Nor may these keys displace the markers before them.
        try run.write(["aborted"], to: table, by: producer)
        try run.perform(producer.end(commits: false))
        try run.write(keys, to: table, by: producer)
        try run.perform(producer.end(commits: true))
        try run.awaitCleaning()
        #expect(try run.keys(of: table) == ["other"] + keys)
        try run.check()
    }

    /// K8351, R7081. Two producers' transactions overlap, so each round ends inside one of them. Each spans files of
    /// the log and of the base. From any offset, the list of aborts must hide none of the same producer's commits.
    @Test(arguments: [false, true]) func aTransactionSpansFilesAndRounds(firstCommits: Bool) throws {
        let run = try TransactionRun(seed: 24, speed: 20)
        let producers = [try run.producer(), try run.producer("other")]
        var ends: Set<UInt64> = []
        for round in 0..<7 {
            let (new, old) = (producers[round % 2], producers[1 - round % 2])
            for number in 0..<3 {
                try run.write(["k\(number)", "new\(round).\(number)"], to: table, by: new, bytes: 1_500)
                if round > 0 { try run.write(["k\(number + 1)", "old\(round).\(number)"], to: table, by: old) }
            }
            if round > 0 { try run.perform(old.end(commits: ((round - 1) / 2 % 2 == 0) == firstCommits)) }
            try run.awaitCleaning()
            ends.insert(run.cleanedEnd(on: run.nodes[0]))
            try readFromEachOffset(run)
            if round % 3 == 2 { try run.cutPower(of: run.nodes) }
        }
        #expect(ends.count == 7)
        try run.perform(producers[0].end(commits: true))
        try run.check()
    }

    /// A Kafka client that starts at any offset must get what a reader from the start gets there.
    private func readFromEachOffset(_ run: TransactionRun) throws {
        let whole = CommittedReader(.own, of: table, oracle: run.oracle)
        try run.advance(whole)
        for start in max(whole.position, 20) - 20..<whole.position {
            let reader = CommittedReader(.kafka, of: table, from: start, oracle: run.oracle)
            try run.advance(reader, maxBytes: start.isMultiple(of: 2) ? 1 : 1 << 20)
            try #require(reader.records == whole.records.filter { $0.offset >= start }, "from \(start)")
        }
    }

    /// R7081. The aborted records and their marker are cleaned away, and the producer's commit is still in the log.
    @Test func aCleanedAbortHidesNoLaterCommit() throws {
        let run = try TransactionRun(seed: 25, speed: 20)
        let producer = try run.producer()
        try run.write(["before"], to: table)
        try run.write(["aborted"], to: table, by: producer)
        try run.perform(producer.end(commits: false))
        try run.awaitCleaning()
        for node in run.nodes { node.holdsCleaner = true }
        try run.write(["committed"], to: table, by: producer)
        try run.perform(producer.end(commits: true))
        for _ in 0..<2 {
            #expect(try run.keys(of: table, maxBytes: 1 << 20) == ["before", "committed"])
            try readFromEachOffset(run)
            try run.cutPower(of: run.nodes)
        }
        for node in run.nodes { node.holdsCleaner = false }
        try run.check()
    }

    /// K3587, K3894, K13727. Committed keys between the aborted batches fill the map.
    @Test(arguments: [1, 5]) func aMapThatFillsInsideAnAbortedTransactionLosesNothing(keysMax: Int) throws {
        let limits = LogCleaner.Limits(keysMax: keysMax, stepBytes: 700, fileBytes: 900)
        let run = try TransactionRun(seed: 26, size: 1, speed: 20, limits: limits)
        let (producer, node) = (try run.producer(), run.nodes[0])
        let (keys, others) = ((0..<12).map { "k\($0)" }, (0..<12).map { "between\($0)" })
        node.holdsCleaner = true
        for _ in 0..<2 { try run.write(keys, to: table) }
        for (key, other) in zip(keys, others) {
            try run.write([key, "aborted"], to: table, by: producer)
            try run.write([other], to: table)
        }
        try run.perform(producer.end(commits: false))
        run.world.run(for: second)
        for _ in 0..<4 {
            for _ in 0..<6 { node.stepCleaner() }
            try run.cutPower(of: [node])
            run.world.run(for: second / 2)
        }
        node.holdsCleaner = false
        try run.awaitCleaning()
        #expect(try run.keys(of: table) == keys + others)
        try run.check()
    }

    // MARK: Snapshots

    /// Writes to a coordinator until the running replicas' logs have lost the entries that it has now.
    private func trimCoordinator(of name: String, in run: TransactionRun) throws {
        let coordinator = run.coordinator(of: name)
        let last = try #require(run.status(of: coordinator, on: run.leader(of: coordinator))).lastIndex
        let filler = try #require((0...).lazy.map { "filler\($0)" }.first { run.coordinator(of: $0) == coordinator })
        let offsets = (0..<2).map {
            NamedOffset(topic: left.topic, partition: $0, offset: 0, metadata: String(repeating: ".", count: 4_000))
        }
        try run.wait("a trimmed coordinator") {
            try run.perform(
                SimulatedCall<Void>(target: .coordinator(name)) {
                    $0.consumerGroups.setOffsets(offsets, of: filler, completion: $1)
                })
            return run.holders(of: coordinator).allSatisfy {
                run.status(of: coordinator, on: $0)?.firstIndex ?? 0 > last
            }
        }
    }

    /// Fills several files of a log, and deletes all records so far.
    private func trimAll(of partition: NamedPartition, in run: TransactionRun) throws {
        for _ in 0..<20 { try run.write(["deleted"], to: partition, bytes: 4_000) }
        try run.trim(partition, before: run.offsets(of: partition).highWatermark)
    }

    /// R30003. A node gets the partition and both coordinators as snapshots, and then leads them.
    @Test(arguments: [false, true], [false, true])
    func aSnapshotFallsInsideATransaction(hasWritten: Bool, commits: Bool) throws {
        let run = try TransactionRun(seed: commits ? 30 : 31, speed: 20)
        let (producer, away) = (try run.producer(), run.nodes[2])
        away.crash()
        try run.perform(producer.add([left], groups: [group]))
        if hasWritten {
            try run.perform(producer.write(["deleted"], to: left))
            try run.perform(producer.commit(offset: 1, of: left, group: group))
        }
        try trimAll(of: left, in: run)
        for name in [producer.id, group] { try trimCoordinator(of: name, in: run) }
        try away.start()
        try run.make(away, lead: left, run.coordinator(of: producer.id), run.coordinator(of: group))
        #expect(try run.stableOffset() == (hasWritten ? nil : 0))
        try run.perform(producer.write(["after"], to: left))
        if !hasWritten { try run.perform(producer.commit(offset: 1, of: left, group: group)) }
        #expect(try run.keys(of: left) == [])
        try run.perform(producer.end(commits: commits))
        #expect(try run.keys(of: left) == (commits ? ["after"] : []))
        #expect(try run.stableOffset() == (commits ? 1 : 0))
        try run.check()
    }

    /// The oldest groups have left memory, so only the store's files can bring them.
    @Test func aSnapshotCarriesArchivedGroups() throws {
        let run = try TransactionRun(seed: 33, speed: 20)
        let (coordinator, away) = (run.coordinator(of: group), run.nodes[2])
        away.crash()
        let own = (0...).lazy.map { "g\($0)" }.filter { run.coordinator(of: $0) == coordinator }
        let names = Array(own.prefix(GroupLimits().groupsMax + 200))
        let offsets = [NamedOffset(topic: left.topic, partition: 0, offset: 40)]
        for start in stride(from: 0, to: names.count, by: 200) {
            let commits = names[start...].prefix(200).map { NamedCommit(group: $0, offsets: offsets) }
            try run.perform(
                SimulatedCall<Void>(target: .coordinator(group)) { node, done in
                    node.consumerGroups.commit(commits) { results in
                        done(results.first { (try? $0.get()) == nil } ?? .success(()))
                    }
                })
        }
        try trimCoordinator(of: group, in: run)
        try away.start()
        try run.make(away, lead: coordinator)
        for name in names.prefix(20) + names.suffix(1) { #expect(try run.stableOffset(ofGroup: name) == 40) }
        #expect(run.findLeader(of: coordinator) === away)
    }

    /// The first records of an open transaction are deleted, by a request or by their age.
    @Test(arguments: [false, true], [false, true])
    func retentionCutsIntoATransaction(isByAge: Bool, commits: Bool) throws {
        let run = try TransactionRun(seed: 32, speed: 20)
        let (producer, aging) = (try run.producer(), NamedPartition(topic: "aging", partition: 0))
        try run.createTopic(aging.topic, ["retention.ms": "100000000"])
        for _ in 0..<20 { try run.write(["old"], to: aging, by: producer, bytes: 4_000) }
        if isByAge { run.cluster.skippedMilliseconds += 200_000_000 }
        try run.write(["young"], to: aging, by: producer)
        try run.write(["behind"], to: aging)
        if !isByAge { try run.trim(aging, before: 20) }
        try run.wait("retention") { run.nodes.allSatisfy { run.logStart(of: aging, on: $0) > 0 } }
        for _ in 0..<2 {
            let offsets = try run.offsets(of: aging)
            #expect(offsets.stableOffset == offsets.logStartOffset)
            for style in CommittedReader.Style.allCases {
                let reader = CommittedReader(style, of: aging, from: offsets.logStartOffset, oracle: run.oracle)
                try run.perform(reader.fetch(maxBytes: 1 << 20))
                #expect(reader.position == offsets.logStartOffset)
            }
            try run.cutPower(of: run.nodes)
        }
        try run.perform(producer.end(commits: commits))
        #expect(
            try run.keys(of: aging).drop { commits && $0 == "old" } == (commits ? ["young", "behind"] : ["behind"]))
        try run.check()
    }

    // MARK: Moves and damage

    /// Leaves ``left`` with an aborted, a committed and an open transaction, which all began before its first record.
    private func overlap(in run: TransactionRun, isTrimmed: Bool) throws -> SimulatedTransactor {
        let producers = try ["aborted", "committed", "open"].map { try run.producer($0) }
        for producer in producers { try run.write(["deleted"], to: left, by: producer) }
        if isTrimmed { try trimAll(of: left, in: run) }
        for producer in producers.reversed() { try run.write([producer.id], to: left, by: producer) }
        for producer in producers[..<2] { try run.perform(producer.end(commits: producer.id == "committed")) }
        return producers[2]
    }

    private func commitAndCheck(_ producer: SimulatedTransactor, in run: TransactionRun, isTrimmed: Bool) throws {
        // The committed transaction's first record lies before the open one's, unless it was trimmed.
        #expect(try run.keys(of: left) == (isTrimmed ? [] : ["deleted"]))
        try run.write(["open"], to: left, by: producer)
        try run.perform(producer.end(commits: true))
        #expect(try run.keys(of: left).filter { $0 != "deleted" } == ["open", "committed", "open"])
        try run.check()
    }

    /// Of five nodes, the partition and the producer's coordinator end with none in common.
    @Test(arguments: [false, true]) func participantsMoveAwayFromTheirCoordinator(isTrimmed: Bool) throws {
        let run = try TransactionRun(seed: 33, size: 5, speed: 20)
        let producer = try overlap(in: run, isTrimmed: isTrimmed)
        try run.commit(offset: 1, by: producer)
        let near = run.holders(of: run.coordinator(of: producer.id))
        let far = run.nodes.filter { node in !near.contains { $0 === node } }
        try run.place(left, on: near)
        for partition in [left, right, run.coordinator(of: group)] { try run.place(partition, on: far) }
        try run.cutPower(of: run.nodes)
        try run.write(["first batch"], to: right, by: producer)
        try run.make(far[1], lead: left, right)
        try commitAndCheck(producer, in: run, isTrimmed: isTrimmed)
        #expect(try run.stableOffset() == 1)
    }

    @Test func aCoordinatorMovesWithItsTransactions() throws {
        let run = try TransactionRun(seed: 34, size: 5, speed: 20)
        let producer = try overlap(in: run, isTrimmed: false)
        let coordinator = run.coordinator(of: producer.id)
        try trimCoordinator(of: producer.id, in: run)
        try run.place(coordinator, on: run.nodes.filter { run.status(of: coordinator, on: $0) == nil })
        try commitAndCheck(producer, in: run, isTrimmed: false)
    }

    /// A replica must find its transactions again in its log or at its peers, and never take them for ended.
    @Test(
        arguments: [("no table", 1), ("no table", 3), ("damaged table", 3), ("no folder", 3)], [false, true])
    func aReplicaThatLostItsProducersIsRebuilt(fault: (name: String, size: Int), isTrimmed: Bool) throws {
        let run = try TransactionRun(seed: 35, size: fault.size, speed: 20)
        let (producer, node) = (try overlap(in: run, isTrimmed: isTrimmed), run.nodes[fault.size - 1])
        try run.make(run.nodes[0], lead: left)
        node.stop()
        let file = "data/\(left.name)/producers"
        try #require(try !isTrimmed || node.fileSystem.exists(file))
        if fault.name == "damaged table", try node.fileSystem.exists(file) {
            try DiskImage.flip(file, at: 30, mask: 1, on: node.fileSystem)
        } else {
            try DiskImage.delete(fault.name == "no folder" ? "data/\(left.name)" : file, on: node.fileSystem)
        }
        try node.start()
        try run.make(node, lead: left)
        try commitAndCheck(producer, in: run, isTrimmed: isTrimmed)
    }

    /// The topic that gets the name next has no part in the transaction.
    @Test(arguments: [false, true]) func aDeletedTopicHoldsNoTransactionBack(isMadeAgain: Bool) throws {
        let run = try TransactionRun(seed: 37)
        let (producer, doomed) = (try run.producer(), NamedPartition(topic: "doomed", partition: 0))
        try run.createTopic(doomed.topic)
        try run.write(["kept"], to: left, doomed, by: producer)
        try run.deleteTopic(doomed.topic)
        if isMadeAgain { try run.createTopic(doomed.topic) }
        try run.cutPower(of: run.nodes)
        try run.perform(producer.end(commits: true))
        try run.wait("the end", seconds: 4) { try run.state(of: producer.id) == .committed }
        if isMadeAgain { #expect(try run.offsets(of: doomed).highWatermark == 0) }
        #expect(try run.keys(of: left) == ["kept"])
        try run.check()
    }

    /// Otherwise readers would wait for an operator, and cleaning could free no space.
    @Test(arguments: [1, 3]) func transactionsEndOnAFullDisk(size: Int) throws {
        let run = try TransactionRun(seed: 38, size: size)
        try run.createTopic("ballast")
        let producers = try ["committed", "aborted", "abandoned"].map {
            try run.producer($0, timeoutMs: $0 == "abandoned" ? 8_000 : 600_000)
        }
        for producer in producers { try run.write([producer.id], to: left, by: producer) }
        try run.commit(offset: 1, by: producers[0])
        for node in run.nodes { node.fileSystem.capacityBytes = 3_000_000 }
        var ballast = RecordBatch()
        ballast.append(key: nil, value: [UInt8](repeating: 7, count: 32_000), timestamp: run.cluster.date)
        func isFull() throws -> Bool {
            let broker = try #require(try run.leader(of: NamedPartition(topic: "ballast", partition: 0)).node).broker
            let answer = try run.cluster.answer {
                broker.produce(topic: "ballast", partition: 0, batch: ballast.encoded(), acks: .quorum, completion: $0)
            }
            return "\(answer)".contains("nearly full")
        }
        try run.wait("a full disk", until: isFull)
        try #require(try run.state(of: "abandoned") == .open)
        for producer in producers[..<2] {
            try run.wait("a full disk", until: isFull)
            try run.perform(producer.end(commits: producer.id == "committed"))
        }
        try run.wait("the markers") { try isFull() && run.openParts().isEmpty }
        #expect(try run.keys(of: left) == ["committed"])
        #expect(try run.stableOffset() == 1)
        try run.deleteTopic("ballast")
        try run.check()
    }
}
