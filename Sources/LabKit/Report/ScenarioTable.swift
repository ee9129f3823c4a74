// The columns and cells of the table that closes a run. Every output in plain text shows the same ones.

/// One row for each scenario.
enum ScenarioTable {
    static let columns =
        ["scenario", "loop", "clock", "ops/s", "MB/s", "p50", "p99", "p99.9", "max", "ok", "err", "unknown"]
        + OperationCost.columns
    /// The columns that hold numbers.
    static let numbers = Set(3..<columns.count)

    static func cells(_ result: ScenarioResult) -> [String] {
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
        return cells + OperationCost.cells(result.cost)
    }
}

extension ScenarioResult {
    /// The kind of latency that tables show; nil when operations were not timed.
    var clock: String? { response != nil ? "response" : service != nil ? "service" : nil }
}
