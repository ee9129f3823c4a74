// One measure over many runs: a dot for each run, in the order of time, a line for each configuration. Runs are evenly
// spaced, as weeks without a run would squeeze the rest together.

/// How a measure changed from run to run.
struct TrendFigure: Sendable {
    private static let left = 52.0
    private static let right = 470.0
    /// There are no more colours.
    static let linesMax: Int = 6

    /// The value of one run.
    struct Dot: Sendable {
        /// The run's place among all runs, from 0.
        var place: Int
        /// The measured value.
        var value: Double
        /// The dot's tooltip.
        var title: String
        /// Whether the run is the first at a new level. Its dot then has a ring.
        var isChange: Bool
    }

    let label: String
    let unit: Scale.Unit
    /// The number of all runs, with or without this measure.
    let runs: Int
    /// The dots of each configuration, oldest first.
    let lines: [[Dot]]

    /// The rendered figure.
    var drawing: Drawing {
        var drawing = Drawing(width: 480, height: 130, label: label)
        let scale = Scale.fromZero(to: lines.joined().map(\.value).max() ?? 1, from: 116, to: 20)
        let across = Scale(.linear, 0...Double(max(runs - 1, 1)), from: Self.left + 6, to: Self.right - 6)
        drawing.rules(scale, count: 4, left: Self.left, right: Self.right) { Scale.label($0, unit) }
        drawing.text("strong", label, (Self.left, 12))
        for (index, dots) in lines.enumerated() {
            let places: [(dot: Dot, at: Drawing.Point)] = dots.map {
                ($0, (across.place(Double($0.place)), scale.place($0.value)))
            }
            if places.count > 1 { drawing.curve("c\(index + 1) thin", places.map(\.at)) }
            for place in places where place.dot.isChange {
                drawing.dot("c\(index + 1) hollow", place.at, radius: 6, title: place.dot.title)
            }
            for place in places { drawing.dot("c\(index + 1)", place.at, radius: 2.5, title: place.dot.title) }
        }
        return drawing
    }
}
