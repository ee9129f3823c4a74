// What a comparison's report shows, and in which order. A file begins with the answer and the chart that shows it, and
// folds the rest away. A terminal shows its last lines, so there the answer comes last.
import LabKit

package struct ComparisonPage {
    private static let style: String = """
        <style>
        .verdict p { color: var(--ink); font-size: 15px; } .verdict .answer { font-size: 20px; margin-bottom: .3em; }
        .ratios svg { min-width: 45em; } svg .sample { fill-opacity: .55; stroke: none; }
        </style>

        """
    private static let questions: [ComparisonKind: String] = [
        .backends: "How should a server reach its disk (--io): by ordinary system calls (posix, the default), "
            + "or by io_uring?",
        .allocators: "How should the store get the memory of its memtables, which hold the newest writes "
            + "(--allocator): from an arena (the default), from jemalloc, or from the system's malloc?",
        .engines: "Which engine should the store have (--engine)?",
        .transports: "How should the nodes talk to each other (--transport)?",
        .security: "What do TLS (tls) and TLS with permissions (full) cost?",
    ]

    private let result: ComparisonReport

    init(_ result: ComparisonReport) { self.result = result }

    /// One HTML file that loads nothing from elsewhere.
    package static func render(_ result: ComparisonReport) -> String {
        let parts = ComparisonPage(result).parts(showing: result.chart.map(ReportPart.chart))
        let body = style + "<h1>\(Page.escaped(result.title))</h1>\n" + parts.map(\.html).joined()
        return Page.html(title: result.title, body: body)
    }

    /// It is pasted into pull requests, so a table stands for the chart.
    var markdown: String {
        let rows = result.curve?.table(rows: result.rows) ?? table(of: result.mainRows)
        return "# \(MarkdownReport.escaped(result.title))\n\n" + parts(showing: .table(rows)).map(\.markdown).joined()
    }

    var terminal: String {
        // With several sides, the details that don't differ would fill the screen.
        let isPair = result.otherNames.count == 1
        let shown = result.rows.filter { !$0.isMinor && (isPair || $0.detail == nil || $0.differs) }
        let rows = result.curve?.table(rows: result.rows, isNarrow: true) ?? table(of: shown)
        let failed = result.failedChecks.map { (check: $0, word: Self.word(for: $0).lowercased()) }
        let gate = RegressionGate(result)?.summary.replacing(" " + (result.validity ?? "\n"), with: "") ?? ""
        let told = result.conclusion + gate
        let warnings =
            failed.filter { !told.contains($0.check.detail) }.map { "\($0.word) \($0.check.check): \($0.check.detail)" }
            + (remarks + [failed.isEmpty ? result.validity : result.uncheckedText].compactMap(\.self))
            .filter { !told.contains($0) }
        let groups: [[ReportPart]] = [
            [.paragraph(result.title), .paragraph(ComparisonText.surroundings(result))],
            [.table(settings(result.notableSettings))], [.table(rows)], profile, warnings.map { .paragraph($0) },
            [.answer(result.answer, isValid: result.isValid)], [.paragraph(gate)],
        ]
        return groups.map { $0.map(\.terminal).joined() }.filter { !$0.isEmpty }.joined(separator: "\n")
    }

    /// - Parameter main: shows the answer.
    private func parts(showing main: ReportPart?) -> [ReportPart] {
        let asides = [result.isValid ? result.validity : nil].compactMap(\.self) + remarks
        let first: [ReportPart?] = [
            Self.questions[result.kind].map { .paragraph($0) }, .answer(result.answer, isValid: result.isValid),
            RegressionGate(result).map { .paragraph($0.summary, style: "summary") }, main,
        ]
        var curves: [ReportPart] = result.curve?.charts.dropFirst().map { .chart($0.drawing) } ?? []
        if case .chart = main, let curve = result.curve { curves.insert(.table(curve.table(rows: result.rows)), at: 0) }
        let checks = (result.checks ?? []).map { [$0.check, Self.word(for: $0), $0.detail] }
        let method = result.isInterleaved ? ComparisonText.method(result) : []
        let sections: [ReportPart] = [
            .folded("Each figure at each value", curves, isOpen: true),
            .folded("Ratios to the baseline", result.kind == .matrix ? [.table(matrix)] : [], isOpen: true),
            .folded("Each load in detail", result.loadAdvice.map { .paragraph($0.text) }),
            .folded("Each row and each run", [.table(allFigures)]), .folded(ProfileDifference.heading, profile),
            .folded("What was run", origin),
            .folded(
                "Checks", [.table(ReportTable(head: ["check", "result", "found"], rows: checks))],
                isOpen: !result.isValid),
            .folded("Method", method.map { .paragraph($0) }),
        ]
        return first.compactMap(\.self) + asides.map { .paragraph($0, style: "aside") } + sections
    }

    private var remarks: [String] {
        let reasons = Dictionary(grouping: result.untouched ?? [], by: \.reason)
        let missing = result.failures + reasons.map { "\(ComparisonText.listed($1.map(\.row))): \($0)" }.sorted()
        return ComparisonText.remarks(result) + missing.map { "Not measured: \($0)" } + result.notes
    }

    private static func word(for check: Check) -> String {
        check.passed ? "passed" : check.voidsRun || check.isAboutData ? "FAILED" : "warning"
    }

    /// The medians and the finding of each row. A cell names its side if the column has several.
    private func table(of rows: [ComparisonRow]) -> ReportTable {
        let (hasBaselines, hasOthers) = (result.baselineNames.count > 1, result.otherNames.count > 1)
        let cells = rows.map { row -> [String] in
            [
                row.row, (hasBaselines ? row.baselineSide + ": " : "") + ComparisonText.figure(row.baseline, of: row),
                (hasOthers ? row.otherSide + ": " : "") + ComparisonText.figure(row.other, of: row), row.shownFinding,
            ]
        }
        let head = ["row", result.baselineName, result.otherName, "\(result.otherName) is"]
        return ReportTable(head: head, rows: cells, numbers: 1..<3)
    }

    private var allFigures: ReportTable {
        let head = ["row", "measured", "against", "finding", result.baselineName, result.otherName]
        let cells = result.rows.map { row -> [String] in
            [
                row.row, row.otherSide, row.baselineSide, row.word + row.scope,
                ComparisonText.figure(row.baseline, of: row), ComparisonText.figure(row.other, of: row),
                NumberText.fixed(row.ratio, 2), ComparisonText.interval(row), String(row.samples.side.count),
                row.noise.map(ComparisonText.percent) ?? "–", ComparisonText.probability(row),
            ]
        }
        return ReportTable(
            head: head + ["ratio", "interval", "blocks", "noise", "p"], rows: cells, numbers: 4..<11,
            plots: (SamplePlot.head, result.rows.map(SamplePlot.drawing)))
    }

    /// Ratios by row and side.
    private var matrix: ReportTable {
        let sides = result.otherNames
        let rows = ComparisonReport.distinct(result.rows.map(\.row)).map { name in
            [name]
                + sides.map { side in
                    let row = result.rows.first { $0.row == name && $0.otherSide == side }
                    return row.map { "\(NumberText.fixed($0.ratio, 2)) \($0.word)" } ?? "–"
                }
        }
        return ReportTable(head: ["against " + result.baselineName] + sides, rows: rows)
    }

    private var profile: [ReportPart] {
        guard let differences = result.profileDifferences, !differences.isEmpty else { return [] }
        let table = ReportTable(head: ["change", "function", "µs"], rows: differences.map(\.cells), numbers: 0..<1)
        return [.paragraph(ProfileDifference.explanation), .table(table)]
    }

    private var origin: [ReportPart] {
        let notable = result.notableSettings
        let others = Set((result.sides ?? []).flatMap(\.settings.keys)).subtracting(notable).sorted()
        let lines = [ComparisonText.command(result)].compactMap(\.self)
        let loads: [ReportPart] = (result.loads ?? []).map { .paragraph("\($0.name): LoadGen \($0.command)") }
        return [.paragraph(ComparisonText.surroundings(result))] + lines.map(ReportPart.command) + loads
            + [.table(settings(notable)), .folded("Other settings", [.table(settings(others))])]
    }

    private func settings(_ names: [String]) -> ReportTable {
        let sides = result.sides ?? []
        return ReportTable(
            head: ["setting"] + sides.map(\.name),
            rows: names.map { name in [name] + sides.map { $0.settings[name] ?? "–" } })
    }
}
