// The anomalies found among transactions, leases and watches, counted by kind, with a few examples for debugging.

/// The judgement on a ``KeyspaceHistory``.
package struct KeyspaceVerdict: Hashable, Sendable {
    /// A broken guarantee. The raw values appear in reports.
    package enum Anomaly: String, Hashable, Sendable, CaseIterable {
        /// A transaction took the wrong branch.
        case staleCompare = "stale compare"
        /// A read missed a change before its revision, or a revision is behind one that was answered before.
        case staleRead = "stale read"
        /// A watcher was not told of a change.
        case droppedEvent = "dropped event"
        /// A watcher was told of a change twice, or after a later one.
        case disorder = "out of order"
        /// A transaction has two revisions, a revision has two transactions, or two accounts of a change differ.
        case inconsistentRevision = "inconsistent revision"
        /// A value that nobody wrote, or whose transaction failed or was refused.
        case unexplained
        /// A key is gone that nobody deleted and that had no end.
        case lost
        /// A key or a lease ended before its time.
        case endedEarly = "ended early"
        /// A key was read after its deadline or its lease, or its lease never ended.
        case outlived
        /// A value was read after it had been gone.
        case returned
    }

    /// How often each anomaly occurred. Anomalies that never occurred have no entry.
    package private(set) var anomalies: [Anomaly: UInt64] = [:]
    /// The first few occurrences of each anomaly.
    package private(set) var examples: [String] = []
    /// Transactions that wrote, and those whose comparisons failed.
    package internal(set) var commits: UInt64 = 0
    package internal(set) var conflicts: UInt64 = 0
    /// Keys that ended at their deadline, and with their lease.
    package internal(set) var expiries: UInt64 = 0
    package internal(set) var leaseEnds: UInt64 = 0
    /// Events, counted once for each watcher.
    package internal(set) var events: UInt64 = 0

    /// The limit applies to each kind of anomaly.
    private static let examplesMax: UInt64 = 3

    package var isClean: Bool { anomalies.isEmpty }

    /// A one-line summary.
    package var line: String {
        let seen = Anomaly.allCases.compactMap { kind in
            anomalies[kind].map { "\(kind.rawValue) ×\(NumberText.grouped($0))" }
        }
        return "keyspace: \(NumberText.grouped(commits)) commits, \(NumberText.grouped(conflicts)) conflicts, "
            + "\(NumberText.grouped(expiries)) keys expired, \(NumberText.grouped(leaseEnds)) ended with a lease, "
            + "\(NumberText.grouped(events)) events: " + (isClean ? "no anomaly" : seen.joined(separator: ", "))
    }

    /// The verdict as a check of the run. It also fails if nothing was written or watched, but not as a data error.
    package var check: Check {
        let isJudged = commits > 0 && events > 0
        return Check(
            "keyspace_consistent", passed: isClean && isJudged,
            detail: line + (examples.first.map { "; first: \($0)" } ?? ""), isAboutData: isJudged || !isClean)
    }

    mutating func note(_ anomaly: Anomaly, _ example: @autoclosure () -> String) {
        let count = anomalies[anomaly, default: 0]
        anomalies[anomaly] = count + 1
        if count < Self.examplesMax { examples.append("\(anomaly.rawValue): \(example())") }
    }
}
