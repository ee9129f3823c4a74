// Rows that share one axis: the latencies of all scenarios, the trials of a failover. A row has a name, bars and dots.

/// A figure of named rows over one horizontal axis, which covers the positive, finite values of all rows.
struct RowFigure: Sendable {
    /// A named row of bars and dots.
    struct Row: Sendable {
        /// A horizontal bar between two values.
        struct Bar: Sendable {
            /// The bar's CSS classes.
            var style: String
            /// The value at which the bar starts.
            var from: Double
            /// The value at which the bar ends.
            var to: Double
            /// The bar's tooltip.
            var title: String
        }

        /// A dot at one value.
        struct Dot: Sendable {
            /// The dot's CSS classes.
            var style: String
            /// The dot's value on the axis.
            var at: Double
            /// The dot's tooltip.
            var title: String
        }

        /// The label to the left of the row.
        var name: String
        /// The bars, in drawing order.
        var bars: [Bar] = []
        /// The dots, drawn over the bars.
        var dots: [Dot] = []

        fileprivate var values: [Double] { bars.flatMap { [$0.from, $0.to] } + dots.map(\.at) }
    }

    /// The description for screen readers.
    var label: String
    /// Whether the axis is linear or logarithmic.
    var kind: Scale.Kind
    /// The format of the tick labels.
    var unit: Scale.Unit
    /// What the styles mean, in the order of the legend.
    var legend: [(style: String, name: String)]
    /// The rows, from top to bottom.
    var rows: [Row]

    private static let width = 480.0
    private static let right = 456.0
    private static let rowHeight = 17.0
    /// With more rows, the figure grows no taller and omits the names.
    private static let namedRowsMax = 20
    private static let top = 24.0
    private static let labelWidth = 44.0

    /// The rendered figure.
    var drawing: Drawing {
        let isNamed = rows.count <= Self.namedRowsMax
        let rowHeight = isNamed ? Self.rowHeight : Self.rowHeight * Double(Self.namedRowsMax) / Double(rows.count)
        let bottom = Self.top + rowHeight * Double(rows.count)
        var drawing = Drawing(width: Self.width, height: bottom + 20, label: label)
        let letters = isNamed ? rows.map(\.name.count).max() ?? 0 : 0
        let left = min(180, max(30, Double(letters) * 7 + 8))
        let values = rows.flatMap(\.values).filter { $0.isFinite && (kind == .linear || $0 > 0) }
        let (low, high) = (values.min() ?? 0, values.max() ?? 1)
        let scale =
            kind == .linear
            ? Scale.fromZero(to: high, from: left, to: Self.right)
            : Scale(.logarithmic, low / 1.2...high * 1.2, from: left, to: Self.right)
        var labelled = -Double.infinity
        for tick in scale.ticks(8) {
            let place = scale.place(tick)
            drawing.line("rule", (place, Self.top), (place, bottom))
            guard place - labelled > Self.labelWidth else { continue }
            labelled = place
            drawing.text("", Scale.label(tick, unit), (place, bottom + 14), .middle)
        }
        let widths = legend.map { 24 + Double($0.name.count) * 6.6 }
        var across = max(0, min(left, Self.width - widths.reduce(0, +)))
        for (entry, width) in zip(legend, widths) {
            drawing.rectangle(entry.style, (across, 6), (across + 8, 14))
            drawing.text("", entry.name, (across + 12, 14))
            across += width
        }
        for (index, row) in rows.enumerated() {
            let middle = Self.top + rowHeight * (Double(index) + 0.5)
            if isNamed { drawing.text("strong", row.name, (left - 6, middle + 4), .end) }
            for bar in row.bars {
                let half = bar.style.contains("thin") ? 1.0 : isNamed ? 4.5 : rowHeight / 2
                drawing.rectangle(
                    bar.style, (scale.place(bar.from), middle - half), (scale.place(bar.to), middle + half),
                    title: isNamed ? bar.title : "\(row.name): \(bar.title)")
            }
            for dot in row.dots { drawing.dot(dot.style, (scale.place(dot.at), middle), radius: 3.5, title: dot.title) }
        }
        return drawing
    }
}
