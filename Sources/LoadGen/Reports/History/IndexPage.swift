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

    /// Returns the HTML page for `entries`, which are ordered oldest first.
    public static func render(_ entries: [HistoryEntry]) -> String {
        var text =
            "<h1>Runs</h1>\n<p>\(NumberText.counted(entries.count, "run")) on record, "
        text += "\(entries.count(where: \.isValid)) of them valid. "
        text += "Charts show valid runs only, with a line for each suite and configuration. "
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
            cells[0] = "<a href=\"runs/\(Page.escaped(change.entry.run))/report.html\">\(cells[0])</a>"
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
            let figure = TrendFigure(
                label: isGap ? "longest time without an answer in a failover" : "\(name.dropLast(5)), operations/s",
                unit: isGap ? .duration : .count,
                dots: entries.map { entry in
                    entry.value(name).map { value in
                        TrendFigure.Dot(
                            configuration: entry.configuration, value: value,
                            title: "\(entry.run): \(Scale.label(value, isGap ? .duration : .count))",
                            isChange: changes.contains { $0.metric == name && $0.entry.run == entry.run })
                    }
                })
            let lines = figure.configurations.enumerated().map { index, name in
                "<span style=\"color: var(--c\(index + 1))\">■</span> \(Page.escaped(name))"
            }
            text +=
                "<figure>\(figure.drawing.inline)<figcaption>\(lines.joined(separator: " · "))</figcaption></figure>\n"
        }
        return text + "</div>\n"
    }

    private static func table(_ entries: [HistoryEntry]) -> String {
        let columns = [
            Page.Column("started", isText: true), Page.Column("suite", isText: true),
            Page.Column("verdict", isText: true), Page.Column("commit", isText: true, isExtra: true),
            Page.Column("configuration", isText: true, isExtra: true), Page.Column("ingest/s"),
            Page.Column("writes/s"), Page.Column("reads/s", isExtra: true), Page.Column("gap ms", isExtra: true),
        ]
        let rows = entries.suffix(rowsMax).reversed().map { entry in
            let day = WallTime(milliseconds: entry.timestamp &* 1000).iso8601.day
            let rates = ["ingest.rate", "kv_write.rate", "kv_read.rate"].map { name in
                entry.value(name).map(NumberText.rate) ?? ""
            }
            return [
                "<a href=\"runs/\(Page.escaped(entry.run))/report.html\">\(day)</a>",
                Page.escaped(entry.attributes["suite"] ?? ""),
                "<span class=\"\(entry.isValid ? "better" : "worse")\">\(Page.escaped(entry.verdict))</span>",
                Page.escaped(String((entry.attributes["git_commit"] ?? "").prefix(7))),
                Page.escaped(entry.configuration),
            ] + rates + [entry.value("failover.gap_max").map { NumberText.milliseconds($0) } ?? ""]
        }
        return Page.table(columns, rows)
    }
}
