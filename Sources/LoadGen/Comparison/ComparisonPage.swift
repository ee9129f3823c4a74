// A comparison as one HTML file that loads nothing from elsewhere: a forest plot in a table, light and dark, readable
// on paper and on a phone.
import Foundation
import LabKit

package enum ComparisonPage {
    package static func render(_ result: ComparisonReport) -> String {
        let title = result.rows.isEmpty ? "Compared: \(result.kind.rawValue)" : "Compared: \(result.sidesText)"
        var text = "<h1>\(Page.escaped(title))</h1>\n"
        text += "<div class=\"verdict conclusion\">\(Page.escaped(result.conclusion))</div>\n"
        text += "<p>\(Page.escaped(result.summary)) \(Page.escaped(ComparisonText.surroundings(result)))</p>\n"
        if result.state == .aborted { text += "<p>Interrupted: these are the blocks that were complete.</p>\n" }
        text += result.notes.map { "<p>\(Page.escaped($0))</p>\n" }.joined()
        if !result.rows.isEmpty { text += forest(result) }
        if result.kind == .matrix { text += matrix(result.rows) }
        text += result.failures.map { "<p>Not measured: \(Page.escaped($0))</p>\n" }.joined()
        if result.isInterleaved { text += "<p>\(Page.escaped(ComparisonText.explanation))</p>\n" }
        return Page.html(title: title, body: text)
    }

    private static func forest(_ result: ComparisonReport) -> String {
        let rows: [ComparisonRow] = result.rows
        let axis = RatioAxis(rows)
        // With one pair, the head of a column names the baseline.
        let against: [Page.Column] = result.isOnePair ? [] : [Page.Column("against", isText: true)]
        let columns: [Page.Column] = [
            Page.Column(result.baselineName, isExtra: true), Page.Column(result.otherName, isExtra: true),
            Page.Column(axis: axis.head), Page.Column("ratio"), Page.Column("interval", isExtra: true),
            Page.Column("noise ±", isExtra: true), Page.Column("p", isExtra: true),
            Page.Column("verdict", isText: true),
        ]
        return Page.table(
            [Page.Column("row", isText: true), Page.Column("measured", isText: true)] + against + columns,
            rows.map { (row: ComparisonRow) -> [String] in
                let unit = row.quantity.rawValue
                let baseline: [String] = against.isEmpty ? [] : [Page.escaped(row.baselineSide)]
                let figures: [String] = [
                    "\(ComparisonText.figure(row.baseline)) \(unit)", "\(ComparisonText.figure(row.other)) \(unit)",
                    axis.plot(row).inline, NumberText.fixed(row.ratio, 2), ComparisonText.interval(row),
                    row.noise.map(ComparisonText.percent) ?? "–", Page.escaped(ComparisonText.probability(row)),
                    "<span class=\"\(row.verdict.rawValue)\">\(Page.escaped(ComparisonText.verdict(row)))</span>",
                ]
                return [Page.escaped(row.row), Page.escaped(row.otherSide)] + baseline + figures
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
                    let isToldApart = row.verdict == .better || row.verdict == .worse
                    // Full colour at twice or half the baseline.
                    let share = min(abs(log2(row.ratio)), 1) * (isToldApart ? 100 : 25)
                    let colour = "var(--\(row.ratio >= 1 ? "better" : "worse")) \(NumberText.fixed(share, 0))%"
                    return "<span style=\"background: color-mix(in srgb, \(colour), transparent); padding: .2em .4em\">"
                        + "\(NumberText.fixed(row.ratio, 2)) \(Page.escaped(row.word))</span>"
                }
        }
        return "<h2>Ratios to \(Page.escaped(baseline))</h2>\n"
            + Page.table([Page.Column("row", isText: true)] + grid.sides.map { Page.Column($0) }, cells)
    }
}
