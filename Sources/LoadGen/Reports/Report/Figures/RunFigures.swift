// The figures of one run, each with the name under which it can be saved, and a caption that says how to read it.

/// A drawing of a run.
public struct RunFigure: Sendable {
    /// The figure's name. It may come unchecked from a stored run, so filter it before using it in a path.
    public var name: String
    /// The heading above the figure, as plain text.
    public var title: String
    /// The rendered figure.
    public var drawing: Drawing
    /// Plain text that explains how to read the figure.
    public var caption: String
}

/// Draws the figures of a run. Runs of older versions have no series, so they have fewer figures.
public enum RunFigures {
    /// The maximum number of failover strips. With more trials, every n-th is shown, including the slowest.
    private static let stripsMax = 120

    /// The percentiles of every scenario that has latencies, on one axis.
    public static func latencies(_ report: RunReport) -> RunFigure? {
        let marks: [(quantile: Double, name: String, style: String)] = [
            (0.5, "p50", "c3"), (0.99, "p99", "c2"), (0.999, "p99.9", "c5"), (1, "max", "c4"),
        ]
        let rows = ScenarioTable.rows(report).compactMap { result, _ -> RowFigure.Row? in
            guard let latency = result.response ?? result.service, latency.count > 0 else { return nil }
            let dots = marks.compactMap { mark in
                latency.value(at: mark.quantile).map { seconds in
                    RowFigure.Row.Dot(
                        style: mark.style, at: seconds, title: "\(mark.name) \(NumberText.milliseconds(seconds)) ms")
                }
            }
            guard let first = dots.first, let last = dots.last else { return nil }
            let line = RowFigure.Row.Bar(style: "heat h2 thin", from: first.at, to: last.at, title: result.title)
            return RowFigure.Row(name: result.scenario, bars: [line], dots: dots)
        }
        guard !rows.isEmpty else { return nil }
        let figure = RowFigure(
            label: "latency percentiles of each scenario", kind: .logarithmic, unit: .duration,
            legend: marks.map { ($0.style, $0.name) }, rows: rows)
        return RunFigure(
            name: "latencies", title: "Latencies", drawing: figure.drawing,
            caption: "Latency of each scenario on a logarithmic axis. An open loop times an operation from its "
                + "scheduled start. A closed loop times it from the send, which leaves out the wait under overload.")
    }

    /// Latency against throughput, of a search or a sweep.
    public static func curve(_ report: RunReport) -> RunFigure? {
        guard let curve = report.curve, !curve.points.isEmpty else { return nil }
        return RunFigure(
            name: "curve", title: "Latency against throughput",
            drawing: CurveFigure(curve: curve, isSearch: report.isSearch).drawing,
            caption:
                "\(curve.workload) under \(curve.objective): response times at each offered rate. "
                + "A hollow dot marks a rate that was not sustained.")
    }

    /// The writes around the longest gap of a failover; nil in runs that did not record them.
    public static func gap(_ report: RunReport) -> RunFigure? {
        guard let failover = report.failover, let trial = failover.trials.max(by: { $0.gapSeconds < $1.gapSeconds }),
            let timeline = trial.timeline, timeline.stepSeconds > 0, !timeline.acknowledged.isEmpty
        else { return nil }
        let figure = GapFigure(timeline: timeline, gapSeconds: trial.gapSeconds, fault: failover.fault)
        return RunFigure(
            name: "gap", title: "The longest gap", drawing: figure.drawing,
            caption: "Trial \(trial.trial), \(failover.fault) of \(trial.victim) under "
                + "\(NumberText.rate(failover.offeredPerSecond)) writes/s. The line is flat while no client gets an "
                + "answer. It then rises steeply, as the writes that waited are answered.")
    }

    /// Draws up to 120 failover trials as strips, from the fault to the first write that was answered again.
    public static func failover(_ report: RunReport) -> RunFigure? {
        guard let failover = report.failover, !failover.trials.isEmpty else { return nil }
        // The fastest first: many strips then show how the times are distributed.
        let sorted = failover.trials.sorted { answer($0) < answer($1) }
        let every = (sorted.count + stripsMax - 1) / stripsMax
        let shown = sorted.enumerated().filter { (sorted.count - 1 - $0.offset) % every == 0 }.map(\.element)
        let styles = [
            ("detect", "c1"), ("elect", "c3"), ("commit", "c4"), ("client", "c2"), ("commit and client", "c5"),
        ]
        let isSplit = shown.contains { $0.phases != nil }
        let rows = shown.map { trial in
            let name = "\(trial.trial) \(trial.victim)"
            let end = answer(trial)
            var bars: [RowFigure.Row.Bar] = []
            if let phases = trial.phases {
                var from = 0.0
                for phase in phases {
                    let style = styles.first { $0.0 == phase.name }?.1 ?? "unclear"
                    let title = "\(phase.name) \(NumberText.milliseconds(phase.seconds)) ms"
                    bars.append(RowFigure.Row.Bar(style: style, from: from, to: from + phase.seconds, title: title))
                    from += phase.seconds
                }
            } else {
                let title = "no answer for \(NumberText.milliseconds(end)) ms\(trial.censored ? " or more" : "")"
                bars = [RowFigure.Row.Bar(style: isSplit ? "unclear" : "c2", from: 0, to: end, title: title)]
            }
            return RowFigure.Row(name: name, bars: bars)
        }
        let names = Set(shown.flatMap { $0.phases ?? [] }.map(\.name))
        var legend =
            isSplit ? styles.filter { names.contains($0.0) }.map { ($0.1, $0.0) } : [("c2", "no write answered")]
        if isSplit, shown.contains(where: { $0.phases == nil }) { legend.append(("unclear", "not split")) }
        let figure = RowFigure(
            label: "time without an answer in each trial", kind: .linear, unit: .duration, legend: legend, rows: rows)
        var caption =
            "\(NumberText.counted(failover.trials.count, "trial")) (\(failover.fault) of the "
            + "leader), the fastest first. Each bar runs from the "
        caption += "fault to the first answer to a write that was scheduled after the fault."
        if isSplit {
            caption += " Detect ends when another node notices that the leader is gone, elect when there is a new "
            caption += "leader, commit when that leader has committed an entry, and client when the answer arrives. "
            caption += "The nodes are polled every few "
            caption += "milliseconds."
        }
        return RunFigure(name: "trials", title: "Each trial", drawing: figure.drawing, caption: caption)
    }

    /// Seconds from the fault until a write was answered again.
    private static func answer(_ trial: FailoverResult.Trial) -> Double {
        trial.firstSuccessSeconds ?? trial.gapSeconds
    }

    /// Draws the scenarios that have a series. A complete run omits those without a result. `ranges` overrides the axis
    /// ranges, by scenario name.
    public static func scenarios(
        _ report: RunReport, ranges: [String: ScenarioFigure.Range] = [:]
    ) -> [RunFigure] {
        guard let series = report.series else { return [] }
        var names: [String: Int] = [:]
        return series.scenarios.compactMap { scenario in
            let title = report.facts(of: scenario).title
            // A scenario without a result is shown only if the run ended early.
            guard !scenario.points.isEmpty, title != nil || report.state != .complete else { return nil }
            let times = names[scenario.scenario, default: 0] + 1
            names[scenario.scenario] = times
            return RunFigure(
                name: scenario.scenario + (times > 1 ? "-\(times)" : ""), title: scenario.scenario,
                drawing: ScenarioFigure(scenario, faults: series.faults).drawing(ranges[scenario.scenario]),
                caption: (title ?? "The run ended before this scenario did") + ".")
        }
    }

    /// Processor time and memory.
    public static func processes(_ report: RunReport) -> RunFigure? {
        guard let series = report.series, !series.processes.isEmpty else { return nil }
        return RunFigure(
            name: "processes", title: "Processors and memory", drawing: ProcessFigure(series: series).drawing,
            caption: "What each process used during the whole run. Clients and servers share the machine's "
                + "\(report.environment.processors) processors unless the cluster runs elsewhere.")
    }

    /// Returns all figures, in page order.
    public static func all(_ report: RunReport) -> [RunFigure] {
        [CourseReport.figure(report), latencies(report), curve(report), gap(report), failover(report)].compactMap(
            \.self) + scenarios(report)
            + [processes(report)].compactMap(\.self)
    }
}
