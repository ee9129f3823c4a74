// Draws one figure of a curve: a line for each side, and a bar for each point's interval. Values that are not numbers
// have no order, so no line joins them.
import LabKit

struct CurveChart {
    private static let (left, right, top, bottom): (Double, Double, Double, Double) = (58, 940, 46, 330)
    /// An axis whose ends differ by this factor or more is logarithmic.
    private static let logarithmicAcrossMin: Double = 8
    private static let logarithmicUpMin: Double = 20
    /// Intervals stretch the axis by at most this factor, so that one wide interval can't flatten the lines.
    private static let reachMax: Double = 1.5
    private static let characterWidth: Double = 7
    private static let legendLineHeight: Double = 16

    private let curve: Curve
    private let figure: String
    private let points: [Curve.Point]
    private let up: Scale
    /// The horizontal place of each value.
    private let places: [(value: String, x: Double)]
    private let isLogarithmic: Bool

    init(_ curve: Curve, figure: String) {
        let points = curve.points.filter { $0.figure == figure }
        (self.curve, self.figure, self.points) = (curve, figure, points)
        let (least, most) = (points.map(\.estimate).min() ?? 1, points.map(\.estimate).max() ?? 1)
        let highest = max(most, min(points.compactMap(\.high).max() ?? most, most * Self.reachMax))
        if points.first?.quantity != .rate, least > 0, most >= least * Self.logarithmicUpMin {
            up = Scale(.logarithmic, least / Self.reachMax...highest * 1.1, from: Self.bottom, to: Self.top)
        } else {
            up = .fromZero(to: highest, from: Self.bottom, to: Self.top)
        }
        let (values, numbers) = (curve.option.values, curve.option.numbers)
        let positions = numbers ?? values.indices.map { Double($0) }
        let (first, last) = (positions.min() ?? 0, positions.max() ?? 1)
        isLogarithmic = numbers != nil && first > 0 && last >= first * Self.logarithmicAcrossMin
        let margin = numbers == nil ? (Self.right - Self.left) / Double(2 * max(values.count, 1)) : 20
        let across = Scale(
            isLogarithmic ? .logarithmic : .linear, first...last, from: Self.left + margin, to: Self.right - margin)
        places = zip(values, positions).map { ($0, across.place($1)) }
    }

    var drawing: Drawing {
        let legend = curve.sides.count > 1 ? curve.sides : []
        var drawing = Drawing(
            width: ComparisonFigure.width,
            height: Self.bottom + 36 + Double(max(0, legend.count - 1)) * Self.legendLineHeight,
            label: "\(figure) of \(curve.title)")
        drawing.text("head", "\(drawing.label); a bar shows where the true value likely lies", (8, 16))
        drawAxes(on: &drawing)
        for (number, side) in curve.sides.enumerated() {
            // Sides stand a little apart, so that their bars don't hide each other.
            let shift = (Double(number) - Double(curve.sides.count - 1) / 2) * min(5, 30 / Double(curve.sides.count))
            draw(side, style: Self.style(number), shift: shift, on: &drawing)
        }
        for (number, side) in legend.enumerated() {
            let y = Self.bottom + 31 + Double(number) * Self.legendLineHeight
            drawing.dot(Self.style(number), (Self.left + 4, y - 4))
            drawing.text("strong", ComparisonText.shortened(side, to: 100), (Self.left + 13, y))
        }
        return drawing
    }

    private static func style(_ side: Int) -> String { "c\(side % 6 + 1)" + (side < 6 ? "" : " hollow") }

    private func drawAxes(on drawing: inout Drawing) {
        for tick in up.ticks(up.kind == .linear ? 5 : 6) {
            drawing.line(tick == 0 ? "axis" : "rule", (Self.left, up.place(tick)), (Self.right, up.place(tick)))
            drawing.text("", Scale.label(tick, .count), (Self.left - 5, up.place(tick) + 4), .end)
        }
        let unit = points.first?.quantity.rawValue ?? ""
        drawing.text("strong", unit + (up.kind == .linear ? "" : ", logarithmic"), (Self.left, Self.top - 8))
        let length = max(6, Int((Self.right - Self.left) / Self.characterWidth) / max(places.count, 1) - 1)
        var free = -Double.infinity
        for (value, x) in places {
            drawing.line("axis", (x, Self.bottom), (x, Self.bottom + 3))
            let label = ComparisonText.shortened(value, to: length)
            let half = Double(label.count) * Self.characterWidth / 2
            guard x - half >= free else { continue }
            drawing.text("", label, (x, Self.bottom + 15), .middle)
            free = x + half + 4
        }
        let name = curve.option.name + (isLogarithmic ? ", logarithmic" : "")
        drawing.text("strong", name, (Self.right, Self.bottom + 31), .end)
    }

    private func draw(_ side: String, style: String, shift: Double, on drawing: inout Drawing) {
        let found = places.map { place in
            curve.point(figure, of: side, at: place.value).map { (point: $0, x: place.x + shift) }
        }
        if curve.option.numbers != nil {
            let colour = style.replacing(" hollow", with: "")
            drawing.curve(colour, found.map { $0.map { (x: $0.x, y: up.place($0.point.estimate)) } })
        }
        for (point, x) in found.compactMap(\.self) {
            if let low = point.low, let high = point.high {
                drawing.line(style + " thin", (x, up.place(low)), (x, up.place(high)))
                for (end, slope) in [(low, low < up.low ? -4.0 : 0), (high, high > up.high ? 4.0 : 0)] {
                    for width in [-3.0, 3] {
                        drawing.line(style + " thin", (x + width, up.place(end) + slope), (x, up.place(end)))
                    }
                }
            }
            let title = "\(side) at \(curve.option.label(point.value)): \(point.intervalText)"
            drawing.dot(style, (x, up.place(point.estimate)), title: "\(title) \(point.quantity.rawValue)")
        }
    }
}
