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
        for side in kind.sides(executable: "LoadGen") {
            for measurement in Measurement.all(for: kind) {
                let line = measurement.arguments(side, .quick, folder: "/data", seed: 7)
                let command = try LoadGenCommand.parseSubcommand(line)
                switch command {
                case let command as DiskCommand: try command.check()
                case let command as StorageCommand: _ = try command.plan()
                case let command as SuiteCommand: _ = try command.options.plan(command.kind, command: line)
                default: Issue.record("\(line) is no measurement")
                }
            }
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

    @Test func theQuickTourOfBackendsIsShort() throws {
        let quick = try command("backends", "--quick")
        let measurements = try quick.measurements()
        #expect(Set(measurements.map(\.name)) == Measurement.tour)
        #expect(try command("backends", "--quick", "--rows", "server").measurements().count == 2)
    }
}
