// Today's LoadGen reads the results folder of each release, and finds the figures that the release wrote there.
import Foundation
import SuiteTraits
import TestSupport
import Testing

@Suite(.exclusive) struct StoredRunTests {
    /// The part of run.json that these tests compare. They read it without LoadGen's own types.
    private struct Run: Decodable {
        struct Scenario: Decodable {
            var scenario: String
            var operationsPerSecond: Double
            var counts: [String: Int]
        }

        struct Check: Decodable {
            var check: String
            var detail: String
        }

        var run: String
        var name: String?
        var valid: Bool
        var command: [String]
        var scenarios: [Scenario]
        var checks: [Check]
    }

    private struct Comparison: Decodable {
        struct Row: Decodable {
            var row: String
            var baseline: Double
            var other: Double
        }

        var rows: [Row]
    }

    /// A copy of a release's results folder.
    private struct Results {
        let folder: TemporaryFolder
        private(set) var runs: [Run] = []

        init(_ release: KeptRelease) throws {
            folder = try TemporaryFolder()
            try release.unpack("results", into: folder.path)
            runs = try list("runs").map { try decode("runs/\($0)/run.json") }
            try #require(!runs.isEmpty)
        }

        func list(_ path: String) throws -> [String] {
            try FileManager.default.contentsOfDirectory(atPath: "\(folder.path)/\(path)").sorted()
        }

        func text(_ path: String) throws -> String {
            try String(contentsOfFile: "\(folder.path)/\(path)", encoding: .utf8)
        }

        func remove(_ path: String) throws { try FileManager.default.removeItem(atPath: "\(folder.path)/\(path)") }

        func decode<Value: Decodable>(_ path: String) throws -> Value {
            let decoder = JSONDecoder()
            decoder.keyDecodingStrategy = .convertFromSnakeCase
            return try decoder.decode(Value.self, from: Data(text(path).utf8))
        }

        /// Runs a command on this folder, and returns its output.
        @discardableResult
        func loadGen(_ arguments: String...) throws -> String {
            let end = try Program.run(Program.loadGen, arguments + ["--results", "."], folder: folder.path)
            try #require(end.status == 0, "\(arguments): \(end.output)\(end.errors)")
            return end.output
        }
    }

    @Test(arguments: try KeptRelease.all())
    func verifyAndReproduceFindTheRunAsItWas(release: KeptRelease) throws {
        let results = try Results(release)
        for run in results.runs {
            let verdict = try results.loadGen("report", "verify", run.run)
            #expect(verdict.hasPrefix("\(run.run): \(run.valid ? "valid" : "NOT VALID")\n"), "\(verdict)")
            #expect(release.isFirst || verdict.contains("checksums: all files are as written"), "\(verdict)")
            for check in run.checks { #expect(verdict.contains("\(check.check): \(check.detail)\n")) }
            let command = run.command.joined(separator: " ").replacing(" run put ", with: " run kv_write ")
            #expect(try results.loadGen("report", "reproduce", run.run) == command + "\n")
        }
    }

    /// Every line of figures that the release wrote is made again from run.json alone. Today's files may have more.
    @Test(arguments: try KeptRelease.all())
    func reportMakesTheSameFiguresAgain(release: KeptRelease) throws {
        let results = try Results(release)
        let names = release.isFirst ? ["run.prom"] : ["run.prom", "run.om", "run.hlog", "run.csv", "bench.txt"]
        for run in results.runs {
            let paths = names.map { "runs/\(run.run)/\($0)" }
            let written = try paths.map(results.text)
            for path in paths { try results.remove(path) }
            try results.loadGen("report", run.run)
            for (path, old) in zip(paths, written) {
                let figures = old.split(separator: "\n").filter { !$0.hasPrefix("#") }
                let lost = Set(figures).subtracting(try results.text(path).split(separator: "\n"))
                #expect(!figures.isEmpty && lost.isEmpty, "\(path)")
            }
            #expect(try results.text("runs/\(run.run)/report.html").contains(run.run))
        }
    }

    /// The first release kept no history; `report` adds its runs.
    @Test(arguments: try KeptRelease.all())
    func theIndexAndTheTrendKnowEveryRun(release: KeptRelease) throws {
        let results = try Results(release)
        let history = release.isFirst ? nil : try results.text("history.ndjson")
        if !release.isFirst { try results.remove("index.html") }
        try results.loadGen("report")
        #expect(try history == nil || results.text("history.ndjson") == history)
        for run in results.runs { #expect(try results.text("index.html").contains(run.run)) }
        let valid = results.runs.count(where: \.valid)
        let trend = try results.loadGen("report", "trend")
        let known = valid == 0 ? "No valid run" : "Not compared: \(valid) run"
        #expect(trend.hasPrefix("Nothing was compared.\n" + known))
    }

    /// Each suite is compared with that of the last release, and so with another format or with itself.
    @Test(arguments: try KeptRelease.all())
    func compareTakesTheStoredRates(release: KeptRelease) throws {
        let (results, latest) = try (Results(release), Results(#require(KeptRelease.all().last)))
        let (baseline, other) = (results.runs[0], latest.runs[0])
        try? results.remove("compare")
        try results.loadGen("compare", "runs", baseline.run, "\(latest.folder.path)/runs/\(other.run)")
        let comparison: Comparison = try results.decode("compare/\(results.list("compare")[0])/result.json")
        for scenario in ["ingest", "kv_write", "kv_read"] {
            let row = try #require(comparison.rows.first { $0.row == scenario })
            #expect(row.baseline == baseline.scenarios.first { $0.scenario == scenario }?.operationsPerSecond)
            #expect(row.other == other.scenarios.first { $0.scenario == scenario }?.operationsPerSecond)
        }
    }

    @Test(arguments: try KeptRelease.all().filter { !$0.isFirst })
    func aStoredComparisonGetsItsPageAgain(release: KeptRelease) throws {
        let results = try Results(release)
        let folder = "compare/" + (try #require(results.list("compare").first))
        let comparison: Comparison = try results.decode(folder + "/result.json")
        // The text between the tags of the table.
        func cells() throws -> [Substring] {
            try results.text(folder + "/index.html").matches(of: /<td[^>]*>([^<]+)/).map(\.1)
        }
        let written = try cells()
        try results.remove(folder + "/index.html")
        try results.loadGen("report", folder)
        try #require(written.count > comparison.rows.count)
        #expect(try Set(cells()).isSuperset(of: written))
    }

    @Test(arguments: try KeptRelease.all().filter { !$0.isFirst })
    func mergeAddsTheStoredCounts(release: KeptRelease) throws {
        let results = try Results(release)
        let parts = results.runs.filter { ["first", "second"].contains($0.name) }
        try #require(parts.count == 2)
        try results.loadGen("report", "merge", parts[0].run, parts[1].run, "--name", "merged")
        let name = try #require(results.list("runs").first { $0.contains("merged") })
        let merged: Run = try results.decode("runs/\(name)/run.json")
        let sums = zip(parts[0].scenarios, parts[1].scenarios).map { $0.counts.merging($1.counts, uniquingKeysWith: +) }
        #expect(!sums.isEmpty && merged.scenarios.map(\.counts) == sums)
    }

    @Test func mergeTellsTwoRunsOfOneNameFromOneRunTwice() throws {
        let results = try Results(try #require(KeptRelease.all().last))
        let first = try #require(results.runs.first { $0.name == "first" })
        let second = try #require(results.runs.first { $0.name == "second" })
        func copy(_ run: Run) throws -> String {
            let path = "\(results.folder.path)/\(run.run).log"
            try results.text("runs/\(run.run)/run.json").replacing(run.run, with: first.run)
                .write(toFile: path, atomically: false, encoding: .utf8)
            return path
        }
        #expect(try results.loadGen("report", "merge", first.run, copy(second), "--no-write").contains("2 generators"))
        let twice = try Program.run(
            Program.loadGen, ["report", "merge", first.run, copy(first), "--results", "."], folder: results.folder.path)
        #expect(twice.status == 2 && twice.errors.contains("a run is named twice"), "\(twice.errors)")
    }
}
