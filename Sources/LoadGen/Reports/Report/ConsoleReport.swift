// The text that is printed when a run ends: the headline figures and the verdict; then where it was measured, one line
// per scenario, the faults, the check of the data. Plain text, so that it can be pasted into a note.
import Base

/// The closing text of a run.
public enum ConsoleReport {
    /// If there are more trials, only the worst are listed; run.json has all.
    private static let trialsShownMax = 10

    /// Returns the headline figures, and the verdict with its reason in one line.
    ///
    /// Headings are capitalised, so that a script that looks for a scenario's row finds only that row.
    public static func summary(_ report: RunReport) -> String { summary(report, adding: "") }

    /// The summary of a suite, with the stages and the limits of its main writes.
    package static func brief(_ report: RunReport) -> String {
        let main = report.scenarios.filter { ["ingest", "kv_write"].contains($0.scenario) }
        return summary(report, adding: StageFigure.text(of: main) + BottleneckText.text(of: main))
    }

    private static func summary(_ report: RunReport, adding stages: String) -> String {
        var table = TextTable(["", "", "", "target", "", "this machine's limit", "verdict"], rightAligned: [1])
        for (subject, figures) in report.headline {
            if figures.isEmpty { table.add([subject, "–", "not measured"]) }
            let lines = figures.compactMap(randomLine) + figures.map(line)
            for (index, line) in lines.enumerated() { table.add([index == 0 ? subject : ""] + line) }
        }
        let isUncertain = HeadlineFigure.all(of: report).contains { $0.verdict?.text.hasPrefix("±") == true }
        let notes = HeadlineFigure.originOfTargets + "\n" + (isUncertain ? FigureVerdict.explanation + "\n" : "")
        let figures = report.headline.isEmpty ? "" : "\n" + text(of: table) + notes
        return figures + stages + "\n" + RunVerdict(report).message.printable + "\n"
    }

    private static func randomLine(_ figure: HeadlineFigure) -> [String]? {
        figure.randomText.map {
            [$0, "\(figure.valueText.unit), \(figure.note)", "", "", "", figure.verdict?.text ?? ""]
        }
    }

    private static func line(_ figure: HeadlineFigure) -> [String] {
        let (number, unit) = figure.valueText
        let note = figure.randomValue == nil ? figure.note : "in key order"
        // The uncertainty of the skip list is that of its random keys.
        let isScatterOwn = figure.randomValue == nil || figure.verdict?.quotable == false
        return [
            number, note.isEmpty ? unit : "\(unit), \(note)", figure.targetText, figure.met ? "met" : "missed",
            figure.floorText ?? "–", isScatterOwn ? figure.verdict?.text ?? "" : "",
        ]
    }

    /// Returns the whole closing text, followed by the paths in `files`.
    public static func render(_ report: RunReport, files: [String]) -> String {
        var text = RunAnswer(report).lines.map { "\n" + $0.printable }.joined()
        text +=
            (text.isEmpty ? "" : "\n") + summary(report) + "\n" + verdict(report) + "\n" + surroundings(report) + "\n\n"
        text += scenarios(report) + details(report)
        text += "\n" + caveats(report)
        if !files.isEmpty {
            text += "files  " + files.joined(separator: "\n       ") + "\n"
        }
        return text
    }

    /// The stages, the limits, the curve, the faults and the check of the data, as far as the run has them.
    static func details(_ report: RunReport) -> String {
        var text = StageFigure.text(of: report.scenarios) + BottleneckText.text(of: report.scenarios)
        text += CourseReport.text(report)
        if let curve = report.curve { text += "\n" + curve.text(isSearch: report.isSearch) }
        if let profile = report.profile {
            text += "\nthe servers' hottest functions, by self time:\n"
            for (function, share) in profile.hottest(5) { text += "  \(share)  \(function.printable)\n" }
        }
        if let failover = report.failover {
            text += "\n" + self.failover(failover, longestWaitSeconds: report.longestFailoverWaitSeconds)
        }
        if let chaos = report.chaos {
            text += "\n" + self.chaos(chaos)
        }
        if let verification = report.verification {
            text += "\n" + self.verification(verification)
        }
        return text
    }

    /// The verdict on a run, in one or a few words.
    public static func word(for report: RunReport) -> String {
        if report.dataCheckFailed { return "DATA LOST OR WRONG" }
        guard report.state == .complete else { return report.state.rawValue.uppercased() }
        return report.valid ? "VALID" : report.isOnlyDisturbed ? "DISTURBED" : "INVALID"
    }

    private static func verdict(_ report: RunReport) -> String {
        let passed = report.checks.count(where: \.passed)
        var text = "run \(report.run)   \(word(for: report)) (\(passed)/\(report.checks.count) checks)   "
        text += "\(NumberText.fixed(report.seconds, 0)) s"
        if let failure = report.failure {
            text += "\n  failed: \(failure)"
        }
        for check in report.checks where !check.passed {
            text += "\n  \(check.voidsRun ? "✗" : "⚠") \(check.check): \(check.detail)"
        }
        return text + RunVerdict.notes(report).map { "\n  " + $0.printable }.joined()
    }

    static func surroundings(_ report: RunReport) -> String {
        let machine = report.environment
        let identity = report.identity
        var text = "host \(machine.host): \(machine.cpu), \(machine.processorsText), \(machine.memoryText), "
        text += "\(machine.fileSystem), Linux \(machine.kernel) · Swift \(machine.swift) \(machine.build)\n"
        text +=
            "\(NumberText.counted(report.nodes, "node")), \(identity.topology) · disk \(identity.backend)"
        text += " · allocator \(identity.allocator)"
        text += " · \(identity.durability) · peers \(identity.transport) · seed \(report.seed)"
        if let security = identity.security { text += " · security \(security)" }
        if let servers = report.servers { text += " · \(servers.text)" }
        if let system = report.foreignSystem { text += " · \(system.printable)" }
        if let floor = report.floor {
            text += "\nfloor: fdatasync 4 KiB min \(NumberText.milliseconds(floor.minimumSeconds)) "
            text += "p50 \(NumberText.milliseconds(floor.p50Seconds)) "
            text += "p99 \(NumberText.milliseconds(floor.p99Seconds)) ms"
            if let rate = floor.bytesPerSecond { text += " · large writes \(NumberText.threeDigits(rate / 1e6)) MB/s" }
        }
        if let floors = report.machineFloors {
            text += "\nfloor: " + floors.facts.map { "\($0.name) \($0.text)" }.joined(separator: " · ")
        }
        return text
    }

    private static func scenarios(_ report: RunReport) -> String {
        var table = TextTable(ScenarioTable.columns, rightAligned: ScenarioTable.numbers)
        var titles: [String] = []
        for (result, isPart) in ScenarioTable.rows(report) {
            var cells = ScenarioTable.cells(result, in: report)
            if isPart { cells[0] = "  " + cells[0] }
            table.add(cells)
            titles.append("  \(result.scenario): \(result.caption)\n")
        }
        return text(of: table) + titles.joined()
    }

    private static func text(of table: TextTable) -> String {
        table.lines.map { $0 + "\n" }.joined()
    }

    /// One line for each kind of fault.
    public static func table(_ results: [FailoverResult]) -> String {
        var table = TextTable(
            [
                "fault", "trials", "gap min", "p50", "p99", "max ms", "replaced max", "elections", "refused", "unknown",
                "retries",
            ], rightAligned: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
        for result in results {
            let (gaps, counts) = (result.gaps, result.counts)
            table.add([
                result.fault, "\(result.trials.count)", NumberText.milliseconds(gaps.minimum),
                NumberText.milliseconds(gaps.median), NumberText.milliseconds(gaps.quantile(0.99)),
                (result.isCensored ? "≥ " : "") + NumberText.milliseconds(gaps.maximum),
                NumberText.milliseconds(result.replacements.maximum), "\(result.elections)", "\(counts.error)",
                "\(counts.unknown)", "\(counts.retries)",
            ])
        }
        return text(of: table)
    }

    private static func failover(_ result: FailoverResult, longestWaitSeconds: Double?) -> String {
        let gaps = result.gaps
        let bound = result.isCensored ? "at least " : ""
        var text = "failover \(result.fault) ×\(result.trials.count)   write gap "
        text += "min \(NumberText.milliseconds(gaps.minimum)) p50 \(NumberText.milliseconds(gaps.median)) "
        text += "p99 \(NumberText.milliseconds(gaps.quantile(0.99))) "
        text += "max \(bound)\(NumberText.milliseconds(gaps.maximum)) ms   "
        text += "under \(NumberText.rate(result.offeredPerSecond)) writes/s\n"
        let counts = result.counts
        text += "  \(result.elections) election\(result.elections == 1 ? "" : "s")"
        text += "   refused \(counts.error)   unknown \(counts.unknown)"
        text += "   retries \(counts.retries)"
        if let longestWaitSeconds { text += "   longest wait \(NumberText.milliseconds(longestWaitSeconds)) ms" }
        if let longest = result.replacements.maximum {
            let median = NumberText.milliseconds(result.replacements.median)
            text += "   leader replaced after p50 \(median) max \(NumberText.milliseconds(longest)) ms"
            text += " (\(result.replacements.count) of \(result.trials.count))"
        }
        text += "\n"
        let shown =
            result.trials.count <= trialsShownMax
            ? result.trials
            : Array(result.trials.sorted { $0.gapSeconds > $1.gapSeconds }.prefix(trialsShownMax))
        if shown.count < result.trials.count {
            text += "  the \(shown.count) longest:\n"
        }
        for trial in shown {
            text += "  #\(trial.trial) \(trial.victim) → \(trial.successor)   gap "
            text += "\(trial.censored ? "≥ " : "")\(NumberText.milliseconds(trial.gapSeconds)) ms"
            text += "   first success \(NumberText.milliseconds(trial.firstSuccessSeconds)) ms"
            for phase in trial.phases ?? [] { text += " \(phase.name) \(NumberText.milliseconds(phase.seconds))" }
            text += "   caught up after \(NumberText.milliseconds(trial.caughtUpSeconds)) ms"
            text += "   ok \(trial.counts.ok) err \(trial.counts.error) unknown \(trial.counts.unknown)"
            text += " retries \(trial.counts.retries)\n"
        }
        return text
    }

    private static func chaos(_ result: ChaosResult) -> String {
        var text = "chaos of seed \(result.seed): \(NumberText.counted(result.events.count, "fault"))"
        if let slowest = result.events.max(by: { $0.recovery < $1.recovery }) {
            text += ", slowest recovery \(NumberText.fixed(slowest.recovery, 1)) s after \(slowest.fault)"
        }
        text += "\n  " + result.counts.map { "\($0.fault) ×\($0.count)" }.joined(separator: "  ") + "\n"
        return text + unavailability(result.unavailability ?? []) + catchUp(result.events)
    }

    private static func unavailability(_ kinds: [ChaosResult.Unavailability]) -> String {
        guard !kinds.isEmpty else { return "" }
        var table = TextTable(
            ["fault", "target", "times", "p50", "max", "bound", "counted", "max with the fault", ""],
            rightAligned: [2, 3, 4, 5, 7])
        for kind in kinds {
            table.add([
                kind.fault, kind.target, "\(kind.times)", NumberText.fixed(kind.p50Seconds, 2),
                NumberText.fixed(kind.maxSeconds, 2), NumberText.fixed(kind.boundSeconds, 2),
                kind.afterFault ? "from its end" : "from its start",
                kind.maxWithFaultSeconds.map { NumberText.fixed($0, 2) } ?? "",
                kind.exceeded > 0 ? "EXCEEDED ×\(kind.exceeded)" : "",
            ])
        }
        return "unavailability: longest time without an acknowledged write until the next fault, in seconds\n"
            + text(of: table)
    }

    private static func catchUp(_ events: [ChaosResult.Event]) -> String {
        var text = ""
        for event in events {
            guard let bytes = event.catchUp else { continue }
            text += "  \(event.nodes.joined(separator: "+")) after \(event.fault): sent "
            text += "\(NumberText.grouped(bytes.sentBytes)) bytes, lacked \(NumberText.grouped(bytes.lackedBytes)), "
            text += "bound \(NumberText.grouped(bytes.boundBytes))\(bytes.isExceeded ? "   EXCEEDED" : "")\n"
        }
        return text
    }

    private static func verification(_ result: VerificationResult) -> String {
        let how = result.afterRestart ? "after a restart of every node" : "without a restart"
        var text = "verify \(how): \(NumberText.grouped(result.keysChecked)) keys and "
        text += "\(NumberText.grouped(result.recordsChecked)) records read back in "
        text += "\(NumberText.fixed(result.seconds, 1)) s: \(NumberText.grouped(result.lost)) lost, "
        text +=
            "\(NumberText.grouped(result.corrupt)) corrupt, \(NumberText.grouped(result.recordsDuplicated)) duplicated"
        text += " (\(NumberText.grouped(result.unknownFound)) writes of unknown outcome were stored)\n"
        for example in result.examples {
            text += "  ✗ \(example)\n"
        }
        return text
    }

    static func caveats(_ report: RunReport) -> String {
        var text =
            "latencies in ms; \"service\" is timed from the send in a closed loop, "
        text += "so it leaves out the wait under overload\n"
        if report.scenarios.contains(where: { $0.cost != nil }) { text += OperationCost.explanation + "\n" }
        if report.headline.isEmpty, report.figureVerdicts.contains(where: { $0.text.hasPrefix("±") }) {
            text += FigureVerdict.explanation + "\n"
        }
        if report.identity.topology.hasPrefix("colocated") {
            text += "client and servers share this machine's \(report.environment.processorsText); one run, so no "
            text += "confidence interval\n"
        }
        return text
    }
}
