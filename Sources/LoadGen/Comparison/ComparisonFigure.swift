// The forest plot of a comparison: each row's ratio on one logarithmic axis, as part of a page and as a figure of its
// own.
import Foundation
package import LabKit
package import LoadCore

/// The logarithmic axis that all rows of a forest plot share.
struct RatioAxis {
    static let width = 180.0
    static let height = 24.0
    /// Sets of round tick values, ordered by increasing range.
    private static let ladders = [
        [0.95, 1, 1.05], [0.9, 1, 1.1], [0.8, 1, 1.25], [0.5, 1, 2], [0.25, 1, 4], [0.1, 1, 10],
        [0.01, 0.1, 1, 10, 100],
    ]

    private let scale: Scale
    private let ticks: [Double]

    init(_ rows: [ComparisonRow]) {
        let ends = rows.flatMap { [$0.ratio, $0.low ?? 1, $0.high ?? 1] }.map { abs(log($0)) }.filter(\.isFinite)
        let reach = max(ends.max() ?? 0, 0.052) * 1.1
        scale = Scale(.logarithmic, exp(-reach)...exp(reach), from: 6, to: Self.width - 6)
        ticks = Self.ladders.last { abs(log($0[0])) <= reach } ?? [1]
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

    /// Grey band: noise. Bar: interval. Dot: ratio.
    func draw(_ row: ComparisonRow, on drawing: inout Drawing, at origin: (x: Double, y: Double)) {
        func place(_ ratio: Double) -> Double { origin.x + scale.place(ratio) }
        let (top, middle, bottom) = (origin.y, origin.y + Self.height / 2, origin.y + Self.height)
        if let noise = row.noise {
            drawing.rectangle("band", (place(1 / (1 + noise)), top + 3), (place(1 + noise), bottom - 3))
        }
        for tick in ticks { drawing.line(tick == 1 ? "axis" : "rule", (place(tick), top), (place(tick), bottom)) }
        let style = row.verdict.rawValue
        if let low = row.low, let high = row.high {
            drawing.line(style + " thick", (place(low), middle), (place(high), middle))
        }
        drawing.dot(style, (place(row.ratio), middle), radius: 3.5)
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
