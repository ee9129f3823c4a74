// Each figure has a verdict of its own, which every output shows.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

/// The fixture's suite with a row that does not lead, and with noise in the windows of some rows.
private func suite(_ noise: [String: WindowNoise]) -> RunReport {
    var report = ReportFixture.report()
    report.scenarios.append(report.scenarios[0])
    report.scenarios[2].scenario = "produce_record_1024"
    for place in report.scenarios.indices {
        report.scenarios[place].noise = noise[report.scenarios[place].scenario] ?? WindowNoise(otherLoad: 0)
    }
    report.scenarios[0].scatter = 0.03
    report.scenarios[1].scatter = 0.4
    report.add(CheckTable.findings(of: RunEvidence(report)))
    return report
}

@Suite(.shared) struct FigureVerdictTests {
    @Test func noiseInASideRowVoidsNoOther() {
        let report = suite(["produce_record_1024": WindowNoise(otherLoad: 0.3)])
        #expect(report.valid && report.figureVerdicts.map(\.quotable) == [true, true, false])
        let message = RunVerdict(report).message
        #expect(message.contains("don't quote produce_record_1024") && !message.contains("with care"), "\(message)")
        #expect(HistoryEntry(report).value("produce_record_1024.rate") == nil)
        #expect(HistoryEntry(report).value("kv_write.rate") == 12_140)
    }

    @Test(arguments: [
        WindowNoise(otherLoad: 0.11), WindowNoise(steal: 0.11), WindowNoise(memoryStall: 0.11),
        WindowNoise(slowdown: 0.26), WindowNoise(diskStall: 0.06),
    ])
    func aHeadlineThatWasHitIsMarkedEverywhere(noise: WindowNoise) throws {
        let report = suite(["kv_write": noise])
        #expect(!report.valid && HeadlineFigure.all(of: report).map(\.verdict?.status) == [.disturbed, .valid])
        let text = ConsoleReport.brief(report)
        #expect(text.contains(/Writes .* DISTURBED/) && text.contains(/Failover .* ± 40 %/), "\(text)")
        #expect(
            text.replacing("\n  ", with: " ").contains(
                /Disturbed: .*don't quote kv_write; the other figures are valid. Remedy:/), "\(text)")
        #expect(RunPage.render(report).contains("bold\">DISTURBED</p>"))
        let metrics = PrometheusReport.render(report)
        #expect(metrics.contains(/loadgen_figure_quotable.*"kv_write".* 0\n/))
        #expect(metrics.contains(/loadgen_figure_quotable.*"failover".* 1\n/))
        let json = try JSONReport.encode(report)
        let fields = try #require(try JSONSerialization.jsonObject(with: Data(json.utf8)) as? [String: Any])
        let verdicts = (fields["headline"] as? [[String: Any]])?.map { $0["verdict"] as? [String: Any] }
        #expect(verdicts?.map { $0?["quotable"] as? Bool } == [false, true] && verdicts?[0]?["remedy"] != nil)
        #expect(try JSONReport.decode(json) == report)
    }

    @Test func theUsualNoiseOfAHostIsAnUncertaintyAndNoWarning() throws {
        let report = suite(["kv_write": WindowNoise(steal: 0.07)])
        let verdict = report.verdict(on: "kv_write")
        #expect(abs(try #require(verdict.uncertainty) - 0.1) < 1e-9 && verdict.quotable)
        #expect(verdict.remedy?.contains("dedicated processors") == true && report.checks.allSatisfy(\.passed))
        let beside = suite(["kv_write": WindowNoise(otherLoad: 0.04)])
        #expect(RunVerdict(beside).message.contains("use it with care: other programs ran"))
        #expect(beside.figureVerdicts.map(\.warnings) == [["no_other_load"], [], []])
    }

    @Test(arguments: [
        (WindowNoise(steal: 0.09), true), (WindowNoise(steal: 0.15), false), (WindowNoise(otherLoad: 0.15), false),
        (WindowNoise(diskStall: 0.015), true), (WindowNoise(diskStall: 0.06), false),
    ])
    func aFailoverHasTheUsualLimits(noise: WindowNoise, isQuotable: Bool) {
        #expect(suite(["failover": noise]).verdict(on: "failover").quotable == isQuotable)
    }

    @Test(arguments: [("kv_write", true), ("chaos", false), ("chaos_ingest", false)])
    func aShortStallDisturbsAnOpenLoopWithoutFaults(name: String, isDisturbed: Bool) {
        var row = ReportFixture.report().scenarios[0]
        (row.scenario, row.loop, row.noise) = (name, .open, WindowNoise(diskStall: 0.015))
        #expect((MeasuredFigure(row).severest != nil) == isDisturbed)
    }

    @Test func stallsOfAnUnknownDeviceOnlyWarn() throws {
        var noise = WindowNoise(diskStall: 0.3)
        noise.isDeviceUnknown = true
        let report = suite(["kv_write": try #require(WindowNoise.worst(of: [noise]))])
        #expect(report.valid && report.verdict(on: "kv_write").warnings == ["steady_disk"])
        #expect(try JSONReport.decode(JSONReport.encode(report)) == report)
    }

    @Test func onlyAWrongFigureIsNotValid() {
        var report = suite(["kv_write": WindowNoise(otherLoad: 0.3)])
        report.checks.append(Check("failover_gap_measured", passed: false, detail: "cut off").concerning(["failover"]))
        #expect(report.figureVerdicts.map(\.status) == [.disturbed, .notValid, .valid])
        #expect(RunVerdict(report).message.hasPrefix("Not valid: cut off"))
        report.checks.append(Check("writes_synced", passed: false, detail: "no syncs"))
        #expect(report.figureVerdicts.allSatisfy { $0.status == .notValid })
    }

    @Test func noFigureOfAnOldVoidRunOrOfAnAbortedOneMayBeQuoted() {
        var (old, aborted) = (ReportFixture.report(), ReportFixture.report())
        old.checks.append(Check("no_steal", passed: false, detail: "12 % stolen"))
        aborted.state = .aborted
        #expect((old.figureVerdicts + aborted.figureVerdicts).map(\.quotable) == [false, false, false, false])
    }

    @Test func theScatterIsThatOfTheWindowAlone() throws {
        var course = ScenarioSeries(scenario: "kv_write")
        for (second, rate) in ([1, 90, 110, 90, 110, 90, 110, 90, 110, 0] as [UInt64]).enumerated() {
            course.append(
                ScenarioPoint(
                    fromSeconds: Double(second), seconds: 1, counts: OperationCounts(ok: rate),
                    latencies: LatencyHistogram()))
        }
        var series = RunSeries(started: WallTime(milliseconds: 0))
        series.scenarios = [course]
        // Student's factor for seven degrees is 2.365, and the standard error is 3.78.
        #expect(abs(try #require(series.scatter(of: ReportFixture.report().scenarios[0], after: 1)) - 0.0894) < 0.0005)
    }
}
