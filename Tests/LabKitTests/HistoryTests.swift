// Tests the history files of a results folder, and the formats that other programs read.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct HistoryTests {
    private func folder() -> URL { FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString) }

    private func runs() -> [RunReport] {
        var second = ReportFixture.report()
        second.run += "2"
        second.started = "2026-11-22T10:15:02.118Z"
        var broken = second
        broken.run += "3"
        broken.state = .aborted
        return [ReportFixture.report(), second, broken]
    }

    @Test func everyRunIsALine() throws {
        let results = folder().path
        defer { try? FileManager.default.removeItem(atPath: results) }
        for run in runs() { _ = try RunFiles.write(run, results: results) }
        let entries = RunHistory.read(results: results)
        #expect(entries.map(\.verdict) == ["valid", "valid", "aborted"])
        #expect(entries[0].value("kv_write.rate") == 12_140)
        #expect(entries[0].attributes["git_commit"]?.hasPrefix("3f9c1ab") == true)
        let index = try String(contentsOfFile: results + "/index.html", encoding: .utf8)
        #expect(index.contains("3 runs on record, 2 of them valid"))
        let names = try FileManager.default.contentsOfDirectory(atPath: results).sorted()
        #expect(names == ["history.ndjson", "history.om", "index.html", "latest.prom", "runs"])
        // The third run was only under way when its first line was written.
        var ended = runs()[2]
        ended.state = .complete
        try RunHistory.append(HistoryEntry(ended), results: results)
        #expect(RunHistory.read(results: results).map(\.verdict) == ["valid", "valid", "valid"])
        // Lines that can't be decoded are skipped.
        let path = results + "/history.ndjson"
        let text = try String(contentsOfFile: path, encoding: .utf8) + "{\"timestamp\":1}\nno JSON\n"
        try text.write(toFile: path, atomically: true, encoding: .utf8)
        #expect(RunHistory.read(results: results).count == 3)
    }

    @Test func aRunKnowsWhatItWasAskedFor() {
        func entry(_ command: String, servers: ServerBuild? = nil) -> HistoryEntry {
            var report = ReportFixture.report()
            report.suite = "failover"
            report.command = command.split(separator: " ").map(String.init)
            report.servers = servers
            return HistoryEntry(report)
        }
        let kill = entry("LoadGen failover --seed 7 --fault kill --name a --clients 8")
        #expect(kill.options == ["--clients=8", "--fault=kill"])
        #expect(kill.series == entry("LoadGen failover --clients=8 --fault=kill --results=/there").series)
        #expect(kill.series != entry("LoadGen failover --clients=8 --fault=pause").series)
        #expect(!RunHistory.openMetrics([kill]).contains("fault=kill"))
        let there = entry("LoadGen failover", servers: ServerBuild(version: "0.15.0", commit: "beef"))
        #expect(there.attributes["git_commit"] == "beef")
    }

    /// A run adds samples and no series, or a Prometheus would fill up with runs.
    @Test func historyHasNoLabelOfOneRun() {
        let text = RunHistory.openMetrics(runs().map { HistoryEntry($0) })
        let lines = text.split(separator: "\n").filter { !$0.hasPrefix("#") }
        let series = Set(lines.map { $0.prefix { $0 != "}" } })
        #expect(lines.count == 2 * series.count)
        #expect(!text.contains("3f9c1ab"))
        #expect(text.hasSuffix("# EOF\n"))
    }

    @Test(.enabled(if: CommandCapture.run(["promtool", "--version"], deadlineSeconds: 100) != nil))
    func promtoolMakesBlocksOfEverySample() throws {
        var report = ReportFixture.report()
        report.series = ReportFixture.series()
        let texts = [
            try #require(OpenMetricsReport.render(report)), RunHistory.openMetrics(runs().map { HistoryEntry($0) }),
        ]
        for text in texts {
            let place = folder()
            defer { try? FileManager.default.removeItem(at: place) }
            try FileManager.default.createDirectory(at: place, withIntermediateDirectories: true)
            try text.write(to: place.appendingPathComponent("in.om"), atomically: true, encoding: .utf8)
            let output = try #require(
                CommandCapture.run(
                    [
                        "sh", "-c",
                        "cd '\(place.path)' && promtool tsdb create-blocks-from --max-block-duration=720h "
                            + "openmetrics in.om db 2>&1",
                    ], deadlineSeconds: 100))
            #expect(output.status == 0, "\(output.text)")
            // BLOCK, MIN TIME, MAX TIME, DURATION, NUM SAMPLES, …
            let samples = output.text.split(separator: "\n").compactMap { line -> Int? in
                let words = line.split(separator: " ")
                return words.count > 4 ? Int(words[4]) : nil
            }
            let written = text.split(separator: "\n").count { !$0.hasPrefix("#") }
            #expect(samples.reduce(0, +) == written, "\(output.text)")
        }
    }

    /// `Benchmark…<tab>iterations<tab>value unit…`, as golang.org/design/14313-benchmark-format has it.
    @Test func benchstatTakesTheText() throws {
        let lines = BenchmarkText.render(ReportFixture.report()).split(separator: "\n")
        let results = lines.filter { $0.hasPrefix("Benchmark") }
        #expect(results.count == 2)
        for line in results {
            let words = line.split { $0 == "\t" || $0 == " " }
            #expect(words.count % 2 == 0 && Int(words[1]) != nil)
            for value in stride(from: 2, to: words.count, by: 2) { #expect(Double(words[value]) != nil) }
        }
        #expect(results[0].hasPrefix("BenchmarkKvWrite-2\t97120\t"))
        for line in lines where !line.hasPrefix("Benchmark") {
            let key = try #require(line.split(separator: ":").first)
            #expect(key.allSatisfy { $0.isLowercase })
        }
    }

    @Test func timesComeBack() {
        let time = WallTime(milliseconds: 1_795_256_102_118)
        #expect(WallTime(iso8601: time.iso8601) == time)
        for text in ["", "yesterday", "2026-13-45T99:99:99.118Z", "2026-11-21 10:15:02"] {
            #expect(WallTime(iso8601: text) == nil, "\(text)")
        }
    }
}
