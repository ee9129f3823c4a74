// The model of a run's result: what run.json holds and what every other output is made from. Docs/Formats/results.md
// describes it for readers of the files; a change of meaning needs a new schema name.

/// One run of LoadGen.
public struct RunReport: Codable, Hashable, Sendable {
    /// The schema that this version reads and writes.
    public static let schemaName = "strata.run/1"

    /// How a run ended.
    public enum State: String, Codable, Hashable, Sendable {
        /// The run reached its planned end.
        case complete
        /// Interrupted by the user; what was measured until then is kept.
        case aborted
        /// Stopped by an error; what was measured until then is kept.
        case failed
    }

    /// The name of this report's schema.
    public var schema: String = RunReport.schemaName
    /// The identifier of the run; see ``RunID``.
    public var run: String
    /// The suite that ran, such as `search`.
    public var suite: String
    /// The name that the user gave the run, if any.
    public var name: String?
    /// How the run ended.
    public var state: State = .complete
    /// What went wrong, when `state` is `failed`. An aborted run may have an explanation here too.
    public var failure: String?
    /// The command line, starting with the program. Credentials are hidden.
    public var command: [String]
    /// The start time in ISO 8601, UTC.
    public var started: String
    /// The duration of the whole run.
    public var seconds: Double = 0
    /// The random seed of the run.
    public var seed: UInt64
    /// The number of nodes in the cluster.
    public var nodes: Int
    /// The configuration that was measured.
    public var identity: RunIdentity
    /// The machine, toolchain and commit of LoadGen.
    public var environment: RunEnvironment
    /// The build that an external cluster reports, or that `--server` named; nil for other targets.
    public var servers: ServerBuild?
    /// The name and version of another system under load, such as `Valkey 8.1.1`; nil for Strata.
    package var foreignSystem: String?
    /// The settings of the servers that LoadGen started; nil for other servers, and in runs of older versions.
    package var serverSettings: [ServerSetting]?
    /// The disk's own time for a durable write, if measured.
    public var floor: DiskFloor?
    /// Timer, loopback and memcpy; nil when LoadGen did not start the servers, and in runs of older versions.
    public var machineFloors: MachineFloors?
    /// The checks that decide whether the run is valid, and its warnings.
    public var checks: [Check] = []
    /// The checks that apply to this run's figures, but that it had no means for; nil if there are none.
    package var unchecked: [SkippedCheck]?
    /// The result of each scenario.
    public var scenarios: [ScenarioResult] = []
    /// The failover trials, if any ran.
    public var failover: FailoverResult?
    /// The faults and the final state of a chaos run.
    public var chaos: ChaosResult?
    /// The result of reading back the acknowledged writes, if the run did so.
    public var verification: VerificationResult?
    /// The time series of the run; nil in runs of older versions.
    public var series: RunSeries?
    /// The rates that a search or a sweep measured.
    public var curve: RateCurve?
    /// The servers' call stacks during the window; nil without `--profile`.
    package var profile: Profile?
    /// The meeting with other generators, if this was one of several.
    public var meeting: GeneratorMeeting?

    /// Creates a report without measurements, in the state `complete`.
    public init(
        run: String, suite: String, name: String?, command: [String], started: WallTime, seed: UInt64, nodes: Int,
        identity: RunIdentity, environment: RunEnvironment
    ) {
        self.run = run
        self.suite = suite
        self.name = name
        self.command = Secrets.hidden(in: command)
        self.started = started.iso8601
        self.seed = seed
        self.nodes = nodes
        self.identity = identity
        self.environment = environment
    }

    /// False when a check that voids a run failed, or the run did not end by itself. Some of its figures may
    /// still be quoted; each has a verdict of its own.
    public var valid: Bool {
        state == .complete && !checks.contains { $0.voidsRun && !$0.passed }
    }

    /// The number of scenarios and rates measured so far.
    public var measurements: Int { scenarios.count + (curve?.points.count ?? 0) }

    /// Whether the run searched for the highest rate that meets an objective. A sweep only measures a curve.
    var isSearch: Bool { suite == "search" }

    /// Returns the title and loop of a recorded scenario; each is nil if unknown.
    func facts(of series: ScenarioSeries) -> (title: String?, loop: ScenarioResult.Loop?) {
        if let result = scenarios.first(where: { $0.scenario == series.scenario }) {
            return (result.title, series.loop ?? result.loop)
        }
        // Rates are recorded under the name of the suite; their result has that of the workload.
        guard let curve, series.scenario == suite else { return (nil, series.loop) }
        return ("\(curve.workload) under \(curve.objective), one rate after another", .open)
    }

    /// True when data was lost or wrong: worse than an invalid run.
    public var dataCheckFailed: Bool {
        checks.contains { $0.isAboutData && !$0.passed }
    }
}

/// The option values that label every measurement. Each option has few possible values.
public struct RunIdentity: Codable, Hashable, Sendable {
    /// The name of the host.
    public var host: String
    /// The disk I/O backend.
    public var backend: String
    /// The memory allocator.
    public var allocator: String
    /// The durability of acknowledged writes: what the servers promise, unless the load asked for less.
    public var durability: String
    /// Where clients and servers run; begins with `colocated` if they share a machine.
    public var topology: String
    /// The storage engine.
    public var engine: String
    /// The transport between nodes.
    public var transport: String
    /// The injected disk fault; nil in a normal run.
    public var fault: String?
    /// `tls`, or `full` for TLS with a user's permissions; nil without security.
    public var security: String?
    /// The command-line options that define the load; nil in runs of older versions.
    package var load: String?
    /// The name that the user gave the run, if any.
    package var name: String?

    /// Creates an identity without a security label.
    public init(
        host: String, backend: String, allocator: String, durability: String, topology: String, engine: String,
        transport: String, fault: String? = nil
    ) {
        self.host = host
        self.backend = backend
        self.allocator = allocator
        self.durability = durability
        self.topology = topology
        self.engine = engine
        self.transport = transport
        self.fault = fault
    }

    /// The options as labels, in printing order.
    public var labels: [(name: String, value: String)] {
        [
            ("host", host), ("backend", backend), ("allocator", allocator), ("durability", durability),
            ("topology", topology), ("engine", engine), ("transport", transport),
        ] + [("fault", fault), ("security", security)].compactMap { name, value in value.map { (name, $0) } }
    }

    /// The labels of metrics. `fault` becomes `disk_fault`, because failover and chaos samples have their own `fault`.
    package var metricLabels: [(name: String, value: String)] {
        labels.map { $0.name == "fault" ? ("disk_fault", $0.value) : $0 }
            + [("load", load), ("name", name)].compactMap { name, value in value.map { (name, $0) } }
    }
}

/// The build that the servers report.
public struct ServerBuild: Codable, Hashable, Sendable {
    /// The servers' version, such as `0.15.0`.
    public var version: String
    /// The commit, with `+` if the build may include later changes; empty when unknown.
    public var commit: String

    /// Creates a build description from the reported values.
    public init(version: String, commit: String) {
        self.version = version
        self.commit = commit
    }

    /// `strata 0.15.0 (commit 3f9c1ab)`
    var text: String { "strata \(version)" + (commit.isEmpty ? "" : " (commit \(commit))") }
}

/// What one scenario measured.
public struct ScenarioResult: Codable, Hashable, Sendable {
    /// How a scenario paces its operations.
    public enum Loop: String, Codable, Hashable, Sendable {
        /// Each client waits for its answer before it sends again: only service times, which say nothing about waiting.
        case closed
        /// Operations start when they are due, answered or not: response times count from the intended start.
        case open
        /// No network: LoadGen's own threads call the code.
        case inProcess = "in_process"
    }

    /// The name of the scenario, such as `kv_write`.
    public var scenario: String
    /// What one operation is: put, get, produce.
    public var operation: String
    /// One line for people: size, batch, acks.
    public var title: String
    /// How the operations were paced.
    public var loop: Loop
    /// The number of concurrent clients.
    public var clients: Int
    /// Length of the common window in which completions were counted; warm-up excluded.
    public var windowSeconds: Double
    /// The outcomes of the window's operations. A closed loop may also count failures outside the window.
    public var counts: OperationCounts
    /// Operations completed inside the window, per second. One record is one operation, batched or not.
    public var operationsPerSecond: Double
    /// Payload bytes completed inside the window, per second.
    public var payloadBytesPerSecond: Double
    /// Planned rate; open loop only.
    public var offeredPerSecond: Double?
    /// The latencies from the intended start; open loop only.
    public var response: LatencySummary?
    /// The latencies from the send. A batch is timed as a whole.
    public var service: LatencySummary?
    /// What an operation cost the servers; nil when unknown, and in runs of older versions.
    public var cost: OperationCost?
    /// The protocol of a load on keys or topics, such as `RESP` or `gRPC`; nil for others, and in older runs.
    public var frontEnd: String?
    /// The longest time in the window without a completed operation; nil when unknown.
    package var stallSeconds: Double?
    /// The generator's own processor time for one operation; nil when unknown.
    package var generatorSecondsPerOperation: Double?
    /// The hits and misses among the successes; nil without reads of single keys.
    package var reads: ReadCounts?
    /// Where the time of one write went; nil without writes, and for servers that don't tell.
    package var stages: WriteStages?
    /// The resource that limited the load; in a search or sweep, at the lowest failed rate. Nil for a very short
    /// window.
    package var bottleneck: Bottleneck?
    /// The resident memory that one full memtable added to the process; only in `skiplist_free`.
    package var residentBytes: UInt64?
    /// The load over time; nil unless its rate changes.
    package var course: LoadCourse?
    /// How the load differs from its trace; nil unless it is a replay.
    package var replay: ReplaySummary?
    /// The durability that the load asked for, as in ``RunIdentity/durability``; nil if it is the run's.
    package var durability: String?
    /// The name of the load that has this row, which is also that of its first row and of its series; nil in suites,
    /// and in runs of older versions.
    package var load: String?
    /// The workload of that load, such as `kv_a`.
    package var workload: String?
    /// The thresholds that the user set for this row, in the syntax of ``Objective``.
    package var thresholds: [String]?
    /// The noise during the window; nil when unknown, and in runs of older versions.
    package var noise: WindowNoise?
    /// How much the figure varied within its window, as a share of it; nil when unknown. See ``FigureVerdict``.
    package var scatter: Double?

    /// The title, and the share of misses if there were any.
    var caption: String { title + (reads.flatMap { $0.misses > 0 ? "; \($0.text)" : nil } ?? "") }

    /// The labels of a run, with this row's own durability.
    func relabelled(_ labels: [(name: String, value: String)]) -> [(name: String, value: String)] {
        labels.map { $0.name == "durability" ? ($0.name, durability ?? $0.value) : $0 }
    }

    var clientsText: String { NumberText.counted(clients, "client") }

    /// Creates a result without latencies or costs.
    public init(
        scenario: String, operation: String, title: String, loop: Loop, clients: Int, windowSeconds: Double,
        counts: OperationCounts, operationsPerSecond: Double, payloadBytesPerSecond: Double
    ) {
        self.scenario = scenario
        self.operation = operation
        self.title = title
        self.loop = loop
        self.clients = clients
        self.windowSeconds = windowSeconds
        self.counts = counts
        self.operationsPerSecond = operationsPerSecond
        self.payloadBytesPerSecond = payloadBytesPerSecond
    }
}

extension RunReport {
    /// Sets `run` and the labels of the load from the report's current fields. They must not change after the files
    /// are written.
    public mutating func nameRun(started: WallTime) {
        (identity.load, identity.name) = (LoadLabel.text(of: self), name)
        run = RunID.make(
            started: started, environment: environment, suite: name ?? suite, backend: identity.backend,
            allocator: identity.allocator, seed: seed ^ UInt64(bitPattern: started.milliseconds))
    }
}
