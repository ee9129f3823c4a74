// The input of the validity checks. A command describes its figures with these types, and never chooses its checks.

/// The facts about one row of results after its window has ended.
package struct RowEvidence: Sendable {
    /// Why the load ran. This decides which failures are allowed.
    package enum Purpose: CaseIterable, Sendable {
        /// Nothing may fail.
        case steady
        /// The answer of a search or a sweep, whose objective may allow failures.
        case objective
        /// Failures and stalls are expected, and are judged by the checks of the faults.
        case faults
    }

    package var row: ScenarioResult
    package var purpose: Purpose = .steady
    /// The row of all operations, if `row` has only some of them.
    package var whole: ScenarioResult?
    /// The durability of the row's operations if they all write, or may; else nil.
    package var durability: String?
    /// Whether the operations are a command that may or may not write.
    package var isUnknownCommand: Bool = false
    package var firstError: String?
    /// Connections that never opened.
    package var unconnected: Int = 0
    /// The longest time without an answer, if the row does not have it.
    package var stallSeconds: Double?
    /// How an open loop kept up with its arrivals.
    package var pace: RatePoint?
    /// The failed check of an open loop that had too few clients.
    package var clients: Check?
    /// The fastest durable write of the servers' disk; nil if they run elsewhere.
    package var fastestSyncSeconds: Double?
    /// The file system of the servers' data; nil if they run elsewhere.
    package var fileSystem: String?

    package init(_ row: ScenarioResult) { self.row = row }

    /// Whether each operation was acknowledged only after a sync.
    package var isDurable: Bool { durability?.hasSuffix("fsync") == true && row.counts.ok > 0 }
}

/// The facts about a run after its load has ended.
package struct RunEvidence: Sendable {
    package var report: RunReport
    /// The warm-up of each row whose rate should be steady.
    package var steadyRows: [String: Double] = [:]
    /// The number of groups and of their elections; nil unless they were counted.
    package var elections: (groups: Int, count: UInt64)?
    package var hasWrites: Bool = false
    /// The summary of the disk probe; nil if there was no probe.
    package var diskText: String?
    /// The noise of a run that has no rows.
    package var noise: WindowNoise?

    package init(_ report: RunReport) { self.report = report }
}

/// A check that applies to a figure, but could not be made.
package struct SkippedCheck: Codable, Hashable, Sendable {
    package var check: String
    package var reason: String

    package init(check: String, reason: String) { (self.check, self.reason) = (check, reason) }
}

/// The result of applying one rule.
package enum CheckFinding: Hashable, Sendable {
    case judged(Check)
    case skipped(SkippedCheck)
}
