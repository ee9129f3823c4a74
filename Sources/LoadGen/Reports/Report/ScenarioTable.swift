// The columns and cells of the table that closes a run. Every output in plain text shows the same ones.

/// The rows of a run that people read.
enum ScenarioTable {
    static let columns =
        ["scenario", "loop", "clock", "ops/s", "MB/s", "p50", "p99", "p99.9", "max", "ok", "err", "unknown"]
        + OperationCost.columns + ["verdict"]
    /// The columns that hold numbers.
    static let numbers = Set(3..<columns.count - 1)

    /// The rows of the skip list that stand for all of them in a suite.
    private static let leadingSkipListRows = ["skiplist_hash_put_random", "skiplist_hash_get_random", "skiplist_free"]
    /// A mixed workload has a row for each of these operations that it uses.
    private static let operations = ["read", "update", "insert", "modify", "scan", "cas", "delete"]

    /// Whether a row has some of the operations of another.
    static func isPart(_ row: String, of whole: String) -> Bool {
        (operations + ["commit"]).contains { row == "\(whole)_\($0)" }
    }

    /// The results in the order of a table: each workload followed by its parts, and the skip list last.
    static func rows(_ report: RunReport) -> [(result: ScenarioResult, isPart: Bool)] {
        let lists = report.scenarios.filter { $0.scenario.hasPrefix("skiplist_") }
        let others = report.scenarios.filter { !$0.scenario.hasPrefix("skiplist_") }
        let leading = lists.filter { leadingSkipListRows.contains($0.scenario) }
        func partNames(_ result: ScenarioResult) -> [String] { operations.map { "\(result.scenario)_\($0)" } }
        let parts = Set(others.flatMap(partNames))
        var rows: [(result: ScenarioResult, isPart: Bool)] = []
        var waiting = others.filter { parts.contains($0.scenario) }
        for whole in others where !parts.contains(whole.scenario) {
            let names = partNames(whole)
            rows += [(whole, false)] + waiting.filter { names.contains($0.scenario) }.map { ($0, true) }
            waiting.removeAll { names.contains($0.scenario) }
        }
        return rows + (waiting + (others.isEmpty || leading.isEmpty ? lists : leading)).map { ($0, false) }
    }

    static func cells(_ result: ScenarioResult, in report: RunReport) -> [String] {
        let latency = result.response ?? result.service
        let loop =
            switch result.loop {
            case .closed: "closed c=\(result.clients)"
            case .open: "open \(NumberText.rate(result.offeredPerSecond ?? 0))/s"
            case .inProcess: "in process"
            }
        var cells = [
            result.scenario, loop, result.clock ?? "–", NumberText.rate(result.operationsPerSecond),
            NumberText.fixed(result.payloadBytesPerSecond / 1e6, 1),
        ]
        cells += [0.5, 0.99, 0.999].map { NumberText.milliseconds(latency?.value(at: $0)) }
        cells.append(NumberText.milliseconds(latency?.maximum))
        cells += [result.counts.ok, result.counts.error, result.counts.unknown].map(NumberText.grouped)
        return cells + OperationCost.cells(result.cost) + [report.verdict(on: result.scenario).text]
    }
}

extension ScenarioResult {
    /// The kind of latency that tables show; nil when operations were not timed.
    var clock: String? { response != nil ? "response" : service != nil ? "service" : nil }
}
