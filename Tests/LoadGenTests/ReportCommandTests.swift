// Tests the recording of time series and the regeneration of stored runs' pages.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LoadCore
@testable import LoadGenCommands

@Suite(.shared) struct ReportCommandTests {
    private static let environment = RunEnvironment.capture(dataFolder: "/", checkout: nil)

    private func run(_ name: String) -> RunReport {
        let identity = RunIdentity(
            host: "lab", backend: "posix", allocator: "arena", durability: "fsync", topology: "colocated-3",
            engine: "lsm", transport: "tcp")
        var report = RunReport(
            run: name, suite: "quick", name: nil, command: ["LoadGen"], started: .now(), seed: 1, nodes: 3,
            identity: identity, environment: Self.environment)
        report.scenarios = [
            ScenarioResult(
                scenario: "kv_write", operation: "put", title: "a hundred writes", loop: .closed, clients: 1,
                windowSeconds: 1, counts: OperationCounts(ok: 100), operationsPerSecond: 100, payloadBytesPerSecond: 100
            )
        ]
        let recorder = SeriesRecorder()
        let live = LiveCounters()
        recorder.begin("kv_write", live)
        for _ in 0..<100 {
            live.add(ok: 1)
            live.succeed(from: 0, at: 1_000_000)
        }
        recorder.begin("verify", nil)
        // This operation is not recorded, because its scenario has ended.
        live.add(ok: 1)
        report.series = recorder.stop()
        return report
    }

    @Test func eachScenarioHasItsOwnIntervals() throws {
        let series = try #require(run("a").series)
        #expect(series.scenarios.map(\.scenario) == ["kv_write"])
        let points = series.scenarios.flatMap(\.points)
        #expect(points.reduce(0) { $0 + $1.ok } == 100)
        #expect(points.compactMap(\.latencies).reduce(0) { $0 + $1.count } == 100)
    }

    @Test func storedRunsGetTheirPagesAgain() throws {
        let results = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: results) }
        func report(_ words: String...) throws { try ReportCommand.parse(words + ["--results", results]).write() }
        for name in ["a", "b"] {
            // Write only run.json, as an older version did.
            let folder = "\(results)/runs/\(name)"
            try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
            try RunFiles.replace(folder + "/run.json", with: JSONReport.encode(run(name)))
        }
        try report()
        // These files must stay: they may hold data that only the run had, and the run may be about to replace them.
        let kept = ["run.json", "run.prom"].map { "\(results)/runs/a/\($0)" }
        for file in kept {
            let text = try String(contentsOfFile: file, encoding: .utf8)
            try RunFiles.replace(file, with: text + "\n")
        }
        let before = kept.map { FileManager.default.contents(atPath: $0) }
        try report("a", "--svg")
        #expect(kept.map { FileManager.default.contents(atPath: $0) } == before)
        try report("a", "\(results)/runs/b/run.json")
        for file in ["index.html", "pair.html", "runs/a/report.html", "runs/b/report.html", "runs/a/kv_write.svg"] {
            #expect(FileManager.default.fileExists(atPath: "\(results)/\(file)"), "\(file) is missing")
        }
        try report()
        #expect(RunHistory.read(results: results).map(\.run).sorted() == ["a", "b"], "each run is one line")
        #expect(throws: LoadGenError.self) { try report("c") }
        #expect(throws: LoadGenError.self) { try report("a", "b", "a") }
    }

    @Test func theFigureOfStoredPeersHasTheChosenRows() throws {
        let results = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: results) }
        var result = ComparisonReport(
            id: "x", kind: .peers, started: "2026-11-21T10:15:02.118Z", environment: Self.environment, blocks: 8,
            seed: 1, quick: false)
        result.rows = ["kv: put", "kv: put p99", "log: append", "log: append p99"].map { name in
            ComparisonRow(
                row: name, quantity: .rate, baselineSide: "Redis", otherSide: "Strata", baseline: 1, other: 2, ratio: 2,
                low: 1.5, high: 2.5, pValue: 0.01, verdict: .better, samples: ComparisonRow.Samples())
        }
        let chosen = try ComparisonFigure.choose("log; kv: put;append", among: result.rows)
        #expect(chosen.map(\.row) == ["log: append", "log: append p99", "kv: put"])

        let folder = try result.write(results: results)
        try ReportCommand.parse([folder, "--svg", "--rows", "kv: put"]).write()
        let figure = try String(contentsOfFile: folder + "/ratios.svg", encoding: .utf8)
        #expect(figure.contains("kv: put") && !figure.contains("put p99") && !figure.contains("log: append"))
        #expect(try String(contentsOfFile: folder + "/peers.html", encoding: .utf8).contains("log: append"))
        for words in [["--svg", "--rows", "kv;scan"], ["--svg", "--rows", ";"], ["--rows", "kv"]] {
            #expect(throws: LoadGenError.self) { try ReportCommand.parse([folder] + words).write() }
        }
    }

    @Test func storedComparisonsComeBack() throws {
        let result = ComparisonReport(
            id: "x", kind: .aa, started: "2026-11-21T10:15:02.118Z", environment: Self.environment, blocks: 8,
            seed: 1, quick: false)
        let text = try result.encoded()
        #expect(try ComparisonReport.decoded(Data(text.utf8))?.encoded() == text)
        #expect(ComparisonReport.decoded(Data("{}".utf8)) == nil)
    }
}
