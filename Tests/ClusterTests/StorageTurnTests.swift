// Tests one turn of a log writer. Storage requests of one group keep their order and share a write where possible. A
// batch holds at most one write per group.
import FileIO
import Raft
import SegmentedLog
import SimulatedIO
import SuiteTraits
import Testing

@testable import Cluster

@Suite(.shared) struct StorageTurnTests {
    private let files = SimulatedFileSystem(seed: 1)

    private func logs(_ count: Int) throws -> [(SegmentedLog, HardStateFile)] {
        try (0..<count).map { number in
            try files.createDirectory("data/\(number)")
            let log = try SegmentedLog.open(
                directory: "data/\(number)/log", fileSystem: files, options: SegmentedLog.Options())
            return (log, try HardStateFile.open(path: "data/\(number)/state", fileSystem: files))
        }
    }

    private func work(
        _ group: Int, _ sequence: UInt64, _ log: (SegmentedLog, HardStateFile), entries: ClosedRange<UInt64>,
        cut: UInt64? = nil, term: UInt64 = 1
    ) -> StorageRequest {
        var batch = FrameBatch()
        for index in entries {
            batch.append(
                kind: .records, index: index, term: term, baseOffset: index - 1, recordCount: 1, payload: [1, 2, 3])
        }
        var request = StorageRequest(
            group: GroupID(rawValue: UInt64(group)), sequence: sequence, files: LogFiles(log.0, log.1),
            durability: .power)
        request.hardState = sequence == 1 ? HardState(term: 1, vote: nil) : nil
        (request.truncateFrom, request.frames) = (cut, [batch])
        return request
    }

    /// Performs a turn, and returns each pass's receipts and the messages that left.
    private func turn(
        _ requests: [StorageRequest], with writer: inout StorageWriter, batchesGain: Bool
    ) -> (passes: [[StorageReceipt]], sent: [(peer: NodeID, count: Int)]) {
        var (queue, passes, sent) = (requests, [[StorageReceipt]](), [(peer: NodeID, count: Int)]())
        writer.plan(draining: &queue, batchesGain: batchesGain)
        #expect(queue.isEmpty)
        while let pass = writer.nextPass() {
            _ = writer.perform(pass)
            var receipts: [StorageReceipt] = []
            writer.report(pass) {
                sent.append(($1, PeerCodec.decode($0.joined)?.count ?? 0))
            } receive: {
                receipts.append($0)
            }
            passes.append(receipts)
        }
        return (passes, sent)
    }

    @Test(arguments: [false, true]) func aWriterKeepsEachGroupsOrderTurnAfterTurn(batchesGain: Bool) throws {
        let logs = try logs(3)
        var writer = StorageWriter()
        let first = turn(
            [
                work(0, 2, logs[0], entries: 1...2), work(1, 1, logs[1], entries: 1...1),
                work(0, 3, logs[0], entries: 3...3), work(0, 4, logs[0], entries: 2...2, cut: 2, term: 2),
                work(2, 1, logs[2], entries: 1...4), work(0, 5, logs[0], entries: 3...4, term: 2),
            ], with: &writer, batchesGain: batchesGain)
        // The votes come first.
        #expect(first.passes.map { $0.map(\.sequence) } == (batchesGain ? [[1, 1, 3], [5]] : [[1], [1], [3], [5]]))
        let second = turn([work(1, 2, logs[1], entries: 2...2)], with: &writer, batchesGain: batchesGain)
        #expect(second.passes.map { $0.map(\.sequence) } == [[2]])
        #expect((first.passes + second.passes).joined().allSatisfy { $0.failure == nil })
        #expect(logs.map { $0.0.durableIndex } == [4, 2, 4] && logs[0].0.term(at: 2) == 2)
    }

    @Test func aWriterSendsOnlyTheAnswersOfDurableRequests() throws {
        let logs = try logs(2)
        var requests = [
            work(0, 2, logs[0], entries: 5...5), work(1, 2, logs[1], entries: 1...1),
            work(1, 3, logs[1], entries: 2...2), work(1, 4, logs[1], entries: 3...3),
        ]
        for (place, peer) in [(0, 2), (1, 3), (2, 3), (3, 3)] as [(Int, UInt64)] {
            requests[place].answers.append(Message(.appendResponse, from: NodeID(1), to: NodeID(peer), term: 1))
        }
        var writer = StorageWriter()
        let (passes, sent) = turn(Array(requests[..<3]), with: &writer, batchesGain: true)
        #expect(sent.map(\.peer) == [NodeID(3)] && sent.map(\.count) == [2])
        #expect(passes[0].map { $0.failure == nil } == [false, true] && passes[0].map(\.bytesSent.count) == [0, 2])
        #expect(turn([requests[3]], with: &writer, batchesGain: true).sent.map(\.count) == [1])
    }

    @Test func aTurnBatchesGroupsAndKeepsTheirOrder() throws {
        let logs = try logs(3)
        let turn = StorageTurn([
            work(0, 1, logs[0], entries: 1...2), work(1, 1, logs[1], entries: 1...1),
            work(0, 2, logs[0], entries: 3...3),
            // A truncation can't share a write with the entries that it removes.
            work(0, 3, logs[0], entries: 2...2, cut: 2, term: 2), work(2, 1, logs[2], entries: 1...4),
            work(1, 2, logs[1], entries: 2...2),
        ])
        #expect(turn.batches.map { $0.map { $0.map(\.sequence) } } == [[[1, 2], [1, 2], [1]], [[3]]])
        for batch in turn.batches {
            let receipts = StorageTurn.performTogether(batch)
            #expect(receipts.map(\.sequence) == batch.map { $0[$0.count - 1].sequence })
            #expect(receipts.allSatisfy { $0.failure == nil })
        }
        #expect(logs.map { $0.0.lastIndex } == [2, 2, 4])
        #expect(logs.map { $0.0.durableIndex } == [2, 2, 4])
        #expect(logs[0].0.lastTerm == 2)
        #expect(logs[1].1.load()?.term == 1)
    }

    @Test func aGroupsFailureIsItsOwn() throws {
        let logs = try logs(2)
        let turn = StorageTurn([work(0, 1, logs[0], entries: 5...5), work(1, 1, logs[1], entries: 1...1)])
        let receipts = StorageTurn.performTogether(turn.batches[0])
        #expect(receipts[0].failure != nil && receipts[1].failure == nil)
        #expect(logs[1].0.durableIndex == 1)
    }

    @Test func smallAppendsShareOnePassOnceTheJournalExists() throws {
        try files.createDirectory("data/node/raft")
        var options = LogJournal.Options()
        (options.fileBytes, options.savingsBeforeCreation) = (64 * 1024, 2)
        let journal = LogJournal(
            directory: "data", id: 1, fileSystem: files, options: options, isAllowed: { true }, background: { $0() })
        let logs = try (0..<4).map { number in
            let log = try SegmentedLog.open(
                directory: "data/\(number)", fileSystem: files, options: SegmentedLog.Options(), floor: nil,
                journal: journal)
            return (log, try HardStateFile.open(path: "data/\(number).state", fileSystem: files))
        }
        var writer = StorageWriter()
        func passes(_ entries: ClosedRange<UInt64>, batchesGain: Bool) -> [[StorageReceipt]] {
            // The last one holds a vote.
            let requests = (0..<4).map { work($0, $0 == 3 ? 1 : 2, logs[$0], entries: entries) }
            return turn(requests, with: &writer, batchesGain: batchesGain).passes
        }
        #expect(passes(1...2, batchesGain: false).map { $0.map(\.group.rawValue) } == [[3], [0], [1], [2]])
        #expect(journal.isReady)
        #expect(passes(3...4, batchesGain: false).map { $0.map(\.group.rawValue) } == [[0, 1, 2], [3]])
        let receipts = passes(5...6, batchesGain: true).joined()
        #expect(receipts.map(\.isJournaled) == [true, true, true, false] && journal.statistics.writes == 2)
        #expect(logs.allSatisfy { $0.0.durableIndex == 6 })
        // Large appends go behind the small ones, and sync their own files.
        let mixed = (0..<3).map { work($0, 3, logs[$0], entries: $0 == 2 ? 7...7 : 7...2000) }
        let groups = turn(mixed, with: &writer, batchesGain: false).passes.map { $0.map(\.group.rawValue) }
        #expect(groups == [[2], [0], [1]] && logs.map { $0.0.durableIndex } == [2000, 2000, 7, 6])
    }
}
