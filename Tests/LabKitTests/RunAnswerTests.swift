// Every form of a run's report begins with its workload and its answer, and folds the rest away.
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct RunAnswerTests {
    private var run: RunReport {
        var report = ReportFixture.report()
        (report.suite, report.name, report.failover, report.scenarios) = ("run", nil, nil, [report.scenarios[0]])
        return report
    }

    @Test func everyFormBeginsWithTheAnswerAndTheWorkload() {
        let sentence = "The rate was 12 100 operations a second with 64 clients, and 99 % of the answers came within"
        let (page, markdown) = (RunPage.render(run), MarkdownReport.render(run))
        #expect(page.contains("<h1>kv_write · ") && markdown.hasPrefix("# kv_write · "))
        for text in [page, markdown, ConsoleReport.render(run, files: [])] {
            let start = text.split(separator: #/<details|\nrun /#)[0]
            #expect(start.contains(sentence) && start.contains("Workload kv_write: "), "\(start)")
        }
    }

    @Test func failuresAndInvalidFiguresAreSaid() throws {
        var report = run
        report.scenarios[0].counts = OperationCounts(ok: 5, error: 7)
        report.state = .aborted
        let sentence = try #require(RunAnswer(report).sentence)
        #expect(sentence.hasPrefix("These figures are not valid."))
        #expect(sentence.hasSuffix("7 failed or had an unknown outcome."))
    }

    @Test func aSweepDoesNotTakeItsLastRateForTheLimit() throws {
        var (report, curve) = (run, RateCurve(workload: "kv_write", objective: "p99<10ms"))
        let response = try #require(report.scenarios[0].service)
        curve.points = [300.0, 700].map { rate in
            RatePoint(
                offeredPerSecond: rate, achievedPerSecond: rate, windowSeconds: 3, response: response,
                counts: OperationCounts(ok: 3000), backlogPerSecond: 0, latenessP99Seconds: 0)
        }
        (report.suite, report.curve) = ("sweep", curve)
        #expect(RunAnswer(report).title == "sweep of kv_write")
        #expect(
            RunAnswer(report).sentence?.hasSuffix("700 operations a second, the highest rate that was tried.") == true)
        report.curve?.points[1].misses = ["p99<10ms: found 12 ms"]
        #expect(RunAnswer(report).sentence?.hasPrefix("Offer up to 300 operations a second") == true)
        report.suite = "search"
        #expect(RunAnswer(report).sentence == "No rate was found that meets p99<10ms.")
    }

    @Test func aSuiteFoldsAllButItsHeadlineAway() {
        let page = RunPage.render(ReportFixture.report())
        #expect(page.contains("<details class=\"section\">") && !page.contains(" open>"))
        #expect(RunPage.render(run).ranges(of: " open>").count == 1)
    }
}
