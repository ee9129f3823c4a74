// Tests a run's time series. Intervals are merged if they are too short or too many. No operation is lost or counted
// twice in run.hlog, which another library reads.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct SeriesTests {
    private func point(_ from: Double, _ seconds: Double, _ latencies: [UInt64]) -> ScenarioPoint {
        var histogram = LatencyHistogram(.coarse)
        for latency in latencies { histogram.record(latency) }
        return ScenarioPoint(
            fromSeconds: from, seconds: seconds, counts: OperationCounts(ok: UInt64(latencies.count)),
            latencies: histogram)
    }

    @Test func aShortEndBelongsToTheIntervalBeforeIt() throws {
        var series = ScenarioSeries(scenario: "kv_write")
        series.append(point(0, 1, [1_000_000, 1_000_000, 1_000_000]))
        series.append(point(1, 0.1, [9_000_000]))
        let joined = try #require(series.points.first)
        #expect(series.points.count == 1)
        #expect(joined.ok == 4 && abs(joined.seconds - 1.1) < 1e-9)
        #expect(joined.latencies?.count == 4)
        #expect(abs((joined.maximumSeconds ?? 0) - 0.009) < 1e-9)
        // The median comes from the merged values; the mean of both medians would be 5 ms.
        #expect(abs((joined.p50Seconds ?? 0) - 0.001) < 0.00002)
    }

    @Test func aLongRunHasFewPointsAndAllOperations() {
        var series = ScenarioSeries(scenario: "chaos")
        var process = ProcessSeries(process: "node1")
        for second in 0..<2000 {
            var point = point(Double(second), 1, second % 100 == 0 ? [UInt64(second + 1) * 1000] : [])
            point.ok = 1
            series.append(point)
            process.append(ProcessSeries.Point(atSeconds: Double(second), processors: 0.5, residentBytes: 1))
        }
        #expect(series.points.count <= RunSeries.pointsMax && process.points.count <= RunSeries.pointsMax)
        #expect(series.points.reduce(0) { $0 + $1.ok } == 2000)
        #expect(series.points.compactMap(\.latencies).reduce(0) { $0 + $1.count } == 20)
        for (point, next) in zip(series.points, series.points.dropFirst()) {
            #expect(abs(point.untilSeconds - next.fromSeconds) < 1e-6)
            #expect((3.9...4.1).contains(point.seconds), "all but the last are equally long")
        }
        for (point, next) in zip(process.points, process.points.dropFirst()) {
            #expect((3.9...4.1).contains(next.atSeconds - point.atSeconds))
        }
    }

    /// A node that was away for a while: its mean stays, and so does the gap.
    @Test func aLongRunKeepsGapsAndMeans() {
        var process = ProcessSeries(process: "node1")
        for second in 0..<3600 where !(1000..<1100).contains(second) {
            process.append(
                ProcessSeries.Point(
                    atSeconds: Double(second) + (second % 2 == 0 ? 0 : 0.05), processors: second % 4 == 0 ? 1 : 0,
                    residentBytes: 1))
        }
        let steps = zip(process.points, process.points.dropFirst()).map { $1.atSeconds - $0.atSeconds }
        let usual = Sample(steps).median ?? 0
        #expect((7.9...8.1).contains(usual))
        #expect(steps.count { $0 > 2.5 * usual } == 1, "one gap")
        let mean = process.points.reduce(0) { $0 + $1.processors } / Double(process.points.count)
        #expect(abs(mean - 0.95 / 4) < 0.002, "busy in every fourth interval, of 0.95 s")
    }

    @Test(arguments: [LatencyHistogram.Resolution.coarse, .fine])
    func histogramsComeBackFromText(resolution: LatencyHistogram.Resolution) throws {
        var histogram = LatencyHistogram(resolution)
        #expect(try LatencyHistogram(encoded: histogram.encoded).count == 0)
        for value in [0, 63, 64, 8191, 8192, 16_384, 1_000_000, 5_000_000_000, 300_000_000_000] as [UInt64] {
            for _ in 0...(value % 7) { histogram.record(value) }
        }
        for value in 1...20_000 as ClosedRange<UInt64> { histogram.record(value * value) }
        let back = try LatencyHistogram(encoded: histogram.encoded)
        #expect(back.recorded.map(\.nanoseconds) == histogram.recorded.map(\.nanoseconds))
        #expect(back.recorded.map(\.count) == histogram.recorded.map(\.count))
        #expect(back.encoded == histogram.encoded)
    }

    @Test func damagedTextIsRefused() {
        var histogram = LatencyHistogram(.coarse)
        histogram.record(1_000_000)
        let bytes = [UInt8](Data(base64Encoded: histogram.encoded) ?? Data())
        #expect(throws: LabError.self) { try LatencyHistogram(encoded: "no histogram!") }
        for index in bytes.indices {
            var damaged = bytes
            damaged[index] ^= 0x55
            _ = try? LatencyHistogram(encoded: Data(damaged).base64EncodedString())
            #expect(throws: LabError.self) {
                try LatencyHistogram(encoded: Data(bytes[..<index]).base64EncodedString())
            }
        }
    }

    @Test func aStreamThatInflatesBeyondAnyHistogramIsRefused() {
        let error = #expect(throws: LabError.self) { try LatencyHistogram(encoded: Self.inflatingText) }
        #expect(error?.description.contains("larger than any") == true)
    }

    /// A cookie, a length, and a zlib stream of a million zeros.
    private static let inflatingText = [
        "HISTFAAAA9942u3BAQEAAACCIP+vbkhAAQ",
        String(repeating: "A", count: 1290),
        "rwZDIQAB",
    ].joined()

    /// Python's hdrhistogram read Fixtures/run.hlog; hlog.json is what it found (Fixtures/hlog.py).
    @Test func anotherLibraryReadsTheLog() throws {
        struct Interval: Decodable {
            var tag: String
            var count: UInt64
            var p50: UInt64
            var p99: UInt64
        }
        let fixtures = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent("Fixtures")
        var report = ReportFixture.report()
        report.series = ReportFixture.series()
        let text = try #require(HistogramLog.render(report))
        if ProcessInfo.processInfo.environment["STRATA_WRITE_GOLDEN"] != nil {
            try text.write(to: fixtures.appendingPathComponent("run.hlog"), atomically: true, encoding: .utf8)
        }
        #expect(text == (try String(contentsOf: fixtures.appendingPathComponent("run.hlog"), encoding: .utf8)))
        let found = try JSONDecoder().decode(
            [Interval].self, from: Data(contentsOf: fixtures.appendingPathComponent("hlog.json")))
        let points = ReportFixture.series().scenarios.flatMap { series in
            series.points.map { (series.scenario, $0) }
        }
        #expect(found.count == points.count)
        for (interval, (scenario, point)) in zip(found, points) {
            #expect(interval.tag == scenario && interval.count == point.latencies?.count)
            for (seconds, nanoseconds) in [(point.p50Seconds, interval.p50), (point.p99Seconds, interval.p99)] {
                #expect(abs((seconds ?? 0) * 1e9 / Double(nanoseconds) - 1) < 0.01)
            }
        }
    }
}
