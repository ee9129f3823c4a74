// A report leads with its headline figures and a verdict that gives its reason.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct HeadlineTests {
    @Test func eachFigureStandsBesideItsTargetAndFloor() throws {
        let figures = HeadlineFigure.all(of: ReportFixture.report())
        #expect(figures.map(\.figure) == [.writes, .failover])
        #expect(figures.map(\.value) == [12_140, 0.391] && figures.allSatisfy(\.met))
        #expect(figures.map(\.floor) == [0.000115, 0.00023], "one sync and two; no round trip was measured")
        let text = ConsoleReport.brief(ReportFixture.report())
        #expect(text.contains(/Writes +12 100 +writes.s, p99 9.90 ms, 64 clients +≥ 2 960: met/), "\(text)")
        #expect(text.contains("Writes: 557 000/s (each client"))
        #expect(text.contains("(each client waits for 1 sync: 0.115 ms)") && text.contains("0.230 ms (2 syncs)"))
        #expect(text.contains(/Ingest +– +not measured/), "\(text)")
        #expect(text.hasSuffix("\nValid: 6 204 331 writes were read back, and none was lost; all 2 checks passed\n"))
        let json = try JSONReport.encode(ReportFixture.report())
        let fields = try #require(try JSONSerialization.jsonObject(with: Data(json.utf8)) as? [String: Any])
        let stored = try #require(fields["headline"] as? [[String: Any]])
        #expect(stored.map { $0["figure"] as? String } == ["writes", "failover"] && stored[0]["p99_seconds"] != nil)
    }

    private func row(_ name: String, _ rate: Double) -> ScenarioResult {
        ScenarioResult(
            scenario: name, operation: "put", title: name, loop: .inProcess, clients: 1, windowSeconds: 1,
            counts: OperationCounts(ok: UInt64(rate)), operationsPerSecond: rate, payloadBytesPerSecond: rate * 100)
    }

    @Test func theSkipListLeadsWithRandomKeysOnTheServersMemtable() throws {
        var report = ReportFixture.report()
        report.scenarios += [row("skiplist_put", 9e6), row("skiplist_get", 103e6)]
        #expect(RunPage.render(report).contains("<b>103 M</b> gets/s</div><p>one thread, in key order"), "an old run")
        report.scenarios += [
            row("skiplist_hash_put_random", 812_345), row("skiplist_hash_get_random", 5_512_345),
            row("skiplist_hash_put", 1_654_321), row("skiplist_hash_get", 7e6),
        ]
        let page = RunPage.render(report)
        #expect(page.contains("<b>812 000</b> puts/s</div><div><b>5.51 M</b> gets/s</div><p>one thread, random keys"))
        #expect(page.contains(/1.65 M<.{0,30}puts.s, in key order<.{0,30}≥ 1.70 M: missed/))
        #expect(page.contains("Sentinel") && !page.contains("103 M") && !page.contains("103 000 000"))
        let text = ConsoleReport.brief(report)
        #expect(text.contains(/Skip list +812 000 +puts.s, one thread, random keys/), "\(text)")
        #expect(text.contains(/7.00 M +gets.s, in key order +≥ 3.90 M: met/), "\(text)")
        #expect(try JSONReport.encode(report).contains("random_value"))
    }

    @Test func ingestHasThePacedTailAndWritesHaveTheirStall() {
        var report = ReportFixture.report()
        var (closed, paced) = (report.scenarios[0], report.scenarios[1])
        (closed.scenario, paced.scenario, paced.offeredPerSecond) = ("ingest", "ingest_100k", 100_000)
        report.scenarios.append(closed)
        #expect(ConsoleReport.brief(report).contains("records/s, p99 9.90 ms per batch"), "an old run")
        report.scenarios.append(paced)
        report.scenarios[0].stallSeconds = 1.2345
        let text = MarkdownReport.render(report)
        #expect(text.contains("records/s, p99 9.90 ms at 100 000/s"), "\(text)")
        #expect(text.contains("writes/s, p99 9.90 ms, longest stall 1 230 ms, 64 clients"), "\(text)")
    }

    @Test func figuresHaveThreeDigits() {
        let values = [0, 0.011549, 0.99996, 4.917, 99.96, 999.6, 23_445, 999_499, 999_500, 103_456_789, .nan, -1]
        let texts = ["0", "0.0115", "1.00", "4.92", "100", "1 000", "23 400", "999 000", "1.00 M", "103 M", "–", "–"]
        #expect(values.map(NumberText.threeDigits) == texts)
        #expect([1, 2].map { NumberText.counted($0, "batch") } == ["1 batch", "2 batches"])
    }

    @Test func tablesPutPartsBeneathTheirWorkloadAndTheSkipListLast() {
        var report = ReportFixture.report()
        let lists = ["skiplist_put", "skiplist_hash_put_random", "skiplist_free"]
        report.scenarios = lists.map { row($0, 1) }
        #expect(ScenarioTable.rows(report).map(\.result.scenario) == lists, "alone, all are shown")
        report.scenarios += ["kv_a", "kv_read", "kv_a_read", "kv_a_update"].map { row($0, 1) }
        let rows = ScenarioTable.rows(report).map { ($0.isPart ? "- " : "") + $0.result.scenario }
        #expect(rows == ["kv_a", "- kv_a_read", "- kv_a_update", "kv_read"] + lists.dropFirst())
    }

    @Test func aMissedTargetIsShownAndVoidsNothing() {
        var report = ReportFixture.report()
        report.scenarios[0].operationsPerSecond = 2000
        report.failover?.trials[0].censored = true
        #expect(HeadlineFigure.all(of: report).map(\.met) == [false, false] && report.valid)
    }

    @Test func aWriteThatWaitsLongMissesTheTargetOfAShortGap() throws {
        var (report, waits) = (ReportFixture.report(), LatencyHistogram())
        var trial = try #require(report.failover?.trials.first)
        trial.gapSeconds = 0.088
        report.failover?.trials = [trial]
        report.scenarios = [row("failover", 1000)]
        for (milliseconds, isMet) in [(100, true), (739, false)] as [(UInt64, Bool)] {
            waits.record(milliseconds * 1_000_000)
            report.scenarios[0].response = LatencySummary(waits)
            let figure = try #require(HeadlineFigure.all(of: report).last)
            #expect(figure.value == 0.088 && figure.met == isMet && figure.note.hasSuffix("up to \(milliseconds) ms"))
        }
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
        #expect(RunVerdict(report).message.hasSuffix("; use it with care: the rate drifted (steady_rate)"))
        report.checks.append(Check("no_steal", passed: false, detail: "12 % stolen"))
        #expect(RunVerdict(report).message.hasPrefix("Not valid: 12 % stolen (check no_steal)"))
        report.state = .failed
        report.failure = "node1 exited\nits log"
        #expect(RunVerdict(report).message == "Failed: node1 exited")
        report.checks.append(Check("present", passed: false, detail: "1 lost", isAboutData: true))
        #expect(RunVerdict(report).message == "Data lost or wrong: 1 lost (check present)")
    }

    @Test func thePageLeadsWithTheFiguresAndQuotesItsCommand() throws {
        var report = ReportFixture.report()
        report.command = ["LoadGen", "--name", "=cmd()"]
        report.scenarios[0].clients = 1
        let page = RunPage.render(report)
        let places = try ["<b>12 100</b>", "<strong>Valid", "<table>"].map {
            try #require(page.range(of: $0)).lowerBound
        }
        #expect(places == places.sorted())
        #expect(page.contains("--name '=cmd()' --seed 71") && page.contains("closed c=1<"))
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
        #expect(RunFigures(report).gap == nil)
        report.failover?.trials[1].timeline = timeline
        #expect(try #require(RunFigures(report).gap).drawing.content.contains("milliseconds since the kill"))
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
