// The history of a results folder. history.ndjson is append-only, with one line per run; history.om is derived from it
// to backfill Prometheus. A line has the fields that change-point tools (Nyrkiö, Apache Otava) expect: `timestamp`,
// `metrics`, `attributes`.
internal import Foundation
internal import Glibc
internal import Telemetry

/// One line of history.ndjson.
public struct HistoryEntry: Codable, Hashable, Sendable {
    /// One measured value of a run.
    public struct Metric: Codable, Hashable, Sendable {
        /// `<scenario>.<measure>`: `kv_write.rate`, `kv_write.service_p99`, `failover.gap_max`.
        public var name: String
        /// The unit: `ops/s` or `s`.
        public var unit: String
        /// The measured value, in `unit`.
        public var value: Double
        /// The name with the user's word for the load in place of the workload, or the other way round.
        var alias: String?
    }

    /// Seconds since 1970 at the start of the run.
    public var timestamp: Int64
    /// The identifier of the run.
    public var run: String
    /// The verdict: `valid`, `disturbed`, `not valid`, `aborted`, …
    public var verdict: String
    /// The rates, latency quantiles and failover gaps of the run.
    public var metrics: [Metric]
    /// `git_commit`, `branch`, `suite` and the identity labels of run.prom.
    public var attributes: [String: String]
    /// The sorted command-line options, such as `--fault=kill`, except seed, name, folders and progress; then the
    /// servers' settings from the environment or a file. Nil in lines from older versions.
    public var options: [String]?
    /// The labels `load` and `name` of run.prom; nil in lines from older versions.
    var labels: [String: String]?
    /// The id of the comparison, if the line has the medians of one of its sides.
    var comparison: String?

    /// Whether the verdict is `valid`.
    public var isValid: Bool { verdict == "valid" }

    /// Summarizes a report.
    public init(_ report: RunReport) {
        timestamp = (WallTime(iso8601: report.started)?.milliseconds ?? 0) / 1000
        run = report.run
        verdict = RunPage.word(report)
        attributes = Dictionary(report.identity.labels.map { ($0.name, $0.value) }) { first, _ in first }
        attributes["suite"] = report.suite
        // Record the commit under test: external servers may be built from a different commit than LoadGen.
        attributes["git_commit"] = report.servers?.commit ?? report.environment.commit
        attributes["branch"] = report.servers == nil ? report.environment.branch : nil
        options = Self.options(of: report)
        labels = ["load": report.identity.load, "name": report.identity.name].compactMapValues(\.self)
        metrics = []
        let isOneLoad = Set(report.scenarios.compactMap(\.load)).count == 1
        // A valid run joins the trends, so it leaves out its rows that the machine disturbed.
        for result in report.scenarios where !report.valid || report.verdict(on: result.scenario).quotable {
            // The only load of a run has its workload's name, so that a new name does not begin a new series.
            let plain = result.load.flatMap { load in result.workload.map { $0 + result.scenario.trimmingPrefix(load) }
            }
            let (row, alias) = isOneLoad ? (plain ?? result.scenario, result.scenario) : (result.scenario, plain)
            func add(_ measure: String, _ unit: String, _ value: Double) {
                let other = alias.flatMap { $0 == row ? nil : "\($0).\(measure)" }
                metrics.append(Metric(name: "\(row).\(measure)", unit: unit, value: value, alias: other))
            }
            add("rate", "ops/s", result.operationsPerSecond)
            for (clock, latency) in [("response", result.response), ("service", result.service)] {
                for (quantile, name) in HistoryEntry.quantiles {
                    if let seconds = latency?.value(at: quantile) { add("\(clock)_\(name)", "s", seconds) }
                }
            }
        }
        if let gaps = report.failover?.gaps, let median = gaps.median, let maximum = gaps.maximum {
            metrics.append(Metric(name: "failover.gap_p50", unit: "s", value: median))
            metrics.append(Metric(name: "failover.gap_max", unit: "s", value: maximum))
        }
    }

    private static func options(of report: RunReport) -> [String] {
        let options = LoadLabel.options(of: report.command.dropFirst(), suite: report.suite)
        let ignored = ["--seed=", "--name=", "--results=", "--sample=", "--progress="]
        return options.filter { option in !ignored.contains(where: option.hasPrefix) } + report.inheritedSettings
    }

    static let quantiles: [(Double, String)] = [(0.5, "p50"), (0.99, "p99"), (0.999, "p999"), (1, "max")]

    /// Returns the value of the named metric, or nil if the run doesn't have it.
    public func value(_ name: String) -> Double? { metrics.first { $0.name == name }?.value }
}

/// The history of one results folder.
public enum RunHistory {
    /// The maximum number of lines to read. Older lines are ignored.
    public static let entriesMax = 5000
    private static let bytesMax = 64 << 20

    private static func path(_ results: String) -> String { results + "/history.ndjson" }

    /// Reads the most recent runs, oldest first.
    ///
    /// If a run has several lines, the last one counts; the others come from reports made during the run. Unreadable
    /// lines are skipped, because another version may have written them.
    public static func read(results: String) -> [HistoryEntry] {
        guard let file = FileHandle(forReadingAtPath: path(results)) else { return [] }
        defer { try? file.close() }
        try? file.seek(toOffset: max((try? file.seekToEnd()) ?? 0, UInt64(bytesMax)) - UInt64(bytesMax))
        let bytes = Array((try? file.read(upToCount: bytesMax)) ?? Data())
        let lines: [ArraySlice<UInt8>] = bytes.split(separator: UInt8(ascii: "\n"))
        let entries: [HistoryEntry] = lines.suffix(entriesMax).compactMap { line in
            guard let entry = try? JSONDecoder().decode(HistoryEntry.self, from: Data(line)) else { return nil }
            return entry.metrics.allSatisfy { abs($0.value) <= StoredNumbers.magnitudeMax } ? entry : nil
        }
        let newest = Dictionary(entries.map { ($0.run, $0) }) { _, last in last }
        return newest.values.sorted { ($0.timestamp, $0.run) < ($1.timestamp, $1.run) }
    }

    /// Adds one line. Runs that end at the same moment do not disturb each other.
    public static func append(_ entry: HistoryEntry, results: String) throws(LabError) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        guard let line = try? encoder.encode(entry) else { throw LabError("a run could not be written as JSON") }
        let path = path(results)
        let file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw LabError("open", path, errno: errno) }
        defer { close(file) }
        let bytes = [UInt8](line) + [UInt8(ascii: "\n")]
        guard write(file, bytes, bytes.count) == bytes.count else { throw LabError("write", path, errno: errno) }
    }

    /// Renders history.om, with one sample per valid run and measure, except the median gap. Values unique to a run are
    /// not labels, so a new run adds samples instead of series.
    public static func openMetrics(_ entries: [HistoryEntry]) -> String {
        var text = OpenMetricsText()
        let rate = "loadgen_throughput_operations_per_second"
        text.family(rate, .gauge, "Operations completed inside the measured window, per second.")
        add(entries, rate, &text) { measure in measure == "rate" ? [] : nil }
        for clock in ["response", "service"] {
            let name = "loadgen_\(clock)_quantile_seconds"
            text.family(name, .summary, unit: "seconds", "Exact quantiles (HDR, 3 digits).")
            add(entries, name, &text) { measure in
                HistoryEntry.quantiles.first { measure == "\(clock)_\($0.1)" }
                    .map { [("quantile", PrometheusText.number($0.0))] }
            }
        }
        let gap = "loadgen_failover_gap_max_seconds"
        text.family(gap, .gauge, unit: "seconds", "The worst gap of all trials.")
        add(entries, gap, &text) { measure in measure == "gap_max" ? [] : nil }
        return text.text
    }

    /// - Parameter labels: returns a measure's labels, or nil if the measure belongs to another family.
    private static func add(
        _ entries: [HistoryEntry], _ name: String, _ text: inout OpenMetricsText,
        labels: (String) -> [OpenMetricsText.Label]?
    ) {
        var series: [String: [Int64: Double]] = [:]
        for entry in entries where entry.isValid {
            let identity = entry.attributes.filter { !["git_commit", "branch"].contains($0.key) }
                .merging(entry.labels ?? [:]) { first, _ in first }
                .sorted { $0.key < $1.key }.map { OpenMetricsText.Label($0.key, $0.value) }
            for metric in entry.metrics {
                guard let dot = metric.name.lastIndex(of: ".") else { continue }
                guard let more = labels(String(metric.name[metric.name.index(after: dot)...])) else { continue }
                let all = identity + [("scenario", String(metric.name[..<dot]))] + more
                series[PrometheusText.rendered(all), default: [:]][entry.timestamp] = metric.value
            }
        }
        for (labels, samples) in series.sorted(by: { $0.key < $1.key }) {
            for (time, value) in samples.sorted(by: { $0.key < $1.key }) {
                text.sample(name, rendered: labels, value, at: time &* 1000)
            }
        }
    }
}
