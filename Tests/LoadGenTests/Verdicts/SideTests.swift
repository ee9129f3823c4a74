// The sides of `compare run`: their words, the command line of a sample, and what is taken from its report.
import ArgumentParser
import CommandOptions
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabCluster
@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands

private func sides(_ texts: String...) throws -> [ComparisonSide] { try ComparisonSide.parse(texts, executable: "") }

private func sampler(_ sides: [ComparisonSide]) -> Sampler { Sampler(sides: sides, size: .quick) }

extension Measurement {
    fileprivate func outcome(of report: RunReport) throws -> SideOutcome {
        try commands[0].outcome(of: report, rows: rows)
    }
}

/// A run of kv_write with the latencies 1 ms … 200 ms.
private func report() -> RunReport {
    let identity = RunIdentity(
        host: "h", backend: "posix", allocator: "arena", durability: "", topology: "", engine: "lsm", transport: "tcp")
    var report = RunReport(
        run: "", suite: "run", name: nil, command: [], started: .now(), seed: 1, nodes: 3, identity: identity,
        environment: .captureMachine(dataFolder: "/"))
    var result = ScenarioResult(
        scenario: "kv_write", operation: "put", title: "", loop: .closed, clients: 1, windowSeconds: 1,
        counts: OperationCounts(ok: 200), operationsPerSecond: 200, payloadBytesPerSecond: 1)
    var latencies = LatencyHistogram()
    for milliseconds in UInt64(1)...200 { latencies.record(milliseconds * 1_000_000) }
    result.service = LatencySummary(latencies)
    let counters = [0, 0.01].map { ServerCounters(startSeconds: 1, cpuSeconds: $0, deviceBytes: nil, syncs: nil) }
    result.cost = OperationCost(from: [counters[0]], to: [counters[1]], operations: 200)
    report.scenarios = [result]
    report.serverSettings = [
        ServerSetting(name: "compression", value: "zstd", source: .environment),
        ServerSetting(name: "store.memory", value: "1", source: .standard),
    ]
    return report
}

@Suite(.shared) struct SideTests {
    @Test func aSampleKeepsWhatItsRunDidNotCheck() throws {
        var run = report()
        run.add([.skipped(SkippedCheck(check: "writes_synced", reason: "remote"))])
        let outcome = try sampler(sides("", "")).workload(.run(.keyWrite)).outcome(of: run)
        #expect(outcome.unchecked?.map(\.check) == ["writes_synced"])
    }

    @Test func aSideKnowsEveryOptionOfRun() {
        let run = DeclaredCommand(RunCommand.self)
        #expect(RunWords.declared.optionNames == run.optionNames.subtracting(["vary"]))
        #expect(RunWords.declared.flagNames.isSuperset(of: run.flagNames.subtracting(["version"])))
    }

    @Test func flagsThatRunDoesNotKnowGoToTheServers() throws {
        let found = try sides("", "--io uring --history on -nodes=1 --audit-file 'a b'", "name=old --server /s", "")
        #expect(
            found.map(\.name).filter { !$0.hasPrefix("uring --history on") } == ["defaults", "old", "defaults again"])
        #expect(
            found[1].options.map(\.word) == [
                "--io=uring", "--nodes=1", "--server-options=--history on --audit-file 'a b'",
            ])
        #expect(found[2].options.map(\.word) == ["--server=/s"])
        let both = try sides("--server-options '--compression zstd'")
        #expect(both[0].options.map(\.word) == ["--server-options=--compression zstd"])
    }

    @Test(arguments: ["uring", "--io", "--seed 3", "--sample=x", "name=", "--io 'uring"])
    func aWrongSideIsRefused(text: String) {
        #expect(throws: LoadGenError.self) { try sides(text) }
    }

    @Test func aSampleHasTheWorkloadsOptionsAndThenItsSides() throws {
        let command = try CompareCommand.parse([
            "run", "kv-a", "--clients", "8", "--side", "", "--quick", "--side", "--clients 16 --duration=2",
            "--server-options", "--threads 2",
        ])
        try command.check()
        #expect(
            try command.measurements()[0].commands[1].arguments == [
                "run", "kv_a", "--warmup=0.3", "--clients=8", "--server-options=--threads 2", "--clients=16",
                "--duration=2", "--debug-ok", "--quick",
            ])
        for words in [[], ["kv_a", "uring"]] {
            #expect(throws: LoadGenError.self) { try sampler([]).workload(typed: words) }
        }
    }

    @Test(arguments: [
        ("kv_a", "kv_a"), ("kv_a --rate 1k", "kv_a p99"), ("deliver", "deliver p99"), ("failover", "failover"),
    ])
    func aPacedLoadIsJudgedByItsLatency(line: String, primary: String) throws {
        let sides = try sides("", "")
        let workload = try sampler(sides).workload(typed: line.split(separator: " ").map(String.init))
        #expect(workload.rows.filter(\.isPrimary).map(\.name) == [primary])
    }

    @Test func aReportGivesFiguresChecksAndSettings() throws {
        var (run, side) = (report(), try sides("--slow-down 20")[0])
        let outcome = try sampler([side]).workload(.run(.keyWrite), isPaced: true).outcome(of: run)
        #expect(outcome.figures.map { $0?.rounded() } == [SideOutcome.tooFewLatencies, 200, 50, 101])
        #expect(outcome.settings["options"] == "--slow-down=20" && outcome.settings["store.memory"] == "1")

        side.changed = [.io: "uring"]
        #expect(throws: LoadGenError.self) { try sampler([side]).workload(.run(.keyWrite)).outcome(of: run) }
        side.changed = [:]
        run.state = .failed
        #expect(throws: LoadGenError.self) { try sampler([side]).workload(.run(.keyWrite)).outcome(of: run) }
        run.checks = [Check("kv_write_values", passed: false, detail: "", isAboutData: true)]
        #expect(try sampler([side]).workload(.run(.keyWrite)).outcome(of: run).checks == run.checks)
    }

    @Test func yourOwnSidesHaveRowsForCostsAndKindsOfOperations() throws {
        let two = try sides("", "")
        var run = report()
        var readings = [0, 1].map { _ in ServerCounters(startSeconds: 1, cpuSeconds: 1, deviceBytes: 0, syncs: 0) }
        for (index, count) in [100, 500].enumerated() {
            readings[index].kernel = ServerProcess.kernelCounts(
                stat: "7 (a) b) S 1 1 1 0 -1 0 \(count) 9 \(count) 9 \(count) \(2 * count) 9 9",
                threads: ["Name:\tx\nvoluntary_ctxt_switches:\t\(count)\nnonvoluntary_ctxt_switches:\t\(count)\n", ""],
                interfaces: "Inter-| Receive\n  eth0: 5 1\n    lo:\(100 * count) 1\n")
        }
        run.scenarios[0].cost = OperationCost(from: [readings[0]], to: [readings[1]], operations: 200)
        run.scenarios.append(run.scenarios[0])
        run.scenarios[1].operation = "update"
        let workload = try sampler(two).workload(typed: ["kv_a"])
        let rows = zip(workload.rows, try workload.outcome(of: run).figures)
        let found = Dictionary(uniqueKeysWithValues: rows.map { ($0.name.dropFirst(5), $1?.rounded()) })
        let expected: [Substring: Double?] = [
            "user time": 20_000, "kernel time": 40_000, "context switches": 4, "page faults": 4, "network bytes": 200,
            "p50": 100, "update p50": 100, "update p99": SideOutcome.tooFewLatencies, "read p99": nil,
        ]
        #expect(found.filter { expected.keys.contains($0.key) } == expected)
    }

    @Test func typedOptionsAreSpelledAsReportsHaveThem() throws {
        let commands = try CompareCommand.parse(["keys"]).measurements().flatMap(\.commands)
        let words = ["--ttl=86400", "--server-options=--history on", "--keys=300000", "--keys=3000000"]
        #expect(commands.flatMap(\.side.options).map(\.word) == words)
        #expect((["--duration=1", "--duration=2m"] as [RunOption]).value(of: "duration") == "2m")
    }

    @Test func unequalSidesAreNamed() throws {
        func result(policy: String, aof: Int = 1, nodes: Int) -> ComparisonReport {
            let information = "redis_version:7.2.4\r\nvalkey_version:8.1.1\r\naof_enabled:\(aof)\r\n"
            let facts = ForeignFacts(information: information) { "$11\r\nappendfsync\r\n$6\r\n\(policy)\r\n" }
            var (peer, own) = (report(), report())
            (peer.foreignSystem, peer.identity.durability, peer.nodes) = (facts.version, facts.durability, 1)
            (own.identity.durability, own.nodes) = ("quorum-fsync", nodes)
            let machine = SimulatedMachine()
            var result = machine.compare([machine.work("writes", ratios: [1])], .blocks(3))
            result.kind = .run
            result.sides = zip(["A", "B"], [peer, own]).map {
                .init(name: $0, settings: ComparisonReport.Side.settings(of: $1, options: []))
            }
            return result
        }
        let fair = result(policy: "always", nodes: 1)
        #expect(fair.inequality == nil)
        #expect(ComparisonPage(fair).markdown.contains(#/version \| Valkey 8.1.1 .*\n\| durability \| aof-fsync/#))
        #expect(
            result(policy: "always", aof: 0, nodes: 3).conclusion.hasPrefix(
                "The sides are unequal in durability (A: none, B: quorum-fsync) and nodes (A: 1, B: 3). "))
        #expect(result(policy: "everysec", nodes: 1).inequality?.contains("A: aof-every-second") == true)
        #expect(result(policy: "", nodes: 1).inequality?.contains("A: unknown") == true)
    }

    @Test func transactionsAreReadBackAndHaveAMedian() throws {
        var run = report()
        run.scenarios[0].generatorSecondsPerOperation = 7e-6
        let workload = sampler(try sides("")).workload(.run(.transact))
        #expect(workload.commands[0].readsBack)
        #expect(try workload.outcome(of: run).figures.suffix(2).map { $0?.rounded() } == [100, 7])
    }

    @Test func aProgramsLastLineHasItsFigures() throws {
        let programs = try SampledPrograms(
            sides: ["'name=a b' ./bench", "./bench 2", "./bench 2"], figures: ["p99=ms", "server=CPU us/op"])
        #expect(programs.measurement.sides == ["a b", "./bench 2", "./bench 2 again"])
        #expect(programs.measurement.rows.map(\.quantity) == [.latency, .cost])
        #expect(programs.measurement.rows.map(\.isPrimary) == [true, false])
        #expect(try programs.figures(in: "3 4\r\n 1.5\t2e3\r\n\n") == [1.5, 2000])
        for output in ["", "1", "1 2 3", "1 ms", "1 2\ndone"] {
            #expect(throws: LoadGenError.self, "\(output)") { try programs.figures(in: output) }
        }
    }

    @Test(arguments: [("", "a=ms"), ("name=a", "a=ms"), ("name= x", "a=ms"), ("x", "a"), ("x", "a=s"), ("x", "b=ms")])
    func aWrongProgramOrFigureIsRefused(side: String, figure: String) {
        #expect(throws: LoadGenError.self) { try SampledPrograms(sides: [side, "x"], figures: [figure, "b=ms"]) }
    }

    @Test func aComparisonIsRepeatedWithItsSeedAndItsVariables() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var result = SimulatedMachine(seed: 9).compare([], .blocks(3))
        result.command = ["compare", "aa"]
        result.sides = [.init(name: "A", settings: ComparisonReport.Side.settings(of: report(), options: []))]
        _ = try result.write(results: folder)
        let stored = try #require(ComparisonReport.stored(result.id, results: folder))
        #expect(stored.repeatingArguments == ["compare", "aa", "--seed", "9"])
        let here = ["STRATA_STORE_MEMORY": "2", "STRATA_COMPRESSION": "lz4", "STRATA_TOKEN": "t"]
        #expect(stored.changes(to: here) == ["-u", "STRATA_STORE_MEMORY", "STRATA_COMPRESSION=zstd"])
        #expect(ComparisonReport.stored("another", results: folder) == nil)
    }
}
