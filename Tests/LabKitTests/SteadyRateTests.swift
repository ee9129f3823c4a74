// The check distinguishes a falling or rising rate from one that is only noisy.
import SuiteTraits
import Testing

@testable import LabKit

@Suite(.shared) struct SteadyRateTests {
    private func check(_ rates: [UInt64], loop: ScenarioResult.Loop = .closed) -> Check? {
        var course = ScenarioSeries(scenario: "kv_a")
        for (second, rate) in rates.enumerated() {
            course.append(
                ScenarioPoint(
                    fromSeconds: Double(second), seconds: 1, counts: OperationCounts(ok: rate),
                    latencies: LatencyHistogram()))
        }
        var series = RunSeries(started: WallTime(milliseconds: 0))
        series.scenarios = [course]
        let result = ScenarioResult(
            scenario: "kv_a", operation: "mixed", title: "", loop: loop, clients: 1, windowSeconds: 10,
            counts: OperationCounts(), operationsPerSecond: 0, payloadBytesPerSecond: 0)
        return series.steadyRate(of: [(result, 1)])
    }

    @Test func aTrendIsFoundAndNoiseIsNot() throws {
        let steady = try #require(check([1, 100, 104, 60, 101, 99, 103, 98]))
        #expect(steady.passed && !steady.voidsRun)
        let slower = try #require(check([1, 100, 95, 90, 85, 80, 75, 70]))
        #expect(!slower.passed && slower.detail.contains("kv_a became 35 % slower"))
        #expect(try #require(check([1, 70, 75, 80, 85, 90, 95, 100])).passed == false)
    }

    @Test func scatterIsNoTrendButACollapseIs() throws {
        let scattered = try #require(check([1, 90, 104, 88, 110, 95, 112, 99, 109]))
        #expect(scattered.passed && scattered.detail.hasSuffix("which may be chance"), "\(scattered)")
        let collapse = try #require(check([1, 100, 101, 99, 100, 20, 21, 19, 20]))
        #expect(!collapse.passed && collapse.figures == ["kv_a"])
    }

    @Test func shortWindowsSayNothing() {
        #expect(check([1, 100, 90, 80, 70]) == nil)
        #expect(check([1, 100, 90, 80, 70, 60], loop: .inProcess) == nil)
    }
}
