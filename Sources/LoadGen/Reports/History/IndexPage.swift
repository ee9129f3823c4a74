// Results/index.html: all runs of a folder, the newest first, and how each scenario's rate changed from run to run.
// Made from history.ndjson alone; invalid runs are in the list and in no figure.

/// Rendering of index.html.
public enum IndexPage {
    /// Further runs are in history.ndjson.
    private static let rowsMax = 500
    /// The maximum number of runs in a trend figure.
    private static let trendMax = 200
    /// Older changes are in `LoadGen report trend`.
    private static let changesMax = 50
    /// Further rates are in the run's report.
    private static let ratesMax: Int = 4

    /// Returns the HTML page for `entries`, which are ordered oldest first.
    public static func render(_ entries: [HistoryEntry]) -> String {
        var text =
            "<h1>Runs</h1>\n<p>\(NumberText.counted(entries.count, "run")) on record, "
        text += "\(entries.count(where: \.isValid)) of them valid. "
        text += "Charts show valid runs only, with a line for each load and configuration. "
        text += "A ring marks a lasting change.</p>\n"
        let changes = RunTrend.changes(entries)
        text += self.changes(changes) + trends(entries.filter(\.isValid).suffix(trendMax), changes)
        text += "<h2>All runs</h2>\n"
        return Page.html(title: "Runs of LoadGen", body: text + table(entries))
    }

    private static func changes(_ changes: [TrendChange]) -> String {
        guard !changes.isEmpty else { return "" }
        let columns = TrendChange.columns.enumerated().map {
            Page.Column($1, isText: [0, 1, 2, 6].contains($0), isExtra: [2, 6].contains($0))
        }
        let rows = changes.prefix(changesMax).map { change in
            var cells = change.cells.map(Page.escaped)
            cells[0] = link(to: change.entry)
            cells[5] = "<span class=\"\(change.isBetter ? "better" : "worse")\">\(cells[5])</span>"
            return cells
        }
        return "<h2>Changes</h2>\n<p>These runs began a lasting change in a result (E-divisive test, p ≤ 0.005).</p>\n"
            + Page.table(columns, rows)
    }

    private static func trends(_ entries: [HistoryEntry], _ changes: [TrendChange]) -> String {
        var names: [String] = []
        for name in entries.flatMap(\.metrics).map(\.name) where name.hasSuffix(".rate") || name == "failover.gap_max" {
            if !names.contains(name) { names.append(name) }
        }
        guard entries.count > 1, !names.isEmpty else { return "" }
        var text = "<h2>Trends</h2>\n<div class=\"figures\">\n"
        for name in names where name != "failover.rate" {
            let isGap = name == "failover.gap_max"
            let unit: Scale.Unit = isGap ? .duration : .count
            // In CI, each run may have a new host and a new path of its server. The line's name says so.
            let all = ComparableRuns.all(in: entries.filter { $0.value(name) != nil }, ignoring: ["host", "server"])
            let shown = all.sorted { $0.runs.count > $1.runs.count }.prefix(TrendFigure.linesMax)
            func dot(_ entry: HistoryEntry) -> TrendFigure.Dot {
                let value = entry.value(name) ?? 0
                return TrendFigure.Dot(
                    place: entries.firstIndex { $0.run == entry.run } ?? 0, value: value,
                    title: "\(entry.run): \(Scale.label(value, unit))",
                    isChange: changes.contains { $0.metric == name && $0.entry.run == entry.run })
            }
            let figure = TrendFigure(
                label: isGap ? "longest time without an answer in a failover" : "\(name.dropLast(5)), operations/s",
                unit: unit, runs: entries.count, lines: shown.map { $0.runs.map(dot) })
            var lines = shown.enumerated().map { index, series in
                "<span style=\"color: var(--c\(index + 1))\">■</span> \(Page.escaped(series.name))"
            }
            if all.count > lines.count { lines.append("\(all.count - lines.count) more are not drawn") }
            text +=
                "<figure>\(figure.drawing.inline)<figcaption>\(lines.joined(separator: " · "))</figcaption></figure>\n"
        }
        return text + "</div>\n"
    }

    /// The time of a run, as a link to its page.
    private static func link(to entry: HistoryEntry) -> String {
        let page = entry.comparison.map { "compare/\($0)/index.html" } ?? "runs/\(entry.run)/report.html"
        return "<a href=\"\(Page.escaped(page))\">\(WallTime(milliseconds: entry.timestamp &* 1000).iso8601.day)</a>"
    }

    private static func table(_ entries: [HistoryEntry]) -> String {
        let columns = ["started", "name", "load", "verdict", "commit", "configuration", "operations/s"].enumerated().map
        {
            Page.Column($1, isText: true, isExtra: [4, 5].contains($0))
        }
        let rows = entries.suffix(rowsMax).reversed().map { entry in
            let configuration = ["backend", "allocator", "engine", "topology"].compactMap { entry.attributes[$0] }
            return [
                link(to: entry), Page.escaped(entry.labels?["name"] ?? ""),
                Page.escaped(entry.labels?["load"] ?? entry.attributes["suite"] ?? ""),
                "<span class=\"\(entry.isValid ? "better" : "worse")\">\(Page.escaped(entry.verdict))</span>",
                Page.escaped(String((entry.attributes["git_commit"] ?? "").prefix(7))),
                Page.escaped(configuration.joined(separator: " ")), Page.escaped(rates(of: entry)),
                entry.value("failover.gap_max").map { NumberText.milliseconds($0) } ?? "",
            ]
        }
        return Page.table(columns + [Page.Column("gap ms", isExtra: true)], rows)
    }

    /// The rate of each load. A suite has too many, so it shows its main ones.
    private static func rates(of entry: HistoryEntry) -> String {
        let all = entry.metrics.filter { $0.unit == "ops/s" }.map { (row: String($0.name.dropLast(5)), rate: $0.value) }
        let loads = all.filter { part in !all.contains { ScenarioTable.isPart(part.row, of: $0.row) } }
        let main = loads.filter { ["ingest", "kv_write", "kv_read"].contains($0.row) }
        return (loads.count > ratesMax && !main.isEmpty ? main : loads).prefix(ratesMax)
            .map { "\($0.row) \(NumberText.rate($0.rate))" }.joined(separator: " · ")
    }
}
