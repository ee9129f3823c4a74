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
        var hasLines = false
        for scenario in series.scenarios {
            let tag = scenario.scenario.filter { $0 != "," && !$0.isWhitespace }
            for point in scenario.points {
                guard let histogram = point.histogram else { continue }
                hasLines = true
                let numbers = [point.fromSeconds, point.seconds, (point.maximumSeconds ?? 0) * 1000]
                text += "Tag=\(tag),\(numbers.map { NumberText.fixed($0, 3) }.joined(separator: ",")),\(histogram)\n"
            }
        }
        return hasLines ? text : nil
    }
}
