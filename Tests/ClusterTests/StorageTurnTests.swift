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
        return StorageRequest(
            group: GroupID(rawValue: UInt64(group)), sequence: sequence, log: log.0, hardStateFile: log.1,
            hardState: sequence == 1 ? HardState(term: 1, vote: nil) : nil, truncateFrom: cut, frames: [batch],
            durability: .power)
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
        let requests = try (0..<4).map { number in
            let log = try SegmentedLog.open(
                directory: "data/\(number)", fileSystem: files, options: SegmentedLog.Options(), floor: nil,
                journal: journal)
            let state = try HardStateFile.open(path: "data/\(number).state", fileSystem: files)
            // The last one holds a vote.
            return work(number, number == 3 ? 1 : 2, (log, state), entries: 1...2)
        }
        func groups(batchesGain: Bool) -> [[UInt64]] {
            StorageTurn(requests).passes(batchesGain: batchesGain).map { $0.map { $0[0].group.rawValue } }
        }
        #expect(groups(batchesGain: false) == [[3], [0], [1], [2]])
        #expect(journal.isReady && groups(batchesGain: false) == [[0, 1, 2], [3]])
        let receipts = StorageTurn(requests).passes(batchesGain: true).flatMap(StorageTurn.performTogether)
        #expect(receipts.map(\.isJournaled) == [true, true, true, false] && journal.statistics.writes == 1)
        #expect(requests.allSatisfy { $0.log.durableIndex == 2 })
    }
}
