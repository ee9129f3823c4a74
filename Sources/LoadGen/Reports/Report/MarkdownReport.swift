// report.md: a run for a pull request or the summary of a CI job. It says what the closing text says, answer first,
// and folds the details away.
import Base

/// Rendering of report.md.
public enum MarkdownReport {
    /// The most gaps or trials that are listed. A comment on a pull request has a limited size.
    private static let rowsMax: Int = 100

    /// Returns the run as GitHub's Markdown.
    public static func render(_ report: RunReport) -> String {
        let (answer, sections) = (RunAnswer(report), RunSections(report: report, rowsMax: rowsMax))
        var text = "# \(escaped(answer.title)) · \(escaped(report.run))\n\n" + paragraphs(answer.lines)
        text += "**\(ConsoleReport.word(for: report))**: "
        text += "\(report.checks.count(where: \.passed)) of \(report.checks.count) checks passed\n\n"
        text += (sections.headline?.markdown ?? "") + paragraphs(report.failureLines)
        return text
            + (sections.all + [sections.checks, sections.surroundings]).map { folded($0.title, $0.markdown) }.joined()
    }

    /// A part that opens with a click. `title` is not escaped, so it must not be a user's text.
    package static func folded(_ title: String, _ markdown: String) -> String {
        "<details><summary>\(title)</summary>\n\n\(markdown)\n</details>\n\n"
    }

    /// A paragraph for each text. One that begins with a name such as `# 1` does not become a heading or a list.
    static func paragraphs(_ texts: [String]) -> String {
        texts.map { text in
            escaped(String(text.printable.drop { $0 == " " })).replacing(/^(\d*)([#>+.)-])/) { "\($0.1)\\\($0.2)" }
                + "\n\n"
        }.joined()
    }

    /// Keeps text from being read as markup, on one line.
    package static func escaped(_ text: String) -> String {
        var result = ""
        for character in text {
            if "\\|<*`[&~".contains(character) { result.append("\\") }
            result.append(character.isNewline ? " " : character)
        }
        return result
    }
}
