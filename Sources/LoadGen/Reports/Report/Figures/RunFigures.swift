// The figures of one run, each with the name under which it can be saved, and a caption that says how to read it. Runs
// of older versions have no series, so they have fewer figures.

/// A drawing of a run.
package struct RunFigure: Sendable {
    /// It may come unchecked from a stored run, so filter it before using it in a path.
    package var name: String
    var title: String
    package var drawing: Drawing
    /// Plain text that explains how to read the figure.
    var caption: String

    var html: String { Page.figure(drawing, caption, title: title) }
}

package struct RunFigures {
    private static let marksOfTime: String =
        "A percentile's steps are long enough to have the samples that it needs. Bands mark faults, and red dots "
        + "failed operations. The warm-up is included."

    private let report: RunReport
    private let timeline: RunTimeline
    private let width: Double

    /// - Parameter width: by default, that of a page or a slide.
    package init(_ report: RunReport, width: Double = 960) {
        (self.report, timeline, self.width) = (report, RunTimeline(report), width)
    }

    /// Every figure. Their names may repeat.
    package var all: [RunFigure] {
        let whole = [curve, gap, trials, loads, rates, latencies, processes].compactMap(\.self)
        return whole + courses + scenarios()
    }

    /// The one figure that shows the run's answer; nil if nothing was measured.
    var answer: RunFigure? {
        if report.suite == "soak", let processes { return processes }
        if let figure = report.isSuite ? rates : curve ?? gap ?? trials ?? loads { return figure }
        if timeline.faults.isEmpty, let figure = courses.first { return figure }
        guard let main = RunAnswer(report).main else { return rates ?? scenarios().last ?? processes }
        return scenarios().last { $0.title == main.scenario } ?? latencies ?? rates
    }

    /// The answer as a file for a slide: the sentence, its figure, and where it comes from.
    var slide: String? {
        guard let figure = answer else { return nil }
        let head = Terminal.lines(of: RunAnswer(report).sentence ?? figure.title, width: 96)
        let foot = ["\(figure.title). \(figure.caption)", "\(report.run) · \(report.environment.cpu)"]
        return figure.drawing.framed(head: head, foot: foot.flatMap { Terminal.lines(of: $0, width: 140) }).file
    }

    private func figure(_ name: String, _ title: String, _ chart: Chart, _ caption: String) -> RunFigure {
        RunFigure(name: name, title: title, drawing: chart.drawing(width: width), caption: caption)
    }

    private func figure(_ name: String, _ title: String, _ rows: RowFigure, _ caption: String) -> RunFigure? {
        guard !rows.rows.isEmpty else { return nil }
        return RunFigure(name: name, title: title, drawing: rows.drawing(width: width), caption: caption)
    }

    // MARK: rows

    var rates: RunFigure? {
        let rows = ScenarioTable.rows(report).filter { !$0.isPart }.map { result, _ in
            let (rate, style) = (result.operationsPerSecond, report.leads(result.scenario) ? "c1" : "heat h4")
            let note = NumberText.threeDigits(rate) + "/s" + (result.loop == .open ? " at a fixed rate" : "")
            return RowFigure.Row(
                name: result.scenario, bars: [("heat h2 thin", 0, rate, result.title)], dots: [(style, rate, note)],
                note: note)
        }
        return figure(
            "rates", "Rates",
            RowFigure(label: "the rate of each scenario", kind: .logarithmic, unit: .count, rows: rows),
            "Operations per second of each scenario, on a logarithmic axis. Each record of a batch is an operation.")
    }

    /// The percentiles of every scenario that has latencies, on one axis.
    var latencies: RunFigure? {
        let marks = (Chart.percentiles + [(0.999, "p99.9", "c5")]).sorted { $0.quantile < $1.quantile }
        let rows = ScenarioTable.rows(report).compactMap { result, _ -> RowFigure.Row? in
            let dots = marks.compactMap { mark in
                result.latency?.value(at: mark.quantile).map {
                    (style: mark.style, at: $0, title: "\(mark.name) \(RunTimeline.length($0))")
                }
            }
            guard let first = dots.first, let last = dots.last else { return nil }
            return RowFigure.Row(
                name: result.scenario, bars: [("heat h2 thin", first.at, last.at, result.title)], dots: dots)
        }
        let drawn = RowFigure(
            label: "latency percentiles of each scenario", kind: .logarithmic, unit: .duration,
            legend: marks.map { ($0.style, $0.name) }, rows: rows)
        return figure(
            "latencies", "Latencies", drawn,
            "Latency of each scenario on a logarithmic axis. " + ScenarioTable.clocks)
    }

    /// The failover trials as strips, from the fault to the first write that was answered again.
    var trials: RunFigure? {
        guard let failover = report.failover else { return nil }
        func answer(_ trial: FailoverResult.Trial) -> Double { trial.firstSuccessSeconds ?? trial.gapSeconds }
        // The fastest first: many strips then show how the times are distributed.
        let sorted = failover.trials.sorted { answer($0) < answer($1) }
        let styles: [(style: String, name: String)] = [
            ("c1", "detect"), ("c3", "elect"), ("c4", "commit"), ("c2", "client"), ("c5", "commit and client"),
            ("unclear", "no write answered"),
        ]
        let rows = sorted.map { trial in
            var row = RowFigure.Row(name: "\(trial.trial) \(trial.victim)", note: trial.censored ? "or more" : "")
            for phase in trial.phases ?? [("no write answered", answer(trial))] {
                let (from, style) = (row.bars.last?.to ?? 0, styles.first { $0.name == phase.name }?.style ?? "unclear")
                row.bars.append(
                    (style, from, from + phase.seconds, "\(phase.name) \(RunTimeline.length(phase.seconds))"))
            }
            return row
        }
        let used = Set(rows.flatMap(\.bars).map(\.style))
        let drawn = RowFigure(
            label: "time without an answer in each trial", kind: .linear, unit: .duration,
            legend: styles.filter { used.contains($0.style) }, rows: rows)
        let phases =
            " Detect ends when another node notices that the leader is gone, elect when there is a new leader, commit "
            + "when that leader has committed an entry, and client when the answer arrives. The nodes are polled every "
            + "few milliseconds."
        return figure(
            "trials", "Each trial", drawn,
            "\(NumberText.counted(sorted.count, "trial")) (\(failover.fault) of the leader), the fastest first. Each "
                + "bar runs from the fault to the first answer to a write that was scheduled after the fault."
                + (used.contains("c1") ? phases : ""))
    }

    // MARK: charts

    /// Latency against throughput, of a search or a sweep.
    var curve: RunFigure? {
        guard let curve = report.curve, !curve.points.isEmpty else { return nil }
        return figure(
            "curve", "Latency against throughput", Chart(curve, isSearch: report.isSearch),
            "\(curve.workload) under \(curve.objective): response times at each offered rate. A hollow dot marks a "
                + "rate that was not sustained. A percentile of too few samples has no dot.")
    }

    /// The writes around the longest gap of a failover; nil in runs that did not record them.
    var gap: RunFigure? {
        guard let failover = report.failover, let trial = failover.trials.max(by: { $0.gapSeconds < $1.gapSeconds }),
            let timeline = trial.timeline, timeline.stepSeconds > 0, !timeline.acknowledged.isEmpty
        else { return nil }
        return figure(
            "gap", "The longest gap", Chart(timeline, gapSeconds: trial.gapSeconds, fault: failover.fault),
            "Trial \(trial.trial), \(failover.fault) of \(trial.victim) under "
                + "\(NumberText.rate(failover.offeredPerSecond)) writes/s. The line is flat while no client gets an "
                + "answer. It then rises steeply, as the writes that waited are answered.")
    }

    /// The loads of a run that has several.
    var loads: RunFigure? {
        guard timeline.loads.count > 1, !timeline.loadSeries.isEmpty else { return nil }
        return figure("loads", "All loads over time", Chart(loadsOf: timeline), Self.marksOfTime)
    }

    /// One for each load whose rate changes.
    var courses: [RunFigure] {
        report.scenarios.compactMap { row in
            guard let course = row.course, !course.intervals.isEmpty else { return nil }
            return figure(
                "course", "\(row.scenario): rate and latency over time",
                Chart(course, thresholds: row.thresholds ?? []),
                "Each latency is drawn at its operation's scheduled start. Where the reached rate is below the offered "
                    + "one, a queue grows.")
        }
    }

    /// One for each series. A complete run omits those without a result.
    /// - Parameter other: a run whose values the axes cover too, so that the figures of both can be compared.
    func scenarios(beside other: RunFigures? = nil) -> [RunFigure] {
        timeline.series.compactMap { series in
            let title = report.facts(of: series).title
            guard !series.points.isEmpty, title != nil || report.state != .complete else { return nil }
            var chart = chart(of: series)
            if let other, let twin = other.timeline.series.last(where: { $0.scenario == series.scenario }) {
                for (place, panel) in other.chart(of: twin).panels.enumerated()
                where !chart.panels[place].values.isEmpty {
                    chart.panels[place].extent = panel.values
                }
            }
            let caption =
                "\(title ?? "The run ended before this scenario did"). A stronger shade means more operations. "
            return figure(series.scenario, series.scenario, chart, caption + Self.marksOfTime)
        }
    }

    private func chart(of series: ScenarioSeries) -> Chart {
        let row = report.scenarios.first { $0.scenario == series.scenario }
        return Chart(series, thresholds: row?.thresholds ?? [], in: timeline)
    }

    var processes: RunFigure? {
        guard let series = report.series, !series.processes.isEmpty else { return nil }
        return figure(
            "processes", "Processors and memory", Chart(processesOf: series),
            "What each process used during the whole run. Clients and servers share the machine's "
                + "\(report.environment.processors) processors unless the cluster runs elsewhere.")
    }
}
