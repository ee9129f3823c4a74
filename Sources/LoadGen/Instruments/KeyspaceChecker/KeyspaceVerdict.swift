// The anomalies found among transactions, leases and watches, counted by kind, with a few examples for debugging.

/// The judgement on a ``KeyspaceHistory``.
package struct KeyspaceVerdict: CheckerVerdict, Hashable, Sendable {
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

    package var tally: AnomalyTally<Anomaly> = AnomalyTally()
    /// Transactions that wrote, and those whose comparisons failed.
    package internal(set) var commits: UInt64 = 0
    package internal(set) var conflicts: UInt64 = 0
    /// Keys that ended at their deadline, and with their lease.
    package internal(set) var expiries: UInt64 = 0
    package internal(set) var leaseEnds: UInt64 = 0
    /// Events, counted once for each watcher.
    package internal(set) var events: UInt64 = 0

    package var line: String {
        "keyspace: \(NumberText.grouped(commits)) commits, \(NumberText.grouped(conflicts)) conflicts, "
            + "\(NumberText.grouped(expiries)) keys expired, \(NumberText.grouped(leaseEnds)) ended with a lease, "
            + "\(NumberText.grouped(events)) events: " + anomaliesText
    }

    /// The verdict as a check of the run. It also fails if nothing was written or watched, but not as a data error.
    package var check: Check { check("keyspace_consistent", isJudged: commits > 0 && events > 0) }
}
