// report.md: a run for a pull request or the summary of a CI job. It says what the closing text says, answer first,
// and folds the tables away.

/// Rendering of report.md.
public enum MarkdownReport {
    /// Returns the run as GitHub's Markdown.
    public static func render(_ report: RunReport) -> String {
        let answer = RunAnswer(report)
        var text = "# \(escaped(answer.title)) · \(escaped(report.run))\n\n"
        text += answer.lines.map { escaped($0) + "\n\n" }.joined() + "**\(ConsoleReport.word(for: report))**: "
        text += "\(report.checks.count(where: \.passed)) of \(report.checks.count) checks passed\n\n"
        if !report.headline.isEmpty { text += block(ConsoleReport.summary(report)) }
        if let failure = report.failure { text += block(failure) }
        text += list(ConsoleReport.surroundings(report))
        if !report.scenarios.isEmpty {
            let results = ScenarioTable.rows(report).map(\.result)
            let rows = table(
                ScenarioTable.columns, results.map { ScenarioTable.cells($0, in: report) }, ScenarioTable.numbers)
            let titles = results.map { "\($0.scenario): \($0.caption)\n" }.joined()
            text += folded("Results", rows + "\n" + list(titles + ConsoleReport.caveats(report)))
        }
        let details = ConsoleReport.details(report)
        if !details.isEmpty { text += folded("Details", block(details)) }
        let checks = report.checks.map { check in
            [check.check, check.passed ? "passed" : check.isFailure ? "FAILED" : "warning", check.detail]
        }
        return text + folded("Checks", table(["check", "result", "detail"], checks, []))
    }

    /// A part that opens with a click. `title` is not escaped, so it must not be a user's text.
    package static func folded(_ title: String, _ markdown: String) -> String {
        "<details><summary>\(title)</summary>\n\n\(markdown)\n</details>\n\n"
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
