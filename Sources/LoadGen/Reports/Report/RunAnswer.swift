// The opening sentences of every form of a report: the workload and the main result. No line begins
// with a scenario's name, because scripts look for its row that way.

struct RunAnswer {
    private let report: RunReport

    init(_ report: RunReport) { self.report = report }

    /// `ycsb-a`, `kv_write`, `search of kv_write`, `main suite`.
    var title: String {
        if let name = report.name { return name }
        if report.isSuite { return "\(report.suite) suite" }
        if let curve = report.curve { return "\(report.suite) of \(curve.workload)" }
        return report.suite == "run" ? report.scenarios.first?.scenario ?? report.suite : report.suite
    }

    /// The scenario that stands for the run; nil if it has several of equal rank.
    private var main: ScenarioResult? {
        let whole = ScenarioTable.rows(report).filter { !$0.isPart }.map(\.result)
        let isOneLoad = whole.count == 1 || report.suite == "run" && whole.first?.loop != .inProcess
        return isOneLoad && !report.isSuite ? whole.first : nil
    }

    /// Describes the load; nil for a run of several.
    var workload: String? { main.map { "Workload \($0.scenario): \($0.caption)." } }

    /// Nil for a suite, whose answer is its headline figures, and for a run that measured nothing.
    var sentence: String? {
        guard !report.isSuite, let found = curve ?? failover ?? chaos ?? main.map(Self.rate) else { return nil }
        guard !report.valid else { return found }
        return (report.isOnlyDisturbed ? "Machine noise disturbed these figures. " : "These figures are not valid. ")
            + found
    }

    var notes: [String] { report.notes.map { "Note: \($0)" } }

    var lines: [String] { [sentence, workload].compactMap(\.self) + notes }

    private var curve: String? {
        guard let curve = report.curve, !curve.points.isEmpty else { return nil }
        guard let point = curve.answer(isSearch: report.isSearch) else {
            return "No rate was found that meets \(curve.objective)."
        }
        let rate = "\(NumberText.threeDigits(point.offeredPerSecond)) operations a second"
        guard curve.sustained == nil else { return "The servers meet \(curve.objective) at up to \(rate)." }
        return curve.points.contains { $0.offeredPerSecond > point.offeredPerSecond }
            ? "Offer up to \(rate): higher rates miss \(curve.objective), or add more latency than throughput."
            : "The servers meet \(curve.objective) at \(rate), the highest rate that was tried."
    }

    private var failover: String? {
        guard let result = report.failover, !result.trials.isEmpty else { return nil }
        let (median, longest) = (result.gaps.median, result.gaps.maximum)
        return "In \(NumberText.counted(result.trials.count, "trial")) of the fault “\(result.fault)”, writes stopped "
            + "for a median of \(NumberText.milliseconds(median)) ms. The longest stop was "
            + "\(result.isCensored ? "at least " : "")\(NumberText.milliseconds(longest)) ms."
    }

    private var chaos: String? {
        guard let result = report.chaos else { return nil }
        let longest = (result.unavailability ?? []).map(\.maxSeconds).max()
        let uncounted = "not counting the time in which a fault made writes impossible"
        return "The cluster went through \(NumberText.counted(result.events.count, "fault"))."
            + (longest.map { " Writes stopped for at most \(NumberText.fixed($0, 2)) s, \(uncounted)." } ?? "")
    }

    private static func rate(of result: ScenarioResult) -> String {
        let rate = NumberText.threeDigits(result.operationsPerSecond)
        let recovery = result.course?.slowestRecovery.map { $0.text + " " } ?? ""
        var text = recovery + "The \(result.course == nil ? "" : "mean ")rate was \(rate) operations a second "
        text +=
            result.offeredPerSecond.map { "of \(NumberText.threeDigits($0)) offered" } ?? "with \(result.clientsText)"
        if let p99 = (result.response ?? result.service)?.value(at: 0.99) {
            text += ", and 99 % of the answers came within \(NumberText.milliseconds(p99)) ms"
        }
        let failed = result.counts.error &+ result.counts.unknown
        return text + (failed > 0 ? ". \(NumberText.grouped(failed)) failed or had an unknown outcome." : ".")
    }
}
