// The rules of the table that judge the load and the servers.

extension CheckTable {
    /// A time without any answer is a warning if it exceeds both this share of the window and `stallSecondsMin`.
    private static let stallShareMax: Double = 0.1
    private static let stallSecondsMin: Double = 0.2
    /// More misses than this share of the reads are a warning.
    private static let missedShareMax: Double = 0.1
    /// The generator's lateness distorts a result if it exceeds both this fraction of the p99 and a millisecond.
    private static let lagShareMax: Double = 0.1
    private static let lagSecondsMax: Double = 0.001
    private static let unknownCommand: String = "LoadGen can't tell whether the command writes"

    private static func warning(_ name: String, unless passed: Bool = false, _ detail: String) -> CheckFinding {
        .judged(Check(name, passed: passed, detail: detail, voidsRun: false))
    }

    static func skipped(_ name: String, _ reason: String) -> CheckFinding {
        .skipped(SkippedCheck(check: name, reason: reason))
    }

    /// Without a fault every operation has to succeed. A row with one kind of a mix's operations is reported only for
    /// failures that the mix's own row does not show.
    static func outcomes(_ evidence: RowEvidence) -> CheckFinding? {
        let counts = evidence.row.counts
        if let whole = evidence.whole {
            let isPart = ScenarioTable.isPart(evidence.row.scenario, of: whole.scenario)
            if isPart, counts.error == 0 || whole.counts.error > 0 { return nil }
            // A row beside the load, such as rare lists, may have had no operation in a short window.
            if counts.error == 0, counts.unknown == 0 { return nil }
        }
        let detail =
            "\(counts.ok) ok, \(counts.error) not done, \(counts.unknown) unknown"
            + (evidence.firstError.map { "; first error: \($0)" } ?? "")
        let passed = counts.error == 0 && counts.unknown == 0 && counts.ok > 0
        let isAllowed = !passed && evidence.purpose == .objective && counts.ok > 0
        return .judged(Check("\(evidence.row.scenario)_outcomes", passed: passed, detail: detail, voidsRun: !isAllowed))
    }

    static func connections(_ evidence: RowEvidence) -> CheckFinding? {
        connections(of: evidence.row.scenario, unconnected: evidence.unconnected, firstError: evidence.firstError)
            .map(CheckFinding.judged)
    }

    /// Checks that all connections opened. A search also calls this for its trials, most of which become no row.
    package static func connections(of name: String, unconnected: Int, firstError: String?) -> Check? {
        guard unconnected > 0 else { return nil }
        let detail =
            "\(NumberText.counted(unconnected, "connection")) never opened" + (firstError.map { ": \($0)" } ?? "")
        return Check("\(name)_connections", passed: false, detail: detail)
    }

    /// At a low rate, long gaps between arrivals are no stall.
    static func stall(_ evidence: RowEvidence) -> CheckFinding? {
        let row = evidence.row
        guard let stall = evidence.stallSeconds ?? row.stallSeconds, let longest = evidence.row.latency?.maximum,
            stall > max(stallShareMax * row.windowSeconds, stallSecondsMin), stall < 2 * longest
        else { return nil }
        return warning(
            "\(row.scenario)_stall", "\(row.scenario) got no answer for \(NumberText.milliseconds(stall)) ms")
    }

    static func misses(_ evidence: RowEvidence) -> CheckFinding? {
        guard let reads = evidence.row.reads, reads.missedShare > missedShareMax else { return nil }
        return warning("\(evidence.row.scenario)_misses", reads.text)
    }

    static func stages(_ evidence: RowEvidence) -> CheckFinding? {
        evidence.row.stages?.check(scenario: evidence.row.scenario).map(CheckFinding.judged)
    }

    static func rateReached(_ evidence: RowEvidence) -> CheckFinding? {
        guard let misses = evidence.pace?.misses else { return nil }
        if let course = evidence.row.course, misses.isEmpty {
            let verdict = course.rateReached()
            return warning("rate_reached", unless: verdict.isReached, verdict.detail)
        }
        let detail = misses.isEmpty ? "the offered rate was reached, and no queue grew" : misses.joined(separator: "; ")
        return warning("rate_reached", unless: misses.isEmpty, detail)
    }

    static func enoughClients(_ evidence: RowEvidence) -> CheckFinding? { evidence.clients.map(CheckFinding.judged) }

    static func onTime(_ evidence: RowEvidence) -> CheckFinding? {
        guard let pace = evidence.pace else { return nil }
        let p99 = pace.response.value(at: 0.99) ?? pace.response.maximum
        return warning(
            "generator_on_time", unless: pace.latenessP99Seconds <= max(lagSecondsMax, lagShareMax * p99),
            "LoadGen began operations \(NumberText.milliseconds(pace.latenessP99Seconds)) ms late at p99; "
                + "this delay counts in their response time")
    }

    /// Under faults the counters begin again with each restart, and the restarts test the syncs.
    static func synced(_ evidence: RowEvidence) -> CheckFinding? {
        if evidence.isUnknownCommand { return skipped("writes_synced", unknownCommand) }
        let cost = (evidence.whole ?? evidence.row).cost
        if let check = cost?.syncCheck(durability: evidence.durability ?? "") { return .judged(check) }
        return evidence.purpose == .faults ? nil : skipped("writes_synced", "the servers' syncs could not be counted")
    }

    static func aboveFloor(_ evidence: RowEvidence) -> CheckFinding? {
        if evidence.isUnknownCommand { return skipped("above_disk_floor", unknownCommand) }
        guard let floor = evidence.fastestSyncSeconds else {
            return skipped("above_disk_floor", "LoadGen can't probe the servers' disk")
        }
        // Too few writes have no median, but even their longest must have waited for a sync.
        guard let latency = evidence.row.latency, latency.count > 0 else { return nil }
        let median = latency.value(at: 0.5) ?? latency.maximum
        let detail =
            "\(evidence.row.scenario) p50 \(NumberText.milliseconds(median)) ms, fastest fdatasync "
            + "\(NumberText.milliseconds(floor)) ms; a faster write can't be durable"
        return .judged(Check("above_disk_floor", passed: median >= floor, detail: detail))
    }

    static func onDisk(_ evidence: RowEvidence) -> CheckFinding? {
        guard let name = evidence.fileSystem, ["tmpfs", "ramfs"].contains(name) else { return nil }
        return warning("durable_disk", "the data is on \(name), which is in memory, so nothing is durable")
    }

    static func steadyRate(_ evidence: RunEvidence) -> CheckFinding? {
        let rows = evidence.report.scenarios.compactMap { row in evidence.steadyRows[row.scenario].map { (row, $0) } }
        return evidence.report.series?.steadyRate(of: rows).map(CheckFinding.judged)
    }

    static func elections(_ evidence: RunEvidence) -> CheckFinding? {
        evidence.elections.map { groups, count in
            warning(
                "no_needless_election", unless: count == 0, "\(count) elections in \(groups) groups without a fault")
        }
    }

    /// Reports the check as skipped if no write was read back. Otherwise the verification has added the check.
    static func readBack(_ evidence: RunEvidence) -> CheckFinding? {
        let name = "acknowledged_writes_present"
        guard evidence.hasWrites, !evidence.report.checks.contains(where: { $0.check == name }) else { return nil }
        return skipped(name, "no write was read back")
    }
}
