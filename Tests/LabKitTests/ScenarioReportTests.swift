// The report of several loads at once: its sentence, its chart and its gaps, whatever the loads are called.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct ScenarioReportTests {
    @Test func theSentenceSaysWhatOneLoadDidToTheOther() throws {
        let sentence = try #require(RunAnswer(ScenarioFixture.report()).sentence)
        #expect(sentence.contains(/“keys” did 2 000 operations a second at a p99 of 20.. ms/), "\(sentence)")
        #expect(
            sentence.contains(/p99 was 2.0. ms before “bulk” began, and 20.. ms \(with 1 fault\) while/), "\(sentence)")
        #expect(sentence.contains("“bulk” did 100 000 operations") && !sentence.contains("before “keys”"))
        #expect(sentence.hasSuffix("of “keys” was 310 ms, at the fault “kill of node2”."), "\(sentence)")
    }

    /// Twenty intervals of 40 answers precede the bulk load, and thirty go with it.
    @Test func aP99NeedsAThousandAnswers() throws {
        let sentence = try #require(RunAnswer(ScenarioFixture.report(answers: 40)).sentence)
        #expect(sentence.contains("was unknown (too few answers) before “bulk” began, and 20."), "\(sentence)")
        let few = try #require(RunAnswer(ScenarioFixture.report(answers: 10)).sentence)
        #expect(few.contains("“keys” did 2 000 operations a second (too few for a p99)"), "\(few)")
    }

    @Test func theWarmUpIsNotTheTimeBefore() throws {
        var report = ScenarioFixture.report()
        report.series?.scenarios[0] = ScenarioFixture.series("keys", 0..<60, step: 30, answers: 2000) {
            $0 < 5 ? 900 : 2
        }
        report.scenarios[0].windowSeconds = 55 * 30
        #expect(try #require(RunAnswer(report).sentence).contains("p99 was 2.0"))
    }

    @Test(arguments: [(2000, 60), (400, 20), (130, 7), (16, 0)] as [(UInt64, Int)])
    func aStepOfAPercentileIsAsLongAsItNeeds(answers: UInt64, steps: Int) {
        let series = ScenarioFixture.series("keys", 0..<60, step: 1, answers: answers) { _ in 2 }
        let points = Stretch.steps(of: 0.99, in: series.points.map { Stretch($0, origin: 2) }).compactMap(\.self)
        #expect(points.count == 2 * steps && (steps == 0 || points.last?.x == 60))
    }

    @Test(arguments: [(60, "seconds"), (1800, "minutes"), (5 * 86_400, "days")] as [(Double, String)])
    func oneChartHasAllLoads(seconds: Double, unit: String) throws {
        let report = ScenarioFixture.report(seconds: seconds)
        let chart = Chart(loadsOf: RunTimeline(report))
        #expect(chart.title == unit && chart.span == 0...seconds && chart.bands.map(\.name) == ["kill of node2"])
        let (tail, gaps) = (chart.panels[0], chart.panels[2])
        #expect(tail.lines.map(\.name) == ["keys", "bulk"] && tail.lines[1].points.first??.x == seconds / 3)
        #expect(tail.limits.map(\.name) == ["keys: p99<25ms"] && tail.limits.map(\.value) == [0.025])
        #expect(gaps.dots.map(\.at.y) == [0.04, 0.31, 0.25])
        #expect(RunFigures(report).answer?.name == "loads")
    }

    @Test func eachFormListsTheGapsWithTheirFaults() {
        let report = ScenarioFixture.report()
        let text = ConsoleReport.render(report, files: [])
        #expect(text.contains("Gaps in the answers: 3, of which 1 without a fault."), "\(text)")
        #expect(text.contains(/0:02:30.0 +2026-11-21T10:17:32.000Z +keys +40.0 ms +none/), "\(text)")
        #expect(MarkdownReport.render(report).contains("| bulk | 250 ms | kill of node2 |"))
        #expect(RunPage.render(report).contains("<td>310 ms</td><td class=\"text\">kill of node2</td>"))
    }

    @Test func theTerminalListsOnlyTheLongestGaps() {
        var report = ScenarioFixture.report()
        report.series?.scenarios[0].gaps = (1...1000).map {
            AnswerGap(fromSeconds: Double($0), seconds: Double($0) / 1000)
        }
        let text = ConsoleReport.render(report, files: [])
        #expect(text.contains("at least 1001, ") && text.contains(" 996 ms") && !text.contains(" 995 ms"), "\(text)")
    }

    @Test(arguments: [("keys", "keys_update"), ("load", "fill"), ("skiplist_put", "failover")])
    func aNameMeansNothing(first: String, second: String) {
        let report = ScenarioFixture.report(keys: first, bulk: second)
        let rows = ScenarioTable.rows(report).map { ($0.isPart ? "- " : "") + $0.result.scenario }
        #expect(rows == [first, "- \(first)_read", second])
        #expect(RunTimeline(report).gaps.map(\.load) == [first, second, first] && report.headline.isEmpty)
    }

    @Test func aNameIsNeverMarkup() throws {
        let report = ScenarioFixture.report(keys: "<b>a|b&c\u{1b}[2J", bulk: "# \"x\"\n*y*")
        for text in [RunPage.render(report), try #require(RunFigures(report).slide)] {
            #expect(text.contains("&lt;b&gt;a|b&amp;c") && !text.contains("<b>a"))
        }
        #expect(try #require(RunFigures(report).slide).unicodeScalars.allSatisfy { $0 >= " " || $0 == "\n" })
        let markdown = MarkdownReport.render(report)
        #expect(markdown.contains("| \\<b>a\\|b\\&c") && !markdown.contains("\n# ") && !markdown.contains("\n*y"))
        #expect(!ConsoleReport.render(report, files: []).unicodeScalars.contains("\u{1b}"))
    }

    @Test func theHistogramLogIsInOrderOfTime() throws {
        let lines = try #require(HistogramLog.render(ScenarioFixture.report())).split(separator: "\n")
        let starts = lines.filter { $0.hasPrefix("Tag=") }.compactMap { Double($0.split(separator: ",")[1]) }
        #expect(starts.count == 91 && starts == starts.sorted())
    }
}
