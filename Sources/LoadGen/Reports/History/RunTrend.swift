// Finds change points in the history of a results folder, and says which runs it could compare.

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
    /// The name of the series.
    var configuration: String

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
            WallTime(milliseconds: entry.timestamp &* 1000).iso8601.day, metric, configuration,
            text(point.before), text(point.after), (point.ratio > 1 ? "+" : "") + percent + " %", commits,
        ]
    }
}

/// Finds the runs with which a measure changed.
public enum RunTrend {
    /// The most runs of a series that are searched. Older ones are ignored.
    static let runsMax = 200
    /// In fewer runs, the search may miss even a large change.
    private static let runsMin: Int = 14

    /// Returns the changes in the last 200 valid runs of each series, newest first.
    ///
    /// `metric` selects the measures whose name contains it. Nil selects rates, 99th percentiles and the longest gap.
    package static func changes(
        _ entries: [HistoryEntry], metric: String? = nil, ignoring ignored: [String] = []
    ) -> [TrendChange] {
        let found = ComparableRuns.all(in: entries, ignoring: ignored).flatMap { series in
            measures(of: series, matching: metric).flatMap { name, measured in
                ChangePoints.find(measured.map(\.metric.value)).map { point in
                    TrendChange(
                        metric: name, unit: measured[0].metric.unit, point: point, entry: measured[point.index].run,
                        commitBefore: measured[point.index - 1].run.attributes["git_commit"] ?? "",
                        configuration: series.name)
                }
            }
        }
        return found.sorted { ($1.entry.timestamp, $0.metric) < ($0.entry.timestamp, $1.metric) }
    }

    /// The values of each selected measure, oldest first.
    private static func measures(
        of series: ComparableRuns, matching word: String?
    ) -> [String: [(run: HistoryEntry, metric: HistoryEntry.Metric)]] {
        let all = series.runs.suffix(runsMax).flatMap { run in
            run.metrics.filter { $0.value.isFinite && $0.value > 0 }.map { (run: run, metric: $0) }
        }
        return Dictionary(grouping: all, by: \.metric.name).filter { name, measured in
            guard let word else { return [".rate", "_p99", "failover.gap_max"].contains(where: name.hasSuffix) }
            return name.contains(word) || measured.contains { $0.metric.alias?.contains(word) == true }
        }
    }

    /// The answer of `report trend`: the changes, the runs that were compared, and those that were not.
    package static func text(_ entries: [HistoryEntry], metric: String?, ignoring ignored: [String]) -> String {
        let found = changes(entries, metric: metric, ignoring: ignored)
        var (lines, selected, few): ([String], [HistoryEntry], Int) = ([], [], 0)
        for series in ComparableRuns.all(in: entries, ignoring: ignored) {
            let counts = measures(of: series, matching: metric).mapValues(\.count)
            let changed = found.filter { $0.configuration == series.name }.map(\.metric)
            let compared = counts.filter { $0.value >= runsMin || changed.contains($0.key) }
            if !counts.isEmpty { selected += series.runs }
            if let runs = compared.values.max() {
                lines.append("Compared \(runs) runs, in \(compared.count) of \(counts.count) measures: \(series.name)")
            } else if !counts.isEmpty {
                few += series.runs.count
            }
        }
        let answer = lines.isEmpty ? "Nothing was compared." : "No change in what was compared."
        if few > 0 {
            lines.append(
                "Not compared: \(NumberText.counted(few, "run")). A series needs \(runsMin) runs that are alike.")
            let names = ComparableRuns.differences(among: selected).filter { !(ignored + ["side"]).contains($0) }
            if !names.isEmpty {
                lines.append("The runs differ in \(names.joined(separator: ", ")). Give --ignore what does not matter.")
            }
        }
        if selected.isEmpty { lines.append("No valid run has such a measure.") }
        let invalid = entries.count { !$0.isValid }
        if invalid > 0 { lines.append("Not valid, and left out: \(NumberText.counted(invalid, "run")).") }
        return ([found.isEmpty ? answer : markdown(found)] + lines).map { $0 + "\n" }.joined()
    }

    /// The changes as a table.
    public static func markdown(_ changes: [TrendChange]) -> String {
        let rule = "|---|---|---|--:|--:|--:|---|\n"
        return "| \(TrendChange.columns.joined(separator: " | ")) |\n\(rule)"
            + changes.map { "| \($0.cells.joined(separator: " | ")) |\n" }.joined()
    }
}
