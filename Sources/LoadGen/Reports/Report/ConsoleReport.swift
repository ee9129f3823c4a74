// The text that is printed when a run ends: the answer, the headline figures and the verdict; then where it was
// measured, and the details. Plain text within the terminal's width, so that it can be pasted into a note.

/// The closing text of a run.
public enum ConsoleReport {
    /// If there are more gaps or trials, only the longest are listed; report.html has more.
    private static let rowsMax: Int = 5

    /// Returns the whole closing text. It ends with the first of `files`, which is the report.
    public static func render(_ report: RunReport, files: [String]) -> String {
        let sections = RunSections(report: report, rowsMax: rowsMax)
        let passed = "\(report.checks.count(where: \.passed))/\(report.checks.count) checks"
        var verdict = [RunVerdict(report, isListed: true).message] + RunVerdict.findings(report).map { "  " + $0 }
        verdict += report.failureLines.filter { !verdict[0].contains($0) }.map { "  " + $0 }
        let run = ["run \(report.run)  \(word(for: report)) (\(passed)), \(NumberText.fixed(report.seconds, 0)) s"]
        var parts = [
            Terminal.wrapped(RunAnswer(report).lines), sections.headline?.text ?? "", Terminal.wrapped(verdict),
        ]
        parts += [Terminal.wrapped(run) + sections.surroundings.text] + sections.all.map(\.text)
        return joined(parts + files.prefix(1).map { "The report, with charts:\n  \($0)\n" })
    }

    /// The summary of a suite: its headline figures, the stages and the limits of its main writes, and the verdict.
    package static func brief(_ report: RunReport) -> String {
        let main = report.scenarios.filter { ["ingest", "kv_write"].contains($0.scenario) }
        let sections = RunSections(report: report, rowsMax: rowsMax)
        let details = [sections.headline, sections.stages(of: main), sections.limits(of: main)].compactMap { $0?.text }
        return joined(details + [Terminal.wrapped([RunVerdict(report).message])])
    }

    private static func joined(_ parts: [String]) -> String { parts.filter { !$0.isEmpty }.map { "\n" + $0 }.joined() }

    /// The verdict on a run, in one or a few words.
    public static func word(for report: RunReport) -> String {
        RunPage.word(report).replacing("not valid", with: "invalid").uppercased()
    }

    /// The summary of each kind of fault.
    public static func table(_ results: [FailoverResult]) -> String { Terminal.wrapped(results.flatMap(\.summary)) }
}
