// The drawings of a comparison: each row's samples, and a forest plot of the ratios on one logarithmic axis, as part
// of a page and as a figure of its own.
import Foundation
package import LabKit
package import LoadCore

/// The logarithmic axis that all rows of a forest plot share.
struct RatioAxis {
    static let width = 220.0
    static let height = 24.0
    /// Sets of round tick values, ordered by increasing range.
    private static let tickSets = [
        [0.95, 1, 1.05], [0.9, 1, 1.1], [0.8, 1, 1.25], [0.5, 1, 2], [0.25, 1, 4], [0.1, 1, 10],
        [0.01, 0.1, 1, 10, 100],
    ]

    /// Only a primary row widens the axis beyond this factor.
    private static let factorMax: Double = 3

    private let reach: Double
    private let scale: Scale
    private let ticks: [Double]

    init(_ all: [ComparisonRow]) {
        // One huge ratio in a further row would squeeze every interval into a dot.
        let rows = all.filter { $0.leads || $0.factor <= Self.factorMax }
        func farthest(_ ratios: [Double]) -> Double { ratios.map { abs(log($0)) }.filter(\.isFinite).max() ?? 0 }
        // A very wide interval runs off the axis, so that the others stay readable.
        let ends = min(farthest(rows.flatMap { [$0.low ?? 1, $0.high ?? 1] }), farthest(rows.map(\.ratio)) + log(1.6))
        let reach = max(ends, farthest(rows.map(\.ratio)), 0.052) * 1.1
        self.reach = reach
        scale = Scale(.logarithmic, exp(-reach)...exp(reach), from: 6, to: Self.width - 6)
        ticks = Self.tickSets.last { abs(log($0[0])) <= reach } ?? [1]
    }

    private func drawing(_ label: String) -> Drawing { Drawing(width: Self.width, height: Self.height, label: label) }

    var head: Drawing {
        var drawing = drawing("ratio; right of 1 is better than the baseline")
        drawHead(on: &drawing, at: (0, 0))
        return drawing
    }

    /// Draws the tick labels above the rows.
    func drawHead(on drawing: inout Drawing, at origin: (x: Double, y: Double)) {
        for tick in ticks {
            let place = min(max(scale.place(tick), 14), Self.width - 14)
            drawing.text("", Scale.label(tick, .ratio), (origin.x + place, origin.y + 16), .middle)
        }
    }

    /// One row as a drawing of its own.
    func plot(_ row: ComparisonRow) -> Drawing {
        var drawing = drawing("\(NumberText.fixed(row.ratio, 2)), interval \(ComparisonText.interval(row))")
        draw(row, on: &drawing, at: (0, 0))
        return drawing
    }

    /// Draws the interval as a bar and the ratio as a dot. An arrow stands for a ratio beyond the axis.
    func draw(_ row: ComparisonRow, on drawing: inout Drawing, at origin: (x: Double, y: Double)) {
        func place(_ ratio: Double) -> Double { origin.x + scale.place(ratio) }
        let (top, middle, bottom) = (origin.y, origin.y + Self.height / 2, origin.y + Self.height)
        for tick in ticks { drawing.line(tick == 1 ? "axis" : "rule", (place(tick), top), (place(tick), bottom)) }
        let style = row.verdict.rawValue
        if let low = row.low, let high = row.high {
            drawing.line(style + " thick", (place(low), middle), (place(high), middle))
        }
        let tip = place(row.ratio)
        guard log(row.factor) > reach else { return drawing.dot(style, (tip, middle), radius: 3.5) }
        for side in [-5.0, 5] { drawing.line(style, (tip + (row.ratio > 1 ? -7 : 7), middle + side), (tip, middle)) }
    }
}

/// The runs of one row as dots: the baseline's above, the other side's below, each with a tick at its median.
enum SamplePlot {
    private static let laneHeight = 19.0

    static func drawing(_ row: ComparisonRow) -> Drawing {
        let lanes = [
            (style: "c1", values: row.samples.baseline + row.samples.again, median: row.baseline),
            (style: "c2", values: row.samples.side, median: row.other),
        ]
        let all = lanes.flatMap { $0.values + [$0.median] }
        let (least, most) = (all.min() ?? 1, all.max() ?? 1)
        // At least ± 10 %, so that a small difference looks small.
        let margin = max(0, (0.1 * (most + least) - (most - least)) / 2)
        let scale = Scale(.linear, (least - margin)...(most + margin), from: 6, to: RatioAxis.width - 6)
        var drawing = Drawing(
            width: RatioAxis.width, height: 2 * laneHeight,
            label: "runs from \(ComparisonText.figure(least)) to \(ComparisonText.figure(most, of: row))")
        for (number, lane) in lanes.enumerated() {
            let y = (Double(number) + 0.5) * laneHeight
            drawing.line("rule", (0, y), (RatioAxis.width, y))
            for value in lane.values {
                drawing.dot(
                    lane.style + " sample", (scale.place(value), y), title: ComparisonText.figure(value, of: row))
            }
            drawing.line(lane.style, (scale.place(lane.median), y - 8), (scale.place(lane.median), y + 8))
        }
        return drawing
    }
}

/// A comparison as one figure for a README: a line for each row.
package enum ComparisonFigure {
    private static let nameWidth = 430.0
    private static let ratioWidth = 60.0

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

    package static func drawing(_ result: ComparisonReport) -> Drawing {
        let axis = RatioAxis(result.rows)
        let width = nameWidth + RatioAxis.width + ratioWidth
        var drawing = Drawing(
            width: width, height: Double(result.rows.count + 1) * RatioAxis.height,
            label: "Ratios of \(result.kind.rawValue); right of 1 is better than the baseline")
        axis.drawHead(on: &drawing, at: (nameWidth, 0))
        for (number, row) in result.rows.enumerated() {
            let top = Double(number + 1) * RatioAxis.height
            drawing.text("", row.row, (nameWidth - 8, top + 16), .end)
            axis.draw(row, on: &drawing, at: (nameWidth, top))
            drawing.text("", NumberText.fixed(row.ratio, 2), (width - 8, top + 16), .end)
        }
        return drawing
    }
}
