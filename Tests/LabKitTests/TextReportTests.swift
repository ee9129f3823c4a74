// run.csv, report.md and junit.xml: their shape, and texts that would break it.
import LabKit
import SuiteTraits
import Testing

@Suite(.shared) struct TextReportTests {
    @Test func csvHasAFieldForEachColumn() {
        var report = ReportFixture.report()
        report.scenarios[1].title = "a, \"b\""
        let lines = CSVReport.render(report).split(separator: "\n")
        let fields = lines.map { $0.split(separator: ",", omittingEmptySubsequences: false) }
        #expect(lines.count == 3 && fields[0].count == fields[1].count)
        let row = Dictionary(uniqueKeysWithValues: zip(fields[0], fields[1]))
        #expect(row["operations_per_second"] == "12140.0")
        #expect(row["clock"] == "service")
        #expect(row["syncs_per_operation"] == "")
        #expect(lines[2].hasSuffix(",\"a, \"\"b\"\"\""))
    }

    @Test func markdownKeepsItsTables() {
        var report = ReportFixture.report()
        report.checks.append(Check("odd", passed: false, detail: "a|b\n<c>"))
        let text = MarkdownReport.render(report)
        #expect(text.contains("**INVALID**: 2 of 3 checks passed"))
        #expect(text.contains("| kv_write | closed c=64 | 12 140 |"))
        #expect(text.contains("\nfailover kill ×2"))
        #expect(text.contains("| odd | FAILED | a\\|b\\\\n\\<c> |\n"))
    }

    @Test func junitFailsOnThresholdsAndNotOnWarnings() {
        var report = ReportFixture.report()
        report.checks.append(Check("steady_rate", passed: false, detail: "slower", voidsRun: false))
        #expect(JUnitReport.render(report).contains("tests=\"4\" failures=\"0\""))
        report.checks.append(Check(Check.threshold, passed: false, detail: "p99<5ms\u{1B}", voidsRun: false))
        report.state = .aborted
        let text = JUnitReport.render(report)
        #expect(text.contains("tests=\"5\" failures=\"2\""))
        #expect(text.contains("name=\"threshold\"><failure message=\"p99&lt;5ms\">"))
        #expect(text.contains("<system-out>warning: slower</system-out>"))
    }
}
