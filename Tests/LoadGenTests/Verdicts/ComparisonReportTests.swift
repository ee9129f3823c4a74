// The words, the page and the files of a comparison's result.
import ArgumentParser
import Foundation
import LabKit
import SuiteTraits
import Testing

@testable import LabComparison
@testable import LoadCore
@testable import LoadGenCommands

private func row(
    _ name: String, _ verdict: Verdict, _ low: Double, _ ratio: Double, _ high: Double, _ quantity: Quantity = .rate,
    side: String = "uring"
) -> ComparisonRow {
    ComparisonRow(
        row: name, quantity: quantity, baselineSide: "posix", otherSide: side, baseline: 1, other: ratio, ratio: ratio,
        low: low, high: high, verdict: verdict, samples: ComparisonRow.Samples())
}

private func conclusion(_ rows: ComparisonRow..., kind: ComparisonKind = .backends) -> String {
    var result = SimulatedMachine().compare([], .blocks(3))
    (result.rows, result.kind) = (rows, kind)
    return result.conclusion
}

@Suite(.shared) struct ComparisonReportTests {
    private let win = row("reads", .better, 1.1, 1.2, 1.3)
    private let loss = row("writes", .worse, 0.66, 0.77, 0.9)
    private let open = row("scans", .unclear, 0.88, 0.97, 1.08)

    @Test func aFindingIsTheChangeOfTheQuantity() {
        #expect(loss.findingText == "slower by 23 % (10 … 34 %)")
        #expect(row("", .worse, 0.625, 0.8, 0.909, .latency).findingText == "slower by 25 % (10 … 60 %)")
        #expect(row("", .better, 1.111, 1.25, 1.429, .memory).findingText == "less by 20 % (10 … 30 %)")
        #expect(row("", .better, 5.2, 5.6, 6.3).findingText == "5.6× faster (5.2 … 6.3×)")
        #expect(open.findingText == "not clear (12 % slower … 8 % faster)")
        #expect(row("", .unclear, 0.01, 1, 100).findingText == "not clear")
    }

    @Test func adviceNamesWhatMayBeWorse() {
        #expect(conclusion(win) == "Use uring: it is 20 % faster than posix in “reads”.")
        #expect(conclusion(win, open) == conclusion(win) + " A loss of up to 12 % in “scans” is not ruled out.")
        #expect(conclusion(win, row("scans", .unclear, 0.97, 1.1, 1.2)) == conclusion(win))
        #expect(
            conclusion(win, loss) == "Use posix, unless “reads” matters most: uring is 23 % slower in “writes”. "
                + "But uring is 20 % faster in “reads”.")
        #expect(conclusion(loss, open).contains(#/^Use posix: .* A loss of up to 7 % in “scans” is not ruled out/#))
        #expect(conclusion(open, kind: .commits).contains(#/^uring shows no regression.* A loss of up to 12 %/#))
        #expect(conclusion(loss, kind: .commits).hasPrefix("Find out why uring is worse"))
        #expect(conclusion(win, loss, row("reads", .better, 1.05, 1.1, 1.2, side: "auto")).hasPrefix("Use auto:"))
        #expect(conclusion(open).contains(#/^No difference that matters .* A difference of up to 12 % in “scans”/#))
        #expect(conclusion(row("reads", .none, 2, 2, 2)).hasPrefix("There are too few blocks for a verdict."))
    }

    @Test func onlyADifferenceThatMattersChoosesASide() {
        let (slight, memory) = (row("reads", .better, 1.02, 1.04, 1.06), row("peak", .worse, 0.9, 0.93, 0.96, .memory))
        for small in [slight, memory] {
            #expect(!conclusion(small).contains("Use ") && conclusion(small).contains("proven but small"))
        }
        #expect(
            conclusion(win, memory) == conclusion(win)
                + " One difference is proven but small: uring needs 8 % more memory than posix in “peak”.")
    }

    @Test func aSmallGainDoesNotHideASmallLoss() {
        let text = conclusion(
            row("reads", .better, 1.02, 1.045, 1.06), row("writes", .worse, 0.95, 0.96, 0.98), kind: .commits)
        #expect(text.contains("4 % slower than posix in “writes”") && text.contains("faster than posix in “reads”"))
    }

    @Test func aNameThatIsNoWordStandsInQuotes() {
        #expect(conclusion(row("reads", .better, 1.1, 1.2, 1.3, side: "--io uring")).hasPrefix("Use “--io uring”: "))
    }

    /// The rate falls from 10 000 to 5 000 a second, so an operation takes 100 µs more.
    private func slowdown(_ details: ComparisonRow..., isValid: Bool = true) -> String {
        var main = row("kv_write", .worse, 0.45, 0.5, 0.55)
        (main.baseline, main.other) = (10_000, 5000)
        var result = SimulatedMachine().compare([], .blocks(3))
        (result.rows, result.kind) = ([main] + details, .run)
        result.checks = [Check("release_build", passed: isValid, detail: "debug")]
        return result.conclusion
    }

    private func grown(_ name: String, _ quantity: Quantity, _ from: Double, _ to: Double) -> ComparisonRow {
        var grown = row("kv_write " + name, .worse, 0.9 * from / to, from / to, 1.1 * from / to, quantity)
        let place = WriteStages.names.first { "stage " + $0.stage == name }?.place
        (grown.baseline, grown.other, grown.detail) = (from, to, RowDetail(cause: place ?? name))
        return grown
    }

    private let slower = "Use posix for kv_write: uring is 2.0 times slower"
    private let unexplained = ". The servers' own counters don't show why."

    @Test func aCostIsACauseOnlyIfItCanAccountForTheDifference() {
        #expect(
            slowdown(grown("context switches", .count, 2, 6), grown("user time", .cost, 30, 70))
                == slower + ", because an operation takes 70.0 µs of user time instead of 30.0. "
                + "Also, with uring an operation takes 6.00 context switches instead of 2.00.")
        #expect(
            slowdown(grown("kernel time", .cost, 2, 7), grown("syncs", .count, 0.001, 0.01)) == slower + unexplained)
        #expect(conclusion(open, grown("syncs", .count, 1, 2)) == conclusion(open))
        let memory = row("kv_write", .worse, 0.4, 0.5, 0.6, .memory)
        #expect(!conclusion(memory, grown("user time", .cost, 30, 70)).contains("because"))
        #expect(!conclusion(loss, grown("user time", .cost, 1, 1e9)).contains("because"), "another measurement's")
    }

    /// Stored results call these counters causes.
    @Test func theMachinesCountersAreNoCause() {
        let (network, flushes) = (grown("network bytes", .bytes, 1e3, 1e9), grown("disk flushes", .count, 1, 900))
        #expect(slowdown(network, flushes) == slower + unexplained)
        #expect(network.scope == "; of the whole machine")
    }

    @Test func aStageIsNoCauseIfItIsTooSmallOrTheWritesOfAMixDontDiffer() {
        #expect(slowdown(grown("stage log", .latency, 1, 1.1)) == slower + unexplained)
        let log = grown("stage log", .latency, 1, 2)
        var (reads, writes) = (grown("read p50", .latency, 1, 3), grown("update p50", .latency, 1, 2))
        (reads.detail, writes.detail) = (RowDetail(), RowDetail())
        #expect(slowdown(log, reads, writes).contains("because a write spends"))
        writes.verdict = .unclear
        #expect(slowdown(log, reads, writes) == slower + unexplained)
    }

    @Test func theConclusionNamesTheStagesThatAccountForTheDifference() {
        let (tripled, log) = (grown("stage apply", .latency, 0.01, 0.03), grown("stage log", .latency, 1, 1.4))
        let reason = ", because a write spends 0.400 ms more in the log's write and sync."
        #expect(slowdown(tripled, log) == slower + reason)
        #expect(slowdown(log, isValid: false).contains(#/^Not valid.* than posix, because a write spends 0.400 ms/#))
        #expect(!slowdown(log, isValid: false).contains("Use "))
        let frozen = grown("stage outside", .latency, 1, 9)
        #expect(slowdown(log, frozen, grown("syncs", .count, 0.1, 0.3)) == slower + unexplained)
    }

    @Test(arguments: [
        ("backends", "Use uring for pipelined reads that miss every cache: it is 2.3 times as fast as posix, because"),
        (
            "allocators",
            "Use arena for a memtable without a server: it is 36 % faster than system in “put”, because"
        ),
    ])
    func theFirstScreenIsShortAndHasTheAnswer(name: String, answer: String) throws {
        let file = URL(fileURLWithPath: #filePath + "/../../../Fixtures/Results/\(name)-0.18.json").standardized
        let stored = try #require(ComparisonReport.decoded(Data(contentsOf: file)))
        #expect(stored.conclusion.hasPrefix(answer) && !stored.conclusion.contains("jemalloc"))
        for form in [ComparisonPage.render(stored), ComparisonPage(stored).markdown] {
            let start = String(form.split(separator: "<details")[0].split(separator: "</style>").last ?? "")
                .replacing(/<[^>]*>/, with: " ")
            #expect(
                start.contains(answer) && start.split(separator: " ").count { $0.contains(where: \.isLetter) } < 400)
        }
    }

    @Test func theWorkloadHasTheNameOfItsFile() {
        var result = SimulatedMachine().compare([], .blocks(3))
        (result.rows, result.workload) = ([row("ycsb-c", .better, 1.1, 1.2, 1.3)], "ycsb-c")
        #expect(result.conclusion == "Use uring for ycsb-c: it is 20 % faster than posix.")
        #expect(ComparisonPage.render(result).contains("<h1>ycsb-c: uring against posix</h1>"))
    }

    @Test func oneHugeRatioDoesNotSqueezeTheOtherRows() {
        let huge = row("time to free", .better, 100, 120, 140, .latency)
        #expect(ComparisonFigure.reach(of: [win, huge]) == ComparisonFigure.reach(of: [win]))
        var result = SimulatedMachine().compare([], .blocks(3))
        result.rows = [win, huge]
        #expect(result.chart?.inline.ranges(of: "<circle").count == 1, "the huge ratio is an arrow")
    }

    @Test func noiseDoesNotChooseAmongBetterSides() {
        let smaller = row("reads", .better, 1.05, 1.1, 1.2, side: "auto")
        let lucky = row("scans", .unclear, 0.98, 1.5, 2.2, side: "auto")
        #expect(conclusion(win, smaller, lucky).hasPrefix("Use uring:"))
    }

    @Test func aSideWithoutAProvenDifferenceIsNamed() {
        let third = row("reads", .unclear, 0.9, 1, 1.1, side: "auto")
        #expect(conclusion(win, third).hasSuffix("No difference that matters was found for auto against posix."))
    }

    @Test func thePageShowsSamplesSettingsAndUntouchedRows() throws {
        let rows = [ComparedRow("a|<b>", .rate, isPrimary: true)]
        let work = Measurement(name: "a", sides: ["<x>", "y"], rows: rows) { side, _, _ throws(LoadGenError) in
            SideOutcome(figures: [Double(side + 1)], settings: ["STRATA_IO": "<io\(side)>", "nodeCount": "3"])
        }
        let skipped = Measurement.untouched("skip list", reason: "--io does not touch the skip list")
        var result = SimulatedMachine().compare([skipped, work], .blocks(4))
        result.command = ["compare", "--side", "--io <x>"]
        let (page, markdown) = (ComparisonPage.render(result), ComparisonPage(result).markdown)
        #expect(page.ranges(of: " sample\"").count == 8)
        #expect(page.contains("&lt;io1&gt;") && page.contains("LoadGen compare --side '--io &lt;x&gt;'"))
        #expect(!page.contains("<x>") && !page.contains("a|<b>"))
        #expect(!page.contains("http"), "a page loads nothing from elsewhere")
        #expect(page.contains(#/class="verdict conclusion"(?s:.*)does not touch(?s:.*)<h2>Method/#))
        #expect(markdown.contains(#/\| a\\\|\\<b> (?s:.*)Not measured: skip list: --io does not touch/#))
        let lines = markdown.split(separator: "\n").filter { !$0.hasPrefix("    ") && !$0.contains("details>") }
        #expect(lines.allSatisfy { !$0.contains(#/[^\\]</#) })
        #expect(markdown.split(separator: "<details>")[0].contains(MarkdownReport.escaped(result.conclusion)))
        #expect(ComparisonPage(result).terminal.contains(#/\n\nUse y: .*\n$/#))
        #expect(result.prometheus.contains("verdict=\"faster\"} 1"))
        let stored = try #require(ComparisonReport.decoded(Data(result.encoded().utf8)))
        #expect(stored.sides == result.sides && ComparisonPage.render(stored) == page)
        result.kind = .matrix
        #expect(ComparisonPage.render(result).contains(">against &lt;x&gt;</th>"))
    }

    /// The earlier rule advised hashlog on these samples, as "ahead, and worse in no row".
    @Test func anEarlierResultOpensAndIsJudgedAgain() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent(UUID().uuidString)
        defer { try? FileManager.default.removeItem(at: folder) }
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        let file = folder.appendingPathComponent("result.json")
        let fixture = URL(fileURLWithPath: #filePath + "/../../../Fixtures/Results/engines.json").standardized
        try FileManager.default.copyItem(at: fixture, to: file)
        func page(_ words: String...) throws -> String {
            try ReportCommand.parse([folder.path] + words).write()
            return try String(contentsOfFile: folder.path + "/index.html", encoding: .utf8)
        }
        #expect(try page().contains("A loss of up to 34 % in “store fillrandom” is not ruled out"))
        #expect(try Data(contentsOf: file) == Data(contentsOf: fixture))
        #expect(try page("--judge-again").contains("hashlog is 22 % slower"))
        let judged = try #require(ComparisonReport.decoded(Data(contentsOf: file)))
        #expect(judged.rows.map(\.verdict) == [.worse, .worse, .better])
        #expect(judged.rows.allSatisfy { $0.samples.again.count == 7 })
    }
}
