// Tests how `LoadGen compare` handles command lines, its children's output and the measurements.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LabScenarios
@testable import LoadCore
@testable import LoadGenCommands
@testable import StorageLab

private func command(_ line: String...) throws -> CompareCommand { try CompareCommand.parse(line) }

@Suite(.shared) struct ComparisonTests {
    @Test func whatCannotWorkIsRefused() throws {
        for line in [
            ["backends", "HEAD"], ["commits", "HEAD"], ["runs"], ["backends", "--blocks", "1"],
            ["backends", "--loadgen", "/none"], ["runs", "A", "B", "--quick"], ["commits", "A", "B", "--loadgen", "C"],
            ["backends", "--side", ""], ["backends", "--clients", "8"], ["run", "kv_a", "--side", ""],
            ["commits", "A", "--qick"], ["programs", "--side", "a"], ["programs", "a", "--side", "a", "--side", "b"],
            ["backends", "--figure", "p99=ms"],
        ] {
            let command = try CompareCommand.parse(line)
            #expect(throws: LoadGenError.self, "\(line)") { try command.check() }
        }
        #expect(throws: LoadGenError.self) { try command("backends", "--rows", "no such row").measurements() }
        try command("matrix").check()
        try command("commits", "main", "HEAD", "--rounds", "12").check()
    }

    @Test func aWholeNameChoosesOneMeasurement() throws {
        #expect(try command("allocators", "--rows", "store").measurements().map(\.name) == ["store", "cold store"])
        #expect(try command("allocators", "--rows", "=store").measurements().map(\.name) == ["store"])
    }

    /// LoadGen must accept the command line of every child.
    @Test(arguments: ComparisonKind.allCases) func everyMeasurementIsACommandOfLoadGen(kind: ComparisonKind) throws {
        for measurement in Measurement.all(for: kind) where !measurement.rows.isEmpty {
            for side in measurement.sides(of: kind.sides(executable: "LoadGen")) {
                try accept(measurement.arguments(side, .quick, folder: "/data", seed: 7))
            }
        }
    }

    @Test(arguments: [[], ["--brokers", "127.0.0.1:1,127.0.0.1:2", "--setting", "flush.messages=1"]])
    func kafkaIsAPresetOfRuns(words: [String]) throws {
        let kafka = try #require(try CompareCommand.parse(["kafka", "--quick"] + words).ownCommand() as? KafkaCommand)
        #expect(kafka.options.quick)
        let side = ComparisonSide(name: "", executable: "", options: try kafka.baseline().options)
        #expect(side.options.contains("--endpoints=kafka://127.0.0.1:1,kafka://127.0.0.1:2") != words.isEmpty)
        for measurement in kafka.measurements { try accept(measurement.arguments(side, .quick, folder: "", seed: 7)) }
        let rows = kafka.measurements.flatMap(\.rows).map(\.name)
        #expect(Set(rows).isSuperset(of: ["ingest", "batch latency, mean", "raw reads"]))
        #expect(rows.contains("servers' memory") == words.isEmpty)
    }

    @Test func peersIsAPresetWithItsOwnOptions() throws {
        let line = try command("peers", "kv", "--seconds", "2", "--rows", "Redis")
        let peers = try #require(try line.ownCommand() as? PeersCommand)
        #expect(peers.suite == .kv && peers.seconds == 2 && peers.options.rows == "Redis")
        #expect(throws: LoadGenError.self) { try command("peers", "nobody").ownCommand() }
    }

    private func accept(_ line: [String]) throws {
        switch try LoadGenCommand.parseSubcommand(line) {
        case let command as DiskCommand: try command.check()
        case let command as StorageCommand: _ = try command.plan()
        case let command as any LabCommand:
            var plan = try command.options.plan(command.kind, command: line)
            try command.adjust(&plan)
        default: Issue.record("\(line) is no measurement")
        }
    }

    @Test func figuresComeFromWhatWasAskedForOnly() throws {
        let posix = ComparisonSide(name: "posix", executable: "")
        let disk = Measurement(name: "append", work: .disk(["append"]))
        let line = "append     : 125.000 micros/op 8000 ops/sec 0.3 seconds 115 operations; io=posix direct=false\n"
        #expect(try disk.figures(posix, output: line, folder: "") == [8000])
        let uring = ComparisonSide(name: "uring", executable: "", changed: [.io: "uring"])
        #expect(throws: LoadGenError.self) { try disk.figures(uring, output: line, folder: "") }

        let store = Measurement(
            name: "store",
            work: .storage(verbs: ["fillrandom", "flush"], counted: ["fillrandom"], options: [], keys: 1))
        let output = """
            engine lsm, allocator arena, disk posix, as asked for
            fillrandom   :      20.000 micros/op 50000 ops/sec 0.420 seconds 20000 operations;    5.3 MB/s
              wrote 4 194 304 B (1.81 for each byte put), peak memory 35 MiB
            flush        :   89944.077 micros/op 11 ops/sec 0.090 seconds 1 operations;
              wrote 1 560 576 B, peak memory 40 MiB
            """
        #expect(try store.figures(posix, output: output, folder: "") == [50_000, 40])
        #expect(store.rows.map(\.name) == ["store fillrandom", "store peak memory"])
        #expect(throws: LoadGenError.self) {
            try store.figures(posix, output: output.replacing("fillrandom ", with: "other "), folder: "")
        }
    }

    @Test(arguments: ["backends", "allocators"]) func aQuickPresetHasTheFourHeadlineRows(preset: String) throws {
        let measurements = try command(preset, "--quick").measurements()
        #expect(measurements.map(\.name) == ["skiplist", "ingest", "kv_write", "failover"])
        #expect(measurements[0].rows.isEmpty == (preset == "backends"))
        let details = ["kv_write p99.9", "kv_write resident memory", "skiplist time to free"]
        #expect(Set(measurements.flatMap(\.rows).map(\.name)).isSuperset(of: details) == (preset == "allocators"))
        #expect(try command(preset, "--quick", "--rows", "server").measurements().count == 2)
        #expect(try command(preset, "--rows", "kv_write;ingest").measurements().map(\.name) == ["ingest", "kv_write"])
        #expect(try command(preset).measurements().contains { $0.name == "server, 6 partitions," })
    }

    @Test func anOlderBuildRunsItsSuiteInPlaceOfSamples() throws {
        let measurements = Measurement.forOlderBuild(try command("commits", "A", "B", "--quick").measurements())
        #expect(measurements.flatMap(\.rows).map(\.name) == ["suite ingest", "suite kv_write", "suite failover"])
        let line = measurements[1].arguments(ComparisonSide(name: "", executable: ""), .quick, folder: "/", seed: 1)
        #expect(line.starts(with: ["suite", "quick", "--trials=1"]))
    }
}
