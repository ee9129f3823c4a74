// A fault that blocks writes for longer than its bound makes the run invalid. The verdict, the table, the checks and
// the metrics all report it.
import LabKit
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct UnavailabilityTests {
    private static let second: UInt64 = 1_000_000_000

    /// An acknowledgement each 10 ms from second 100 to second 160, with holes.
    private func acknowledged(without holes: [ClosedRange<Double>]) -> [UInt64] {
        (0..<6000).map { 100 * Self.second + UInt64($0) * 10_000_000 }
            .filter { time in !holes.contains { $0.contains(Double(time) / 1e9 - 100) } }
    }

    private func span(
        _ fault: ChaosFault, _ target: ChaosTarget, _ from: Double, _ until: Double
    ) -> FaultSpan {
        func moment(_ seconds: Double) -> UInt64 { 100 * Self.second + UInt64(seconds * 1e9) }
        return FaultSpan(
            fault: fault, target: target, nodes: ["node1"], from: moment(from), until: moment(until),
            recovered: moment(until + 0.5))
    }

    private func result(_ spans: [FaultSpan], _ acknowledged: [UInt64]) -> ChaosResult {
        var result = ChaosResult(seed: 1)
        result.events = FaultSpan.events(
            spans, acknowledged: acknowledged, started: 100 * Self.second, observedUntil: 160 * Self.second)
        return result
    }

    private func passes(_ result: ChaosResult) -> Bool {
        let failed = result.checks.filter { !$0.passed }
        return failed.isEmpty
    }

    private func report(_ result: ChaosResult) throws -> RunReport {
        let target = Target.scripted(try SocketAddress(host: "127.0.0.1", port: 1))
        var report = LabRun.emptyReport(
            SuitePlan(.chaos, seed: 1, command: []), started: WallTime(milliseconds: 0), folder: "/tmp", target)
        report.chaos = result
        report.checks = result.checks
        return report
    }

    @Test func everyKindOfFaultHasABound() {
        for step in ChaosSchedule.kinds {
            let bound = UnavailabilityBound.of(step.fault, step.target)
            #expect(bound.seconds >= UnavailabilityBound.undisturbedSeconds, "\(step)")
            #expect(bound.seconds <= UnavailabilityBound.adaptSeconds, "\(step)")
        }
        #expect(UnavailabilityBound.of(.kill, .leader) == UnavailabilityBound(seconds: 1.5))
        #expect(UnavailabilityBound.of(.longCut, .follower).seconds == 2.5)
        #expect(UnavailabilityBound.of(.pause, .majority).afterFault)
        #expect(!UnavailabilityBound.of(.clockBack, .all).afterFault, "a set clock stops nobody")
    }

    @Test func withinItsBoundAFaultIsFine() throws {
        let good = result(
            [span(.kill, .leader, 10, 11), span(.kill, .leader, 30, 31)], acknowledged(without: [10...11.2]))
        #expect(passes(good))
        let kinds = try #require(good.unavailability)
        #expect(kinds.count == 1 && kinds[0].times == 2 && kinds[0].boundSeconds == 1.5)
        #expect(abs(kinds[0].maxSeconds - 1.2) < 0.03, "\(kinds)")
        let report = try report(good)
        #expect(report.valid)
        #expect(!ConsoleReport.render(report, files: []).contains("EXCEEDED"))
    }

    @Test func beyondItsBoundTheRunIsInvalidAndSaysSo() throws {
        let bad = result(
            [span(.kill, .leader, 10, 11), span(.pause, .leader, 30, 31)], acknowledged(without: [10...12]))
        let report = try report(bad)
        #expect(!report.valid && !report.dataCheckFailed)
        #expect(LabRun.status(of: report, isStrict: true) == .invalid)
        let text = ConsoleReport.render(report, files: [])
        #expect(text.contains("INVALID"))
        let detail = "kill of leader stopped writes for 2.01 s, with a bound of 1.50 s (exceeded 1 of 1 times)"
        #expect(text.replacing("\n    ", with: " ").contains("✗ unavailability_bounded: " + detail), "\(text)")
        #expect(text.contains("EXCEEDED ×1"))
        let metrics = PrometheusReport.render(report)
        for line in ["loadgen_run_valid", "loadgen_check_passed", "loadgen_chaos_unavailability_exceeded_total"] {
            let samples = metrics.split(separator: "\n").filter { $0.hasPrefix(line + "{") }
            #expect(samples.contains { $0.hasSuffix(line.hasSuffix("total") ? " 1" : " 0") }, "\(samples)")
        }
        #expect(metrics.contains("fault=\"kill\",target=\"leader\",statistic=\"bound\"} 1.5"))
    }

    /// A gap after a fault counts against that fault until the next one begins.
    @Test func silenceAfterTheFaultCounts() {
        let late = result([span(.partition, .leader, 10, 11)], acknowledged(without: [20...22]))
        #expect(!passes(late))
        let next = [span(.partition, .leader, 10, 11), span(.kill, .all, 20, 21)]
        #expect(
            passes(result(next, acknowledged(without: [20...22]))), "it belongs to the next one")
    }

    /// Where no majority was left, time counts from the end of the fault.
    @Test func withoutAMajorityTheEndOfTheFaultCounts() {
        let spans = [span(.pause, .majority, 10, 20)]
        #expect(passes(result(spans, acknowledged(without: [10...21]))))
        #expect(!passes(result(spans, acknowledged(without: [10...23]))))
    }

    /// Nodes refuse writes when space is low, but the bound still counts from the start of the fault.
    @Test func aDiskWithoutSpaceCountsFromTheBeginning() {
        let spans = [span(.diskLow, .all, 10, 13)]
        #expect(passes(result(spans, acknowledged(without: [10...10.9]))))
        #expect(!passes(result(spans, acknowledged(without: [10...11.1]))))
    }

    @Test func theReportSaysForHowLongWritesStayedAwayInAll() throws {
        let good = result([span(.pause, .majority, 10, 13)], acknowledged(without: [10...13.5]))
        let text = ConsoleReport.render(try report(good), files: [])
        #expect(text.contains(/pause +majority +1 +0.51 +0.51 +[0-9.]+ +from its end +3.51/), "\(text)")
        #expect(PrometheusReport.render(try report(good)).contains("statistic=\"max_with_fault\"} 3.5"))
    }

    @Test func nothingMeasuredIsNoPass() {
        #expect(!passes(result([span(.kill, .leader, 10, 11)], [])), "nothing was acknowledged")
        #expect(!passes(result([], acknowledged(without: []))), "nothing was done")
        var unmeasured = result([span(.kill, .leader, 10, 11)], acknowledged(without: []))
        #expect(passes(unmeasured))
        unmeasured.events[0].unavailable = nil
        #expect(!passes(unmeasured))
        unmeasured.events[0].unavailable = ChaosResult.Unavailable(
            seconds: .nan, boundSeconds: 1, afterFault: false)
        #expect(!passes(unmeasured))
    }

    /// Node 2 was paused; node 0 led, and sent 1 MB to node 1.
    @Test(arguments: [(2 << 20, true), (2 << 20 + 500_000, true), (2 << 20 + 600_000, false), (50 << 20, false)])
    func whatAPausedFollowerIsSentHasABound(sent: Int, isFine: Bool) throws {
        let before: [[UInt64]] = [[0, 70_000, 90_000], [5_000, 0, 0], [0, 3_000, 0]]
        var after = before
        after[0][1] += 1 << 20
        after[1][0] += 10_000
        after[0][2] += UInt64(sent)
        let catchUp = CatchUpTraffic(node: 2, before: before).catchUp(after)
        #expect(catchUp.sentBytes == UInt64(sent))
        #expect(catchUp.lackedBytes == 1 << 20 + 10_000)
        #expect(catchUp.isExceeded == !isFine)
        var span = span(.pause, .follower, 10, 14)
        span.catchUp = catchUp
        let report = try report(result([span], acknowledged(without: [])))
        #expect(report.valid == isFine)
        #expect(ConsoleReport.render(report, files: []).contains("EXCEEDED") == !isFine)
        #expect(PrometheusReport.render(report).contains("what=\"sent\"} \(sent)"))
        let text = try JSONReport.encode(report)
        #expect(try JSONReport.decode(text) == report)
    }

    /// With five nodes, the three healthy followers receive the same bytes. They count once.
    @Test func whatWasLackedCountsOnce() {
        let none = [[UInt64]](repeating: [UInt64](repeating: 0, count: 5), count: 5)
        var after = none
        for follower in 1...4 { after[0][follower] = 3000 }
        let catchUp = CatchUpTraffic(node: 4, before: none).catchUp(after)
        #expect(catchUp.sentBytes == 3000 && catchUp.lackedBytes == 3000)
    }

    /// A service that answers nobody for longer than the bound, under the load that chaos runs.
    @Test func aServiceThatStandsStillMakesARunInvalid() throws {
        let bound = UInt64(UnavailabilityBound.electionSeconds * 1e9)
        let standstill = milliseconds(300)..<milliseconds(500) + bound
        let servers = try SimulatedServers(
            .init(answerTime: { standstill.contains($0.time) ? standstill.upperBound : $0.time + milliseconds(1) }))
        let load = servers.openLoop(writes: 500, perSecond: 200, connections: 4)
        _ = try load.run()
        let (started, observedUntil) = (SimulatedServers.start, servers.now())
        let (from, until) = (started + standstill.lowerBound, started + standstill.upperBound)
        let acknowledged = load.control.acknowledgements(since: started).map(\.completed)
        let span = FaultSpan(
            fault: .kill, target: .leader, nodes: ["node1"], from: from, until: until, recovered: until)
        var result = ChaosResult(seed: 1)
        result.events = FaultSpan.events(
            [span], acknowledged: acknowledged, started: started, observedUntil: observedUntil)
        let report = try report(result)
        #expect(!report.valid)
        #expect(ConsoleReport.render(report, files: []).contains("EXCEEDED"))
        let unavailable = try #require(result.events[0].unavailable)
        #expect(unavailable.seconds == 1.7, "from the fault at 300 ms to the answers at 2 s")
    }
}
