// What a reader of a comparison sees first: the answer and its chart on a page, and lines that fit a terminal.
import Foundation
import LabKit
import SuiteTraits
import TestSupport
import Testing

@testable import LabComparison
@testable import LoadCore

private func stored(_ name: String) throws -> ComparisonReport {
    let file = URL(fileURLWithPath: #filePath + "/../../../Fixtures/Results/\(name).json").standardized
    return try #require(ComparisonReport.decoded(Data(contentsOf: file)))
}

@Suite(.shared) struct ComparisonScreenTests {
    @Test(arguments: ["backends-0.18", "allocators-0.18", "engines", "curve"])
    func theAnswerAndItsChartComeFirstAndTheChartIsSaved(name: String) throws {
        let (result, folder) = (try stored(name), try TemporaryFolder())
        defer { withExtendedLifetime(folder) {} }
        let chart = try #require(result.chart)
        let first = ComparisonPage.render(result).split(separator: "<details")[0]
        #expect(first.contains(Page.escaped(result.answer[0])) && first.contains(chart.inline))
        #expect(first.ranges(of: "<svg").count == 1)
        #expect(
            try String(contentsOfFile: result.write(results: folder.path) + "/chart.svg", encoding: .utf8) == chart.file
        )
        #expect(ComparisonPage(result).terminal.split(separator: "\n").allSatisfy { $0.count <= 100 })
    }

    @Test func aTableThatIsTooWideKeepsEveryWord() {
        let cells = [
            String(repeating: "a long name ", count: 9), "1 234 567 ops/s", String(repeating: "x", count: 150),
        ]
        let text = ReportTable(head: ["row", "value", "finding"], rows: [cells], numbers: 1..<2).terminal
        #expect(text.split(separator: "\n").allSatisfy { $0.count <= 100 } && text.contains("1 234 567 ops/s"))
        #expect(text.ranges(of: "name").count == 9 && text.count { $0 == "x" } == 150)
    }

    @Test(arguments: [(2, nil), (8, nil), (8, 0.05)] as [(Int, Double?)])
    func theTerminalGivesAWarningOnceAndLeavesMinorRowsOut(busyBlocks: Int, limit: Double?) {
        let machine = SimulatedMachine()
        machine.checks = { [Check("no_other_load", passed: $0 >= busyBlocks, detail: "73 % other load")] }
        let details = ["syncs", "page faults", "context switches", "disk flushes", "network bytes"]
        let rows =
            [ComparedRow("a", .rate, isPrimary: true)]
            + details.map { ComparedRow("a " + $0, .count, detail: RowDetail()) }
        let work = Measurement(name: "a", sides: ["x", "y"], rows: rows) { _, _, _ throws(LoadGenError) in
            SideOutcome(figures: rows.map { _ in 1 })
        }
        var result = machine.compare([work], .blocks(8))
        result.slowdownLimit = limit
        let text = ComparisonPage(result).terminal
        #expect(text.ranges(of: "no_other_load").count == 1 && details.filter(text.contains) == ["syncs"])
        #expect(details.allSatisfy(ComparisonPage.render(result).contains))
    }

    @Test(arguments: [
        (["--nodes 1 --io posix", "--nodes 1 --io uring"], ["--io posix", "--io uring"]),
        (["--io posix --allocator arena", "--io=uring --allocator system"], ["posix arena", "uring system"]),
        (["--keys 5", "--keys 5 --io uring --batch 2", "name=x --keys 5"], ["defaults", "uring --batch 2", "x"]),
        (["--nodes 1", "--nodes 1"], ["--nodes 1", "--nodes 1 again"]),
    ]) func aSideIsNamedByWhatSetsItApart(texts: [String], names: [String]) throws {
        #expect(try ComparisonSide.parse(texts, executable: "").map(\.name) == names)
    }
}
