// A trend says what it compared, and the index tells loads apart.
import Foundation
import SuiteTraits
import Testing

@testable import LabInstruments
@testable import LabKit

@Suite(.shared) struct TrendTests {
    /// Runs of one row whose rate halves after the first ten.
    private func history(count: Int = 20, _ change: (Int, inout RunReport) -> Void = { _, _ in }) -> [HistoryEntry] {
        (0..<count).map { number in
            var report = ReportFixture.report()
            (report.run, report.scenarios, report.failover) = ("run\(number)", [report.scenarios[0]], nil)
            report.scenarios[0].operationsPerSecond = Double((number < 10 ? 20_000 : 10_000) + 37 * (number % 5))
            change(number, &report)
            report.identity.load = LoadLabel.text(of: report)
            var entry = HistoryEntry(report)
            entry.timestamp += Int64(number) * 3600
            return entry
        }
    }

    private func text(_ entries: [HistoryEntry], _ metric: String? = nil, ignoring: [String] = []) -> String {
        RunTrend.text(entries, metric: metric, ignoring: ignoring)
    }

    @Test(arguments: ["host", "server"]) func runsThatAllDifferGiveNoAllClear(trait: String) {
        let entries = history { number, report in
            if trait == "host" { report.identity.host = "ci-\(number)" }
            if trait == "server" { report.command += ["--server", "/\(number)/Server"] }
        }
        #expect(
            text(entries) == """
                Nothing was compared.
                Not compared: 20 runs. A series needs 14 runs that are alike.
                The runs differ in \(trait). Give --ignore what does not matter.

                """)
        let joined = text(entries, ignoring: [trait])
        #expect(joined.contains("| -50 % |"))
        #expect(joined.hasSuffix("Compared 20 runs, in 2 of 2 measures: main (any \(trait))\n"))
    }

    @Test func anAllClearCountsWhatItLeftOut() {
        let entries = history { number, report in
            report.scenarios[0].operationsPerSecond = 100
            if number < 2 { report.state = .aborted } else if number < 5 { report.command.append("--clients=1") }
        }
        #expect(
            text(entries, "rate") == """
                No change in what was compared.
                Compared 15 runs, in 1 of 1 measures: main
                Not compared: 3 runs. A series needs 14 runs that are alike.
                The runs differ in clients. Give --ignore what does not matter.
                Not valid, and left out: 2 runs.

                """)
        #expect(text(entries, "kv_wirte").hasPrefix("Nothing was compared.\nNo valid run has such a measure."))
    }

    @Test(arguments: ["kv_write", "shop"]) func aLoadKeepsItsSeriesWhenItGetsAName(word: String) {
        let entries = history { number, report in
            guard number >= 12 else { return }
            (report.scenarios[0].scenario, report.scenarios[0].load) = ("shop", "shop")
            report.scenarios[0].workload = "kv_write"
        }
        #expect(RunTrend.changes(entries, metric: word).map(\.entry.run) == ["run10"])
    }

    @Test func twoLoadsOfOneWorkloadAreTwoMeasures() {
        let entries = history { _, report in
            report.scenarios = ["shop", "cart"].map { name in
                var row = report.scenarios[0]
                (row.scenario, row.load, row.workload) = (name, name, "kv_a")
                if name == "cart" { row.operationsPerSecond = 500 }
                return row
            }
        }
        #expect(RunTrend.changes(entries, metric: "kv_a").map(\.metric) == ["shop.rate"])
        #expect(IndexPage.render(entries).contains("shop \(NumberText.rate(20_000)) · cart 500"))
    }

    @Test func eachGateAddsTheMediansOfItsSides() throws {
        let results = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString).path
        defer { try? FileManager.default.removeItem(atPath: results) }
        for job in 0..<2 {
            var sides = SideHistory()
            let samples = history(count: 6) { number, report in
                report.command += ["--seed=\(number)", "--sample=/data/\(job)/run.json"]
                report.scenarios[0].operationsPerSecond = [100, 50, 900, 60, 110, 1][number]
            }
            for (number, sample) in samples.enumerated() {
                sides.add(sample, side: number % 2, name: ["main", "change"][number % 2])
            }
            try sides.write(comparison: "job\(job)", isValid: job == 0, results: results)
        }
        let entries = RunHistory.read(results: results)
        #expect(entries.map { $0.value("kv_write.rate") } == [110, 110, 50, 50])
        #expect(entries.map(\.isValid) == [true, false, true, false] && Set(entries.map(\.series)).count == 2)
        #expect(IndexPage.render(entries).contains("href=\"compare/job1/index.html\""))
    }

    @Test func theIndexDrawsAndNamesEachLoad() {
        let page = IndexPage.render(
            history(count: 4) { number, report in
                report.identity.name = ["sessions", "blobs"][number % 2]
                report.identity.host = "ci-\(number)"
                report.command += ["--value-size", ["100", "64KiB"][number % 2]]
            })
        #expect(page.count { $0 == "■" } == 2 && page.contains("</span> blobs: main --value-size=64KiB (any host)"))
        #expect(page.contains(">sessions</td>") && page.contains(">main --value-size=100</td>"))
        let many = IndexPage.render(history(count: 8) { $1.command.append("--clients=\($0)") })
        #expect(many.contains("2 more are not drawn"))
    }
}
