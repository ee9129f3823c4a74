// The checker of transactions must accept every history that a correct broker can make, and name each planted fault.
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

private typealias Record = TransactionChecker.Record
private typealias Found = [TransactionVerdict.Anomaly: UInt64]

/// Records alternate between two partitions, and each read is at a new offset.
private struct History {
    var checker: TransactionChecker = TransactionChecker()
    private var offset: UInt64 = 0

    mutating func open(_ count: Int) -> [Record] {
        let transaction = checker.begin()
        return (0..<count).map { _ in checker.write(in: transaction) }
    }

    mutating func commit(_ count: Int, answer: TransactionChecker.Outcome = .committed) -> [Record] {
        let records = open(count)
        checker.requestCommit(records[0].transaction)
        checker.end(records[0].transaction, as: answer)
        return records
    }

    mutating func abort(_ count: Int) -> [Record] {
        let records = open(count)
        checker.end(records[0].transaction, as: .aborted)
        return records
    }

    mutating func read(_ records: some Sequence<Record>, copyOf input: Record? = nil, by reader: Int = 0) {
        for record in records {
            offset += 2
            checker.read(record, copyOf: input, partition: record.index % 2, offset: offset, by: reader)
        }
    }

    mutating func finish(isChainDrained: Bool = false) -> Found {
        checker.finish(0, isChainDrained: isChainDrained)
        return checker.verdict().anomalies
    }
}

@Suite(.shared)
struct TransactionCheckerTests {
    @Test func unknownTransactionsMayBeWholeOrAbsent() {
        var history = History()
        let committed = history.commit(130)
        let stored = history.commit(3, answer: .unknown)
        _ = history.commit(3, answer: .unknown)
        _ = history.abort(2)
        _ = history.open(2)
        history.read(committed + stored)
        // A reader that is not finished may have a part.
        history.read(committed.prefix(5), by: 1)
        #expect(history.finish() == [:])
        let verdict = history.checker.verdict()
        #expect(verdict.check.passed)
        #expect(verdict.line == "transactions: 1 committed, 1 aborted, 3 unknown (1 read), 138 reads: no anomaly")
    }

    @Test func aReadMayOvertakeTheAnswerToTheCommit() {
        for (answer, expected) in [(.committed, [:]), (.aborted, [.abortedRead: 1])]
            as [(TransactionChecker.Outcome, Found)]
        {
            var history = History()
            let records = history.open(2)
            history.checker.requestCommit(0)
            history.read(records)
            history.checker.end(0, as: answer)
            #expect(history.finish() == expected)
        }
    }

    @Test func findsAnAbortedRead() {
        var history = History()
        history.read(history.abort(3).suffix(1))
        #expect(history.finish() == [.abortedRead: 1])
        #expect(history.checker.verdict().examples == ["aborted read: reader 0 at 0/2: record 2 of transaction 0"])
    }

    @Test func findsAReadBeforeTheCommitWasRequested() {
        var history = History()
        history.read(history.open(2))
        history.checker.requestCommit(0)
        history.checker.end(0, as: .committed)
        #expect(history.finish() == [.earlyRead: 2])
    }

    @Test(arguments: [true, false])
    func findsATornTransaction(isAcknowledged: Bool) {
        var history = History()
        history.read(history.commit(70, answer: isAcknowledged ? .committed : .unknown).dropLast())
        #expect(history.finish() == [.torn: 1])
    }

    @Test func findsALostCommit() {
        var history = History()
        _ = history.commit(2)
        // What one reader got is committed, although its producer never learned it.
        history.read(history.commit(2, answer: .unknown).prefix(1), by: 1)
        #expect(history.finish() == [.lostCommit: 2])
    }

    @Test func aDuplicateDoesNotHideAMissingRecord() {
        var history = History()
        let records = history.commit(2)
        history.read([records[0], records[0]])
        #expect(history.finish() == [.duplicate: 1, .torn: 1])
    }

    @Test func findsRepeatedOffsetsAndForeignRecords() {
        var history = History()
        let records = history.commit(1)
        history.read(records)
        history.checker.read(records[0], partition: 0, offset: 2, by: 0)
        history.checker.read(nil, partition: 1, offset: 0, by: 0)
        history.read([Record(transaction: 0, index: 1), Record(transaction: 9, index: 0)])
        #expect(history.finish() == [.disorder: 1, .unexplained: 3])
    }

    @Test(arguments: 0...2)
    func aChainMustCopyEachInputOnce(copies: Int) {
        var history = History()
        let inputs = history.commit(2)
        history.read(inputs)
        _ = history.abort(2)
        history.read(history.commit(1), copyOf: inputs[0])
        for _ in 0..<copies { history.read(history.commit(1), copyOf: inputs[1]) }
        let expected: [Found] = [[.skippedInput: 1], [:], [.duplicate: 1]]
        #expect(history.finish(isChainDrained: true) == expected[copies])
    }

    @Test func findsACopyOfAnAbortedInput() {
        var history = History()
        let input = history.abort(1)[0]
        history.read(history.commit(1), copyOf: input)
        #expect(history.finish(isChainDrained: true) == [.abortedRead: 1])
    }

    @Test func aHistoryThatNobodyReadToTheEndDoesNotPass() {
        var history = History()
        history.read(history.commit(1))
        let check = history.checker.verdict().check
        #expect(!check.passed && !check.isAboutData)
    }
}
