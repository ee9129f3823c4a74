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

/// Two rows over eight blocks: one side twice as fast as the baseline, one without a difference.
private func twoRows(_ kind: ComparisonKind = .backends) throws -> ComparisonReport {
    let environment = RunEnvironment.capture(dataFolder: "/", checkout: nil)
    var result = ComparisonReport(
        id: "test", kind: kind, started: "2026-11-21T10:15:02.118Z", environment: environment, blocks: 8, seed: 1,
        quick: false)
    let quiet: [Double] = [100, 102, 99, 101, 98, 100, 103, 97]
    let comparisons = try [2.0, 1.0].map { factor in
        try #require(
            PairedComparison(baseline: quiet, again: quiet.reversed(), other: quiet.map { $0 * factor * 1.01 }))
    }
    result.rows = zip(["fast <1>", "equal"], PairedComparison.judge(comparisons)).map { name, judged in
        var row = ComparisonRow(
            row: name, quantity: .rate, baselineSide: "posix", otherSide: "uring", baseline: 100, other: 200, ratio: 1,
            verdict: .none, samples: ComparisonRow.Samples(baseline: quiet, again: quiet, side: quiet))
        row.accept(judged)
        return row
    }
    return result
}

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

    @Test func enoughBlocksForAllRows() throws {
        #expect(try command("backends").options.blockCount(rows: 3) == 10)
        #expect(try command("backends").options.blockCount(rows: 26) == 11)
        #expect(try command("backends", "--quick").options.blockCount(rows: 3) == 7)
        #expect(try command("backends", "--blocks", "6").options.blockCount(rows: 26) == 6)
    }

    @Test func everySideRunsOnceABlockAndTheOrderIsReversed() {
        let orders = ComparisonRun.orders(sides: 4, blocks: 5, seed: 3)
        #expect(orders.count == 5)
        #expect(orders.allSatisfy { $0.sorted() == [0, 1, 2, 3] })
        #expect(orders[1] == orders[0].reversed() && orders[3] == orders[2].reversed())
        #expect(orders == ComparisonRun.orders(sides: 4, blocks: 5, seed: 3))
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

    @Test func theConclusionNamesBothSidesAndAChoice() throws {
        var result = try twoRows()
        #expect(
            result.conclusion == "Against posix, uring is 2.0× faster for “fast <1>”; the same for “equal”. "
                + "Choose uring: it is ahead, and worse in no row.")
        #expect(ComparisonText.markdown(result).hasSuffix(result.conclusion + "\n"))
        #expect(ComparisonPage.render(result).contains("<h1>Compared: uring against posix</h1>"))
        (result.rows[1].verdict, result.rows[1].ratio) = (.worse, 0.8)
        #expect(result.conclusion.contains("1.3× slower for “equal”. Choose uring if"))
        result.rows[0].verdict = .unclear
        #expect(!result.conclusion.contains("faster") && result.conclusion.contains("Choose posix"))
        for index in result.rows.indices { result.rows[index].verdict = .none }
        #expect(result.conclusion.hasSuffix("more --blocks.") && !result.conclusion.contains("×"))
    }

    @Test func theQuickTourOfBackendsIsShort() throws {
        let quick = try command("backends", "--quick")
        let measurements = try quick.measurements()
        #expect(Set(measurements.map(\.name)) == Measurement.tour)
        let works = measurements.map { $0.work(ComparisonKind.backends.sides(executable: ""), .quick) }
        let blocks = quick.options.blockCount(rows: works.flatMap(\.rows).count)
        #expect(try #require(ComparisonRun(works, blocks: blocks, seed: 1, data: "").secondsLeft) < 120)
        #expect(try command("backends", "--quick", "--rows", "server").measurements().count == 2)
    }

    @Test func theResultIsReadable() throws {
        let result = try twoRows()
        #expect(result.rows.map(\.verdict) == [.better, .same])
        let markdown = ComparisonText.markdown(result)
        #expect(markdown.contains("Rows: 1 better, 1 the same."))
        #expect(markdown.contains("| faster |"))
        let page = ComparisonPage.render(result)
        #expect(page.contains("fast &lt;1&gt;") && !page.contains("fast <1>"))
        #expect(!page.contains("http"), "a page loads nothing from elsewhere")
        #expect(ComparisonText.prometheus(result).contains("loadgen_compare_verdict{"))
        let fields = try #require(
            try JSONSerialization.jsonObject(with: Data(result.encoded().utf8)) as? [String: Any])
        #expect(fields["schema"] as? String == ComparisonReport.schemaName)
        #expect(ComparisonPage.render(try twoRows(.matrix)).contains("Ratios to posix"))
    }
}
