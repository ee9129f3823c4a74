// report.html: a run for people. The first screen has the answer as a sentence and a chart, and the verdict. All else
// is in sections that fold away. A figure is drawn from run.json alone.
import Base

/// Rendering of report.html.
public enum RunPage {
    /// The most gaps or trials that are listed.
    private static let rowsMax: Int = 1000

    /// Returns the run as a self-contained HTML page.
    public static func render(_ report: RunReport) -> String {
        let (answer, figures) = (RunAnswer(report), RunFigures(report))
        let (title, lead) = ("\(answer.title) · \(report.started.day)", figures.answer)
        var body =
            "<h1>\(Page.escaped(title))</h1>\n" + Page.paragraphs([answer.sentence].compactMap(\.self), style: "answer")
        let chart = lead.map { Page.figure($0.drawing, "\($0.title). \($0.caption)") } ?? ""
        body += (report.isSuite ? cards(report) : "") + chart + verdict(report)
        body += Page.paragraphs(answer.descriptions) + sections(report, figures, without: lead)
        return Page.html(title: "\(title): \(word(report))", body: "<main class=\"run\">\n\(body)</main>\n")
    }

    /// The section with the numbers of the answer is open. For a suite, the headline figures have them.
    private static func sections(_ report: RunReport, _ figures: RunFigures, without lead: RunFigure?) -> String {
        let parts = RunSections(report: report, rowsMax: rowsMax)
        func drawn(_ shown: [RunFigure?]) -> String {
            shown.compactMap(\.self).filter { $0.drawing != lead?.drawing }.map(\.html).joined()
        }
        func folded(_ section: RunSection?, _ shown: [RunFigure?] = [], isOpen: Bool = false) -> String {
            section.map { Page.folded($0.title, drawn(shown) + $0.html, isOpen: isOpen && !report.isSuite) } ?? ""
        }
        var text = folded(parts.headline) + folded(parts.failover, [figures.gap, figures.trials], isOpen: true)
        text += folded(parts.chaos, isOpen: true) + folded(parts.curve, isOpen: true)
        text += parts.courses.map { folded($0, isOpen: true) }.joined()
        text += folded(parts.results, isOpen: report.failover == nil && report.curve == nil) + folded(parts.gaps)
        text += Page.folded("Latencies", drawn([figures.latencies]))
        text += Page.folded("Over time", drawn([figures.loads] + figures.courses + figures.scenarios()))
        text += folded(parts.limits(of: report.scenarios)) + folded(parts.stages(of: report.scenarios))
        text += Page.folded("Where the processor time goes", report.profile.map(FlameGraph.section) ?? "")
        text += Page.folded("Resources", drawn([figures.processes])) + folded(parts.verification) + folded(parts.checks)
        return text + Page.folded("Environment", parts.surroundings.html + environment(report))
    }

    /// One or two words for a run.
    static func word(_ report: RunReport) -> String {
        if report.dataCheckFailed { return "data lost or wrong" }
        if report.state != .complete { return report.state.rawValue }
        return report.valid ? "valid" : report.isOnlyDisturbed ? "disturbed" : "not valid"
    }

    /// A card for each subject of a suite's headline figures.
    private static func cards(_ report: RunReport) -> String {
        let cards = report.headline.map { subject, figures in
            let lines = figures.map { $0.lines[0] }
            let doubt = figures.compactMap(\.verdict).first { !$0.quotable }
            var text = lines.map { "<div><b>\($0.number)</b> \($0.unit)</div>" }.joined()
            text += Page.paragraphs([lines.first?.note ?? "not measured"])
            text += Page.paragraphs(
                [doubt?.text ?? lines.first?.verdict ?? ""], style: doubt == nil ? nil : "worse bold")
            return "<section><h2>\(subject)</h2>\(text)</section>\n"
        }
        return "<div class=\"headline\">\n" + cards.joined() + "</div>\n"
    }

    static func verdict(_ report: RunReport) -> String {
        let verdict = RunVerdict(report)
        var text = "<div class=\"verdict\(report.valid ? "" : " bad")\"><strong>\(verdict.word)</strong> · "
        text += Page.escaped(verdict.reason)
        if let failure = report.failure {
            text += "<details><summary>Error and logs</summary><pre>\(Page.escaped(failure))</pre></details>"
        }
        let findings = Page.paragraphs(RunVerdict.findings(report))
        if !findings.isEmpty { text += "<details><summary>What the checks found</summary>\(findings)</details>" }
        return text + "</div>\n"
    }

    private static func environment(_ report: RunReport) -> String {
        let machine = report.environment
        var facts: [(String, String)] = [
            ("run", report.run), ("started", "\(report.started), for \(NumberText.fixed(report.seconds, 0)) s"),
            ("hypervisor", machine.hypervisor), ("mount options", machine.mountOptions),
            ("commit", machine.commit + (machine.dirty ? " with changes" : "") + " on \(machine.branch)"),
        ]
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
