// A report leads with its headline figures and a verdict that gives its reason.
import Foundation
import SuiteTraits
import Testing

@testable import LabKit

@Suite(.shared) struct HeadlineTests {
    @Test func eachFigureStandsBesideItsTargetAndFloor() throws {
        let figures = HeadlineFigure.all(of: ReportFixture.report())
        #expect(figures.map(\.figure) == [.writes, .failover])
        #expect(figures.map(\.value) == [12_140, 0.391] && figures.allSatisfy(\.met))
        #expect(figures.map(\.floor) == [0.000115, 0.00023], "one sync and two; no round trip was measured")
        let text = ConsoleReport.summary(ReportFixture.report())
        #expect(text.contains(/Writes +12 140 +writes.s, p99 9.90 ms, 64 clients +≥ 2 960 +met +0.115 ms: 1 sync/))
        #expect(text.contains(/Ingest +– +not measured/), "\(text)")
        #expect(text.hasSuffix("\nValid: none of 6 204 331 writes read back was lost; all 2 checks passed\n"))
        let json = try JSONReport.encode(ReportFixture.report())
        let fields = try #require(try JSONSerialization.jsonObject(with: Data(json.utf8)) as? [String: Any])
        let stored = try #require(fields["headline"] as? [[String: Any]])
        #expect(stored.map { $0["figure"] as? String } == ["writes", "failover"] && stored[0]["p99_seconds"] != nil)
    }

    @Test func aMissedTargetIsShownAndVoidsNothing() {
        var report = ReportFixture.report()
        report.scenarios[0].operationsPerSecond = 2000
        report.failover?.trials[0].censored = true
        #expect(HeadlineFigure.all(of: report).map(\.met) == [false, false] && report.valid)
    }

    @Test func targetsApplyOnlyToWhatTheyWereSetFor() {
        var report = ReportFixture.report()
        report.suite = "run"
        report.failover?.fault = "pause"
        #expect(report.headline.isEmpty)
    }

    @Test func theVerdictGivesTheGravestReason() {
        var report = ReportFixture.report()
        report.checks.append(Check("steady_rate", passed: false, detail: "slower", voidsRun: false))
        #expect(RunVerdict(report).sentence.hasSuffix("; 1 warning (steady_rate)"))
        report.checks.append(Check("no_steal", passed: false, detail: "12 % stolen"))
        #expect(RunVerdict(report).sentence.hasPrefix("Not valid: 12 % stolen (check no_steal)"))
        report.state = .failed
        report.failure = "node1 exited\nits log"
        #expect(RunVerdict(report).sentence == "Failed: node1 exited")
        report.checks.append(Check("present", passed: false, detail: "1 lost", isAboutData: true))
        #expect(RunVerdict(report).sentence == "Data lost or wrong: 1 lost (check present)")
    }

    @Test func thePageLeadsWithTheFiguresAndQuotesItsCommand() throws {
        var report = ReportFixture.report()
        report.command = ["LoadGen", "--name", "=cmd()"]
        report.scenarios[0].clients = 1
        let page = RunPage.render(report)
        let places = try ["<b>12 140</b>", "<strong>Valid", "<table>"].map {
            try #require(page.range(of: $0)).lowerBound
        }
        #expect(places == places.sorted())
        #expect(page.contains("--name '=cmd()' --seed 71") && page.contains("closed, 1 client<"))
    }

    /// A write each millisecond, except for 12 ms after the fault.
    @Test func aShortGapIsDrawnInMilliseconds() throws {
        let fault: UInt64 = 1_000_000_000
        let all = AcknowledgementTimeline(
            (0..<2000).filter { !(1001..<1012).contains($0) }.map { UInt64($0) * 1_000_000 })
        let gap = all.gap(afterFaultAt: fault, observedUntil: 1_999_000_000)
        let timeline = all.around(gap, faultAt: fault, observed: 0...1_999_000_000)
        #expect(timeline.stepSeconds == 0.001 && timeline.fromSeconds == -0.02 && timeline.gapFromSeconds == 0)
        #expect(timeline.acknowledged.count == 52 && timeline.acknowledged.count { $0 == 0 } == 11)
        var report = ReportFixture.report()
        #expect(RunFigures.gap(report) == nil)
        report.failover?.trials[1].timeline = timeline
        #expect(try #require(RunFigures.gap(report)).drawing.content.contains("milliseconds since the kill"))
        #expect(try JSONReport.decode(JSONReport.encode(report)) == report)
    }

    @Test(arguments: [1, 2.5, 3.5, 9, 19, 600.0]) func everyScenarioHasTwentyPoints(seconds: Double) {
        let step = ScenarioSeries.step(forSeconds: seconds)
        var series = ScenarioSeries(scenario: "kv_write", stepSeconds: step)
        for index in 0..<Int(seconds / step) {
            series.append(
                ScenarioPoint(
                    fromSeconds: Double(index) * step, seconds: step, counts: OperationCounts(ok: 1),
                    latencies: LatencyHistogram(.coarse)))
        }
        #expect(series.points.count >= 20 && step <= 1)
    }
}
