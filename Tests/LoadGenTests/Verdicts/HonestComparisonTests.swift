// A comparison says only what it measured: no fallback, no percentile of few latencies, no hidden outliers.
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LoadCore

/// A complete run on POSIX calls and the arena, whose servers had these settings.
private func run(_ settings: ServerSetting...) -> RunReport {
    let identity = RunIdentity(
        host: "h", backend: "posix", allocator: "arena", durability: "", topology: "", engine: "lsm", transport: "tcp")
    var report = RunReport(
        run: "", suite: "run", name: nil, command: [], started: .now(), seed: 1, nodes: 3, identity: identity,
        environment: .captureMachine(dataFolder: "/"))
    report.serverSettings = settings
    return report
}

private func outcome(side: String, of report: RunReport) throws -> SideOutcome {
    let sampler = Sampler(sides: try ComparisonSide.parse([side], executable: ""), size: .quick)
    return try sampler.workload(typed: ["kv_a"]).commands[0].outcome(of: report, rows: [])
}

/// Blocks of a rate of about 1,000, of which the second side has only `share` in every `nth` block.
private func stalling(every nth: Int, share: Double, blocks: Int = 16) -> ComparisonReport {
    var runs = [0, 0]
    let rows = [ComparedRow("rate", .rate, isPrimary: true)]
    let work = Measurement(name: "rate", sides: ["main", "change"], rows: rows) { side, _, _ throws(LoadGenError) in
        runs[side] += 1
        let usual = Double(995 + runs[side] * (3 + 4 * side) % 11)
        return SideOutcome(figures: [side == 1 && runs[side] % nth == 0 ? usual * share : usual])
    }
    return SimulatedMachine().compare([work], .blocks(blocks))
}

@Suite(.shared) struct HonestComparisonTests {
    @Test(arguments: [
        "--io uring", "--io=URING", "--server-options '--io uring'", "--server-options=--allocator=jemalloc",
        "--engine hashlog", "--transport grpc",
    ]) func aSideThatFellBackFails(side: String) throws {
        let error = try #require(throws: LoadGenError.self) { try outcome(side: side, of: run()) }
        #expect(error.description.contains(/asked for \w+ \w+, but ran with (posix|arena|lsm|tcp)/))
    }

    @Test(arguments: [ServerSetting.Source.environment, .file, .flag])
    func theServersSettingsSayWhatWasAsked(source: ServerSetting.Source) throws {
        #expect(throws: LoadGenError.self) {
            try outcome(side: "", of: run(ServerSetting(name: "io", value: "uring", source: source)))
        }
        for value in ["auto", "posix"] {
            let found = try outcome(side: "", of: run(ServerSetting(name: "io", value: value, source: source)))
            #expect(found.settings["io"] == "posix")
        }
    }

    @Test func oneRunWithFewLatenciesTakesThePercentileFromAllRuns() throws {
        let real = try Sampler(sides: ComparisonSide.parse(["name=A", "name=B"], executable: ""), size: .quick)
            .workload(typed: ["kv_a", "--rate", "300"])
        #expect(real.commands.map { $0.options.value(of: "duration") } == ["4.0", "4.0"])
        var runs = 0
        let work = Measurement(name: real.name, sides: real.sides, rows: real.rows) { side, _, _ throws(LoadGenError) in
            runs += 1
            let figures = real.rows.map { row -> Double in
                if row.figure == .p99 { return runs == 7 ? SideOutcome.tooFewLatencies : 5 }
                return row.figure == .meanLatency ? Double(1 + side) : 1
            }
            return SideOutcome(figures: figures)
        }
        var result = SimulatedMachine().compare([work], .blocks(8))
        result.slowdownLimit = 0.05
        #expect(!result.rows.contains { $0.row == "kv_a p99" } && result.untouched?.map(\.row) == ["kv_a p99"])
        #expect(result.rows.filter(\.leads).map { "\($0.row) \($0.samples.side.count)" } == ["kv_a mean 8"])
        #expect(RegressionGate(result)?.decision == .failed)
        #expect(result.notes.count == 1 && result.notes[0].contains("the mean latency is judged"))
    }

    @Test func aGateNamesTheSlowRunsThatTheEstimateLeavesOut() throws {
        var (often, once) = (stalling(every: 8, share: 0.1), stalling(every: 40, share: 0.5, blocks: 40))
        #expect(ComparisonPage(often).terminal.contains("In 2 of 16 blocks, change was worse by up to 10"))
        (often.slowdownLimit, once.slowdownLimit) = (0.05, 0.05)
        #expect(RegressionGate(often)?.decision == .undecided && RegressionGate(once)?.decision == .passed)
        for result in [often, once] {
            let gate = try #require(RegressionGate(result))
            #expect(gate.markdown.contains("outliers") && gate.summary.contains("outliers"))
            #expect(ComparisonPage(result).terminal.ranges(of: "outliers").count == 1)
        }
        #expect(stalling(every: 8, share: 1).rows[0].outlierText == nil)
    }

    @Test(arguments: [[1], [1, 2]] as [[Double]]) func anInvalidComparisonCallsNoSidesAlike(ratios: [Double]) {
        let machine = SimulatedMachine()
        machine.checks = { _ in [Check("no_steal", passed: false, detail: "stolen")] }
        let text = machine.compare([machine.work("writes", ratios: ratios)], .blocks(8)).conclusion
        #expect(text.hasPrefix("Not valid") && !text.contains("No difference") && !text.contains("ruled out"))
    }
}
