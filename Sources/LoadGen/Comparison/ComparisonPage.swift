// A comparison as one HTML file that loads nothing from elsewhere. The first screen has the answer, and all else folds
// away. It is light or dark, and readable on paper and on a phone.
import Foundation
import LabKit

package enum ComparisonPage {
    private static let style = """
        <style>
        .pair { display: grid; grid-template-columns: minmax(0, 1.3fr) minmax(0, 1fr) 225px 225px; gap: 3px 18px;
          align-items: center; border-bottom: 1px solid var(--rule); padding: .35em 0; break-inside: avoid; }
        .pair svg { display: block; width: 100%; height: auto; } .pair b { display: block; font-weight: 600; }
        .pair.detail > :first-child { padding-left: 1em; } .pair.detail b { font-weight: 400; }
        .pair.heads { color: var(--faint); font-size: 13px; border-color: var(--faint); align-items: end; }
        .pair .unclear, .pair .none { color: var(--faint); } .pair .reason { grid-column: 2 / -1; color: var(--faint); }
        .verdict p { color: var(--ink); font-size: 15px; } .verdict .answer { font-size: 20px; margin-bottom: .3em; }
        .figures.charts { grid-template-columns: repeat(auto-fill, minmax(min(100%, 22em), 1fr)); gap: 0 1.5em; }
        .medians { font-size: 13px; font-variant-numeric: tabular-nums; }
        .medians div { display: flex; gap: .4em; } .medians span:last-child { margin-left: auto; white-space: nowrap; }
        .medians span { min-width: 0; } svg .sample { fill-opacity: .55; stroke: none; }
        @media (max-width: 50em) { .pair { grid-template-columns: 1fr 1fr; }
          .pair > :nth-child(-n+2), .pair .reason { grid-column: 1 / -1; }
          .pair.heads > :nth-child(-n+2) { display: none; } .pair.detail > :first-child { padding-left: 0; } }
        </style>

        """

    package static func render(_ result: ComparisonReport) -> String {
        let overview = ComparisonOverview(result)
        let body = "<h1>\(Page.escaped(overview.title))</h1>\n" + firstScreen(result, overview) + sections(result)
        return Page.html(title: overview.title, body: style + body)
    }

    private static func firstScreen(_ result: ComparisonReport, _ overview: ComparisonOverview) -> String {
        let answer = result.answer
        var text = Page.paragraphs([overview.subject].compactMap(\.self))
        text += "<div class=\"verdict \(result.isValid ? "conclusion" : "bad")\">"
        text += Page.paragraphs(Array(answer.prefix(1)), style: "answer")
        if answer.count > 1 { text += Page.paragraphs([answer.dropFirst().joined(separator: " ")]) }
        text += "</div>\n" + Page.paragraphs([RegressionGate(result)?.summary].compactMap(\.self), style: "summary")
        text += result.curve?.html ?? ""
        if !overview.rows.isEmpty {
            let columns = overview.head.enumerated().map { Page.Column($1, isText: !overview.numbers.contains($0)) }
            text += Page.table(columns, overview.rows.map { $0.map(Page.escaped) })
        }
        let remarks =
            [overview.caption] + ComparisonText.remarks(result) + result.failures.map { "Not measured: \($0)" }
        return text + Page.paragraphs(remarks + result.notes, style: "aside") + "<br/>\n"
    }

    private static func sections(_ result: ComparisonReport) -> String {
        var text = result.kind == .matrix ? matrix(result.rows) : ""
        text += Page.folded("Each load in detail", Page.paragraphs(result.loadAdvice.map(\.text)))
        text += Page.folded("Each row and each run", samples(result))
        if let differences = result.profileDifferences, !differences.isEmpty {
            let columns = [Page.Column("change")] + ["function", "µs"].map { Page.Column($0, isText: true) }
            let table = Page.table(columns, differences.map { $0.cells.map(Page.escaped) })
            text += Page.folded(ProfileDifference.heading, Page.paragraphs([ProfileDifference.explanation]) + table)
        }
        text += Page.folded("What was run", origin(result))
        if !result.rows.isEmpty { text += Page.folded("All figures", figures(result)) }
        if let checks = result.checks, !checks.isEmpty {
            text += Page.folded("Checks", table(checks), isOpen: !result.isValid)
        }
        if result.isInterleaved { text += Page.folded("Method", Page.paragraphs(ComparisonText.method(result))) }
        return text
    }

    private static func origin(_ result: ComparisonReport) -> String {
        var text = Page.paragraphs([ComparisonText.surroundings(result)])
        if let command = ComparisonText.command(result) { text += "<p><code>\(Page.escaped(command))</code></p>\n" }
        return text + Page.paragraphs((result.loads ?? []).map { "\($0.name): LoadGen \($0.command)" })
            + settings(result)
    }

    private static func samples(_ result: ComparisonReport) -> String {
        let axis = RatioAxis(result.rows)
        let head = """
            <div class="pair heads"><div>row</div><div>medians</div><div>each run; right is higher</div>\
            <div>ratio; right is better\(axis.head.inline)</div></div>

            """
        let lines = result.lines.map { line in
            switch line {
            case .untouched(let row):
                return "<div class=\"pair\"><div><b>\(Page.escaped(row.row))</b></div>"
                    + "<div class=\"reason\">\(Page.escaped(row.reason))</div></div>\n"
            case .measured(let row):
                let medians = [(1, row.baselineSide, row.baseline), (2, row.otherSide, row.other)].map {
                    colour, side, value in
                    "<div><span style=\"color: var(--c\(colour))\">●</span><span>\(Page.escaped(side))</span>"
                        + "<span>\(ComparisonText.figure(value, of: row))</span></div>"
                }
                let finding = (result.isOnePair ? "" : "\(row.otherSide): ") + row.shownFinding
                return "<div class=\"pair\(row.leads ? "" : " detail")\"><div><b>\(Page.escaped(row.row))</b>"
                    + "<span class=\"\(row.verdict.rawValue)\">\(Page.escaped(finding))</span></div>"
                    + "<div class=\"medians\">\(medians.joined())</div>"
                    + "<div>\(SamplePlot.drawing(row).inline)</div><div>\(axis.plot(row).inline)</div></div>\n"
            }
        }
        return lines.isEmpty ? "" : head + lines.joined()
    }

    /// The notable settings of each side, and the others folded away.
    private static func settings(_ result: ComparisonReport) -> String {
        let (sides, notable) = (result.sides ?? [], result.notableSettings)
        func table(_ names: [String]) -> String {
            Page.table(
                (["setting"] + sides.map(\.name)).map { Page.Column($0, isText: true) },
                names.map { name in ([name] + sides.map { $0.settings[name] ?? "–" }).map(Page.escaped) })
        }
        let others = Set(sides.flatMap(\.settings.keys)).subtracting(notable).sorted()
        return (notable.isEmpty ? "" : table(notable))
            + (others.isEmpty ? "" : Page.folded("Other settings", table(others)))
    }

    private static func table(_ checks: [Check]) -> String {
        Page.table(
            ["check", "result", "found"].map { Page.Column($0, isText: true) },
            checks.map { check in
                let isVoiding = check.voidsRun || check.isAboutData
                let word = check.passed ? "passed" : isVoiding ? "<span class=\"worse\">failed</span>" : "warning"
                return [Page.escaped(check.check), word, Page.escaped(check.detail)]
            })
    }

    private static func figures(_ result: ComparisonReport) -> String {
        let names = ["row", "measured", "against"].map { Page.Column($0, isText: true) }
        let heads = [result.baselineName, result.otherName, "ratio", "interval", "blocks", "noise of a run", "p"]
        return Page.table(
            names + heads.map { Page.Column($0) },
            result.rows.map { row in
                let cells = [
                    row.row, row.otherSide, row.baselineSide, ComparisonText.figure(row.baseline, of: row),
                    ComparisonText.figure(row.other, of: row), NumberText.fixed(row.ratio, 2),
                    ComparisonText.interval(row), String(row.samples.side.count),
                    row.noise.map(ComparisonText.percent) ?? "–", ComparisonText.probability(row),
                ]
                return cells.map(Page.escaped)
            })
    }

    /// Ratios by row and side: the stronger the colour, the farther from 1; pale without a verdict.
    private static func matrix(_ rows: [ComparisonRow]) -> String {
        let grid = ComparisonGrid(rows)
        guard let baseline = rows.first?.baselineSide else { return "" }
        let cells = grid.rows.map { name in
            [Page.escaped(name)]
                + grid.sides.map { side in
                    guard let row = grid[name, side] else { return "–" }
                    // Full colour at twice or half the baseline.
                    let share = min(abs(log2(row.ratio)), 1) * (row.differs ? 100 : 25)
                    let colour = "var(--\(row.ratio >= 1 ? "better" : "worse")) \(NumberText.fixed(share, 0))%"
                    return "<span style=\"background: color-mix(in srgb, \(colour), transparent); padding: .2em .4em\">"
                        + "\(NumberText.fixed(row.ratio, 2)) \(Page.escaped(row.word))</span>"
                }
        }
        let table = Page.table([Page.Column("row", isText: true)] + grid.sides.map { Page.Column($0) }, cells)
        return Page.folded("Ratios to \(baseline)", table, isOpen: true)
    }
}
