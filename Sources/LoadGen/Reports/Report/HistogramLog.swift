// run.hlog: the latencies of a run's time series in HdrHistogram's log format 1.3. Each interval that has latencies is
// one line, with the scenario as its tag.

/// Rendering of run.hlog.
public enum HistogramLog {
    /// Returns the log, or nil if the run has no per-interval latencies.
    public static func render(_ report: RunReport) -> String? {
        guard let series = report.series else { return nil }
        let start = OpenMetricsText.seconds(series.startedMilliseconds)
        var text = "#[Histogram log format version 1.3]\n"
        text += "#[LoadGen \(report.run); nanoseconds; maxima in ms]\n"
        text += "#[BaseTime: \(start) (seconds since epoch)]\n"
        let moment = WallTime(milliseconds: series.startedMilliseconds).iso8601
        text += "#[StartTime: \(start) (seconds since epoch), \(moment)]\n"
        text += "\"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n"
        // Readers of the log expect its lines in order of time, and loads may overlap.
        let points = series.scenarios.flatMap { scenario in scenario.points.map { (scenario.scenario, $0) } }
        let lines = points.sorted { $0.1.fromSeconds < $1.1.fromSeconds }.compactMap { name, point in
            let tag = name.filter { $0 != "," && !$0.isWhitespace }
            let numbers = [point.fromSeconds, point.seconds, (point.maximumSeconds ?? 0) * 1000]
            return point.histogram.map {
                "Tag=\(tag),\(numbers.map { NumberText.fixed($0, 3) }.joined(separator: ",")),\($0)\n"
            }
        }
        return lines.isEmpty ? nil : text + lines.joined()
    }
}
