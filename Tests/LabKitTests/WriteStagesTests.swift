// The stages of a write, from the histograms of three nodes to the report's outputs.
import SuiteTraits
import Telemetry
import Testing

@testable import LabInstruments
@testable import LabKit

/// The `/metrics` of a node at which `writes` writes spent these microseconds in each stage.
private func metrics(_ writes: UInt64, _ stages: KeyValuePairs<String, UInt64>, kind: String = "keys") -> [UInt8] {
    var text = PrometheusText()
    for (stage, microseconds) in stages {
        let histogram = Histogram()
        histogram.record(nanoseconds: microseconds * 1000, times: writes)
        text.histogram("strata_write_stage_seconds", [("kind", kind), ("stage", stage)], histogram)
    }
    return Array(text.text.utf8)
}

private func leader(_ writes: UInt64) -> [UInt8] {
    metrics(writes, ["queue": 100, "log": 1500, "replication": 300, "apply": 100, "answer": 50])
}

private func stages(_ before: [[UInt8]], _ after: [[UInt8]], client: Double? = 0.003) -> WriteStages? {
    WriteStages(
        from: StageReading(metrics: before, kind: "keys"), to: StageReading(metrics: after, kind: "keys"),
        clientSeconds: client)
}

extension WriteStages {
    fileprivate var microseconds: [String] { parts.map { "\($0.stage) \(Int(($0.meanSeconds * 1e6).rounded()))" } }
}

@Suite(.shared) struct WriteStagesTests {
    @Test func theStagesOfAWindowAddUpToTheClientsMean() throws {
        let records = metrics(900, ["log": 90_000], kind: "records")
        let found = try #require(stages([leader(10), []], [leader(110), records]))
        #expect(
            found.microseconds == ["queue 100", "log 1500", "replication 300", "apply 100", "answer 50", "outside 950"])
        #expect(found.writes == 100 && found.parts[1].p99BoundSeconds == 0.002 && found.check(scenario: "a") == nil)
    }

    @Test func aForwardedWriteCountsTheLeadersStagesOnce() throws {
        let found = try #require(stages([], [leader(100), metrics(50, ["forward": 2600])], client: nil))
        #expect(found.microseconds.suffix(2) == ["forward 300", "answer 50"])
    }

    @Test func restartedOrSilentServersGiveNoStagesAndOtherClientsAWarning() {
        #expect(stages([leader(110)], [leader(10)]) == nil && stages([leader(10)], [leader(10)]) == nil)
        let broken = #"strata_write_stage_seconds_bucket{kind="keys",stage="log",le="+Inf"} 1e400"#
        #expect(stages([], [Array(broken.utf8)]) == nil)
        #expect(stages([], [leader(10)], client: 0.001)?.check(scenario: "a")?.check == "a_stages")
    }

    @Test func eachOutputShowsTheStages() throws {
        var report = ReportFixture.report()
        let row = try #require(report.scenarios.firstIndex { $0.scenario == "kv_write" })
        report.scenarios[row].stages = stages([], [leader(1000)])
        let stored = try JSONReport.decode(JSONReport.encode(report))
        #expect(stored.scenarios[row].stages?.parts.map(\.p99BoundSeconds)[1] == 0.002)
        for text in [ConsoleReport.brief(stored), ConsoleReport.render(stored, files: [])] {
            #expect(text.contains(/in kv_write +0.100 \(0.1\) +1.50 \(2\) .* 0.950 +3.00\n/), "\(text)")
        }
        #expect(MarkdownReport.render(stored).contains("| in kv_write | 0.100 (0.1) | 1.50 (2) |"))
        #expect(RunPage.render(stored).contains("<td>1.50 (2)</td>"))
        report.scenarios[row].stages = stages([], [leader(999)])
        #expect(ConsoleReport.brief(report).contains(/in kv_write +0.100 +1.50 +0.300/), "too few writes for a p99")
        // A server that is stopped times nothing, so the rest is not known to be another's fault.
        for text in [RunPage.render(stored), MarkdownReport.render(stored)] {
            #expect(text.contains("a server that is busy or stopped") && !text.contains("outside the servers"))
        }
        #expect(PrometheusReport.render(stored).contains(/_stage_mean_seconds\{.*stage="log"\} 0.0015\n/))
    }
}
