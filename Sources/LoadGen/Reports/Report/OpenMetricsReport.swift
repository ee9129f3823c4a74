// run.om: a run's time series, for backfilling Prometheus with `promtool tsdb create-blocks-from openmetrics`. Names
// and labels match run.prom, so one dashboard serves both.
internal import Telemetry

/// Rendering of run.om.
public enum OpenMetricsReport {
    private typealias Labels = [OpenMetricsText.Label]

    // The same families are shown while a run goes on.
    static let operationsHelp = "Operations by outcome, warm-up included."
    static let processorsHelp = "Processors that a process keeps busy."
    static let memoryHelp = "Memory of a process that is in RAM."

    static func latencyHelp(_ clock: String) -> String {
        clock == "response" ? "Response time from the intended start." : "Service time from the send."
    }

    /// All intervals of one scenario name; searches run the same scenario many times.
    private struct Course {
        var labels: Labels
        var clock: String
        var points: [ScenarioPoint]
    }

    /// Returns the OpenMetrics text, or nil for a run without a series.
    public static func render(_ report: RunReport) -> String? {
        guard let series = report.series else { return nil }
        var text = OpenMetricsText()
        func moment(_ seconds: Double) -> Int64 { series.startedMilliseconds + Int64(seconds * 1000) }
        let courses = courses(report, series)
        operations(courses, moment, &text)
        for clock in ["response", "service"] {
            latencies(courses.filter { $0.clock == clock }, clock, moment, &text)
        }
        processes(report, series, moment, &text)
        return text.text
    }

    private static func courses(_ report: RunReport, _ series: RunSeries) -> [Course] {
        var courses: [Course] = []
        var places: [String: Int] = [:]
        for scenario in series.scenarios {
            if let place = places[scenario.scenario] {
                courses[place].points += scenario.points
                continue
            }
            places[scenario.scenario] = courses.count
            let result = report.scenarios.first { $0.scenario == scenario.scenario }
            let identity = report.identity.metricLabels
            let labels = (result?.relabelled(identity) ?? identity).map { OpenMetricsText.Label($0.name, $0.value) }
            courses.append(
                Course(
                    labels: labels + [("scenario", scenario.scenario), ("op", result?.operation ?? "other")],
                    clock: report.facts(of: scenario).loop == .open ? "response" : "service", points: scenario.points))
        }
        return courses
    }

    private static func operations(
        _ courses: [Course], _ moment: (Double) -> Int64, _ text: inout OpenMetricsText
    ) {
        guard !courses.isEmpty else { return }
        text.family("loadgen_operations", .counter, operationsHelp)
        let outcomes: [(name: String, count: (ScenarioPoint) -> UInt64)] = [
            ("ok", { $0.ok }), ("error", { $0.error }), ("unknown", { $0.unknown }),
        ]
        for course in courses {
            for outcome in outcomes {
                let labels = PrometheusText.rendered(course.labels + [("outcome", outcome.name)])
                var total: UInt64 = 0
                for point in course.points {
                    total &+= outcome.count(point)
                    text.sample(
                        "loadgen_operations_total", rendered: labels, Double(total), at: moment(point.untilSeconds))
                }
            }
        }
    }

    private static func latencies(
        _ courses: [Course], _ clock: String, _ moment: (Double) -> Int64, _ text: inout OpenMetricsText
    ) {
        let courses = courses.filter { $0.points.contains { $0.histogram != nil } }
        guard !courses.isEmpty else { return }
        let name = "loadgen_\(clock)_seconds"
        text.family(name, .histogram, unit: "seconds", latencyHelp(clock))
        let ladder = LatencySummary.bucketLadder
        for course in courses {
            let bounds = ladder.map { PrometheusText.number(Double($0) / 1e9) } + ["+Inf"]
            let labels = bounds.map { PrometheusText.rendered(course.labels + [("le", $0)]) }
            let plain = PrometheusText.rendered(course.labels)
            var total = LatencyHistogram(.coarse)
            for point in course.points {
                if let latencies = point.latencies, latencies.resolution == total.resolution { total.merge(latencies) }
                let time = moment(point.untilSeconds)
                for (labels, count) in zip(labels, total.cumulativeCounts(at: ladder) + [total.count]) {
                    text.sample(name + "_bucket", rendered: labels, Double(count), at: time)
                }
                text.sample(name + "_count", rendered: plain, Double(total.count), at: time)
                text.sample(name + "_sum", rendered: plain, Double(total.sum) / 1e9, at: time)
            }
        }
    }

    private static func processes(
        _ report: RunReport, _ series: RunSeries, _ moment: (Double) -> Int64, _ text: inout OpenMetricsText
    ) {
        let gauges: [(name: String, unit: String, help: String, value: (ProcessSeries.Point) -> Double)] = [
            ("loadgen_processors_busy", "", processorsHelp, { $0.processors }),
            ("loadgen_resident_memory_bytes", "bytes", memoryHelp, { Double($0.residentBytes) }),
        ]
        for gauge in gauges where series.processes.contains(where: { !$0.points.isEmpty }) {
            text.family(gauge.name, .gauge, unit: gauge.unit, gauge.help)
            for process in series.processes {
                let identity = report.identity.metricLabels.map { OpenMetricsText.Label($0.name, $0.value) }
                let labels = PrometheusText.rendered(identity + [("process", process.process)])
                for point in process.points {
                    text.sample(gauge.name, rendered: labels, gauge.value(point), at: moment(point.atSeconds))
                }
            }
        }
    }
}
