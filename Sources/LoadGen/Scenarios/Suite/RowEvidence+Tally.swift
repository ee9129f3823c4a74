// Derives the evidence for a row's checks from the tally of its loop.
import LabKit
import LoadCore

extension RowEvidence {
    /// An interrupted window tells nothing about its queue.
    init(_ row: ScenarioResult, _ tally: LoopTally?) {
        self.init(row)
        // Transactions are answered together at each commit, so a gap of their usual latency is no stall.
        let usual = (row.response ?? row.service)?.value(at: 0.5) ?? 0
        if let stall = tally?.stallSeconds, stall > 3 * usual { stallSeconds = stall }
        guard let tally, let rate = row.offeredPerSecond, !Interruption.isRequested else { return }
        pace = RateTrial(offeredPerSecond: rate, tally).point()
    }
}
