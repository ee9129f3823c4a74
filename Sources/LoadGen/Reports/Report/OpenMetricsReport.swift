// run.om: a run's time series, for backfilling Prometheus with `promtool tsdb create-blocks-from openmetrics`. Names
// and labels match run.prom, so one dashboard serves both.
internal import Telemetry

/// Rendering of run.om.
public struct OpenMetricsReport {
    // The same families are shown while a run goes on.
    static let operationsHelp = "Operations by outcome, warm-up included."
    static let processorsHelp = "Processors that a process keeps busy."
    static let memoryHelp = "Memory of a process that is in RAM."

    static func latencyHelp(_ clock: String) -> String {
        clock == "response" ? "Response time from the intended start." : "Service time from the send."
    }

    /// All intervals of one scenario name; searches run the same scenario many times.
    private typealias Course = (labels: [OpenMetricsText.Label], isOpen: Bool, points: [ScenarioPoint])

    private let series: RunSeries
    private var text: OpenMetricsText = OpenMetricsText()

    /// Returns the OpenMetrics text, or nil for a run without a series.
    public static func render(_ report: RunReport) -> String? {
        guard let series = report.series else { return nil }
        let identity = report.identity.metricLabels
        var names: Set<String> = []
        let courses = series.scenarios.filter { names.insert($0.scenario).inserted }.map { first -> Course in
            let result = report.scenarios.first { $0.scenario == first.scenario }
            let own: [OpenMetricsText.Label] = [("scenario", first.scenario), ("op", result?.operation ?? "other")]
            let points = series.scenarios.filter { $0.scenario == first.scenario }.flatMap(\.points)
            return ((result?.relabelled(identity) ?? identity) + own, report.facts(of: first).loop == .open, points)
        }
        var file = OpenMetricsReport(series: series)
        file.operations(courses)
        file.latencies(courses.filter(\.isOpen), "response")
        file.latencies(courses.filter { !$0.isOpen }, "service")
        file.processes("loadgen_processors_busy", unit: "", processorsHelp, identity, \.processors)
        file.processes("loadgen_resident_memory_bytes", unit: "bytes", memoryHelp, identity) {
            Double($0.residentBytes)
        }
        return file.text.text
    }

    private mutating func sample(_ name: String, _ labels: String, _ value: Double, at seconds: Double) {
        text.sample(name, rendered: labels, value, at: series.startedMilliseconds + Int64(seconds * 1000))
    }

    private mutating func operations(_ courses: [Course]) {
        if !courses.isEmpty { text.family("loadgen_operations", .counter, Self.operationsHelp) }
        for course in courses {
            for (outcome, count) in [("ok", \ScenarioPoint.ok), ("error", \.error), ("unknown", \.unknown)] {
                let labels = PrometheusText.rendered(course.labels + [("outcome", outcome)])
                var total: UInt64 = 0
                for point in course.points {
                    total &+= point[keyPath: count]
                    sample("loadgen_operations_total", labels, Double(total), at: point.untilSeconds)
                }
            }
        }
    }

    private mutating func latencies(_ courses: [Course], _ clock: String) {
        let courses = courses.filter { $0.points.contains { $0.histogram != nil } }
        let (name, ladder) = ("loadgen_\(clock)_seconds", LatencySummary.bucketLadder)
        if !courses.isEmpty { text.family(name, .histogram, unit: "seconds", Self.latencyHelp(clock)) }
        for course in courses {
            let bounds = ladder.map { PrometheusText.number(Double($0) / 1e9) } + ["+Inf"]
            let labels = bounds.map { PrometheusText.rendered(course.labels + [("le", $0)]) }
            let plain = PrometheusText.rendered(course.labels)
            var total = LatencyHistogram(.coarse)
            for point in course.points {
                if let latencies = point.latencies, latencies.resolution == total.resolution { total.merge(latencies) }
                for (labels, count) in zip(labels, total.cumulativeCounts(at: ladder) + [total.count]) {
                    sample(name + "_bucket", labels, Double(count), at: point.untilSeconds)
                }
                sample(name + "_count", plain, Double(total.count), at: point.untilSeconds)
                sample(name + "_sum", plain, Double(total.sum) / 1e9, at: point.untilSeconds)
            }
        }
    }

    private mutating func processes(
        _ name: String, unit: String, _ help: String, _ identity: [OpenMetricsText.Label],
        _ value: (ProcessSeries.Point) -> Double
    ) {
        if series.processes.contains(where: { !$0.points.isEmpty }) { text.family(name, .gauge, unit: unit, help) }
        for process in series.processes {
            let labels = PrometheusText.rendered(identity + [("process", process.process)])
            for point in process.points { sample(name, labels, value(point), at: point.atSeconds) }
        }
    }
}
