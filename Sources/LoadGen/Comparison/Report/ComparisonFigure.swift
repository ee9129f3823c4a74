// The chart of a comparison: a forest plot, which shows each row's ratio and interval on one logarithmic axis. It names
// the sides, the medians and the findings, so that it can stand alone on a slide.
import Foundation
package import LabKit
package import LoadCore

package enum ComparisonFigure {
    static let width: Double = 960
    private static let (top, rowHeight): (Double, Double) = (62, 38)
    /// The rows' names end at the first of these, and their findings begin at the second.
    private static let (left, right): (Double, Double) = (360, 700)
    private static let nameLengthMax: Int = 54
    /// Sets of round tick values, ordered by increasing range.
    private static let tickSets: [[Double]] = [
        [0.95, 1, 1.05], [0.9, 1, 1.1], [0.8, 1, 1.25], [0.5, 1, 2], [0.25, 0.5, 1, 2, 4], [0.1, 1, 10],
        [0.01, 0.1, 1, 10, 100],
    ]
    /// Only a primary row widens the axis beyond this factor.
    private static let factorMax: Double = 3

    /// The rows that `list` names, in its order.
    /// - Parameter list: names separated by semicolons. A whole name chooses only that row, so `put` can be drawn
    ///   without `put p99`. Any other text chooses all rows whose name contains it.
    package static func choose(_ list: String, among rows: [ComparisonRow]) throws(LoadGenError) -> [ComparisonRow] {
        let names = list.split(separator: ";").map { $0.trimmingCharacters(in: .whitespacesAndNewlines) }
        var chosen: [ComparisonRow] = []
        for name in names where !name.isEmpty {
            let exact = rows.filter { $0.row == name }
            let found = exact.isEmpty ? rows.filter { $0.row.contains(name) } : exact
            guard !found.isEmpty else {
                throw .usage("no row has '\(name)' in its name; there are:" + rows.map { "\n  \($0.row)" }.joined())
            }
            for row in found where !chosen.contains(row) { chosen.append(row) }
        }
        guard !chosen.isEmpty else { throw .usage("--rows names no row") }
        return chosen
    }

    /// How far the axis goes to each side of 1, as a logarithm.
    static func reach(of all: [ComparisonRow]) -> Double {
        // One huge ratio in a further row would squeeze every interval into a dot.
        let rows = all.filter { $0.leads || $0.factor <= factorMax }
        func farthest(_ ratios: [Double]) -> Double { ratios.map { abs(log($0)) }.filter(\.isFinite).max() ?? 0 }
        // A very wide interval runs off the axis, so that the others stay readable.
        let ends = min(farthest(rows.flatMap { [$0.low ?? 1, $0.high ?? 1] }), farthest(rows.map(\.ratio)) + log(1.6))
        return max(ends, farthest(rows.map(\.ratio)), 0.052) * 1.1
    }

    package static func drawing(_ result: ComparisonReport) -> Drawing { drawing(result.rows, of: result) }

    static func drawing(_ rows: [ComparisonRow], of result: ComparisonReport) -> Drawing {
        let (reach, bottom) = (reach(of: rows), top + Double(rows.count) * rowHeight)
        let scale = Scale(.logarithmic, exp(-reach)...exp(reach), from: left, to: right)
        var drawing = Drawing(width: width, height: bottom + 24, label: result.title)
        drawing.text("head", result.title + (result.isValid ? "" : " (not valid)"), (8, 16))
        drawing.text("", "← worse", (left, top - 24))
        drawing.text("", "better →", (right, top - 24), .end)
        for (number, row) in rows.enumerated() {
            let y = top + Double(number) * rowHeight
            drawing.line("rule", (0, y), (width, y))
            let medians = [(row.otherSide, row.other), (row.baselineSide, row.baseline)].map {
                "\(ComparisonText.shortened($0, to: 18)) \(ComparisonText.figure($1))"
            }
            drawing.text(row.leads ? "head" : "strong", shortened(row.row), (8, y + 16))
            drawing.text("", "\(medians[0]) against \(medians[1]) \(row.quantity.rawValue)", (8, y + 31))
            drawing.text(row.differs ? "head" : "", row.shownFinding, (right + 14, y + 23))
        }
        for tick in tickSets.last(where: { abs(log($0[0])) <= reach }) ?? [1] {
            drawing.text("", Scale.label(tick, .ratio) + "×", (scale.place(tick), top - 7), .middle)
            drawing.line(tick == 1 ? "axis" : "rule", (scale.place(tick), top), (scale.place(tick), bottom))
        }
        for (number, row) in rows.enumerated() {
            draw(row, at: top + (Double(number) + 0.5) * rowHeight, scale, on: &drawing)
        }
        let part = rows.count < result.rows.count ? "These are \(rows.count) of \(result.rows.count) rows. " : ""
        let key = "A bar shows where the true ratio likely lies. “Not clear” means that there may be no difference."
        drawing.text("", part + (rows.contains { $0.low != nil } ? key : ""), (8, bottom + 17))
        return drawing
    }

    /// Cuts the middle, because the names of rows differ at both ends.
    private static func shortened(_ name: String) -> String {
        name.count <= nameLengthMax ? name : name.prefix(nameLengthMax / 2) + "…" + name.suffix(nameLengthMax / 2 - 1)
    }

    /// Draws the interval as a bar and the ratio as a dot. An arrow stands for a ratio beyond the axis.
    private static func draw(_ row: ComparisonRow, at y: Double, _ scale: Scale, on drawing: inout Drawing) {
        let (style, tip) = (row.verdict.rawValue, scale.place(row.ratio))
        if let low = row.low, let high = row.high {
            drawing.line(style + " thick", (scale.place(low), y), (scale.place(high), y))
        }
        guard row.factor > scale.high else { return drawing.dot(style, (tip, y), radius: 5) }
        for side in [-6.0, 6] { drawing.line(style + " thick", (tip + (row.ratio > 1 ? -8 : 8), y + side), (tip, y)) }
    }
}

extension ComparisonReport {
    /// More rows would not fit on the first screen.
    private static let mainRowsMax: Int = 10

    /// The rows that show the answer: each pair's largest gain and loss, then primary rows, then other differences.
    var mainRows: [ComparisonRow] {
        let advised = loadAdvice.flatMap(\.conclusion.rows)
        let all = sideRows.filter { advised.isEmpty || $0.load == nil || advised.contains($0) }
        guard all.count > Self.mainRowsMax else { return all }
        let extremes = SidePair.all(in: all).flatMap { [$0.mattering.first, $0.drawback].compactMap(\.self) }
        let mattering = all.filter(\.matters).sorted(by: ComparisonRow.byWeight)
        return all.filter(Self.distinct(extremes + all.filter(\.leads) + mattering).prefix(Self.mainRowsMax).contains)
    }

    /// The one chart that shows the answer; nil if nothing was measured.
    var chart: Drawing? {
        guard let curve else { return rows.isEmpty ? nil : ComparisonFigure.drawing(mainRows, of: self) }
        var drawing = curve.figures.first.map { CurveChart(curve, figure: $0).drawing }
        if !isValid { drawing?.text("head", "not valid", (ComparisonFigure.width - 8, 16), .end) }
        return drawing
    }
}
