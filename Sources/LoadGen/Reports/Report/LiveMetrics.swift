// The current metrics of a run in progress. Names and labels match run.om, so one dashboard serves live and stored
// runs. The `op` label is missing, because a scenario's operation is not known yet.
internal import Telemetry

/// What one generator has counted for a scenario so far, with its warm-up.
package struct LiveLoad: Codable, Sendable {
    let name: String
    let clock: String
    package var counts: OperationCounts = OperationCounts()
    var latencies: LatencyHistogram = LatencyHistogram(.coarse)
    var isActive: Bool = true
    var duePerSecond: Double = 0
}

/// The counters and gauges of one run. They are empty until `identity` is set.
public struct LiveMetrics: Sendable {
    /// One value of one series.
    public struct Sample: Hashable, Sendable {
        /// The metric name, including a suffix such as `_bucket`.
        public var name: String
        /// The label values, by name.
        public var labels: [String: String]
        /// The current value.
        public var value: Double
    }

    private struct Process {
        var name: String
        var processors: Double
        var residentBytes: UInt64
    }

    private typealias Labels = [PrometheusText.Label]

    private struct Family {
        var name: String
        var kind: PrometheusText.Kind
        var help: String
        var samples: [(suffix: String, labels: Labels, value: Double)] = []
    }

    /// The labels of every sample. No samples are exported while this is nil.
    public var identity: RunIdentity?
    /// Tells this generator from others that load the same cluster; nil if it is alone.
    package var generator: String?
    package private(set) var loads: [LiveLoad] = []
    /// Those of the other generators, by their labels, and whether this generator exports them too.
    package var others: [String: [LiveLoad]] = [:]
    package var showsOthers: Bool = false
    private var processes: [Process] = []

    /// Creates an empty set of metrics.
    public init() {}

    /// Begins a scenario, beside those that are under way. A scenario that ran before keeps its counts.
    ///
    /// In an open loop, latencies count from the time at which an operation was due.
    public mutating func begin(_ scenario: String, loop: ScenarioResult.Loop?) {
        if let place = loads.firstIndex(where: { $0.name == scenario }) {
            loads[place].isActive = true
        } else {
            loads.append(LiveLoad(name: scenario, clock: loop == .open ? "response" : "service"))
        }
    }

    package mutating func end(_ scenario: String) {
        guard let place = loads.firstIndex(where: { $0.name == scenario }) else { return }
        (loads[place].isActive, loads[place].duePerSecond) = (false, 0)
    }

    /// Adds an interval of a scenario that is under way.
    package mutating func add(
        _ counts: OperationCounts, _ latencies: LatencyHistogram, duePerSecond: Double, to scenario: String
    ) {
        guard let place = loads.firstIndex(where: { $0.name == scenario }) else { return }
        loads[place].counts = loads[place].counts + counts
        loads[place].latencies.merge(latencies)
        loads[place].duePerSecond = duePerSecond
    }

    /// The sum of all generators; nil if none has begun the scenario.
    package func total(of scenario: String) -> LiveLoad? {
        let parts = (loads + others.values.joined()).filter { $0.name == scenario }
        return parts.dropFirst().reduce(into: parts.first) { total, part in
            total?.latencies.merge(part.latencies)
            total?.counts = parts.reduce(OperationCounts()) { $0 + $1.counts }
        }
    }

    /// Sets the current CPU and memory use of a process.
    public mutating func set(_ process: String, processors: Double, residentBytes: UInt64) {
        let new = Process(name: process, processors: processors, residentBytes: residentBytes)
        if let place = processes.firstIndex(where: { $0.name == process }) {
            processes[place] = new
        } else {
            processes.append(new)
        }
    }

    /// The metrics in the Prometheus text format 0.0.4.
    public var text: String {
        var text = PrometheusText()
        for family in families {
            text.family(family.name, family.kind, family.help)
            for sample in family.samples { text.sample(family.name + sample.suffix, sample.labels, sample.value) }
        }
        return text.text
    }

    /// The metrics as individual samples.
    public var samples: [Sample] {
        families.flatMap { family in
            family.samples.map { sample in
                let labels = Dictionary(sample.labels.map { ($0.name, $0.value) }) { $1 }
                return Sample(name: family.name + sample.suffix, labels: labels, value: sample.value)
            }
        }
    }

    /// The samples of a run's results, with the label of this generator.
    /// - Parameter results: as ``PrometheusReport`` writes them.
    package func samples(of results: String) -> [Sample] {
        results.split(separator: "\n").compactMap { line in
            guard let match = line.wholeMatch(of: /(\w+)\{(.*)\} (\S+)/), let value = Double(match.3) else {
                return nil
            }
            var labels = generator.map { ["generator": $0] } ?? [:]
            for label in match.2.matches(of: /(\w+)="((?:[^"\\]|\\.)+)"/) {
                labels[String(label.1)] = String(label.2.replacing(/\\(.)/) { $0.1 == "n" ? "\n" : $0.1 })
            }
            return Sample(name: String(match.1), labels: labels, value: value)
        }
    }

    private typealias Labelled = (labels: Labels, load: LiveLoad)

    private var families: [Family] {
        guard let identity = identity?.metricLabels else { return [] }
        func labels(_ generator: String?) -> Labels { identity + (generator.map { [("generator", $0)] } ?? []) }
        let generators =
            [(generator, loads)] + others.filter { _ in showsOthers }.sorted { $0.key < $1.key }.map { ($0, $1) }
        let all: [Labelled] = generators.flatMap { generator, loads in
            loads.map { (labels(generator) + [("scenario", $0.name)], $0) }
        }
        let activity = Family(
            name: "loadgen_scenario_active", kind: .gauge, help: "1 for each scenario that runs now.",
            samples: all.map { ("", $0, $1.isActive ? 1 : 0) })
        let offers = Family(
            name: "loadgen_due_operations_per_second", kind: .gauge, help: "The rate that an open loop offers now.",
            samples: all.filter { $1.clock == "response" }.map { ("", $0, $1.duePerSecond) })
        return [operations(all), activity, offers, latencies(all, "response"), latencies(all, "service")]
            .filter { !$0.samples.isEmpty } + usage(labels(generator))
    }

    private func operations(_ all: [Labelled]) -> Family {
        var family = Family(
            name: "loadgen_operations_total", kind: .counter, help: OpenMetricsReport.operationsHelp)
        for (labels, load) in all {
            let counts = load.counts
            for (outcome, count) in [("ok", counts.ok), ("error", counts.error), ("unknown", counts.unknown)] {
                family.samples.append(("", labels + [("outcome", outcome)], Double(count)))
            }
        }
        return family
    }

    private func latencies(_ all: [Labelled], _ clock: String) -> Family {
        var family = Family(
            name: "loadgen_\(clock)_seconds", kind: .histogram, help: OpenMetricsReport.latencyHelp(clock))
        let ladder = LatencySummary.bucketLadder
        for (labels, scenario) in all where scenario.clock == clock && scenario.latencies.count > 0 {
            let bounds = ladder.map { PrometheusText.number(Double($0) / 1e9) } + ["+Inf"]
            let counts = scenario.latencies.cumulativeCounts(at: ladder) + [scenario.latencies.count]
            for (bound, count) in zip(bounds, counts) {
                family.samples.append(("_bucket", labels + [("le", bound)], Double(count)))
            }
            family.samples.append(("_sum", labels, Double(scenario.latencies.sum) / 1e9))
            family.samples.append(("_count", labels, Double(scenario.latencies.count)))
        }
        return family
    }

    private func usage(_ identity: Labels) -> [Family] {
        guard !processes.isEmpty else { return [] }
        func family(_ name: String, _ help: String, _ value: (Process) -> Double) -> Family {
            Family(
                name: name, kind: .gauge, help: help,
                samples: processes.map { ("", identity + [("process", $0.name)], value($0)) })
        }
        return [
            family("loadgen_processors_busy", OpenMetricsReport.processorsHelp, \.processors),
            family("loadgen_resident_memory_bytes", OpenMetricsReport.memoryHelp) { Double($0.residentBytes) },
        ]
    }
}
