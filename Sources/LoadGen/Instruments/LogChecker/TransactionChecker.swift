// The rules of transactions for readers of committed records. The order of the calls is the order in time, so the
// checker needs no clock. It keeps one bit for each record and reader.

/// Judges what readers got against what transactions wrote, and how they ended.
///
/// Call ``write(_:in:)`` and ``requestCommit(_:)`` before the request is sent, and ``end(_:as:)`` and
/// ``read(_:copyOf:partition:offset:by:)`` after the answer came.
package struct TransactionChecker: Sendable {
    /// Names a record. The workload puts both numbers into the record's value.
    package struct Record: Hashable, Sendable, CustomStringConvertible {
        package var transaction: Int
        /// Counts the transaction's records from 0, over all partitions.
        package var index: Int

        package init(transaction: Int, index: Int) {
            self.transaction = transaction
            self.index = index
        }

        package var description: String { "record \(index) of transaction \(transaction)" }
    }

    /// What the producer was told. A transaction that never ends is unknown.
    package enum Outcome: Hashable, Sendable {
        case committed, aborted, unknown
    }

    private struct Transaction {
        var records: Int = 0
        var outcome: Outcome = .unknown
        var isCommitRequested: Bool = false
        /// Whether a reader got one of its records after the commit was requested.
        var isRead: Bool = false
        /// Whether its records are copies that a chain made.
        var isOutput: Bool = false

        /// Whether every reader must get all of its records.
        var isVisible: Bool { outcome == .committed || (outcome == .unknown && isRead) }
    }

    private struct RecordSet {
        private var words: [Int: [UInt64]] = [:]

        /// Returns false if the record was there before.
        mutating func insert(_ record: Record) -> Bool {
            Self.insert(record.index, into: &words[record.transaction, default: []])
        }

        func count(in transaction: Int) -> Int { words[transaction]?.reduce(0) { $0 + $1.nonzeroBitCount } ?? 0 }

        private static func insert(_ index: Int, into words: inout [UInt64]) -> Bool {
            while words.count <= index / 64 { words.append(0) }
            let bit = UInt64(1) << (index % 64)
            defer { words[index / 64] |= bit }
            return words[index / 64] & bit == 0
        }
    }

    private struct Reader {
        var records: RecordSet = RecordSet()
        /// The inputs of which it got a copy.
        var copied: RecordSet = RecordSet()
        /// By partition.
        var lastOffsets: [Int: UInt64] = [:]
    }

    private var transactions: [Transaction] = []
    private var readers: [Int: Reader] = [:]
    private var finishedReaders: [(reader: Int, isChainDrained: Bool)] = []
    private var findings: TransactionVerdict = TransactionVerdict()

    package init() {}

    // MARK: writes

    /// Returns the number of a new transaction. Each attempt of a producer is a transaction of its own.
    package mutating func begin() -> Int {
        transactions.append(Transaction())
        return transactions.count - 1
    }

    /// Notes that records are about to be sent, and returns the first. The others have the indexes that follow.
    package mutating func write(_ count: Int = 1, in transaction: Int) -> Record {
        defer { transactions[transaction].records += count }
        return Record(transaction: transaction, index: transactions[transaction].records)
    }

    /// Notes that the commit is about to be sent. No reader may get a record of the transaction before.
    package mutating func requestCommit(_ transaction: Int) { transactions[transaction].isCommitRequested = true }

    /// Notes the answer. A commit that failed is `unknown`, unless the failure says that the transaction is aborted.
    package mutating func end(_ transaction: Int, as outcome: Outcome) {
        transactions[transaction].outcome = outcome
        if outcome == .aborted, transactions[transaction].isRead {
            findings.note(.abortedRead, "transaction \(transaction) was read, and then aborted")
        }
    }

    // MARK: reads

    /// Notes that a reader got a record. A reader that goes back to an earlier offset needs a new number.
    /// - Parameters:
    ///   - record: nil if the value can't be decoded.
    ///   - input: the record from which a consume-transform-produce chain made this one.
    ///   - partition: a number that differs for all partitions of all topics.
    package mutating func read(
        _ record: Record?, copyOf input: Record? = nil, partition: Int, offset: UInt64, by reader: Int
    ) {
        var place: String { "reader \(reader) at \(partition)/\(offset)" }
        findings.reads += 1
        if let last = readers[reader, default: Reader()].lastOffsets.updateValue(offset, forKey: partition),
            last >= offset
        {
            return findings.note(.disorder, "\(place): it had already read offset \(last)")
        }
        guard let record, isWritten(record), input.map(isWritten) ?? true else {
            return findings.note(.unexplained, "\(place): no transaction wrote this")
        }
        judgeVisible(record, place)
        guard readers[reader, default: Reader()].records.insert(record) else {
            return findings.note(.duplicate, "\(place): \(record) again")
        }
        guard let input else { return }
        transactions[record.transaction].isOutput = true
        judgeVisible(input, "the chain, for \(place)")
        if !readers[reader, default: Reader()].copied.insert(input) {
            findings.note(.duplicate, "\(place): a second copy of \(input)")
        }
    }

    /// Notes that a reader has read all partitions from the start to the end, after the last transaction ended.
    /// - Parameter isChainDrained: whether a chain has committed the end of its input, so that each input must have a
    ///   copy. All transactions of a chain must write copies only.
    package mutating func finish(_ reader: Int, isChainDrained: Bool = false) {
        finishedReaders.append((reader, isChainDrained))
    }

    private func isWritten(_ record: Record) -> Bool {
        transactions.indices.contains(record.transaction)
            && (0..<transactions[record.transaction].records).contains(record.index)
    }

    private mutating func judgeVisible(_ record: Record, _ place: @autoclosure () -> String) {
        if transactions[record.transaction].outcome == .aborted {
            findings.note(.abortedRead, "\(place()): \(record)")
        } else if !transactions[record.transaction].isCommitRequested {
            findings.note(.earlyRead, "\(place()): \(record)")
        } else {
            transactions[record.transaction].isRead = true
        }
    }

    // MARK: the end

    /// Judges all that was noted. Only a finished reader can show that records are missing.
    /// - Complexity: O(transactions × finished readers).
    package func verdict() -> TransactionVerdict {
        var verdict = findings
        verdict.finishedReaders = finishedReaders.count
        for (number, transaction) in transactions.enumerated() {
            verdict.outcomes[transaction.outcome, default: 0] += 1
            guard transaction.isVisible else { continue }
            if transaction.outcome == .unknown { verdict.unknownCommitted += 1 }
            for (reader, isChainDrained) in finishedReaders {
                let got = readers[reader]?.records.count(in: number) ?? 0
                let copies = readers[reader]?.copied.count(in: number) ?? 0
                var whole: String { "of the \(transaction.records) records of transaction \(number)" }
                if got < transaction.records {
                    verdict.note(got == 0 ? .lostCommit : .torn, "reader \(reader) got \(got) \(whole)")
                } else if isChainDrained, !transaction.isOutput, copies < transaction.records {
                    verdict.note(.skippedInput, "reader \(reader) got copies of \(copies) \(whole)")
                }
            }
        }
        return verdict
    }
}
