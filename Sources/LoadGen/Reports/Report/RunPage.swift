// report.html: a run for people. The first screen has the workload, the answer and the verdict. All else is in sections
// that fold away. A figure is drawn from run.json alone.
import Base

/// Rendering of report.html.
public enum RunPage {
    /// Returns the run as a self-contained HTML page.
    public static func render(_ report: RunReport) -> String {
        let title = "\(RunAnswer(report).title) · \(report.started.day)"
        let body = "<h1>\(Page.escaped(title))</h1>\n" + firstScreen(report) + sections(report)
        return Page.html(title: "\(title): \(word(report))", body: body)
    }

    private static func firstScreen(_ report: RunReport) -> String {
        let answer = RunAnswer(report)
        var text = Page.paragraphs([answer.sentence].compactMap(\.self), style: "answer")
        text += Page.paragraphs([answer.workload].compactMap(\.self))
        if !report.isSuite { text += BottleneckText.paragraphs(of: report.scenarios) }
        text += headline(report) + verdict(report)
        return text + Page.paragraphs([machine(report)] + answer.notes)
    }

    /// Only the section that shows the answer is open. For a suite, the headline figures do that.
    private static func sections(_ report: RunReport) -> String {
        let hasOtherAnswer = report.isSuite || report.failover != nil || report.curve != nil
        var text = Page.folded("Failover", failover(report), isOpen: !report.isSuite)
        text += Page.folded("Unavailability during faults", chaos(report), isOpen: true)
        if let curve = report.curve, !curve.points.isEmpty {
            let chart = figures([RunFigures.curve(report)].compactMap(\.self))
            text += Page.folded("Each rate", chart + points(curve, isSearch: report.isSearch), isOpen: true)
        }
        text += CourseReport.section(report)
        if !report.scenarios.isEmpty {
            let chart = figures([RunFigures.latencies(report)].compactMap(\.self))
            text += Page.folded("Results", scenarios(report) + chart, isOpen: !hasOtherAnswer)
        }
        if report.isSuite {
            text += Page.folded("What limits the rate", BottleneckText.paragraphs(of: report.scenarios))
        }
        text += Page.folded("Where one write's time goes", stages(report))
        text += Page.folded("Where the processor time goes", report.profile.map(FlameGraph.section) ?? "")
        text += Page.folded("Over time", course(report))
        text += Page.folded("Resources", figures([RunFigures.processes(report)].compactMap(\.self)))
        text += Page.folded("Checks", readBack(report) + checks(report))
        return text + Page.folded("Environment", environment(report))
    }

    private static func course(_ report: RunReport) -> String {
        let charts = RunFigures.scenarios(report)
        guard !charts.isEmpty else { return "" }
        return "<p>Each chart shows one scenario, warm-up included: its operations per second, and a heat map of its "
            + "latencies (a stronger shade means more operations). Orange bands mark faults. Orange dots mark failed "
            + "operations.</p>\n" + figures(charts)
    }

    private static func stages(_ report: RunReport) -> String {
        let bars = StageFigure.all(of: report.scenarios).map(\.figure)
        guard !bars.isEmpty else { return "" }
        return "<p>A write is one key, or one batch of records. The servers time each stage of a write. The time "
            + "in no timed stage is spent \(WriteStages.untimedPlaces).</p>\n" + figures(bars)
    }

    static func figures(_ figures: [RunFigure]) -> String {
        guard !figures.isEmpty else { return "" }
        let all = figures.map { Page.figure($0.drawing, $0.caption, title: $0.title) }
        return "<div class=\"figures\">\n" + all.joined() + "</div>\n"
    }

    /// One or two words for a run.
    static func word(_ report: RunReport) -> String {
        if report.dataCheckFailed { return "data lost or wrong" }
        if report.state != .complete { return report.state.rawValue }
        return report.valid ? "valid" : report.isOnlyDisturbed ? "disturbed" : "not valid"
    }

    private static func headline(_ report: RunReport) -> String {
        let cards = report.headline.map { subject, figures in
            var text = "<section><h2>\(subject)</h2>"
            guard let first = figures.first else { return text + "<p>not measured</p></section>\n" }
            for figure in figures {
                let (number, unit) = figure.valueText
                text += "<div><b>\(figure.randomText ?? number)</b> \(unit)</div>"
            }
            text += "<p>\(Page.escaped(first.note))</p>"
            let verdicts = figures.compactMap(\.verdict)
            if let worst = verdicts.first(where: { !$0.quotable })
                ?? verdicts.max(by: { $0.uncertainty ?? 0 < $1.uncertainty ?? 0 })
            {
                let advice = [worst.reason, worst.remedy].compactMap(\.self).joined(separator: "; ")
                text += "<p>" + mark(worst) + (worst.quotable ? "" : ": " + Page.escaped(advice)) + "</p>"
            }
            for figure in figures {
                let (number, unit) = figure.valueText
                let condition = figure.randomValue == nil ? "" : "in key order \(number) \(unit), "
                // A figure that must not be quoted earns no praise.
                let style = !figure.met ? "worse" : figure.verdict?.quotable == true ? "better" : "unclear"
                text += "<p>\(condition)<span class=\"whole\">target \(Page.escaped(figure.targetText)): "
                text += outcome(figure.met ? "met" : "missed", style, isBad: !figure.met) + "</span></p>"
            }
            if let floor = first.floorText {
                let limit = first.figure == .failover ? "Shortest possible time" : "Upper limit"
                text += "<p class=\"floor\">\(limit) on this machine:<br/>\(Page.escaped(floor))</p>"
            }
            return text + "</section>\n"
        }
        guard !cards.isEmpty else { return "" }
        return "<div class=\"headline\">\n" + cards.joined() + "</div>\n"
            + "<p class=\"aside\">\(HeadlineFigure.originOfTargets) \(FigureVerdict.explanation)</p>\n"
    }

    /// The verdict on a figure, with its reason on hover.
    private static func mark(_ verdict: FigureVerdict) -> String {
        let title = Page.escaped(([verdict.reason].compactMap(\.self) + verdict.warnings).joined(separator: "; "))
        let style = verdict.quotable ? "whole" : "worse bold"
        return "<span class=\"\(style)\" title=\"\(title)\">\(Page.escaped(verdict.text))</span>"
    }

    /// A bad outcome is bold, so that it stands out among the good ones.
    private static func outcome(_ word: String, _ style: String, isBad: Bool) -> String {
        "<span class=\"\(style)\(isBad ? " bold" : "")\">\(word)</span>"
    }

    static func verdict(_ report: RunReport) -> String {
        let verdict = RunVerdict(report)
        var text = "<div class=\"verdict\(report.valid ? "" : " bad")\"><strong>\(verdict.word)</strong> · "
        text += Page.escaped(verdict.reason)
        if let failure = report.failure { text += logs(failure) }
        let failed = report.checks.filter { !$0.passed }
        let notes = RunVerdict.notes(report)
        guard !failed.isEmpty || !notes.isEmpty else { return text + "</div>\n" }
        text += "<details><summary>What the checks found</summary>"
        for check in failed {
            let effect = check.voidsRun ? "makes the run invalid" : "a warning"
            text += "<p>\(Page.escaped("\(check.check): \(check.detail)")) (\(effect))</p>"
        }
        return text + notes.map { "<p>\(Page.escaped($0))</p>" }.joined() + "</details></div>\n"
    }

    private static func readBack(_ report: RunReport) -> String {
        guard let verification = report.verification else { return "" }
        let count = NumberText.grouped(verification.keysChecked &+ verification.recordsChecked)
        return "<p>\(count) acknowledged writes read back\(verification.afterRestart ? " after a restart" : ""): "
            + "\(verification.lost) lost, \(verification.corrupt) corrupt, "
            + "\(verification.recordsDuplicated) duplicated</p>\n"
    }

    /// The first line of `text` is the error message; the rest is the servers' logs.
    private static func logs(_ text: String) -> String {
        let name = text.contains("\n") ? "Logs" : "Error"
        return "<details><summary>\(name)</summary><pre>\(Page.escaped(text))</pre></details>"
    }

    static func machine(_ report: RunReport) -> String {
        let (machine, identity) = (report.environment, report.identity)
        let change = machine.dirty ? " with changes" : ""
        return "\(machine.cpu), \(machine.processorsText), Linux \(machine.kernel), \(machine.fileSystem) · "
            + "\(NumberText.counted(report.nodes, "node")), \(identity.topology) · disk \(identity.backend), "
            + "allocator \(identity.allocator),"
            + " \(identity.durability), peer transport \(identity.transport) · commit \(machine.shortCommit)\(change)"
    }

    private static func scenarios(_ report: RunReport) -> String {
        let columns = [
            Page.Column("scenario", isText: true), Page.Column("loop", isText: true, isExtra: true),
            Page.Column("clock", isText: true, isExtra: true), Page.Column("ops/s"),
            Page.Column("verdict", isText: true),
            Page.Column("MB/s", isExtra: true), Page.Column("p50"), Page.Column("p99"),
            Page.Column("p99.9", isExtra: true), Page.Column("max ms"), Page.Column("failed", isExtra: true),
        ]
        let rows = ScenarioTable.rows(report).map { result, isPart -> [String] in
            let latency = result.response ?? result.service
            let quantiles = [0.5, 0.99, 0.999, 1].map { NumberText.milliseconds(latency?.value(at: $0)) }
            let loop =
                result.offeredPerSecond.map { "open \(NumberText.rate($0))/s" }
                ?? (result.loop == .closed ? "closed, \(result.clientsText)" : "in process")
            let clock = result.clock ?? "–"
            let failed = result.counts.error &+ result.counts.unknown
            let tail = [NumberText.grouped(failed)] + OperationCost.cells(result.cost)
            let attributes = (isPart ? "class=\"part\" " : "") + "title=\"\(Page.escaped(result.caption))\""
            return [
                "<span \(attributes)>\(Page.escaped(result.scenario))</span>", loop, clock,
                NumberText.rate(result.operationsPerSecond), mark(report.verdict(on: result.scenario)),
                NumberText.fixed(result.payloadBytesPerSecond / 1e6, 1),
            ] + quantiles + tail
        }
        let table = Page.table(columns + OperationCost.columns.map { Page.Column($0, isExtra: true) }, rows)
        guard report.scenarios.contains(where: { $0.cost != nil }) else { return table }
        return table + "<p class=\"more\">The \(OperationCost.explanation).</p>\n"
    }

    /// The rates of a search or a sweep, in ascending order.
    private static func points(_ curve: RateCurve, isSearch: Bool) -> String {
        let columns = [
            Page.Column("offered/s"), Page.Column("done/s"), Page.Column("p50", isExtra: true), Page.Column("p99"),
            Page.Column("p99.9", isExtra: true), Page.Column("max ms", isExtra: true),
            Page.Column("failed", isExtra: true), Page.Column("objective", isText: true),
        ]
        let answer = curve.answer(isSearch: isSearch)
        let rows = curve.points.sorted { $0.offeredPerSecond < $1.offeredPerSecond }.map { point -> [String] in
            let mark = point != answer ? "" : curve.sustained == nil ? ": the knee" : ": the highest rate"
            let result =
                point.isSustained
                ? outcome("met", "better", isBad: false) + mark
                : outcome("missed", "worse", isBad: true) + ": " + Page.escaped(point.misses.joined(separator: "; "))
            let quantiles = [0.5, 0.99, 0.999, 1].map { NumberText.milliseconds(point.response.value(at: $0)) }
            return [point.offeredPerSecond, point.achievedPerSecond].map(NumberText.rate) + quantiles
                + [NumberText.grouped(point.counts.error &+ point.counts.unknown), result]
        }
        return "<p>Response times under the objective \(Page.escaped(curve.objective)).</p>\n"
            + Page.table(columns, rows)
    }

    private static func failover(_ report: RunReport) -> String {
        guard let failover = report.failover else { return "" }
        let gaps = failover.gaps
        var text = "<p>Time without an acknowledged write, \(failover.trials.count) × \(Page.escaped(failover.fault)): "
        text += "median \(NumberText.milliseconds(gaps.median)) ms, "
        text += "longest \(NumberText.milliseconds(gaps.maximum)) ms."
        if let wait = report.longestFailoverWaitSeconds {
            text += " The longest wait of one write was \(NumberText.milliseconds(wait)) ms."
        }
        return text + "</p>\n" + figures([RunFigures.gap(report), RunFigures.failover(report)].compactMap(\.self))
    }

    private static func chaos(_ report: RunReport) -> String {
        guard let kinds = report.chaos?.unavailability, !kinds.isEmpty else { return "" }
        let columns = [
            Page.Column("fault", isText: true), Page.Column("target", isText: true), Page.Column("times"),
            Page.Column("p50 s", isExtra: true), Page.Column("max s"), Page.Column("bound s"),
        ]
        let rows = kinds.map { kind in
            [
                Page.escaped(kind.fault), Page.escaped(kind.target), "\(kind.times)",
                NumberText.fixed(kind.p50Seconds, 2),
                "<span class=\"\(kind.exceeded > 0 ? "worse" : "")\">\(NumberText.fixed(kind.maxSeconds, 2))</span>",
                NumberText.fixed(kind.boundSeconds, 2),
            ]
        }
        return Page.table(columns, rows)
    }

    private static func checks(_ report: RunReport) -> String {
        let columns = [
            Page.Column("check", isText: true), Page.Column("", isText: true), Page.Column("", isText: true),
        ]
        return Page.table(
            columns,
            report.checks.map { check in
                let style = check.passed ? "better" : check.isFailure ? "worse" : "warning"
                return [
                    Page.escaped(check.check.replacing("_", with: " ")),
                    outcome(check.passed ? "passed" : "failed", style, isBad: !check.passed),
                    Page.escaped(check.detail),
                ]
            })
    }

    private static func environment(_ report: RunReport) -> String {
        let machine = report.environment
        var facts: [(String, String)] = [
            ("run", report.run), ("started", "\(report.started), for \(NumberText.fixed(report.seconds, 0)) s"),
            ("machine", "\(machine.host): \(machine.cpu), \(machine.processorsText), \(machine.memoryText)"),
            ("hypervisor", machine.hypervisor), ("kernel", machine.kernel),
            ("file system", "\(machine.fileSystem), \(machine.mountOptions)"),
            ("built by", "Swift \(machine.swift), \(machine.build)"),
            ("commit", machine.commit + (machine.dirty ? " with changes" : "") + " on \(machine.branch)"),
        ]
        if let servers = report.servers { facts.append(("servers", servers.text)) }
        if let system = report.foreignSystem { facts.append(("servers", system)) }
        if let floor = report.floor {
            let times = [floor.minimumSeconds, floor.p50Seconds, floor.p99Seconds].map(NumberText.milliseconds)
            facts.append(("4 KiB write and sync", "min \(times[0]), p50 \(times[1]), p99 \(times[2]) ms"))
            if let rate = floor.bytesPerSecond {
                facts.append(("large writes and sync", NumberText.threeDigits(rate / 1e6) + " MB/s"))
            }
        }
        for (name, text) in report.machineFloors?.facts ?? [] { facts.append((name, text)) }
        facts += report.identity.labels.map { ($0.name, $0.value) }.filter { $0.0 != "host" }
        var command = report.command
        let hasSeed = command.contains { $0 == "--seed" || $0.starts(with: "--seed=") }
        if !hasSeed { command += ["--seed", "\(report.seed)"] }
        let inherited = report.inheritedSettings
        if !inherited.isEmpty { command = ["env"] + inherited + command }
        facts.append(("to repeat", command.map(\.shellWord).joined(separator: " ")))
        let rows = facts.map { "<dt>\(Page.escaped($0.0))</dt><dd>\(Page.escaped($0.1))</dd>\n" }
        return "<dl>\n" + rows.joined() + "</dl>\n"
    }
}

extension String {
    /// `2026-11-21 10:15` of an ISO 8601 time.
    var day: String { String(prefix(16)).replacing("T", with: " ") }
}
