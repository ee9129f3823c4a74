// Finds change points in the history of a results folder. A run is compared only with runs of the same suite, options,
// server configuration and host. Invalid runs are ignored.

/// A shift in the level of a metric, and the run in which it appeared.
public struct TrendChange: Hashable, Sendable {
    /// The metric's name, such as `kv_write.rate`.
    public var metric: String
    /// The metric's unit: `ops/s` or `s`.
    public var unit: String
    /// The position of the change and the levels before and after it.
    public var point: ChangePoint
    /// The first run of the new level.
    public var entry: HistoryEntry
    /// The commit of the last run at the old level.
    public var commitBefore: String

    /// Whether a rate rose or a time fell.
    public var isBetter: Bool { (point.ratio > 1) == (unit == "ops/s") }

    private func text(_ value: Double) -> String {
        unit == "s" ? NumberText.milliseconds(value) + " ms" : NumberText.rate(value) + " " + unit
    }

    private var commits: String {
        let after = entry.attributes["git_commit"] ?? ""
        return commitBefore == after ? "\(after.prefix(7))" : "\(commitBefore.prefix(7))..\(after.prefix(7))"
    }

    static let columns = ["since", "measure", "configuration", "before", "after", "change", "commits"]

    /// The change as a table row, with one cell for each of `columns`.
    public var cells: [String] {
        let percent = NumberText.fixed((point.ratio - 1) * 100, 0)
        return [
            WallTime(milliseconds: entry.timestamp &* 1000).iso8601.day, metric, entry.configuration,
            text(point.before), text(point.after), (point.ratio > 1 ? "+" : "") + percent + " %", commits,
        ]
    }
}

/// Finds the runs with which a measure changed.
public enum RunTrend {
    /// The most runs of a series that are searched. Older ones are ignored.
    static let runsMax = 200

    /// Returns the changes in the last 200 valid runs of each series, newest first.
    ///
    /// `metric` selects the measures whose name contains it. Nil selects rates, 99th percentiles and the longest gap.
    public static func changes(_ entries: [HistoryEntry], metric: String? = nil) -> [TrendChange] {
        let series = Dictionary(grouping: entries.filter(\.isValid), by: \.series).values
        let found = series.flatMap { runs in
            let runs = runs.suffix(runsMax)
            let names = Set(runs.flatMap { $0.metrics.map(\.name) }).filter { name in
                metric.map(name.contains)
                    ?? (name.hasSuffix(".rate") || name.hasSuffix("_p99") || name == "failover.gap_max")
            }
            return names.flatMap { changes(of: $0, in: Array(runs)) }
        }
        return found.sorted { ($1.entry.timestamp, $0.metric) < ($0.entry.timestamp, $1.metric) }
    }

    private static func changes(of name: String, in runs: [HistoryEntry]) -> [TrendChange] {
        let measured = runs.compactMap { run in
            run.metrics.first { $0.name == name && $0.value.isFinite && $0.value > 0 }.map { (run, $0) }
        }
        return ChangePoints.find(measured.map(\.1.value)).map { point in
            TrendChange(
                metric: name, unit: measured[point.index].1.unit, point: point, entry: measured[point.index].0,
                commitBefore: measured[point.index - 1].0.attributes["git_commit"] ?? "")
        }
    }

    /// The changes as a table.
    public static func markdown(_ changes: [TrendChange]) -> String {
        let rule = "|---|---|---|--:|--:|--:|---|\n"
        return "| \(TrendChange.columns.joined(separator: " | ")) |\n\(rule)"
            + changes.map { "| \($0.cells.joined(separator: " | ")) |\n" }.joined()
    }
}

extension HistoryEntry {
    /// The suite and the server options, except those that rarely vary.
    var configuration: String {
        ["suite", "backend", "allocator", "engine", "topology"].compactMap { attributes[$0] }.joined(separator: " ")
    }

    /// The key that comparable runs share.
    var series: [String: String] {
        var series = attributes.filter { !["git_commit", "branch"].contains($0.key) }
        series["options"] = options?.joined(separator: " ")
        return series
    }
}
