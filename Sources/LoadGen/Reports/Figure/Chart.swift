// Panels of lines and dots, one above the other, over one horizontal axis. A figure says what to show in the units of
// its data; the chart chooses the axes, and places the legends and the labels.
internal import Foundation

struct Chart {
    struct Panel {
        var title: String
        var kind: Scale.Kind
        var unit: Scale.Unit
        var height: Double
        /// A line with a name stands in the legend.
        var lines: [(style: String, name: String, points: [Drawing.Point?])] = []
        /// The title is a tooltip.
        var dots: [(style: String, at: Drawing.Point, title: String)] = []
        /// Horizontal dashed lines, each with its label.
        var limits: [(style: String, name: String, value: Double)] = []
        /// The latencies of a heat map behind the lines.
        var heat: [Stretch] = []
        /// Further values that the axis must cover.
        var extent: [Double] = []

        var values: [Double] {
            let drawn = lines.flatMap(\.points).compactMap { $0?.y } + dots.map(\.at.y) + limits.map(\.value)
            return (drawn + extent).filter { $0.isFinite && (kind == .linear || $0 > 0) }
        }
    }

    /// The description for screen readers.
    var label: String
    /// What the horizontal axis shows, and the values that it covers.
    var title: String
    var span: ClosedRange<Double>
    var ticks: [(at: Double, text: String)]
    /// A panel without values is left out.
    var panels: [Panel] = []
    /// Each crosses all panels, and has its name above them.
    var bands: [(style: String, name: String, from: Double, until: Double)] = []

    private static let left: Double = 58
    private static let heatRowsPerDecade: Double = 8

    func drawing(width: Double) -> Drawing {
        var drawing = Drawing(width: width, height: 0, label: label)
        let across = Scale(.linear, span, from: Self.left, to: width - 20)
        let bands = bands.filter { $0.until >= span.lowerBound && $0.from <= span.upperBound }
        var bottom: Double = bands.isEmpty ? 0 : 14
        for panel in panels where !panel.values.isEmpty {
            let top = legend(of: panel, top: bottom + 20, &drawing) + 7
            let (low, high) = (panel.values.min() ?? 0, panel.values.max() ?? 0)
            bottom = top + panel.height
            let up =
                panel.kind == .linear
                ? Scale.fromZero(to: high, from: bottom, to: top)
                : Scale(.logarithmic, low / 2...high * 2, from: bottom, to: top)
            for band in bands {
                // A fault of a second must show in a run of days.
                let (from, until) = (across.place(band.from), across.place(band.until))
                drawing.rectangle(band.style, (from, bottom), (max(until, from + 3), top), title: band.name)
            }
            draw(panel, across, up, &drawing)
        }
        drawing.labels("strong", bands.map { (across.place(($0.from + $0.until) / 2), $0.name) }, y: 12)
        drawing.labels("", ticks.map { (across.place($0.at), $0.text) }, y: bottom + 16)
        drawing.text("strong", title, ((across.from + across.to) / 2, bottom + 32), .middle)
        drawing.height = bottom + 38
        return drawing
    }

    /// Writes a panel's title and the names of its lines. Returns the base of the last line of text.
    private func legend(of panel: Panel, top: Double, _ drawing: inout Drawing) -> Double {
        var (at, seen): (Drawing.Point, Set<String>) = ((Self.left, top), [""])
        drawing.text("head", panel.title, at)
        at.x += Drawing.width(of: panel.title) + 20
        for line in panel.lines where !line.points.isEmpty && seen.insert(line.name).inserted {
            let width = Drawing.width(of: line.name) + 34
            if at.x + width > drawing.width { at = (Self.left, at.y + 15) }
            drawing.curve(line.style, [(at.x, at.y - 4), (at.x + 14, at.y - 4)])
            drawing.text("strong", line.name, (at.x + 18, at.y))
            at.x += width
        }
        return at.y
    }

    private func draw(_ panel: Panel, _ across: Scale, _ up: Scale, _ drawing: inout Drawing) {
        func place(_ point: Drawing.Point) -> Drawing.Point { (across.place(point.x), up.place(point.y)) }
        drawing.rules(up, count: Int(panel.height / 22), left: across.from, right: across.to) {
            Scale.label($0, panel.unit)
        }
        drawing.line("axis", (across.from, up.from), (across.to, up.from))
        shade(panel.heat, across, up, &drawing)
        for line in panel.lines { drawing.curve(line.style, line.points.map { $0.map(place) }) }
        for dot in panel.dots { drawing.dot(dot.style, place(dot.at), title: dot.title) }
        var start = across.from + 4
        for limit in panel.limits {
            let level = up.place(limit.value)
            drawing.line(limit.style + " limit", (across.from, level), (across.to, level))
            drawing.text(limit.style + " halo", limit.name, (start, level - 4))
            start += Drawing.width(of: limit.name) + 12
        }
    }

    /// Shades each cell by its share of the stretch, so a quiet one shows its distribution as well as a busy one.
    private func shade(_ stretches: [Stretch], _ across: Scale, _ up: Scale, _ drawing: inout Drawing) {
        guard !stretches.isEmpty else { return }
        let rows = max(1, Int((log10(up.high / up.low) * Self.heatRowsPerDecade).rounded(.up)))
        let height = (up.from - up.to) / Double(rows)
        var levels = [[(corner: Drawing.Point, width: Double, height: Double)]](repeating: [], count: 5)
        for stretch in stretches {
            var counts = [UInt64](repeating: 0, count: rows)
            for step in stretch.latencies.recorded {
                let above = (up.from - up.place(Double(step.nanoseconds) / 1e9)) / height
                counts[min(max(Int(above), 0), rows - 1)] += step.count
            }
            let (left, right) = (across.place(stretch.from), across.place(stretch.until))
            for (row, count) in counts.enumerated() where count > 0 {
                let level = [0.001, 0.01, 0.05, 0.2].count { Double(count) > $0 * Double(stretch.latencies.count) }
                levels[level].append(((left, up.from - Double(row + 1) * height), right - left, height))
            }
        }
        for (level, cells) in levels.enumerated() { drawing.cells("heat h\(level + 1)", cells) }
    }
}

extension Chart {
    /// A chart over a linear axis with round ticks. They count in multiples of `unit`, such as 60 for minutes.
    init(_ label: String, over title: String, _ span: ClosedRange<Double>, unit: Double = 1) {
        let ticks = Scale(.linear, span.lowerBound / unit...span.upperBound / unit, from: 0, to: 1).ticks(12)
        self.init(label: label, title: title, span: span, ticks: ticks.map { ($0 * unit, Scale.label($0, .count)) })
    }

    /// A chart over time, in the unit that suits its length.
    init(_ label: String, seconds: Double) {
        let units: [(name: String, seconds: Double)] = [("days", 86_400), ("hours", 3600), ("minutes", 60)]
        let unit = units.first { seconds >= 4 * $0.seconds } ?? ("seconds", 1)
        self.init(label, over: unit.name, 0...max(seconds, 0.1), unit: unit.seconds)
    }
}
