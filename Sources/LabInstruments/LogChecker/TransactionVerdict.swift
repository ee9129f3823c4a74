// The anomalies found in a history of transactions, counted by kind, with a few examples for debugging.

/// The judgement of a ``TransactionChecker``.
package struct TransactionVerdict: Hashable, Sendable {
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

    /// How often each anomaly occurred. Anomalies that never occurred have no entry.
    package private(set) var anomalies: [Anomaly: UInt64] = [:]
    /// The first few occurrences of each anomaly.
    package private(set) var examples: [String] = []
    /// The transactions, by what their producers were told.
    package internal(set) var outcomes: [TransactionChecker.Outcome: UInt64] = [:]
    /// The transactions of unknown outcome that were read.
    package internal(set) var unknownCommitted: UInt64 = 0
    /// Records that readers got, each as often as it was read.
    package internal(set) var reads: UInt64 = 0
    var finishedReaders: Int = 0

    /// The limit applies to each kind of anomaly.
    private static let examplesMax: Int = 3

    package var isClean: Bool { anomalies.isEmpty }

    /// A one-line summary.
    package var line: String {
        func count(_ outcome: TransactionChecker.Outcome) -> String { NumberText.grouped(outcomes[outcome] ?? 0) }
        let seen = Anomaly.allCases.compactMap { kind in
            anomalies[kind].map { "\(kind.rawValue) ×\(NumberText.grouped($0))" }
        }
        return "transactions: \(count(.committed)) committed, \(count(.aborted)) aborted, \(count(.unknown)) unknown "
            + "(\(NumberText.grouped(unknownCommitted)) read), \(NumberText.grouped(reads)) reads: "
            + (isClean ? "no anomaly" : seen.joined(separator: ", "))
    }

    /// The verdict as a check of the run. It also fails if nothing was committed or no reader finished, but not as a
    /// data error.
    package var check: Check {
        let isJudged = outcomes[.committed] != nil && finishedReaders > 0
        let detail =
            line + (examples.first.map { "; first: \($0)" } ?? "")
            + (finishedReaders == 0 ? "; no reader reached the end" : "")
        return Check(
            "transactions_atomic", passed: isClean && isJudged, detail: detail, isAboutData: isJudged || !isClean)
    }

    mutating func note(_ anomaly: Anomaly, _ example: @autoclosure () -> String) {
        let count = anomalies[anomaly, default: 0]
        anomalies[anomaly] = count + 1
        if count < Self.examplesMax { examples.append("\(anomaly.rawValue): \(example())") }
    }
}
