// Pages and figures: sensible axes whatever the numbers, no text that becomes markup, nothing loaded from elsewhere.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct FigureTests {
    @Test func ticksAreRoundNumbers() {
        let rate = Scale.fromZero(to: 18_369, from: 100, to: 0)
        #expect(rate.high == 20_000)
        #expect(rate.ticks(4) == [0, 5000, 10_000, 15_000, 20_000])
        #expect(rate.place(10_000) == 50)
        #expect(rate.place(-5) == 100 && rate.place(1e9) == 0 && rate.place(.nan) == 100)
        let latency = Scale(.logarithmic, 0.0008...0.3, from: 0, to: 100)
        #expect(latency.ticks(5).map { Scale.label($0, .duration) } == ["1 ms", "10 ms", "100 ms"])
        let near = Scale(.logarithmic, 0.9...3, from: 0, to: 100)
        #expect(near.ticks(5) == [1, 2])
    }

    @Test(arguments: [(0.0, 0.0), (-1, 0), (0, .infinity), (-.infinity, .infinity), (1e-300, 1e300), (5, 5.000001)])
    func noRangeBreaksAnAxis(low: Double, high: Double) {
        for kind in [Scale.Kind.linear, .logarithmic] {
            let scale = Scale(kind, low...high, from: 0, to: 100)
            #expect((0...100).contains(scale.place(1)))
            #expect(scale.ticks().count < 1000)
        }
        _ = Scale.fromZero(to: high, from: 0, to: 100).ticks()
    }

    @Test func labelsAreShort() {
        #expect(Scale.label(1_500_000, .count) == "1.5 M")
        #expect(Scale.label(500_000, .count) == "500 k")
        #expect(Scale.label(0.00002, .duration) == "20 µs")
        #expect(Scale.label(2, .duration) == "2 s")
        #expect(Scale.label(0.25, .ratio) == "0.25")
        #expect(Scale.label(100, .ratio) == "100")
    }

    /// Checks for errors that XML parsers reject: an unescaped `<` or an unclosed element.
    private func checkMarkup(_ text: String) {
        var open: [Substring] = []
        for part in text.split(separator: "<", omittingEmptySubsequences: false).dropFirst() {
            guard let end = part.firstIndex(of: ">") else { return #expect(Bool(false), "a tag without end: \(part)") }
            let tag = part[..<end]
            let name = tag.drop { $0 == "/" }.prefix { $0.isLetter || $0.isNumber }
            if tag.hasPrefix("!") || tag.hasSuffix("/") || name == "meta" { continue }
            if tag.hasPrefix("/") { #expect(open.popLast() == name) } else { open.append(name) }
        }
        #expect(open.isEmpty)
    }

    @Test func aPageNeedsNothingElse() throws {
        var report = ReportFixture.report()
        report.name = "<script>alert(1)</script> & more"
        report.series = ReportFixture.series()
        let page = RunPage.render(report)
        for word in ["http", "<script", "url(", "@import", "src="] {
            #expect(!page.contains(word), "a page loads nothing: \(word)")
        }
        checkMarkup(page)
        // The verdict stands before any number.
        let verdict = try #require(page.range(of: "<strong>Valid</strong>"))
        let table = try #require(page.range(of: "<table>"))
        #expect(verdict.lowerBound < table.lowerBound)
        #expect(page.contains("kill of node1"), "the band of a fault says what it was")
        checkMarkup(PairPage.render(report, report))
        for figure in RunFigures(report).all {
            checkMarkup(figure.drawing.file)
            #expect(!figure.drawing.content.contains("nan") && !figure.drawing.content.contains("inf"))
        }
        #expect(
            RunFigures(report).all.map(\.name) == ["trials", "rates", "latencies", "processes", "kv_write", "failover"])
    }

    /// The search ended before it confirmed a rate, and its series has a name that matches no result.
    @Test func aSearchAnswersOnlyWhatItConfirmed() throws {
        var report = ReportFixture.report()
        report.suite = "search"
        report.series = ReportFixture.series()
        report.series?.scenarios[0].scenario = "search"
        let response = try #require(report.scenarios[1].response)
        let point = RatePoint(
            offeredPerSecond: 1000, achievedPerSecond: 1000, windowSeconds: 3, response: response,
            counts: OperationCounts(ok: 3000), backlogPerSecond: 0, latenessP99Seconds: 0)
        var curve = RateCurve(workload: "kv_write", objective: "p99<10ms")
        curve.points = [point]
        report.curve = curve
        func texts() throws -> [String] {
            let figure = try #require(RunFigures(report).curve).drawing.content
            return [ConsoleReport.render(report, files: []), figure]
        }
        let answer = "loadgen_rate_sustained_operations_per_second"
        for text in try texts() { #expect(text.contains("not confirmed") && !text.contains("knee")) }
        #expect(!PrometheusReport.render(report).contains(answer))
        #expect(RunFigures(report).scenarios().first?.name == "search")
        let course = try #require(OpenMetricsReport.render(report))
        #expect(!course.split(separator: "\n").contains { $0.contains("service_seconds") && $0.contains("\"search\"") })
        report.curve?.sustained = point
        for text in try texts() { #expect(!text.contains("not confirmed")) }
        #expect(PrometheusReport.render(report).contains(answer))
        let pair = PairPage.render(report, report)
        for name in ["A", "B"] {
            #expect(pair.contains("\(name): Latencies") && pair.contains("\(name): Latency against throughput"))
        }
    }

    @Test func runsOfBeforeHaveAPageToo() throws {
        let stored = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
            .appendingPathComponent("Fixtures/failover-without-series.json")
        let report = try JSONReport.decode(String(contentsOf: stored, encoding: .utf8))
        #expect(report.series == nil)
        let page = RunPage.render(report)
        checkMarkup(page)
        #expect(page.contains("100 trials"))
        var seeded = report
        seeded.command = ["LoadGen", "--seed=5"]
        #expect(RunPage.render(seeded).contains("<dd>LoadGen --seed=5</dd>"))
        #expect(OpenMetricsReport.render(report) == nil && HistogramLog.render(report) == nil)
    }

    @Test func aSweepHasATableOfItsPoints() throws {
        var report = ReportFixture.report()
        #expect(!RunPage.render(report).contains("Each rate"))
        let response = try #require(report.scenarios[1].response)
        var curve = RateCurve(workload: "kv_write", objective: "p99<10ms")
        curve.points = [700.0, 300].map { rate in
            RatePoint(
                offeredPerSecond: rate, achievedPerSecond: rate - 1, windowSeconds: 3, response: response,
                counts: OperationCounts(ok: 3000), backlogPerSecond: 0, latenessP99Seconds: 0)
        }
        curve.points[0].misses = ["p99<10ms: found 12 ms"]
        (report.suite, report.curve) = ("sweep", curve)
        let page = RunPage.render(report)
        #expect(page.contains(/<tr><td>300<.td><td>299<.td>.*ok ◀ knee.*\n.*"worse">700<.*✗/))
        #expect(page.contains("first at 700/s: p99&lt;10ms: found 12 ms"))
    }
}
