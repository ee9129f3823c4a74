// The table of a run's results, and the order of its rows.

/// The rows of a run that people read.
enum ScenarioTable {
    /// Explains the latencies of tables and figures.
    static let clocks: String =
        "An open loop has response times, from an operation's scheduled start. A closed loop has service times, from "
        + "the send, which leave out the wait under overload."

    /// The rows of the skip list that stand for all of them in a suite.
    private static let leadingSkipListRows = ["skiplist_hash_put_random", "skiplist_hash_get_random", "skiplist_free"]
    /// A mixed workload has a row for each of these operations that it uses.
    private static let operations = ["read", "update", "insert", "modify", "scan", "cas", "delete"]

    /// Whether a row has some of the operations of another, by their names.
    static func isPart(_ row: String, of whole: String) -> Bool {
        (operations + ["commit"]).contains { row == "\(whole)_\($0)" }
    }

    /// The results in the order of a table: each load followed by its parts, and the skip list last.
    static func rows(_ report: RunReport) -> [(result: ScenarioResult, isPart: Bool)] {
        func isList(_ row: ScenarioResult) -> Bool { row.loop == .inProcess && row.scenario.hasPrefix("skiplist_") }
        let (lists, others) = (report.scenarios.filter(isList), report.scenarios.filter { !isList($0) })
        let leading = lists.filter { leadingSkipListRows.contains($0.scenario) }
        let wholes = others.filter { row in !others.contains(where: row.isPart) }
        let rows = wholes.flatMap { whole in
            [(whole, false)] + others.filter { $0.isPart(of: whole) }.map { ($0, true) }
        }
        return rows + (others.isEmpty || leading.isEmpty ? lists : leading).map { ($0, false) }
    }

    static func table(_ report: RunReport) -> ReportTable {
        let extra = ["MB/s", "ok", "unknown"] + OperationCost.columns
        var table = ReportTable(
            ["scenario", "loop", "ops/s", "p50", "p99", "p99.9", "max ms", "failed", "verdict"] + extra,
            text: ["scenario", "loop", "verdict"], extra: ["p99.9"] + extra)
        for (result, isPart) in rows(report) {
            let loop =
                switch result.loop {
                case .closed: "closed c=\(result.clients)"
                case .open: "open \(NumberText.rate(result.offeredPerSecond ?? 0))/s"
                case .inProcess: "in process"
                }
            let verdict = report.verdict(on: result.scenario)
            var cells = [result.scenario, loop, NumberText.rate(result.operationsPerSecond)]
            cells += percentiles(of: result.latency)
            cells += [NumberText.grouped(result.counts.error &+ result.counts.unknown), verdict.text]
            cells += [NumberText.fixed(result.payloadBytesPerSecond / 1e6, 1)]
            cells += [result.counts.ok, result.counts.unknown].map(NumberText.grouped)
            table.add(cells + OperationCost.cells(result.cost), isBad: !verdict.quotable, isPart: isPart)
        }
        return table
    }

    /// p50, p99, p99.9 and the maximum in milliseconds, as far as there are enough values for them.
    static func percentiles(of latency: LatencySummary?) -> [String] {
        [0.5, 0.99, 0.999, 1].map { NumberText.milliseconds(latency?.value(at: $0)) }
    }
}

extension ScenarioResult {
    /// The latencies that reports show.
    var latency: LatencySummary? { response ?? service }

    /// Whether this row belongs to the load of `whole`. Only rows without a load are known by their names.
    func isPart(of whole: ScenarioResult) -> Bool {
        load.map { $0 == whole.scenario && $0 != scenario } ?? ScenarioTable.isPart(scenario, of: whole.scenario)
    }
}
