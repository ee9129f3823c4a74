// The charts of a run over time: one scenario, all loads together, a changing rate, one gap, and the processes.

extension Chart {
    /// A longer series has its neighbouring points merged.
    private static let columnsMax: Int = 200
    /// The percentiles that figures show, each always in the same colour.
    static let percentiles: [(quantile: Double, name: String, style: String)] = [
        (0.5, "p50", "c3"), (0.99, "p99", "c2"), (1, "max", "c4 thin"),
    ]

    /// One scenario: its rate, the distribution of its latencies, and its gaps.
    init(_ series: ScenarioSeries, thresholds: [String], in timeline: RunTimeline) {
        let (origin, points) = (timeline.origin(of: series), Self.columns(of: series))
        self.init("\(series.scenario): operations per second and latencies over time", seconds: series.end - origin)
        var rate = Panel(title: "operations/s", kind: .linear, unit: .count, height: 80)
        Self.add(points, origin: origin, style: "c1", name: "", to: &rate)
        let stretches = points.map { Stretch($0, origin: origin) }
        var latency = Self.latencies(stretches, thresholds: thresholds)
        latency.heat = stretches
        panels = [latency, rate, Self.gaps(of: [(series, "c2")], origin: origin)]
        bands = timeline.faults.map { ("fault", $0.fault, $0.fromSeconds - origin, $0.untilSeconds - origin) }
    }

    /// All loads on one axis, each in its colour: their p99 with its threshold, their rates, and their gaps.
    init(loadsOf timeline: RunTimeline) {
        let all = timeline.loadSeries.map { series in
            let place = timeline.loads.firstIndex { $0.scenario == series.scenario } ?? 0
            return (series: series, style: "c\(place % 6 + 1)")
        }
        let origin = all.first?.series.begin ?? 0
        self.init("p99, rate and gaps of each load over time", seconds: (all.map(\.series.end).max() ?? 0) - origin)
        var tail = Panel(title: "p99", kind: .logarithmic, unit: .duration, height: 170)
        var rate = Panel(title: "operations/s", kind: .linear, unit: .count, height: 70)
        for (series, style) in all {
            let points = Self.columns(of: series)
            let steps = Stretch.steps(of: 0.99, in: points.map { Stretch($0, origin: origin) })
            tail.lines.append((style, series.scenario, steps))
            Self.add(points, origin: origin, style: style, name: series.scenario, to: &rate)
        }
        for (place, load) in timeline.loads.enumerated() {
            for limit in Self.limits(load.thresholds ?? []) where limit.quantity == .response(quantile: 0.99) {
                tail.limits.append(("c\(place % 6 + 1)", "\(load.scenario): \(limit.text)", limit.limit))
            }
        }
        // Beside a bulk load, a linear axis would press the others flat.
        let rates = timeline.loads.map(\.operationsPerSecond)
        if rates.max() ?? 0 > 10 * (rates.min() ?? 0) { rate.kind = .logarithmic }
        panels = [tail, rate, Self.gaps(of: all, origin: origin)]
        bands = timeline.faults.map { ("fault", $0.fault, $0.fromSeconds - origin, $0.untilSeconds - origin) }
    }

    /// A load whose rate changes: the offered and the reached rate, and the latencies.
    init(_ course: LoadCourse, thresholds: [String]) {
        self.init("offered rate, reached rate and latency over time", seconds: course.seconds)
        let parts = course.joined { _ in course.seconds / 60 }
        func steps(_ rate: (LoadCourse.Interval) -> Double) -> [Drawing.Point?] {
            parts.flatMap { [($0.fromSeconds, rate($0)), ($0.untilSeconds, rate($0))] }
        }
        var rate = Panel(title: "operations/s", kind: .linear, unit: .count, height: 130)
        rate.lines = [("c5 thick", "offered", steps(\.offeredPerSecond)), ("c1", "reached", steps(\.reachedPerSecond))]
        rate.dots = parts.filter { $0.failed > 0 }.map { ("worse", ($0.fromSeconds, 0), "\($0.failed) failed") }
        let stretches = parts.map { Stretch(from: $0.fromSeconds, until: $0.untilSeconds, latencies: $0.latencies) }
        panels = [rate, Self.latencies(stretches, thresholds: thresholds)]
        bands = course.recoveries.map { ("fault", "recovery", $0.atSeconds, $0.atSeconds + $0.secondsAtLeast) }
    }

    /// One trial of a failover, millisecond by millisecond: the running count of acknowledged writes.
    init(_ timeline: FailoverResult.Timeline, gapSeconds: Double, fault: String) {
        var points: [Drawing.Point] = [(timeline.fromSeconds, 0)]
        for count in timeline.acknowledged {
            points.append(
                (points[points.count - 1].x + timeline.stepSeconds, points[points.count - 1].y + Double(count)))
        }
        let span = timeline.fromSeconds...points[points.count - 1].x
        self.init("acknowledged writes around the fault", over: "milliseconds since the \(fault)", span, unit: 0.001)
        let title = "writes acknowledged so far"
        panels = [Panel(title: title, kind: .linear, unit: .count, height: 240, lines: [("c1 thick", "", points)])]
        let (name, from) = ("no answer for \(RunTimeline.length(gapSeconds))", timeline.gapFromSeconds)
        bands = [("fault", name, from, from + gapSeconds)]
    }

    /// What the client and each node used during the whole run, for up to six processes.
    init(processesOf series: RunSeries) {
        let processes = series.processes.prefix(6)
        let end = processes.flatMap(\.points).map(\.atSeconds).max() ?? 0
        self.init("processor time and memory of each process over time", seconds: end)
        func panel(_ title: String, _ value: (ProcessSeries.Point) -> Double) -> Panel {
            var panel = Panel(title: title, kind: .linear, unit: .count, height: 120)
            for (place, process) in processes.enumerated() {
                let steps = zip(process.points, process.points.dropFirst()).map { $1.atSeconds - $0.atSeconds }
                let usual = Sample(steps).median ?? 1
                // The line has a break where the process was not running.
                let points = zip([0] + steps, process.points).flatMap { step, point -> [Drawing.Point?] in
                    (step > 2.5 * usual ? [nil] : []) + [(point.atSeconds, value(point))]
                }
                panel.lines.append(("c\(place + 1)", process.process, points))
            }
            return panel
        }
        let memory = panel("resident memory, MiB") { Double($0.residentBytes) / 1_048_576 }
        panels = [panel("processors busy", \.processors), memory]
        bands = series.faults.map { ("fault", $0.fault, $0.fromSeconds, $0.untilSeconds) }
    }

    /// The conditions on the response time. One for another row, such as `read:p99<5ms`, can't be drawn.
    static func limits(_ objectives: [String]) -> [Objective.Condition] {
        let parts = objectives.joined(separator: ",").split(separator: ",")
        let conditions = parts.compactMap { try? Objective(parsing: String($0)) }.flatMap(\.conditions)
        return conditions.filter { ![.errors, .rate].contains($0.quantity) }
    }

    private static func columns(of series: ScenarioSeries) -> [ScenarioPoint] {
        var points = series.points
        while points.count > columnsMax { points = points.halved { $0.joined(with: $1) } }
        return points
    }

    /// Adds a rate as steps, because it is the mean of its interval, and a dot for each interval with failures.
    private static func add(
        _ points: [ScenarioPoint], origin: Double, style: String, name: String, to panel: inout Panel
    ) {
        for point in points where point.error > 0 || point.unknown > 0 {
            let title = "\(point.error) refused, \(point.unknown) without an answer"
            panel.dots.append(("worse", (point.fromSeconds + point.seconds / 2 - origin, point.perSecond), title))
        }
        let steps = points.flatMap { point -> [Drawing.Point?] in
            [(point.fromSeconds - origin, point.perSecond), (point.untilSeconds - origin, point.perSecond)]
        }
        panel.lines.append((style, name, steps))
    }

    private static func latencies(_ stretches: [Stretch], thresholds: [String]) -> Panel {
        var panel = Panel(title: "latency", kind: .logarithmic, unit: .duration, height: 170)
        panel.lines = percentiles.map { ($0.style, $0.name, Stretch.steps(of: $0.quantile, in: stretches)) }
        panel.limits = limits(thresholds).map { ("worse", $0.text, $0.limit) }
        return panel
    }

    /// A dot for each gap at the height of its length, which shows even if the gap is narrower than a pixel.
    private static func gaps(of all: [(series: ScenarioSeries, style: String)], origin: Double) -> Panel {
        var panel = Panel(title: "gaps: time without an answer", kind: .logarithmic, unit: .duration, height: 50)
        for (series, style) in all {
            for gap in series.gaps ?? [] {
                let (from, until) = (gap.fromSeconds - origin, gap.untilSeconds - origin)
                panel.lines.append((style + " thick", "", [(from, gap.seconds), (until, gap.seconds)]))
                panel.dots.append(
                    (style, (from, gap.seconds), "\(series.scenario): \(RunTimeline.length(gap.seconds))"))
            }
        }
        return panel
    }
}
