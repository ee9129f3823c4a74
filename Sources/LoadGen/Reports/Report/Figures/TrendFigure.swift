// One measure over many runs: a dot for each run, in the order of time, a line for each configuration. Runs are evenly
// spaced, as weeks without a run would squeeze the rest together.

/// How a measure changed from run to run.
struct TrendFigure: Sendable {
    private static let left = 52.0
    private static let right = 470.0
    private static let configurationsMax = 6

    /// The value of one run.
    struct Dot: Sendable {
        /// Runs of one configuration share a line.
        var configuration: String
        /// The measured value.
        var value: Double
        /// The dot's tooltip.
        var title: String
        /// Whether the run is the first at a new level. Its dot then has a ring.
        var isChange: Bool
    }

    let label: String
    let unit: Scale.Unit
    /// One dot for each run, oldest first; nil if the run lacks the measure.
    let dots: [Dot?]

    /// The configurations that have a line of their own, the most frequent first.
    var configurations: [String] {
        let counts = Dictionary(grouping: dots.compactMap(\.self), by: \.configuration).mapValues(\.count)
        return counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.prefix(Self.configurationsMax).map(\.key)
    }

    /// The rendered figure.
    var drawing: Drawing {
        var drawing = Drawing(width: 480, height: 130, label: label)
        let scale = Scale.fromZero(to: dots.compactMap { $0?.value }.max() ?? 1, from: 116, to: 20)
        let across = Scale(
            .linear, 0...Double(max(dots.count - 1, 1)), from: Self.left + 6, to: Self.right - 6)
        drawing.rules(scale, count: 4, left: Self.left, right: Self.right) { Scale.label($0, unit) }
        drawing.text("strong", label, (Self.left, 12))
        for (index, configuration) in configurations.enumerated() {
            let places = dots.enumerated().compactMap { place, dot -> (dot: Dot, at: Drawing.Point)? in
                guard let dot, dot.configuration == configuration else { return nil }
                return (dot, (across.place(Double(place)), scale.place(dot.value)))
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
