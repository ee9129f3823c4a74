// A comparison under the user's own workload or scenario, with the sides of a preset too.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LoadCore

private func measurements(_ line: String) throws -> [Measurement] {
    let command = try CompareCommand.parse(line.split(separator: " ").map(String.init))
    try command.check()
    return try command.measurements()
}

@Suite(.shared) struct OwnLoadTests {
    @Test(arguments: [
        ("backends", "--io=uring"), ("allocators", "--allocator=jemalloc"), ("engines", "--engine=hashlog"),
        ("transports", "--transport=grpc"), ("security", "--security=full"), ("matrix", "--io=uring"),
        ("aa", "--quick"), ("commits A B", "--quick"),
    ]) func aPresetRunsItsSidesUnderTheUsersLoad(preset: String, option: String) throws {
        let found = try measurements("\(preset) kv_a --rate 5k --name shop --quick")
        #expect(found.map(\.name) == ["shop"] && found[0].rows.filter(\.isPrimary).map(\.name) == ["shop p99"])
        #expect(found[0].commands.allSatisfy { $0.arguments.starts(with: ["run", "kv_a"]) })
        #expect(found[0].commands.last?.arguments.filter([option, "--rate=5k"].contains).count == 2)
    }

    @Test func aPresetDrawsACurve() throws {
        let found = try measurements("backends kv_a --vary clients=1,8 --fail-if-slower 5%")
        #expect(
            found.map(\.name) == ["kv_a at clients=1", "kv_a at clients=8"] && found[1].sides == ["posix", "uring"])
    }

    @Test(arguments: [
        "backends --clients 8", "backends kv_a --io uring", "backends kv_a --vary io=posix,uring", "backends skiplist",
        "backends --vary clients=1,8", "backends kv_a kv_b",
    ]) func whatCannotWorkIsRefused(line: String) throws {
        #expect(try #require(throws: LoadGenError.self) { try measurements(line) }.exitCode == .usage)
    }

    @Test func eachLoadOfAScenarioHasItsRows() throws {
        let sampler = Sampler(sides: ComparisonKind.aa.sides(executable: ""), size: .quick)
        let options: [RunOption] = ["--load=kv_a '--name=my shop' --rate=2k", "--load=produce", "--at=5s kill leader"]
        let work = try sampler.scenario(options)
        #expect(work.commands[0].arguments == ["run"] + options.map(\.word) + ["--debug-ok", "--quick"])
        #expect(work.rows.filter(\.isPrimary).map(\.name) == ["my shop p99", "produce"])

        let identity = RunIdentity(
            host: "h", backend: "posix", allocator: "arena", durability: "", topology: "", engine: "lsm", transport: "")
        var report = RunReport(
            run: "", suite: "run", name: nil, command: [], started: .now(), seed: 1, nodes: 3, identity: identity,
            environment: .captureMachine(dataFolder: "/"))
        report.series = RunSeries(started: .now())
        for (name, load, rate) in [
            ("produce", "produce", 9.0), ("my shop", "my shop", 2), ("my shop_read", "my shop", 1),
        ] {
            var row = ScenarioResult(
                scenario: name, operation: "", title: "", loop: .closed, clients: 1, windowSeconds: 1,
                counts: OperationCounts(ok: 1), operationsPerSecond: rate, payloadBytesPerSecond: 1)
            row.load = load
            report.scenarios.append(row)
            report.series?.scenarios.append(ScenarioSeries(scenario: name))
        }
        report.series?.scenarios[1].gaps = [0.25, 0.5].map { AnswerGap(fromSeconds: 5, seconds: $0) }
        let figures = zip(work.rows, try work.commands[0].outcome(of: report, rows: work.rows).figures)
        #expect(
            figures.compactMap { row, figure in figure.map { "\(row.name) \(Int($0))" } } == [
                "my shop 2", "my shop longest gap 500", "produce 9", "produce longest gap 25",
            ])
    }
}
