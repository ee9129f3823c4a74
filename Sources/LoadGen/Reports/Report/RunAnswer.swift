// The opening sentences of every form of a report: the workload and the main result. No line begins
// with a scenario's name, because scripts look for its row that way.

struct RunAnswer {
    private let report: RunReport
    private let timeline: RunTimeline

    init(_ report: RunReport) { (self.report, timeline) = (report, RunTimeline(report)) }

    /// `ycsb-a`, `kv_write`, `keys + bulk`, `search of kv_write`, `main suite`.
    var title: String {
        if let name = report.name { return name }
        if report.isSuite { return "\(report.suite) suite" }
        if let curve = report.curve { return "\(report.suite) of \(curve.workload)" }
        guard report.suite == "run", !subjects.isEmpty else { return report.suite }
        return subjects.map(\.scenario).joined(separator: " + ")
    }

    private var wholeRows: [ScenarioResult] { ScenarioTable.rows(report).filter { !$0.isPart }.map(\.result) }

    /// The scenario that stands for the run; nil if it has several of equal rank.
    var main: ScenarioResult? {
        guard !report.isSuite, timeline.loads.count <= 1 else { return nil }
        let isOneLoad =
            wholeRows.count == 1 || report.chaos != nil || report.suite == "run" && wholeRows.first?.loop != .inProcess
        return isOneLoad ? wholeRows.first : nil
    }

    /// The rows that the sentence is about.
    private var subjects: [ScenarioResult] { main.map { [$0] } ?? timeline.loads }

    /// What each load is, and the user's notes.
    var descriptions: [String] {
        subjects.map { row in
            let kind = row.workload.flatMap { $0 == row.scenario ? nil : " (\($0))" }
            return "Workload \(row.scenario)\(kind ?? ""): \(row.caption)."
        } + report.notes.map { "Note: \($0)" }
    }

    /// Nil for a run that measured nothing.
    var sentence: String? {
        let own = report.isSuite ? [rates, failover] : [curve ?? failover ?? chaos ?? loads ?? rates, soak]
        let found = own.compactMap(\.self).joined(separator: " ")
        guard !found.isEmpty, !report.valid else { return found.isEmpty ? nil : found }
        return (report.isOnlyDisturbed ? "Machine noise disturbed these figures. " : "These figures are not valid. ")
            + found
    }

    var lines: [String] { [sentence].compactMap(\.self) + descriptions }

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

    private var soak: String? {
        let checks = report.checks.filter { $0.check.hasPrefix("soak_") && $0.check.hasSuffix("_flat") }
        guard !checks.isEmpty else { return nil }
        let verb = checks.allSatisfy(\.passed) ? "stayed" : "did not all stay"
        return "The nodes' memory, open files and disk use \(verb) flat."
    }

    /// The main rates of a run whose scenarios followed each other.
    private var rates: String? {
        let leading = wholeRows.filter { report.leads($0.scenario) && $0.scenario != "failover" }
        let served = leading.filter { $0.loop != .inProcess }
        let rates = (served.isEmpty ? leading : served).prefix(4).map {
            "\(NumberText.threeDigits($0.operationsPerSecond))/s in \($0.scenario)"
        }
        return rates.isEmpty ? nil : "The rates were \(rates.joined(separator: ", "))."
    }

    private var loads: String? {
        guard !subjects.isEmpty else { return nil }
        var sentences =
            main.map { [Self.rate(of: $0)] } ?? subjects.flatMap { [Self.brief(of: $0)] + timeline.effects(on: $0) }
        if let gap = timeline.gaps.first {
            let (load, fault) = (main == nil ? " of “\(gap.load)”" : "", gap.fault.map { "at the fault “\($0)”" })
            sentences.append(
                "The longest gap in the answers\(load) was \(gap.length), \(fault ?? "without a known fault").")
        } else if main == nil {
            sentences.append("No gap in the answers was recorded.")
        }
        return sentences.joined(separator: " ")
    }

    /// One of several loads.
    private static func brief(of load: ScenarioResult) -> String {
        let p99 = load.latency?.value(at: 0.99).map { "at a p99 of \(RunTimeline.length($0))" }
        let failed = load.counts.error &+ load.counts.unknown
        return "“\(load.scenario)” did \(NumberText.threeDigits(load.operationsPerSecond)) operations a second "
            + (p99 ?? "(too few for a p99)") + (failed > 0 ? "; \(NumberText.grouped(failed)) failed." : ".")
    }

    private static func rate(of result: ScenarioResult) -> String {
        let rate = NumberText.threeDigits(result.operationsPerSecond)
        let recovery = result.course?.slowestRecovery.map { $0.text + " " } ?? ""
        var text = recovery + "The \(result.course == nil ? "" : "mean ")rate was \(rate) operations a second "
        text +=
            result.offeredPerSecond.map { "of \(NumberText.threeDigits($0)) offered" } ?? "with \(result.clientsText)"
        if let p99 = result.latency?.value(at: 0.99) {
            text += ", and 99 % of the answers came within \(NumberText.milliseconds(p99)) ms"
        }
        let failed = result.counts.error &+ result.counts.unknown
        return text + (failed > 0 ? ". \(NumberText.grouped(failed)) failed or had an unknown outcome." : ".")
    }
}
