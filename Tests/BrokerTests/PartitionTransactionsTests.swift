// What a partition's readers see of transactions, after restarts, with a lost table, and with more aborts than the
// table lists. A partition without transactions is served without a search of its log.
import Base
import FileIO
import Raft
import Records
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Broker
@testable import Cluster

@Suite(.shared) struct PartitionTransactionsTests {
    private final class DirectExecutor: BlockingExecutor {
        func run(_ work: @escaping @Sendable () -> Void) { work() }
    }

    private struct Node {
        let log: SegmentedLog
        let partition: Partition
        let files: PartitionSnapshots
        let machine: PartitionMachine

        init(_ fileSystem: SimulatedFileSystem) throws {
            var options = SegmentedLog.Options()
            options.segmentBytes = 64 * 1024
            log = try SegmentedLog.open(directory: "data/events-0", fileSystem: fileSystem, options: options)
            partition = Partition(topic: "events", number: 0, group: .firstPartition, log: log)
            files = PartitionSnapshots(
                partition: partition, membershipFile: MembershipFile(path: "data/members", fileSystem: fileSystem),
                fileSystem: fileSystem, allows: { _ in true }, blocking: DirectExecutor()
            ) { Issue.record("the log is whole: \($0)") }
            machine = PartitionMachine(partition: partition, files: files)
            if let last = try log.header(at: log.lastIndex) { machine.advance(to: last) }
        }

        /// Writes and applies batches of one record. An empty one announces transactions.
        func write(_ batches: [UInt8]...) throws { try write(batches) }

        func write(_ batches: [[UInt8]]) throws {
            for start in stride(from: 0, to: batches.count, by: 100) {
                var (frames, offset) = (FrameBatch(), log.nextOffset)
                for (place, var batch) in batches[start...].prefix(100).enumerated() {
                    if !batch.isEmpty { RecordBatchView.stamp(&batch, baseOffset: Int64(offset), leaderEpoch: 1) }
                    frames.append(
                        kind: batch.isEmpty ? .command : .records, index: log.lastIndex + 1 + UInt64(place), term: 1,
                        baseOffset: offset, recordCount: batch.isEmpty ? 0 : 1, payload: batch)
                    offset += batch.isEmpty ? 0 : 1
                }
                try log.append(frames, durability: .power)
                for (place, header) in frames.headers.enumerated() {
                    let entry = CommittedEntry(header: header, payload: frames.payload(place))
                    if header.kind == .records { _ = try machine.apply(entry) } else { machine.observe(entry) }
                }
            }
        }

        func read(from start: UInt64 = 0, to end: UInt64 = .max, _ isolation: Isolation = .committed) throws -> [Int64]
        {
            var (offsets, next): ([Int64], UInt64) = ([], start)
            while next < end {
                let found = try partition.read(from: next, maxBytes: 300, isolation: isolation) { _ in }
                guard found.nextOffset > next else { break }
                offsets += try RecordBatchView.batches(in: found.bytes).map(\.baseOffset)
                next = found.nextOffset
            }
            return offsets.filter { $0 < end }
        }

        func admit(_ batch: [UInt8]) -> String {
            switch machine.admit(batch, at: LogPlace(index: log.lastIndex + 1, term: 1, baseOffset: log.nextOffset)) {
            case .propose: "propose"
            case .answer(.success): "done"
            case .answer(.failure(.unavailable)): "again"
            case .answer(.failure(.invalid(let kind, _))): "\(kind.rawValue)"
            case let other: "\(other)"
            }
        }

        func grant(_ id: Int64, number: UInt64) {
            #expect(partition.withGrants { $0.insert(ProducerIdentity(id: id, epoch: 0), number: number, beside: $1) })
        }
    }

    private func batch(_ id: Int64, sequence: Int32 = 0, isTransactional: Bool = true) -> [UInt8] {
        var batch = RecordBatch(producer: id < 0 ? .init() : .init(id: id, epoch: 0, baseSequence: sequence))
        batch.append(key: nil, value: [7], timestamp: 1)
        var bytes = batch.encoded()
        guard id >= 0, isTransactional else { return bytes }
        bytes[22] |= 0x10
        let checksum = bytes[21...].checksum()
        for place in 0..<4 { bytes[17 + place] = UInt8(truncatingIfNeeded: checksum >> UInt32(24 - 8 * place)) }
        return bytes
    }

    private func marker(_ id: Int64, _ number: UInt64, commits: Bool, epoch: Int16 = 0, cut: UInt64 = 0) -> [UInt8] {
        TransactionMarker(producerID: id, epoch: epoch, commits: commits, scope: .number(number), cut: cut).batch(
            time: 1)
    }

    enum Table: CaseIterable { case neverSaved, saved, lost }

    @Test(arguments: Table.allCases) func aStartKnowsWhatIsOpenAndAborted(table: Table) throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        let before = try Node(fileSystem)
        try before.write([], batch(1), batch(2), batch(-1), marker(1, 1, commits: false))
        if table != .neverSaved { try before.files.flush() }
        try before.write(marker(2, 1, commits: true), batch(1, sequence: 1), batch(-1))
        if table == .lost { try fileSystem.remove("data/events-0/producers") }
        for node in [before, try Node(fileSystem)] {
            #expect(try node.read() == [1, 2])
            #expect(try node.read(.uncommitted) == [0, 1, 2, 5, 6])
            #expect(try node.partition.readOffsets().stableOffset == 5)
        }
    }

    @Test func theSavedTableAnnouncesTransactionsOnceTheLogIsTrimmed() throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        let before = try Node(fileSystem)
        try before.write([[]] + Array(repeating: batch(-1), count: 2000))
        try before.files.flush()
        try before.log.trim(before: before.log.lastIndex)
        try #require(!before.log.hasCommands)
        try before.write(batch(1))
        let after = try Node(fileSystem)
        let offsets = try after.partition.readOffsets()
        #expect(offsets.stableOffset == 2000 && after.machine.startOffset > 0)
    }

    @Test func aPartitionWithoutTransactionsDoesNotReadItsProducersForAReader() throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        try Node(fileSystem).write(batch(1, isTransactional: false), batch(-1))
        let after = try Node(fileSystem)
        #expect(try after.read() == [0, 1])
        #expect(after.partition.producers == nil)
        try after.write([], batch(2))
        #expect(try after.partition.readOffsets().stableOffset == 2)
    }

    @Test func abortsThatAreNoLongerListedAreFoundInTheLog() throws {
        let fileSystem = SimulatedFileSystem(seed: 1)
        let node = try Node(fileSystem)
        // Producers 2 and 3 span many reads. The transaction of 3 ends among the listed aborts.
        var batches = [[], batch(2), batch(3), batch(4)]
        let (commit, abort) = (marker(1, 1, commits: true), marker(1, 1, commits: false))
        for round in 0..<100 { batches += [batch(1), round % 2 == 0 ? commit : abort] }
        batches += [marker(2, 1, commits: false), marker(4, 1, commits: true)]
        batches += repeatElement([batch(1), abort], count: TransactionTable.abortsMax).joined()
        try node.write(batches + [marker(3, 1, commits: false)])
        try node.files.flush()
        for node in [node, try Node(fileSystem)] {
            #expect(try node.partition.withTransactions { $0.abortsStart } > 1000)
            #expect(try node.read(to: 300) == [2] + stride(from: 3, to: 203, by: 4))
            let start = try node.partition.withTransactions { $0.abortsStart }
            #expect(try node.read(from: start - 20, to: start + 20).isEmpty)
        }
    }

    @Test func aBatchNeedsALiveGrantAndAMarkerEndsOnlyItsOwnTransaction() throws {
        let node = try Node(SimulatedFileSystem(seed: 1))
        try node.write([], marker(1, 1, commits: false))
        #expect(node.admit(batch(1)) == "again")
        node.grant(1, number: 1)
        #expect(node.admit(batch(1)) == "again", "the answer was overtaken by the marker")
        node.grant(1, number: 2)
        #expect(node.admit(batch(1)) == "propose")
        try node.write(batch(1))
        #expect(node.admit(batch(1, sequence: 1, isTransactional: false)) == "42")
        #expect(node.admit(marker(1, 1, commits: false)) == "done")
        let orphan = TransactionMarker(producerID: 1, epoch: 0, commits: false, scope: .orphan(firstOffset: 0))
        #expect(node.admit(orphan.batch(time: 1)) == "done")
        #expect(node.admit(marker(1, 2, commits: false, epoch: 1)) == "propose")
        #expect(node.admit(batch(1, sequence: 1)) == "35", "the marker is under way")
        #expect(!node.machine.grows(by: marker(1, 2, commits: true)) && node.machine.grows(by: batch(1)))
    }

    @Test func aBackupAndTheCleanerStopBeforeTheFirstCommitAfterACut() throws {
        let node = try Node(SimulatedFileSystem(seed: 1))
        try node.write(
            [], batch(1), marker(1, 1, commits: true), batch(2), batch(-1), marker(2, 1, commits: true, cut: 9))
        #expect(try node.files.lastIndex(before: 9) == 5 && node.files.lastIndex(before: 8) == 5)
        #expect(try node.files.lastIndex(before: 10) == nil)
        #expect(try node.partition.cleanableEnd() == 2)
        node.partition.withGrants { grants, _ in grants.note(endedCut: 9) }
        #expect(try node.partition.cleanableEnd() == 5)
    }

    @Test func aFullTableKeepsOpenTransactionsAndSurvivesItsEncoding() {
        var table = ProducerTable()
        func producer(_ id: Int64) -> RecordBatch.Producer { .init(id: id, epoch: 0, baseSequence: 0) }
        table.note(producer(0), as: .transactional, count: 1, at: 0, time: 1)
        for id in 1...Int64(TransactionTable.closedMax + 1) {
            table.note(producer(id), as: .transactional, count: 1, at: table.endOffset, time: 1)
            let marker = TransactionMarker(
                producerID: id, epoch: 0, commits: id % 2 == 0, scope: .number(1), cut: UInt64(id))
            table.note(RecordBatch.Producer(), as: .marker(marker), count: 1, at: table.endOffset, time: 1)
        }
        #expect(table.history(of: 0) != nil && table.transactions.firstOpenOffset == 0)
        #expect(table.transactions.closed.count == TransactionTable.closedMax / 2 + 1)
        let bytes = table.encoded(for: .firstPartition, withEvicted: true)
        #expect(ProducerTable(encoded: bytes, for: .firstPartition) == table)
    }

    /// The table has no marker of the producer, as after the markers of many others.
    @Test func aRepeatedMarkerDoesNotEndATransactionThatStaysOpen() throws {
        let node = try Node(SimulatedFileSystem(seed: 1))
        try node.write([], batch(1))
        _ = try node.partition.readOffsets()
        for id in 1...2 as ClosedRange<Int64> { node.grant(id, number: 2) }
        for _ in 0..<3 { node.partition.withGrants { $0.sweep(beside: $1) } }
        #expect(node.admit(marker(1, 1, commits: true)) == "done")
        #expect(node.admit(marker(1, 2, commits: false)) == "propose")
        #expect(node.admit(batch(2)) == "again", "an unused grant is forgotten")
    }

    @Test func aNewLeaderThatHasForgottenAMarkerWaitsForTheOpenTransactionsNumber() throws {
        let node = try Node(SimulatedFileSystem(seed: 1))
        let others = (2...Int64(TransactionTable.closedMax + 1)).map { marker($0, 1, commits: true) }
        try node.write([[], batch(1), marker(1, 1, commits: true)] + others + [batch(1, sequence: 1)])
        try #require(try node.partition.withTransactions { $0.closed[1] == nil && $0.open[1] != nil })
        #expect(node.admit(marker(1, 1, commits: true)) == "again")
        #expect(node.admit(marker(2, 2, commits: true)) == "propose", "producer 2 has nothing open")
        node.grant(1, number: 2)
        #expect(node.admit(marker(1, 1, commits: true)) == "done")
        #expect(node.admit(marker(1, 2, commits: false)) == "propose")
    }

    @Test func onlyANodeMayWriteAMarker() throws {
        let bytes = marker(1, 2, commits: true, cut: 3)
        let view = try RecordBatchView(validating: bytes)
        #expect(view.isControl && view.isTransactional && bytes.count == 95)
        #expect(throws: RequestError.self) { try BrokerLimits.check(batch: bytes) }
        let machine = try Node(SimulatedFileSystem(seed: 1)).machine
        #expect(machine.validate(bytes) == nil && machine.validate(Array(bytes.dropLast())) != nil)
    }
}
