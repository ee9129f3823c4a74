// Tests how `LoadGen compare` handles command lines, its children's output and the measurements.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import TestSupport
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
            ["keys", "kv_a"], ["commits", "HEAD"], ["runs"], ["backends", "--blocks", "1"],
            ["backends", "--loadgen", "/none"], ["runs", "A", "B", "--quick"], ["commits", "A", "B", "--loadgen", "C"],
            ["backends", "--side", ""], ["runs", "A", "B", "C"], ["run", "kv_a", "--side", ""],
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
        let measurements = Sampler(sides: kind.sides(executable: "LoadGen"), size: .quick).preset(kind)
        for command in measurements.flatMap(\.commands) { try accept(command.arguments(folder: "/data", seed: 7)) }
    }

    @Test(arguments: [[], ["--brokers", "127.0.0.1:1,127.0.0.1:2", "--setting", "flush.messages=1"]])
    func kafkaIsAPresetOfRuns(words: [String]) throws {
        let kafka = try #require(try CompareCommand.parse(["kafka", "--quick"] + words).ownCommand() as? KafkaCommand)
        #expect(kafka.options.quick)
        let side = ComparisonSide(name: "", executable: "", options: try kafka.baseline().options)
        #expect(
            side.options.map(\.word).contains("--endpoints=kafka://127.0.0.1:1,kafka://127.0.0.1:2") != words.isEmpty)
        let measurements = kafka.measurements(on: [side])
        for command in measurements.flatMap(\.commands) { try accept(command.arguments(folder: "/data", seed: 7)) }
        let rows = measurements.flatMap(\.rows).map(\.name)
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

    /// The side's LoadGen does nothing, and the folder has the files of a run on POSIX.
    @Test func figuresComeFromWhatWasAskedForOnly() throws {
        let folder = try TemporaryFolder()
        defer { withExtendedLifetime(folder) {} }
        let identity = RunIdentity(
            host: "", backend: "posix", allocator: "arena", durability: "", topology: "", engine: "lsm", transport: "")
        var report = RunReport(
            run: "a", suite: "storage", name: nil, command: [], started: .now(), seed: 1, nodes: 1, identity: identity,
            environment: .captureMachine(dataFolder: folder.path))
        report.scenarios = [
            ScenarioResult(
                scenario: "storage_fillrandom", operation: "put", title: "", loop: .inProcess, clients: 2,
                windowSeconds: 1, counts: OperationCounts(), operationsPerSecond: 100_000, payloadBytesPerSecond: 0)
        ]
        try FileManager.default.createDirectory(atPath: folder.path + "/runs/a", withIntermediateDirectories: true)
        for (file, text) in [
            ("runs/a/run.json", try JSONReport.encode(report)),
            ("runs/a/run.prom", "loadgen_storage_peak_resident_bytes{scenario=\"a b\"} 41943040\n"),
            ("disk.json", #"{"backend":"posix","operationsPerSecond":8000}"#),
        ] {
            try text.write(toFile: "\(folder.path)/\(file)", atomically: false, encoding: .utf8)
        }
        defer { unlink(folder.path + ".log") }
        let sides = [
            ComparisonSide(name: "posix", executable: "/bin/true"),
            ComparisonSide(name: "uring", executable: "/bin/true", changed: [.io: "uring"]),
        ]
        let sampler = Sampler(sides: sides, size: .quick)
        func figures(_ measurement: Measurement, side: Int = 0) throws -> [Double?] {
            try measurement.measure(side, folder.path, 1).figures
        }
        func store(_ verb: StorageVerb) -> Measurement {
            sampler.storage("", [verb, .flush], counted: [verb], keys: 1)
        }
        #expect(try figures(sampler.disk("", .append)) == [8000] && figures(store(.fillrandom)) == [50_000, 40])
        #expect(throws: LoadGenError.self) { try figures(sampler.disk("", .append), side: 1) }
        #expect(throws: LoadGenError.self) { try figures(store(.fillrandom), side: 1) }
        #expect(throws: LoadGenError.self) { try figures(store(.overwrite)) }
    }

    @Test(arguments: [
        ("backends", ["skiplist", "bulk", "kv_write", "cold reads", "catch-up", "many partitions"]),
        ("allocators", ["skiplist", "kv_write", "small entries"]),
    ])
    func aQuickPresetHasTheLoadsThatItsOptionAffects(preset: String, names: [String]) throws {
        let measurements = try command(preset, "--quick").measurements()
        #expect(measurements.map(\.name) == names)
        #expect(measurements.allSatisfy { $0.rows.isEmpty || $0.load?.windowSeconds ?? 0 > 0 })
        #expect(measurements[0].rows.isEmpty == (preset == "backends"))
        let details = ["kv_write p99.9", "kv_write resident memory", "skiplist time to free"]
        #expect(Set(measurements.flatMap(\.rows).map(\.name)).isSuperset(of: details) == (preset == "allocators"))
        #expect(try command(preset, "--quick", "--rows", "server").measurements().count == 1)
        let headline = try command(preset, "--rows", "kv_write;ingest;failover").measurements()
        #expect(headline.map(\.name).sorted() == ["failover", "ingest", "kv_write"])
        #expect(try command(preset).measurements().contains { $0.name == "server, 64 partitions" })
    }
}
