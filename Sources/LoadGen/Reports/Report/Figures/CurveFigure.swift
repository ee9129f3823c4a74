// Plots latency against the offered rate, which keeps rising after throughput saturates, and marks the sustained rate
// or the knee. Rates that were not sustained have hollow dots, so that nobody mistakes them for a result.

/// The result of a search or a sweep.
struct CurveFigure: Sendable {
    private static let left = 52.0
    private static let right = 430.0
    private static let top = 18.0
    private static let bottom = 190.0

    let curve: RateCurve
    /// If true, the figure marks only a confirmed rate, never the knee.
    let isSearch: Bool

    /// The rendered figure.
    var drawing: Drawing {
        var drawing = Drawing(width: 480, height: 224, label: "latency against throughput of \(curve.workload)")
        let points = curve.points.sorted { $0.offeredPerSecond < $1.offeredPerSecond }
        let times = points.flatMap { [$0.response.value(at: 0.5) ?? $0.response.minimum, $0.response.maximum] }
            .filter { $0 > 0 }
        let across = Scale.fromZero(
            to: points.map(\.offeredPerSecond).max() ?? 1, from: Self.left, to: Self.right)
        let up = Scale(
            .logarithmic, (times.min() ?? 1e-3) / 1.2...(times.max() ?? 1) * 1.2, from: Self.bottom, to: Self.top)
        drawing.rules(up, count: 6, left: Self.left, right: Self.right) { Scale.label($0, .duration) }
        drawing.text("strong", "response time", (Self.left, Self.top - 6))
        drawing.marks(across, count: 6, bottom: Self.bottom) { Scale.label($0, .count) }
        drawing.text("strong", "offered operations/s", (Self.right, Self.bottom + 30), .end)
        answer(across, &drawing)
        let lines: [(name: String, style: String, value: (LatencySummary) -> Double?)] = [
            ("max", "c4", { $0.maximum }), ("p99", "c2", { $0.value(at: 0.99) }), ("p50", "c3", { $0.value(at: 0.5) }),
        ]
        var lowest = -Double.infinity
        for line in lines {
            let places = points.map { point in
                line.value(point.response).map { (x: across.place(point.offeredPerSecond), y: up.place($0)) }
            }
            drawing.curve(line.style + " thin", places)
            for (point, place) in zip(points, places) {
                guard let place else { continue }
                let title = "\(line.name) at \(Scale.label(point.offeredPerSecond, .count))/s offered"
                drawing.dot(line.style + (point.isSustained ? "" : " hollow"), place, title: title)
            }
            guard let last = places.last(where: { $0 != nil }) ?? nil else { continue }
            lowest = max(last.y + 4, lowest + 12)
            drawing.text(line.style, line.name, (min(last.x, Self.right) + 7, lowest))
        }
        return drawing
    }

    /// Marks the sustained rate or the knee with a vertical line.
    private func answer(_ across: Scale, _ drawing: inout Drawing) {
        guard let point = curve.answer(isSearch: isSearch) else {
            if isSearch { drawing.text("strong", "not confirmed", (Self.right, Self.top - 6), .end) }
            return
        }
        let place = across.place(point.offeredPerSecond)
        drawing.line("axis", (place, Self.top), (place, Self.bottom))
        let word = curve.sustained == nil ? "knee" : "sustained"
        // On the left, the title of the axis is in the way.
        let isLeft = place <= 290
        let anchor = isLeft ? (place + 4, Self.top + 12) : (place, Self.top - 6)
        drawing.text(
            "strong", "\(word) \(Scale.label(point.offeredPerSecond, .count))/s", anchor, isLeft ? .start : .end)
    }
}
