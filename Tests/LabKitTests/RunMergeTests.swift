// A merged run must look as if one generator had measured everything. Runs that don't belong together are detected.
import Base
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct RunMergeTests {
    private func histogram(_ seed: UInt64, _ scale: Int) -> LatencyHistogram {
        var random = SeededRandom(seed: seed)
        var histogram = LatencyHistogram()
        for _ in 0..<5000 { histogram.record(UInt64(100_000 + random.below(scale))) }
        return histogram
    }

    /// - Parameters:
    ///   - clock: how far the generator's clock is ahead, in milliseconds.
    ///   - late: how long after the meeting the generator began, in seconds.
    private func part(_ latencies: LatencyHistogram, clock: Int64 = 0, late: Double = 0) -> RunReport {
        var report = ReportFixture.report()
        (report.failover, report.chaos, report.curve) = (nil, nil, nil)
        var result = ScenarioResult(
            scenario: "kv_a", operation: "mixed", title: "keys", loop: .closed, clients: 64, windowSeconds: 5,
            counts: OperationCounts(ok: latencies.count), operationsPerSecond: Double(latencies.count) / 5,
            payloadBytesPerSecond: 1)
        result.service = LatencySummary(latencies)
        report.scenarios = [result]
        report.checks = [Check("kv_a_values", passed: true, detail: "fine", isAboutData: true)]
        report.meeting = GeneratorMeeting(id: "a", name: "m", generators: 2, metMilliseconds: 1_000_000 + clock)
        var series = RunSeries(started: WallTime(milliseconds: 990_000 + clock))
        var course = ScenarioSeries(scenario: "kv_a", loop: .closed)
        for second in 0..<5 {
            course.append(
                ScenarioPoint(
                    fromSeconds: 10 + late + Double(second), seconds: 1, counts: OperationCounts(ok: 100),
                    latencies: LatencyHistogram(.coarse)))
        }
        series.scenarios = [course]
        report.series = series
        return report
    }

    private func merge(_ parts: [RunReport]) throws -> RunReport {
        var merged = parts[0]
        (merged.scenarios, merged.checks) = ([], [])
        try RunMerge.add(parts, to: &merged)
        return merged
    }

    private func check(_ name: String, in report: RunReport) throws -> Check {
        try #require(report.checks.first { $0.check == name })
    }

    @Test func mergedHistogramsAreOne() throws {
        let (fast, slow) = (histogram(1, 100_000), histogram(2, 50_000_000))
        var all = fast
        all.merge(slow)
        let truth = LatencySummary(all)
        let merged = try merge([part(fast), part(slow)])
        let found = try #require(merged.scenarios[0].service)
        #expect(found.count == truth.count && found.minimum == truth.minimum && found.maximum == truth.maximum)
        #expect(abs(found.mean / truth.mean - 1) < 1e-9 && found.buckets.map(\.count).last == truth.count)
        for (one, other) in zip(found.quantiles, truth.quantiles) {
            #expect(abs(one.seconds / other.seconds - 1) < 0.002, "quantile \(one.quantile)")
        }
        #expect(merged.scenarios[0].counts.ok == 10_000 && merged.scenarios[0].operationsPerSecond == 2000)
        #expect(merged.scenarios[0].clients == 128)
        #expect(merged.series?.scenarios[0].points.first?.ok == 200)
        #expect(!RunAudit.checks(merged, folder: nil).contains { !$0.passed })
    }

    @Test func clocksMayDifferButNotTheTimeOfTheLoad() throws {
        let latencies = histogram(1, 1000)
        let apart = try merge([part(latencies), part(latencies, clock: 60_000)])
        #expect(try check("generators_together", in: apart).passed)
        #expect(try !check("clocks_agree", in: apart).passed && apart.valid == part(latencies).valid)
        let late = try merge([part(latencies), part(latencies, late: 3)])
        #expect(try !check("generators_together", in: late).passed)
        #expect(try check("clocks_agree", in: late).passed)
        #expect(!late.valid)
    }

    @Test func oneBadGeneratorSpoilsTheRun() throws {
        var bad = part(histogram(1, 1000))
        bad.checks = [Check("kv_a_values", passed: false, detail: "lost", isAboutData: true)]
        let merged = try merge([part(histogram(2, 1000)), bad])
        #expect(merged.dataCheckFailed)
        #expect(try check("kv_a_values", in: merged).detail == "generator 1: lost")
        bad.scenarios[0].service?.histogram = nil
        #expect(throws: LabError.self) { try merge([part(histogram(2, 1000)), bad]) }
        bad.scenarios = []
        #expect(throws: LabError.self) { try merge([part(histogram(2, 1000)), bad]) }
        #expect(throws: LabError.self) { try merge([part(histogram(2, 1000))]) }
    }

    @Test func theTotalHasTheFaultsAndEachGapOnce() throws {
        var parts = [part(histogram(1, 1000)), part(histogram(2, 1000), clock: 5000)]
        parts[0].series?.faults = [FaultBand(fault: "kill", fromSeconds: 11, untilSeconds: 12)]
        parts[0].series?.scenarios[0].gaps = [AnswerGap(fromSeconds: 11, seconds: 0.5)]
        // The second generator had started two seconds earlier.
        parts[1].series?.startedMilliseconds -= 2000
        parts[1].series?.scenarios[0].gaps = [
            AnswerGap(fromSeconds: 13.25, seconds: 0.5), AnswerGap(fromSeconds: 16, seconds: 1, isCensored: true),
        ]
        let series = try #require(try merge(parts).series)
        #expect(series.faults.map(\.fault) == ["kill"])
        #expect(
            series.scenarios[0].gaps == [
                AnswerGap(fromSeconds: 11, seconds: 0.75), AnswerGap(fromSeconds: 14, seconds: 1, isCensored: true),
            ])
    }

    @Test func onlyGeneratorsThatDidTheSameTogetherAreMerged() throws {
        let good = part(histogram(1, 1000))
        let changes: [(inout RunReport) -> Void] = [
            { $0.meeting?.id = "b" }, { $0.meeting = nil }, { $0.scenarios[0].operation = "get" },
            { $0.scenarios[0].loop = .open }, { $0.scenarios[0].title = "other keys" },
            { $0.scenarios[0].scenario = "kv_b" },
            {
                $0.scenarios.append($0.scenarios[0]); $0.scenarios[1].scenario = "x"
            },
        ]
        for (number, change) in changes.enumerated() {
            var other = good
            change(&other)
            #expect(throws: LabError.self, "change \(number)") { try merge([good, other]) }
        }
        #expect(throws: LabError.self, "two met") { try merge([good, good, good]) }
    }

    @Test func theTimeWithoutAnAnswerDivides() {
        var trial = FailoverResult.Trial(
            trial: 1, victim: "a", successor: "b", gapSeconds: 0.02, censored: false, firstSuccessSeconds: 0.02,
            caughtUpSeconds: nil, counts: OperationCounts())
        #expect(trial.phases == nil)
        (trial.detectedSeconds, trial.electedSeconds) = (0.01, 0.015)
        #expect(trial.phases?.map(\.name) == ["detect", "elect", "commit and client"])
        // The commit was noticed only after the first answer.
        trial.committedSeconds = 0.024
        #expect(trial.phases?.last?.name == "commit and client")
        trial.committedSeconds = 0.018
        let phases = trial.phases ?? []
        #expect(phases.map(\.name) == ["detect", "elect", "commit", "client"])
        #expect(abs(phases.reduce(0) { $0 + $1.seconds } - 0.02) < 1e-9 && phases.allSatisfy { $0.seconds >= 0 })
        trial.electedSeconds = 0.03
        #expect(trial.phases == nil, "it was noticed too late")
    }
}
