// Plots latency against the offered rate, which keeps rising after throughput saturates. It marks the objective, and
// the sustained rate or the knee. Rates that were not sustained have hollow dots, so nobody takes them for a result.

extension Chart {
    init(_ curve: RateCurve, isSearch: Bool) {
        let points = curve.ascending
        // A search closes in on its answer, so any axis of rates would crowd the trials there. They get equal room.
        let places = isSearch ? points.indices.map { Double($0) } : points.map(\.offeredPerSecond)
        let (label, last) = ("latency against throughput of \(curve.workload)", max(0, places.last ?? 0))
        self.init(label, over: "offered operations/s", isSearch ? -0.5...last + 0.5 : 0...last * 1.03)
        let answer = curve.answer(isSearch: isSearch)
        if isSearch {
            title += ", one trial after the other by rate" + (answer == nil ? "; not confirmed" : "")
            ticks = zip(places, points).map { ($0, NumberText.rate($1.offeredPerSecond)) }
        }
        let limits = Self.limits([curve.objective])
        var lines = Self.percentiles.map {
            (quantity: Objective.Quantity.response(quantile: $0.quantile), name: $0.name, style: $0.style)
        }
        for limit in limits where !lines.contains(where: { $0.quantity == limit.quantity }) {
            lines.append((limit.quantity, String(limit.text.prefix { $0 != "<" }), "c1"))
        }
        var panel = Panel(title: "response time", kind: .logarithmic, unit: .duration, height: 300)
        for line in lines {
            let values = points.map { $0.response.value(of: line.quantity) }
            panel.lines.append(
                (line.style, line.name, zip(places, values).map { place, value in value.map { (place, $0) } }))
            for case (let (place, point), let seconds?) in zip(zip(places, points), values) {
                let title = "\(line.name) \(RunTimeline.length(seconds)) at \(point.name)"
                panel.dots.append((line.style + (point.isSustained ? "" : " hollow"), (place, seconds), title))
            }
            let own = limits.filter { $0.quantity == line.quantity }
            panel.limits += own.map { (line.style, "objective \($0.text)", $0.limit) }
        }
        panels = [panel]
        guard let answer, let index = points.lastIndex(where: { $0.name == answer.name && $0.isSustained }) else {
            return
        }
        let (name, half) = ("\(curve.sustained == nil ? "knee" : "sustained") \(answer.name)", span.upperBound / 100)
        bands = [("chosen", name, places[index] - half, places[index] + half)]
    }
}

extension LatencySummary {
    /// The mean or a quantile in seconds; nil if there are too few values for it.
    fileprivate func value(of quantity: Objective.Quantity) -> Double? {
        guard case .response(let quantile) = quantity else { return count > 0 ? mean : nil }
        return value(at: quantile) ?? (Double(count) * (1 - quantile) >= 10 ? upperBound(at: quantile) : nil)
    }
}
