// Every kind of run has its sentence and its chart first, saves that chart, and ends with a text that fits a terminal.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct FirstScreenTests {
    private static let kinds: [String: String] = [
        "main": "rates", "broker": "rates", "run": "kv_write", "ramp": "course", "search": "curve", "sweep": "curve",
        "failover": "trials", "chaos": "kv_write", "soak": "processes", "scenario": "loads",
    ]

    private func report(_ kind: String) -> RunReport {
        if kind == "scenario" { return ScenarioFixture.report(keys: String(repeating: "long-name-", count: 7)) }
        var report = ReportFixture.report()
        (report.suite, report.series) = (kind == "ramp" ? "run" : kind, ReportFixture.series())
        report.scenarios[0].cost = OperationCost(operations: 9, cpuSeconds: 61e-6, syncs: 0.00078)
        report.checks.append(
            Check("odd", passed: false, detail: String(repeating: "word ", count: 60), voidsRun: false))
        if kind != "main", kind != "failover" { report.failover = nil }
        if kind != "main", kind != "broker" { report.scenarios.removeLast() }
        switch kind {
        case "ramp":
            var interval = LoadCourse.Interval(
                phase: 0, fromSeconds: 0, seconds: 1, latencies: LatencyHistogram(.coarse))
            interval.due = 100
            let phases = [RatePhase(seconds: 1, from: 0, to: 200)]
            report.scenarios[0].course = LoadCourse(phases: phases, intervals: [interval], fastestSeconds: 0)
            report.series?.faults = []
        case "search", "sweep": report.curve = curve()
        case "chaos": report.chaos = ChaosResult(seed: 1)
        case "soak":
            (report.scenarios, report.checks) = ([], [Check("soak_disk_flat", passed: true, detail: "flat")])
            report.series?.scenarios = []
        default: break
        }
        return report
    }

    /// The trial of 1,000 a second has too few answers for a p99, and the last two miss the objective.
    private func curve() -> RateCurve {
        var curve = RateCurve(workload: "kv_write", objective: "p99<10ms,errors<1%")
        curve.points = [1000.0, 12_800, 13_000, 25_600].map { rate in
            var latencies = LatencyHistogram()
            latencies.record(rate > 12_800 ? UInt64(rate * 1000) : 2_000_000, times: UInt64(rate / 2))
            var point = RatePoint(
                offeredPerSecond: rate, achievedPerSecond: rate, windowSeconds: 0.5,
                response: LatencySummary(latencies),
                counts: OperationCounts(ok: latencies.count), backlogPerSecond: 0, latenessP99Seconds: 0.0007)
            if rate > 12_800 { point.misses = ["p99<10ms: found \(rate / 1000) ms"] }
            point.noise = WindowNoise(otherLoad: 0.2 + rate / 1e5)
            return point
        }
        curve.sustained = curve.points[1]
        return curve
    }

    @Test(arguments: kinds.keys.sorted()) func theAnswerIsASentenceAndAChart(kind: String) throws {
        let report = report(kind)
        let (sentence, figure) = (try #require(RunAnswer(report).sentence), try #require(RunFigures(report).answer))
        #expect(figure.name == Self.kinds[kind])
        let page = RunPage.render(report)
        let top = page.split(separator: "<details")[0]
        #expect(top.contains(Page.escaped(sentence)) && top.contains(figure.drawing.inline))
        #expect(page.ranges(of: figure.drawing.inline).count == 1)
        let slide = try #require(RunFigures(report).slide)
        #expect(slide.contains(Page.escaped(String(sentence.prefix(20)))) && slide.contains(figure.drawing.content))
        #expect(!slide.contains("var("), "editors of slides know no variables")
    }

    @Test(arguments: kinds.keys.sorted()) func theClosingTextFitsATerminal(kind: String) {
        let report = report(kind)
        let text = ConsoleReport.render(report, files: ["a/report.html", "a/run.json"])
        let lines = (text + ConsoleReport.brief(report)).split(separator: "\n")
        #expect(lines.allSatisfy { $0.count <= 100 && !$0.hasSuffix(" ") }, "\(text)")
        #expect(text.hasSuffix("\n  a/report.html\n"))
        for row in report.scenarios.prefix(1) { #expect(lines.count { $0.hasPrefix(row.scenario) } == 1, "\(text)") }
    }

    @Test func aSearchMarksItsObjectiveAndSpreadsItsTrials() {
        let chart = Chart(curve(), isSearch: true)
        #expect(chart.ticks.map(\.at) == [0, 1, 2, 3] && chart.ticks[2].text == "13 000")
        #expect(chart.panels[0].limits.map(\.value) == [0.01] && chart.bands.map(\.name) == ["sustained 12 800/s"])
        #expect(
            chart.panels[0].lines.first { $0.name == "p99" }?.points.map { $0 == nil } == [true, false, false, false])
    }

    @Test func eachWarningIsGivenOnce() {
        var report = report("search")
        report.scenarios = []
        report.add(CheckTable.findings(of: RunEvidence(report)))
        report.checks += ["a", "b", "c"].map {
            Check("\($0)_stall", passed: false, detail: "no answer in \($0)", voidsRun: false)
        }
        let text = ConsoleReport.render(report, files: [])
        for words in ["don't quote", "no_other_load", "no answer in", "p99<10ms: found", "likewise b_stall, c_stall"] {
            #expect(text.ranges(of: words).count == 1, "\(words) in \(text)")
        }
    }

    @Test func noTableHasAPercentileOfTooFewSamples() {
        #expect(
            ConsoleReport.render(report("search"), files: []).contains(
                /\n +1 000 +1 000 +2.00 +– +– +2.00 +0 +0.0 +– +ok/))
        let sections = RunSections(report: report("failover"), rowsMax: 5)
        for section in [sections.failover, sections.surroundings] { #expect(section?.text.contains("p99") == false) }
    }

    @Test func proseBreaksBetweenWordsAndNotInANumber() {
        #expect(Terminal.lines(of: "it did 1 204 331 writes", width: 12) == ["it did", "1 204 331", "writes"])
        #expect(Terminal.lines(of: "abcdefgh", width: 3, indent: " ") == ["abc", " de", " fg", " h"])
        #expect(Terminal.wrapped(["a\nb", ""]) == "a\\nb\n\n")
    }

    @Test func aWideTableLosesNoCell() {
        let heads = (1...12).map { "column\($0)" }
        var table = ReportTable(["name", "why"] + heads, text: ["name", "why"], extra: Array(heads.suffix(7)))
        table.add(["row", String(repeating: "because ", count: 11) + "so"] + (1...12).map { "\(1000 + $0)" })
        let text = table.text
        #expect(text.split(separator: "\n").allSatisfy { $0.count <= 100 } && text.ranges(of: "because").count == 11)
        #expect((1...12).allSatisfy { text.contains("\(1000 + $0)") } && text.ranges(of: "\nrow").count == 1, "\(text)")
    }
}
