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
            text += RunSections(report: run, rowsMax: 0).surroundings.html + "</div>\n"
        }
        text += "</div>\n<h2>Results</h2>\n" + table(first, second)
        text += "<div class=\"figures\">\n\(pairs(first, second))</div>\n"
        return Page.html(title: "\(first.run) and \(second.run)", body: text)
    }

    private static func table(_ first: RunReport, _ second: RunReport) -> String {
        let tails = ["A p99 ms", "B p99 ms"]
        var table = ReportTable(["scenario", "A ops/s", "B ops/s", "B/A"] + tails, text: ["scenario"], extra: tails)
        for before in first.scenarios {
            guard let after = second.scenarios.first(where: { $0.scenario == before.scenario }) else { continue }
            let rates = [before, after].map(\.operationsPerSecond)
            let cells = [before.scenario] + rates.map(NumberText.rate) + [NumberText.fixed(rates[1] / rates[0], 2)]
            table.add(cells + [before, after].map { NumberText.milliseconds($0.latency?.value(at: 0.99)) })
        }
        return table.html
    }

    /// The figures that both runs have, in pairs.
    private static func pairs(_ first: RunReport, _ second: RunReport) -> String {
        let runs = [first, second].map { RunFigures($0, width: 540) }
        let figures = zip(runs, runs.reversed()).map { own, other in
            [own.latencies, own.curve, own.gap, own.trials, own.loads].compactMap(\.self) + own.scenarios(beside: other)
        }
        return figures[0].map { before in
            guard let after = figures[1].first(where: { $0.name == before.name && $0.title == before.title }) else {
                return ""
            }
            return zip(["A", "B"], [before, after]).map {
                Page.figure($1.drawing, $1.caption, title: "\($0): \($1.title)")
            }.joined()
        }.joined()
    }
}
