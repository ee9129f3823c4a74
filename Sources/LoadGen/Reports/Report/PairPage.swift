// Two runs side by side: their figures, with shared axes for each scenario's time series, and ratios without a verdict,
// as one run of each proves nothing. `LoadGen compare` gives verdicts.

/// Rendering of a page with two runs.
public enum PairPage {
    /// Returns an HTML page that shows `first` as run A and `second` as run B.
    public static func render(_ first: RunReport, _ second: RunReport) -> String {
        let runs = [first, second]
        var text =
            "<h1>Two runs</h1>\n<p>One run of each can't prove a difference, because the machine's noise is part of "
        text += "every ratio. LoadGen compare alternates runs and gives verdicts.</p>\n<div class=\"figures\">\n"
        for (name, run) in zip(["A", "B"], runs) {
            text += "<div><h2>\(name): \(Page.escaped(run.run))</h2>\(RunPage.verdict(run))"
            text += "<p>\(Page.escaped(RunPage.machine(run)))</p></div>\n"
        }
        text += "</div>\n<h2>Results</h2>\n" + table(first, second)
        return Page.html(title: "\(first.run) and \(second.run)", body: text + course(runs))
    }

    private static func table(_ first: RunReport, _ second: RunReport) -> String {
        let columns = [
            Page.Column("scenario", isText: true), Page.Column("A ops/s"), Page.Column("B ops/s"), Page.Column("B/A"),
            Page.Column("A p99 ms", isExtra: true), Page.Column("B p99 ms", isExtra: true),
        ]
        let rows = first.scenarios.compactMap { before -> [String]? in
            guard let after = second.scenarios.first(where: { $0.scenario == before.scenario }) else { return nil }
            let rates = [before, after].map(\.operationsPerSecond)
            return [
                Page.escaped(before.scenario), NumberText.rate(rates[0]), NumberText.rate(rates[1]),
                rates[0] > 0 ? NumberText.fixed(rates[1] / rates[0], 2) : "–",
            ] + [before, after].map { NumberText.milliseconds(($0.response ?? $0.service)?.value(at: 0.99)) }
        }
        return Page.table(columns, rows)
    }

    private static func named(_ name: String, _ figure: RunFigure) -> RunFigure {
        RunFigure(
            name: figure.name, title: "\(name): \(figure.title)", drawing: figure.drawing,
            caption: "\(name), \(figure.caption)")
    }

    /// Pairs of figures, scenario by scenario.
    private static func course(_ runs: [RunReport]) -> String {
        var ranges: [String: ScenarioFigure.Range] = [:]
        for scenario in runs.compactMap(\.series).flatMap(\.scenarios) {
            let range = ScenarioFigure(scenario).range
            ranges[scenario.scenario] = ranges[scenario.scenario]?.union(range) ?? range
        }
        let figures = runs.map { RunFigures.scenarios($0, ranges: ranges) }
        var pairs: [RunFigure] = []
        for first in figures[0] {
            guard let second = figures[1].first(where: { $0.name == first.name }) else { continue }
            for (name, figure) in [("A", first), ("B", second)] {
                pairs.append(named(name, figure))
            }
        }
        let whole = [RunFigures.latencies, RunFigures.curve, RunFigures.gap, RunFigures.failover].flatMap { draw in
            zip(["A", "B"], runs).compactMap { name, run in draw(run).map { named(name, $0) } }
        }
        guard !pairs.isEmpty || !whole.isEmpty else { return "" }
        return RunPage.figures(whole) + "<h2>Over time</h2>\n" + RunPage.figures(pairs)
    }
}
