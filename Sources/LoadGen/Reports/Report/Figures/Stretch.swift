// The latencies of a span of time. Charts and sentences take their percentiles from here, so none of them comes from
// too few samples.

struct Stretch {
    var from: Double
    var until: Double
    var latencies: LatencyHistogram

    /// In seconds; nil unless ten values lie beyond the quantile.
    func latency(at quantile: Double) -> Double? {
        latencies.supports(quantile) ? Double(latencies.value(at: quantile)) / 1e9 : nil
    }
}

extension Stretch {
    /// A point of a series, with times that count from `origin`. A damaged histogram counts as empty.
    init(_ point: ScenarioPoint, origin: Double) {
        let stored = point.latencies.flatMap { $0.resolution == .coarse ? $0 : nil }
        self.init(
            from: point.fromSeconds - origin, until: point.untilSeconds - origin, latencies: stored ?? .init(.coarse))
    }

    /// - Parameter parts: at least one, in order of time.
    init(joining parts: [Stretch]) {
        self.init(from: parts[0].from, until: parts[parts.count - 1].until, latencies: LatencyHistogram(.coarse))
        for part in parts { latencies.merge(part.latencies) }
    }

    /// A quantile over time, as steps. A step spans as many stretches as its quantile needs, and a short rest joins
    /// the last step. The line has a break where nothing was answered.
    static func steps(of quantile: Double, in stretches: [Stretch]) -> [Drawing.Point?] {
        var steps: [Stretch] = []
        for stretch in stretches where stretch.latencies.count > 0 {
            let isOpen = steps.last?.latencies.supports(quantile) == false
            steps.append(isOpen ? Stretch(joining: [steps.removeLast(), stretch]) : stretch)
        }
        if steps.last?.latencies.supports(quantile) == false {
            steps = steps.dropLast(2) + [Stretch(joining: steps.suffix(2))]
        }
        var points: [Drawing.Point?] = []
        for step in steps {
            guard let seconds = step.latency(at: quantile) else { continue }
            if let last = points.last ?? nil, step.from - last.x > 0.001 { points.append(nil) }
            points += [(step.from, seconds), (step.until, seconds)]
        }
        return points
    }
}
