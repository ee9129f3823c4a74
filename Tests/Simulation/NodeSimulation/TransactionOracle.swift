// What readers of committed records may see, judged from the producers' requests and answers alone. A record may be
// read only once its producer has asked for the commit. If the commit was acknowledged, or any reader has seen a part
// of the transaction, every reader must get all of it, once, at the offsets that were answered.
import GroupService

/// A record as it was read. Its label, which no other record has, travels in a header.
struct LabeledRecord: Hashable, CustomStringConvertible {
    let offset: UInt64
    let label: String
    let key: String

    var description: String { "\(offset):\(key)=\(label)" }
}

final class TransactionOracle {
    /// The records that count together. A batch outside a transaction is one too.
    final class Transaction {
        fileprivate let name: String
        fileprivate var records: [Written] = []
        /// Whether a request to commit was sent.
        var mayCommit = false
        /// Whether the commit was acknowledged, or a record was read.
        var isCommitted = false
        /// A stable offset that passed one of its records before the commit was asked for. Only an abort allows that.
        fileprivate var passedBy: String?

        /// Whether it is a batch outside any transaction.
        var isPlain: Bool { name.hasPrefix("plain/") }

        fileprivate init(name: String) { self.name = name }
    }

    fileprivate final class Written {
        unowned let transaction: Transaction
        let label: String
        let key: String
        let partition: NamedPartition
        var offset: UInt64?

        init(_ transaction: Transaction, label: String, key: String, partition: NamedPartition) {
            (self.transaction, self.label, self.key, self.partition) = (transaction, label, key, partition)
        }
    }

    private(set) var transactions: [Transaction] = []
    private(set) var problems: [String] = []
    private var written: [String: Written] = [:]

    func report(_ problem: String) { if !problems.contains(problem) { problems.append(problem) } }

    func begin(by producer: String) -> Transaction {
        let transaction = Transaction(name: "\(producer)/\(transactions.count)")
        transactions.append(transaction)
        return transaction
    }

    /// Returns the label of a record that is about to be sent.
    func label(key: String, to partition: NamedPartition, in transaction: Transaction) -> String {
        let label = "\(transaction.name).\(transaction.records.count)"
        let record = Written(transaction, label: label, key: key, partition: partition)
        transaction.records.append(record)
        written[label] = record
        return label
    }

    /// Notes where an answer or a read has placed a record.
    func place(_ label: String, at offset: UInt64) {
        guard let record = written[label] else { return }
        if let known = record.offset, known != offset {
            return report("duplicate: \(label) is at \(known) and at \(offset) of \(record.partition.name)")
        }
        record.offset = offset
    }

    /// Judges the answer to a read.
    func observe(_ records: [LabeledRecord], stableOffset: UInt64, in partition: NamedPartition) {
        for record in records {
            guard let known = written[record.label], known.partition == partition, known.key == record.key else {
                report("unknown record: \(record) of \(partition.name)")
                continue
            }
            place(record.label, at: record.offset)
            if known.transaction.mayCommit {
                known.transaction.isCommitted = true
            } else {
                report("aborted read: \(record) of \(partition.name) is open or aborted")
            }
        }
        for transaction in transactions where !transaction.mayCommit && transaction.passedBy == nil {
            if transaction.records.contains(where: { $0.partition == partition && $0.offset ?? .max < stableOffset }) {
                transaction.passedBy = "\(stableOffset) of \(partition.name)"
            }
        }
    }

    /// Judges all that a reader has got from `start` to the end of a partition.
    func finish(_ records: [LabeledRecord], of partition: NamedPartition, from start: UInt64, isCompacted: Bool) {
        let labels = Set(records.map(\.label))
        let newest = Dictionary(records.map { ($0.key, $0.offset) }, uniquingKeysWith: max)
        if labels.count < records.count { report("duplicate: a reader of \(partition.name) got a record twice") }
        for transaction in transactions where transaction.isCommitted {
            if let stable = transaction.passedBy {
                report("early stable offset: \(stable) passed \(transaction.name), which committed later")
            }
            for record in transaction.records where record.partition == partition && !labels.contains(record.label) {
                let offset = record.offset ?? .max
                if offset < start || isCompacted && offset < newest[record.key] ?? 0 { continue }
                let kind = transaction.records.count > 1 ? "torn transaction" : "lost record"
                report("\(kind): \(record.label) at \(offset) of \(partition.name) is missing")
            }
        }
    }

    /// After a restore, only the commits from before the backup are promised.
    func promiseOnly(_ promised: [Transaction]) {
        for transaction in transactions { transaction.isCommitted = promised.contains { $0 === transaction } }
    }

    /// Forgets the records of a deleted topic.
    func forget(topic: String) {
        for transaction in transactions { transaction.records.removeAll { $0.partition.topic == topic } }
        written = written.filter { $0.value.partition.topic != topic }
    }
}

extension NamedPartition {
    var name: String { "\(topic)-\(partition)" }
}
