// The current metrics of a run in progress. Names and labels match run.om, so one dashboard serves live and stored
// runs. The `op` label is missing, because a scenario's operation is not known yet.
internal import Telemetry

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

    private struct Scenario {
        var name: String
        var clock: String
        var counts = OperationCounts()
        var latencies = LatencyHistogram(.coarse)
        var isActive = true
        var duePerSecond: Double = 0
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
    private var scenarios: [Scenario] = []
    private var processes: [Process] = []

    /// Creates an empty set of metrics.
    public init() {}

    /// Begins a scenario, beside those that are under way. A scenario that ran before keeps its counts.
    ///
    /// In an open loop, latencies count from the time at which an operation was due.
    public mutating func begin(_ scenario: String, loop: ScenarioResult.Loop?) {
        if let place = scenarios.firstIndex(where: { $0.name == scenario }) {
            scenarios[place].isActive = true
        } else {
            scenarios.append(Scenario(name: scenario, clock: loop == .open ? "response" : "service"))
        }
    }

    package mutating func end(_ scenario: String) {
        guard let place = scenarios.firstIndex(where: { $0.name == scenario }) else { return }
        (scenarios[place].isActive, scenarios[place].duePerSecond) = (false, 0)
    }

    /// Adds an interval of a scenario that is under way.
    package mutating func add(
        _ counts: OperationCounts, _ latencies: LatencyHistogram, duePerSecond: Double, to scenario: String
    ) {
        guard let place = scenarios.firstIndex(where: { $0.name == scenario }) else { return }
        scenarios[place].counts = scenarios[place].counts + counts
        scenarios[place].latencies.merge(latencies)
        scenarios[place].duePerSecond = duePerSecond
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

    private var families: [Family] {
        guard var identity = identity?.metricLabels else { return [] }
        if let generator { identity.append(("generator", generator)) }
        return [
            operations(identity), activity(identity), offers(identity), latencies(identity, "response"),
            latencies(identity, "service"),
        ]
        .filter { !$0.samples.isEmpty } + usage(identity)
    }

    private func operations(_ identity: Labels) -> Family {
        var family = Family(
            name: "loadgen_operations_total", kind: .counter, help: OpenMetricsReport.operationsHelp)
        for scenario in scenarios {
            let labels = identity + [("scenario", scenario.name)]
            let counts = scenario.counts
            for (outcome, count) in [("ok", counts.ok), ("error", counts.error), ("unknown", counts.unknown)] {
                family.samples.append(("", labels + [("outcome", outcome)], Double(count)))
            }
        }
        return family
    }

    private func activity(_ identity: Labels) -> Family {
        Family(
            name: "loadgen_scenario_active", kind: .gauge, help: "1 for each scenario that runs now.",
            samples: scenarios.map { ("", identity + [("scenario", $0.name)], $0.isActive ? 1 : 0) })
    }

    private func offers(_ identity: Labels) -> Family {
        let paced = scenarios.filter { $0.clock == "response" }
        return Family(
            name: "loadgen_due_operations_per_second", kind: .gauge, help: "The rate that an open loop offers now.",
            samples: paced.map { ("", identity + [("scenario", $0.name)], $0.duePerSecond) })
    }

    private func latencies(_ identity: Labels, _ clock: String) -> Family {
        var family = Family(
            name: "loadgen_\(clock)_seconds", kind: .histogram, help: OpenMetricsReport.latencyHelp(clock))
        let ladder = LatencySummary.bucketLadder
        for scenario in scenarios where scenario.clock == clock && scenario.latencies.count > 0 {
            let labels = identity + [("scenario", scenario.name)]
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
