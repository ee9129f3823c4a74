// The anomalies found among the holders of a lock, counted by kind, with a few examples for debugging.

/// The judgement of the ``LockChecker``.
package struct LockVerdict: CheckerVerdict, Hashable, Sendable {
    /// A broken guarantee. The raw values appear in reports.
    package enum Anomaly: String, Hashable, Sendable, CaseIterable {
        /// Two holdings have one token.
        case repeatedToken = "repeated token"
        /// A holder asked for the lock, or wrote the register, after a holder with a higher token.
        case fallingToken = "falling token"
        /// The lock was given to a client while another had neither released it nor outlasted its lease.
        case twoHolders = "two holders"
        /// A write was accepted although it began after the lock had passed on.
        case staleWrite = "stale write"
        /// A write was refused although its holder had neither released the lock nor outlasted its lease.
        case refusedHolder = "refused holder"
    }

    package var tally: AnomalyTally<Anomaly> = AnomalyTally()
    package internal(set) var holdings: UInt64 = 0
    package internal(set) var acceptedWrites: UInt64 = 0
    /// Writes that began after the lock had passed on, and were refused.
    package internal(set) var staleRefusals: UInt64 = 0

    private static let acceptedWritesMin: UInt64 = 10

    /// Whether enough holders wrote, and a stale one tried to.
    package var isConclusive: Bool { !isClean || acceptedWrites >= Self.acceptedWritesMin && staleRefusals > 0 }

    package var line: String {
        "locks: \(NumberText.grouped(holdings)) holdings, \(NumberText.grouped(acceptedWrites)) guarded writes, "
            + "\(NumberText.grouped(staleRefusals)) stale holders refused: "
            + (isConclusive ? anomaliesText : "inconclusive")
    }

    /// The verdict as a check of the run. An inconclusive one fails too, but not as a data error.
    package var check: Check {
        Check(
            "fencing_tokens_rise", passed: isClean && isConclusive, detail: detail, isAboutData: isConclusive)
    }
}
