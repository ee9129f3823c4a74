// The anomalies found in a history of transactions, counted by kind, with a few examples for debugging.

/// The judgement of a ``TransactionChecker``.
package struct TransactionVerdict: CheckerVerdict, Hashable, Sendable {
    /// A violation of what transactions promise. The raw values appear in reports.
    package enum Anomaly: String, Hashable, Sendable, CaseIterable {
        /// A reader got a record of an aborted transaction.
        case abortedRead = "aborted read"
        /// A reader got a record before the commit of its transaction was requested.
        case earlyRead = "read before commit"
        /// A finished reader got some records of a transaction, and not all.
        case torn = "torn transaction"
        /// A finished reader got nothing of a transaction that was committed, or that another reader got.
        case lostCommit = "lost commit"
        /// A reader got a record at two offsets, or two copies of one input.
        case duplicate
        /// A chain committed the end of its input, and a record has no copy.
        case skippedInput = "skipped input"
        /// A reader was given an earlier offset again.
        case disorder = "out of order"
        /// A reader got a record that was never sent, or was altered.
        case unexplained
    }

    package var tally: AnomalyTally<Anomaly> = AnomalyTally()
    /// The transactions, by what their producers were told.
    package internal(set) var outcomes: [TransactionChecker.Outcome: UInt64] = [:]
    /// The transactions of unknown outcome that were read.
    package internal(set) var unknownCommitted: UInt64 = 0
    /// Records that readers got, each as often as it was read.
    package internal(set) var reads: UInt64 = 0
    var finishedReaders: Int = 0

    package var line: String {
        func count(_ outcome: TransactionChecker.Outcome) -> String { NumberText.grouped(outcomes[outcome] ?? 0) }
        return "transactions: \(count(.committed)) committed, \(count(.aborted)) aborted, \(count(.unknown)) unknown "
            + "(\(NumberText.grouped(unknownCommitted)) read), \(NumberText.grouped(reads)) reads: "
            + anomaliesText
    }

    /// The verdict as a check of the run. It also fails if nothing was committed or no reader finished, but not as a
    /// data error.
    package var check: Check {
        let note = finishedReaders == 0 ? "; no reader reached the end" : ""
        return check("transactions_atomic", isJudged: outcomes[.committed] != nil && finishedReaders > 0, note: note)
    }
}
