// Rows that share one axis: the latencies of all scenarios, the trials of a failover. A row has a name, bars and dots.

/// A figure of named rows over one horizontal axis, which covers the positive, finite values of all rows.
struct RowFigure: Sendable {
    struct Row: Sendable {
        /// The label to the left of the row.
        var name: String
        /// Horizontal bars between two values, with their CSS classes and tooltips.
        var bars: [(style: String, from: Double, to: Double, title: String)] = []
        /// The dots, drawn over the bars.
        var dots: [(style: String, at: Double, title: String)] = []
        /// The label behind the row's highest value.
        var note: String = ""

        fileprivate var values: [Double] { bars.flatMap { [$0.from, $0.to] } + dots.map(\.at) }
    }

    /// The description for screen readers.
    var label: String
    var kind: Scale.Kind
    var unit: Scale.Unit
    /// What the styles mean, in the order of the legend.
    var legend: [(style: String, name: String)] = []
    /// The rows, from top to bottom.
    var rows: [Row]

    private static let rowHeight: Double = 18
    /// With more rows, the figure grows no taller and omits the names.
    private static let namedRowsMax: Int = 30

    func drawing(width: Double) -> Drawing {
        let isNamed = rows.count <= Self.namedRowsMax
        let rowHeight = Self.rowHeight * min(1, Double(Self.namedRowsMax) / Double(rows.count))
        let top: Double = legend.isEmpty ? 4 : 24
        let bottom = top + rowHeight * Double(rows.count)
        var drawing = Drawing(width: width, height: bottom + 20, label: label)
        let left = min(width / 3, 10 + (isNamed ? rows.map { Drawing.width(of: $0.name) }.max() ?? 0 : 20))
        let right = width - 24 - (rows.map { Drawing.width(of: $0.note) }.max() ?? 0)
        let values = rows.flatMap(\.values).filter { $0.isFinite && (kind == .linear || $0 > 0) }
        let (low, high) = (values.min() ?? 0, values.max() ?? 1)
        let scale =
            kind == .linear
            ? Scale.fromZero(to: high, from: left, to: right)
            : Scale(.logarithmic, low / 2...high * 1.2, from: left, to: right)
        let ticks = scale.ticks(12).map { (at: scale.place($0), text: Scale.label($0, unit)) }
        for tick in ticks { drawing.line("rule", (tick.at, top), (tick.at, bottom)) }
        drawing.labels("", ticks, y: bottom + 14)
        var across = left
        for entry in legend {
            drawing.rectangle(entry.style, (across, 6), (across + 8, 14))
            drawing.text("", entry.name, (across + 12, 14))
            across += 24 + Drawing.width(of: entry.name)
        }
        for (index, row) in rows.enumerated() {
            let middle = top + rowHeight * (Double(index) + 0.5)
            for bar in row.bars {
                let half = bar.style.contains("thin") ? 1.0 : isNamed ? 4.5 : rowHeight / 2
                drawing.rectangle(
                    bar.style, (scale.place(bar.from), middle - half), (scale.place(bar.to), middle + half),
                    title: "\(row.name): \(bar.title)")
            }
            for dot in row.dots { drawing.dot(dot.style, (scale.place(dot.at), middle), radius: 3.5, title: dot.title) }
            guard isNamed else { continue }
            drawing.text("strong", row.name, (left - 6, middle + 4), .end)
            drawing.text("strong halo", row.note, (scale.place(row.values.max() ?? 0) + 8, middle + 4))
        }
        return drawing
    }
}
