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
        #expect(conclusion(win) == "Against posix, uring is faster by 20 % (10 … 30 %) in “reads”. Choose uring.")
        #expect(conclusion(win, open).hasSuffix("Choose uring, but it may be worse by up to 12 % in “scans”."))
        #expect(conclusion(win, row("scans", .unclear, 0.97, 1.1, 1.2)).hasSuffix("Choose uring."))
        #expect(conclusion(win, loss).hasSuffix("Choose uring only if “reads” matters more to you than “writes”."))
        #expect(conclusion(loss, open).hasSuffix("Choose posix, but it may be worse by up to 7 % in “scans”."))
        #expect(
            conclusion(open, kind: .commits).hasSuffix("no regression, but it may be worse by up to 12 % in “scans”."))
        #expect(conclusion(win, loss, row("reads", .better, 1.05, 1.1, 1.2, side: "auto")).hasSuffix("Choose auto."))
        #expect(conclusion(open).hasPrefix("No difference was found between posix and uring, but one of up to 12 %"))
        #expect(conclusion(row("reads", .none, 2, 2, 2)).hasPrefix("There are too few blocks for a verdict."))
    }

    @Test func costsExplainADifferenceAndGiveNoAdvice() {
        func cost(_ name: String, _ verdict: Verdict, from: Double, to: Double) -> ComparisonRow {
            var cost = row(name, verdict, 0.9 * from / to, from / to, 1.1 * from / to, .count)
            (cost.baseline, cost.other, cost.detail) = (from, to, RowDetail(cause: name))
            return cost
        }
        let text = conclusion(
            loss, cost("syncs", .worse, from: 1, to: 1.5), cost("context switches", .worse, from: 2, to: 6),
            cost("page faults", .worse, from: 0.0001, to: 0.001), cost("disk bytes", .better, from: 9, to: 1))
        #expect(
            text == "Against posix, uring is slower by 23 % (10 … 34 %) in “writes”. For one operation, uring raises "
                + "context switches from 2.00 to 6.00, and syncs from 1.00 to 1.50. Choose posix.")
        #expect(conclusion(open, cost("syncs", .worse, from: 1, to: 2)) == conclusion(open))
    }

    @Test func theConclusionNamesTheStagesThatAccountForTheDifference() {
        func stage(_ place: String, _ verdict: Verdict, from: Double, to: Double) -> ComparisonRow {
            var stage = loss
            (stage.row, stage.quantity, stage.isPrimary, stage.verdict) = (place, .latency, false, verdict)
            (stage.baseline, stage.other, stage.detail) = (from, to, RowDetail(cause: place))
            return stage
        }
        let tripled = stage("in apply", .worse, from: 0.01, to: 0.03)
        let text = conclusion(loss, tripled, stage("in the log's write and sync", .worse, from: 1, to: 1.4))
        #expect(text.contains(". With uring, a write spends 0.400 ms more in the log's write and sync. Choose"))
        #expect(conclusion(loss, tripled, stage("in replication", .unclear, from: 1, to: 2)) == conclusion(loss))
    }

    @Test func oneHugeRatioDoesNotSqueezeTheOtherRows() {
        let huge = row("time to free", .better, 100, 120, 140, .latency)
        let axis = RatioAxis([win, huge])
        #expect(axis.plot(win).inline == RatioAxis([win]).plot(win).inline)
        #expect(axis.plot(win).inline.contains("<circle") && !axis.plot(huge).inline.contains("<circle"))
    }

    @Test func noiseDoesNotChooseAmongBetterSides() {
        let smaller = row("reads", .better, 1.05, 1.1, 1.2, side: "auto")
        let lucky = row("scans", .unclear, 0.98, 1.5, 2.2, side: "auto")
        #expect(conclusion(win, smaller, lucky).hasSuffix("Choose uring."))
    }

    @Test func aSideWithoutAProvenDifferenceIsNamed() {
        let third = row("reads", .unclear, 0.9, 1, 1.1, side: "auto")
        #expect(conclusion(win, third).contains("in “reads”; no difference was found for auto. Choose uring."))
    }

    @Test func thePageShowsSamplesSettingsAndUntouchedRows() throws {
        let rows = [ComparedRow("a|<b>", .rate, isPrimary: true)]
        let work = Measurement(name: "a", sides: ["<x>", "y"], rows: rows) { side, _, _ throws(LoadGenError) in
            SideOutcome(figures: [Double(side + 1)], settings: ["STRATA_IO": "<io\(side)>", "nodeCount": "3"])
        }
        let skipped = Measurement.untouched("skip list", reason: "--io does not touch the skip list")
        var result = SimulatedMachine().compare([skipped, work], .blocks(4))
        result.command = ["compare", "--side", "--io <x>"]
        let (page, markdown) = (ComparisonPage.render(result), ComparisonText.markdown(result))
        #expect(page.ranges(of: " sample\"").count == 8)
        #expect(page.contains("&lt;io1&gt;") && page.contains("LoadGen compare --side '--io &lt;x&gt;'"))
        #expect(!page.contains("<x>") && !page.contains("a|<b>"))
        #expect(!page.contains("http"), "a page loads nothing from elsewhere")
        #expect(page.contains(#/class="verdict conclusion"(?s:.*)does not touch(?s:.*)<h2>Method/#))
        #expect(markdown.contains(#/\| skip list .* does not touch the skip list *\|\n\| a\\\|\\<b> /#))
        #expect(markdown.split(separator: "\n").allSatisfy { $0.hasPrefix("    ") || !$0.contains(#/[^\\]</#) })
        #expect(markdown.hasSuffix(MarkdownReport.escaped(result.conclusion) + "\n"))
        #expect(ComparisonText.prometheus(result).contains("verdict=\"faster\"} 1"))
        let stored = try #require(ComparisonReport.decoded(Data(result.encoded().utf8)))
        #expect(stored.sides == result.sides && ComparisonPage.render(stored) == page)
        result.kind = .matrix
        #expect(ComparisonPage.render(result).contains("Ratios to &lt;x&gt;"))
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
        #expect(try page().contains("Choose hashlog, but it may be worse by up to 34 % in “store fillrandom”"))
        #expect(try Data(contentsOf: file) == Data(contentsOf: fixture))
        #expect(try page("--judge-again").contains("hashlog is slower by 22 %"))
        let judged = try #require(ComparisonReport.decoded(Data(contentsOf: file)))
        #expect(judged.rows.map(\.verdict) == [.worse, .worse, .better])
        #expect(judged.rows.allSatisfy { $0.samples.again.count == 7 })
    }
}
