// report.md: a run for a pull request or the summary of a CI job. It says what the closing text says, verdict first,
// and lists all checks.

/// Rendering of report.md.
public enum MarkdownReport {
    /// Returns the run as GitHub's Markdown.
    public static func render(_ report: RunReport) -> String {
        var text = "# \(escaped(report.run))\n\n**\(ConsoleReport.word(for: report))**: "
        text += "\(report.checks.count(where: \.passed)) of \(report.checks.count) checks passed\n\n"
        if !report.headline.isEmpty { text += block(ConsoleReport.summary(report)) }
        if let failure = report.failure { text += block(failure) }
        text += list(ConsoleReport.surroundings(report))
        if !report.scenarios.isEmpty {
            text += "## Results\n\n"
            let results = ScenarioTable.rows(report).map(\.result)
            text += table(ScenarioTable.columns, results.map(ScenarioTable.cells), ScenarioTable.numbers)
            let titles = results.map { "\($0.scenario): \($0.caption)\n" }.joined()
            text += "\n" + list(titles + ConsoleReport.caveats(report))
        }
        let details = ConsoleReport.details(report)
        if !details.isEmpty { text += "## Details\n\n" + block(details) }
        let checks = report.checks.map { check in
            [check.check, check.passed ? "passed" : check.isFailure ? "FAILED" : "warning", check.detail]
        }
        return text + "## Checks\n\n" + table(["check", "result", "detail"], checks, [])
    }

    private static func table(_ columns: [String], _ rows: [[String]], _ rightAligned: Set<Int>) -> String {
        func line(_ cells: [String]) -> String { "| \(cells.map(escaped).joined(separator: " | ")) |\n" }
        let rule = columns.indices.map { rightAligned.contains($0) ? "--:|" : "---|" }.joined()
        return line(columns) + "|\(rule)\n" + rows.map(line).joined()
    }

    private static func list(_ lines: String) -> String {
        lines.split(separator: "\n").map { "- \(escaped(String($0)))\n" }.joined() + "\n"
    }

    /// Indented, so that no text can end the block.
    private static func block(_ lines: String) -> String {
        lines.split(whereSeparator: \.isNewline).map { "    \($0)\n" }.joined() + "\n"
    }

    /// Keeps text from being read as markup, on one line.
    package static func escaped(_ text: String) -> String {
        var result = ""
        for character in text {
            if "\\|<*`[".contains(character) { result.append("\\") }
            result.append(character.isNewline ? " " : character)
        }
        return result
    }
}
