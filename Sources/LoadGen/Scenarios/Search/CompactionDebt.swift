// Checks that compaction kept up with a write rate. An LSM tree can accept writes faster than it compacts them for a
// while, so a short trial may show an unsustainable rate. The check never waits for a compaction.
import LabKit
import LoadCore

enum CompactionDebt {
    /// By how much the debt may grow during a trial.
    private static let growthMax = 0.1

    /// - Parameters:
    ///   - before: bytes that compactions had to rewrite when the trial began.
    ///   - after: the same at its end.
    static func check(before: Double, after: Double) -> Check {
        let (from, to) = (NumberText.fixed(before / 1e6, 1), NumberText.fixed(after / 1e6, 1))
        let isSteady = after <= before * (1 + growthMax)
        return Check(
            "no_compaction_debt", passed: isSteady,
            detail: "compaction debt went from \(from) to \(to) MB"
                + (isSteady ? "" : ": the store may not keep this rate; try a longer --duration"), voidsRun: false)
    }
}

extension Target {
    /// The largest compaction debt of a server, in bytes; nil when it is not known.
    func compactionDebt() -> Double? {
        scrape().compactMap { MetricsPage($0).value("strata_store_compaction_debt_bytes") }.max()
    }
}
