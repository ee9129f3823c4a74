// `--vary`: its command line, the order of its runs, its intervals, and what it says and writes.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct CurveTests {
    private func measurements(_ line: [String]) throws -> [Measurement] {
        let command = try CompareCommand.parse(line)
        try command.check()
        return try command.measurements()
    }

    /// A curve on a simulated machine, whose rate is 1000 times the speed of each value.
    private func curve(
        _ speeds: KeyValuePairs<String, Double>, ratios: [Double] = [], noise: Double = 0.02, seed: UInt64 = 1,
        length: ComparisonLength = .blocks(8), each run: @escaping (String) throws(LoadGenError) -> Void = { _ in }
    ) throws -> ComparisonReport {
        let option = try VariedOption(parsing: "clients=" + speeds.map(\.key).joined(separator: ","))
        let machine = SimulatedMachine(seed: seed)
        let works = speeds.map { value, speed in
            let work = machine.work("w at \(option.label(value))", ratios: ratios, noise: noise, hasDetails: true)
            var point = Measurement(name: work.name, sides: work.sides, rows: work.rows) {
                (side: Int, folder: String, seed: UInt64) throws(LoadGenError) -> SideOutcome in
                try run(value)
                var outcome = try work.measure(side, folder, seed)
                outcome.figures[0] = outcome.figures[0].map { $0 * speed }
                outcome.settings = ["durability": value == "none" ? "none" : "fsync"]
                return outcome
            }
            point.place = CurvePlace(option: option, value: value, workload: "w")
            return point
        }
        return machine.compare(works, length)
    }

    @Test func runWithVaryIsAComparison() {
        for vary in [["--vary", "clients=1,8"], ["--vary=clients=1,8"], ["-vary", "clients=1,8"]] {
            #expect(RunCommand.normalise(["run", "kv_a"] + vary) == ["compare", "run", "kv_a"] + vary)
        }
        for line in [["run", "kv_a", "--varying"], ["compare", "run", "kv_a", "--vary", "clients=1,8"]] {
            #expect(RunCommand.normalise(line) == line)
        }
    }

    @Test func eachValueReachesTheRunOrItsServers() throws {
        let clients = try measurements(["run", "kv_a", "--clients", "5", "--vary", "clients=64, 1k,8"])
        #expect(clients.map { $0.commands.map { $0.options.value(of: "clients") } } == [["8"], ["64"], ["1k"]])
        let threads = try measurements(["run", "kv_a", "--vary", "threads=1,2", "--side", "", "--side", "--io uring"])
        #expect(threads[1].commands.allSatisfy { $0.arguments.contains("--server-options=--threads=2") })
        #expect(threads[1].commands[1].arguments.contains("--io=uring"))
        let mixes = try measurements(["run", "kv_a", "--vary", "mix=read=100;read=50,update=50"])
        #expect(mixes[1].commands[0].options.value(of: "mix") == "read=50,update=50")
        #expect(try measurements(["run", "kv_a", "--vary", "rate=1k,2k"])[0].rows[0].figure == .p99)
        #expect(try VariedOption(parsing: "duration=5m,30s").values == ["30s", "5m"])
        #expect(try VariedOption(parsing: "value-size=1KiB,100").numbers == [100, 1024])
        #expect(try VariedOption(parsing: "io=uring,posix").numbers == nil)
    }

    @Test(arguments: [
        ["--vary", "clients"], ["--vary", "clients=8"], ["--vary", "=1,2"], ["--vary", "clients=1k,1000"],
        ["--vary", "profile=on,off"], ["--vary", "seed=1,2"], ["--vary", "clients=1,2", "--vary", "keys=5,6"],
        ["--vary", "clients=1,2", "--side", "--clients 4"], ["--vary", "threads=1,2", "--side", "--threads 4"],
        ["--vary", "clients=1,2", "--fail-if-slower", "5%"], ["--vary", "clients=1,2", "--profile"],
        ["--vary", "clients=" + (1...25).map { String($0) }.joined(separator: ",")],
    ]) func whatCannotWorkIsRefused(words: [String]) throws {
        let error = try #require(throws: LoadGenError.self) { try measurements(["run", "kv_a"] + words) }
        #expect(error.exitCode == .usage)
    }

    @Test func eachBlockHasEveryValueAndTheNextReversesIt() throws {
        var order: [String] = []
        _ = try curve(["1": 1, "8": 2, "64": 3, "512": 4]) { order.append($0) }
        let blocks = stride(from: 0, to: order.count, by: 4).map { Array(order[$0..<$0 + 4]) }
        #expect(blocks.count == 8 && blocks.allSatisfy { Set($0).count == 4 } && Set(blocks).count > 2)
        #expect(stride(from: 0, to: 8, by: 2).allSatisfy { blocks[$0] == blocks[$0 + 1].reversed() })
    }

    @Test func allValuesEndTogether() throws {
        let timed = try curve(["1": 1, "8": 2, "64": 3], length: .budget(seconds: 60, precision: nil))
        #expect(timed.curve?.line("rate", of: "A").map(\.samples.count) == [6, 6, 6] && timed.seconds <= 60)
        let narrow = try curve(["1": 1, "8": 2], length: .budget(seconds: 6000, precision: 0.3))
        let points = try #require(narrow.curve?.line("rate", of: "A"))
        #expect(narrow.blocks < 10 && points.allSatisfy { $0.isNarrow(precision: 0.3) })
    }

    @Test func intervalsHoldTheTruthAndEqualValuesHaveNoBest() throws {
        let results = try (1...500).map { try curve(["1": 1, "2": 1, "3": 1, "4": 1], noise: 0.2, seed: $0) }
        let points = results.flatMap { $0.curve?.line("rate", of: "A") ?? [] }
        let truth = 1000 * exp((0..<8).map { log(1 + 0.2 * sin(Double($0))) }.reduce(0, +) / 8)
        #expect(points.count == 2000 && points.count { $0.low ?? .infinity < truth && truth < $0.high ?? 0 } >= 1930)
        #expect(results.count { $0.conclusion.contains("no value is clearly the best") } >= 485)
    }

    @Test func theConclusionNamesTheBestValueAndTheSidesDifferences() throws {
        let one = try curve(["1": 1, "64": 10, "512": 9.95]).conclusion
        #expect(one.contains(/The rate is highest at clients=(64|512): .* times that at clients=1\./))
        #expect(one.contains(/not clearly worse at clients=(64|512)\./))
        let two = try curve(["1": 1, "64": 10], ratios: [3]).conclusion
        #expect(two.contains(/Against A, B is \d.\d× faster at clients=1 and \d.\d× faster at clients=64\./))
        #expect(try curve(["quorum": 1, "none": 2]).conclusion.contains("changes along the curve (fsync / none)"))
    }

    @Test func aValueThatFailsLeavesTheOthersAndIsNamed() throws {
        let result = try curve(["1": 1, "8": 2, "64": 3]) { (value) throws(LoadGenError) in
            if value == "8" { throw .failed("no memory") }
        }
        #expect(result.curve?.line("rate", of: "A").map(\.value) == ["1", "64"])
        #expect(result.conclusion.contains("Nothing was measured at clients=8."))
        #expect(throws: LoadGenError.self) { try ComparisonStage.status(of: result, isStrict: false) }
    }

    @Test func aStoredCurveGivesTheSameFiles() throws {
        let result = try curve(["<b>": 1, "a\"b": 2], ratios: [2])
        let stored = try #require(ComparisonReport.decoded(Data(result.encoded().utf8)))
        let page = ComparisonPage.render(stored)
        #expect(stored.curve == result.curve && page == ComparisonPage.render(result))
        #expect(page.contains("rate of w over clients") && page.contains("&lt;b&gt;") && !page.contains("=<b>"))
        #expect(stored.curveCharts.map(\.name).prefix(2) == ["curve-rate.svg", "curve-p99.svg"])
        let samples = stored.prometheus.split(separator: "\n").filter { !$0.hasPrefix("#") }
        let series = samples.map { $0.prefix { $0 != "}" } }
        #expect(Set(series).count == series.count)
        for name in ["estimate", "low", "high", "ratio"] {
            let labels = #"option="clients",value="a\"b",side="B",figure="rate""#
            #expect(series.contains { $0.hasPrefix("loadgen_curve_\(name){") && $0.contains(labels) })
        }
        #expect(ComparisonPage(stored).markdown.contains("rate (ops/s)"))
    }
}
