// A run of two loads whose every latency is known: keys all the time, a bulk producer in the middle, and a kill.
@testable import LabInstruments
@testable import LabKit

enum ScenarioFixture {
    /// The keys take 2 ms, and 20 ms from `bulk`'s start after a third of the time until its end after five sixths.
    /// - Parameter answers: those of the keys in each of their 60 intervals. The bulk load has 50.
    static func report(
        keys: String = "keys", bulk: String = "bulk", seconds: Double = 1800, answers: UInt64 = 2000
    ) -> RunReport {
        var report = ReportFixture.report()
        (report.suite, report.failover) = ("run", nil)
        let step = seconds / 60
        var first = series(keys, 0..<60, step: step, answers: answers) { (20..<50).contains($0) ? 20 : 2 }
        var second = series(bulk, 20..<50, step: step, answers: 50) { _ in 80 }
        let kill = 2 + seconds * 0.6
        first.gaps = [
            AnswerGap(fromSeconds: 2 + step * 5, seconds: 0.04), AnswerGap(fromSeconds: kill - 0.001, seconds: 0.31),
        ]
        second.gaps = [AnswerGap(fromSeconds: kill + 0.002, seconds: 0.25)]
        var verify = series("verify", 60..<61, step: step, answers: 50) { _ in 1 }
        verify.gaps = [AnswerGap(fromSeconds: seconds + 3, seconds: 9)]
        report.series = RunSeries(started: WallTime(milliseconds: 1_795_256_100_000))
        report.series?.scenarios = [first, second, verify]
        report.series?.faults = [FaultBand(fault: "kill of node2", fromSeconds: kill, untilSeconds: kill + 0.1)]
        report.scenarios = [
            row(keys, of: first, workload: "kv_a", rate: 2000),
            row(bulk, of: second, workload: "produce", rate: 100_000),
            row(keys + "_read", of: first, workload: "kv_a", rate: 1000),
        ]
        report.scenarios[0].thresholds = ["p99<25ms,errors<1%"]
        return report
    }

    static func series(
        _ name: String, _ intervals: Range<Int>, step: Double, answers: UInt64, milliseconds: (Int) -> UInt64
    ) -> ScenarioSeries {
        var series = ScenarioSeries(scenario: name, loop: .open)
        for interval in intervals {
            var latencies = LatencyHistogram(.coarse)
            latencies.record(milliseconds(interval) * 1_000_000, times: answers)
            series.append(
                ScenarioPoint(
                    fromSeconds: 2 + Double(interval) * step, seconds: step, counts: OperationCounts(ok: answers),
                    latencies: latencies))
        }
        return series
    }

    private static func row(_ name: String, of series: ScenarioSeries, workload: String, rate: Double) -> ScenarioResult
    {
        var row = ScenarioResult(
            scenario: name, operation: "put", title: "256 B values", loop: .open, clients: 64,
            windowSeconds: series.end - series.begin, counts: OperationCounts(ok: 120_000), operationsPerSecond: rate,
            payloadBytesPerSecond: rate * 256)
        row.response = LatencySummary(Stretch(joining: series.points.map { Stretch($0, origin: 0) }).latencies)
        (row.offeredPerSecond, row.load, row.workload) = (rate, series.scenario, workload)
        return row
    }
}
