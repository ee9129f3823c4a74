// run.prom: the report as Prometheus text 0.0.4. Every sample has the low-cardinality identity labels; labels unique to
// a run appear only on loadgen_run_info. Dashboards depend on the metric names: add, don't rename.
internal import Telemetry

/// Rendering of run.prom.
public struct PrometheusReport {
    private typealias Labels = [(name: String, value: String)]

    private let report: RunReport
    private let identity: Labels
    private var text: PrometheusText = PrometheusText()

    /// Returns the report in the Prometheus text format.
    public static func render(_ report: RunReport) -> String {
        var file = PrometheusReport(report: report, identity: report.identity.metricLabels)
        file.run()
        file.floors()
        file.rows()
        file.latencies("response", \.response)
        file.latencies("service", \.service)
        file.costs()
        file.courses()
        file.bottlenecks()
        if let failover = report.failover { file.failover(failover) }
        if let chaos = report.chaos { file.chaos(chaos) }
        if let verification = report.verification { file.verification(verification) }
        if let curve = report.curve { file.curve(curve) }
        return file.text.text
    }

    // MARK: families

    /// Adds the samples whose value is known. A family without any is left out.
    private mutating func add(
        _ name: String, _ kind: PrometheusText.Kind, _ help: String, _ samples: [(Labels, Double?)]
    ) {
        for case (let labels, let value?) in samples {
            text.family(name, kind, help)
            text.sample(name, labels, value)
        }
    }

    /// Adds a sample for each of `values`, whose names become the label `label`.
    private mutating func add(
        _ name: String, _ kind: PrometheusText.Kind, _ help: String, _ labels: Labels? = nil, by label: String,
        _ values: [(String, Double?)]
    ) {
        add(name, kind, help, values.map { ((labels ?? identity) + [(label, $0)], $1) })
    }

    private mutating func gauge(_ name: String, _ help: String, _ value: Double?, labels: Labels? = nil) {
        add(name, .gauge, help, [(labels ?? identity, value)])
    }

    /// Adds a gauge with a sample for each row.
    private mutating func gauge(_ name: String, _ help: String, ofRows value: (ScenarioResult) -> Double?) {
        add(name, .gauge, help, report.scenarios.map { (labels(of: $0), value($0)) })
    }

    /// Adds a family with several samples for each row.
    private mutating func add(
        _ name: String, _ kind: PrometheusText.Kind, _ help: String, by label: String,
        ofRows values: (ScenarioResult) -> [(String, Double?)]?
    ) {
        for row in report.scenarios { add(name, kind, help, labels(of: row), by: label, values(row) ?? []) }
    }

    private mutating func summary(_ name: String, _ help: String, _ labels: Labels, _ latency: LatencySummary) {
        let quantiles = latency.quantiles.map { (PrometheusText.number($0.quantile), $0.seconds as Double?) }
        text.family(name, .summary, help)
        add(name, .summary, help, labels, by: "quantile", quantiles)
        text.sample(name + "_sum", labels, latency.sum)
        text.sample(name + "_count", labels, Double(latency.count))
    }

    private func labels(of row: ScenarioResult) -> Labels {
        row.relabelled(identity) + [("scenario", row.scenario), ("op", row.operation)]
    }

    // MARK: the run and its rows

    private mutating func run() {
        let machine = report.environment
        var facts: Labels = [
            ("run", report.run), ("suite", report.suite), ("commit", machine.commit), ("branch", machine.branch),
            ("dirty", String(machine.dirty)), ("build", machine.build), ("swift", machine.swift),
            ("kernel", machine.kernel), ("cpu", machine.cpu), ("vcpus", String(machine.vcpus)),
            ("fs", machine.fileSystem), ("nodes", String(report.nodes)), ("seed", String(report.seed)),
            ("schema", report.schema),
        ]
        if let servers = report.servers {
            facts += [("server_version", servers.version), ("server_commit", servers.commit)]
        }
        gauge("loadgen_run_info", "Identity of the run that produced this file.", 1, labels: identity + facts)
        gauge("loadgen_run_valid", "1 when the run completed and no check made it invalid.", report.valid ? 1 : 0)
        gauge("loadgen_run_duration_seconds", "Wall time of the whole run.", report.seconds)
        let checks: [(String, Double?)] = report.checks.map { ($0.check, $0.passed ? 1 : 0) }
        add("loadgen_check_passed", .gauge, "1 when a validity check passed.", by: "check", checks)
    }

    private mutating func floors() {
        let (disk, machine) = (report.floor, report.machineFloors)
        add(
            "loadgen_disk_floor_seconds", .summary, "Time of one 4 KiB append with fdatasync on the data disk.",
            by: "quantile", [("0", disk?.minimumSeconds), ("0.5", disk?.p50Seconds), ("0.99", disk?.p99Seconds)])
        gauge(
            "loadgen_disk_floor_bytes_per_second", "The rate of large durable writes on the data disk.",
            disk?.bytesPerSecond)
        add(
            "loadgen_timer_floor_seconds", .summary, "How late a sleeping thread wakes.", by: "quantile",
            [("0.5", machine?.timer.p50Seconds), ("0.99", machine?.timer.p99Seconds)])
        add(
            "loadgen_loopback_floor_seconds", .summary, "A TCP round trip on loopback.", by: "quantile",
            [("0.5", machine?.loopback?.p50Seconds), ("0.99", machine?.loopback?.p99Seconds)])
        gauge(
            "loadgen_memcpy_floor_bytes_per_second", "How fast one thread copies memory.",
            machine?.memcpyBytesPerSecond)
    }

    private mutating func rows() {
        gauge(
            "loadgen_throughput_operations_per_second", "Operations completed inside the measured window, per second.",
            ofRows: \.operationsPerSecond)
        gauge(
            "loadgen_throughput_bytes_per_second", "Payload bytes completed inside the measured window, per second.",
            ofRows: \.payloadBytesPerSecond)
        gauge("loadgen_offered_operations_per_second", "Planned rate of an open loop.", ofRows: \.offeredPerSecond)
        gauge("loadgen_figure_quotable", "1 when a scenario is neither disturbed nor wrong.") { [report] in
            report.verdict(on: $0.scenario).quotable ? 1 : 0
        }
        gauge("loadgen_figure_uncertainty_ratio", "Relative uncertainty of a scenario's figure.") { [report] in
            report.verdict(on: $0.scenario).uncertainty
        }
        add("loadgen_operations_total", .counter, "Operations by outcome.", by: "outcome") {
            [("ok", Double($0.counts.ok)), ("error", Double($0.counts.error)), ("unknown", Double($0.counts.unknown))]
        }
        add(
            "loadgen_retries_total", .counter, "Further attempts of operations that are counted once.",
            report.scenarios.map { (labels(of: $0), Double($0.counts.retries)) })
        add("loadgen_reads_total", .counter, "Reads of single keys, by whether they found the key.", by: "result") {
            $0.reads.map { [("hit", Double($0.hits)), ("miss", Double($0.misses))] }
        }
    }

    private mutating func latencies(_ clock: String, _ latency: (ScenarioResult) -> LatencySummary?) {
        let rows = report.scenarios.compactMap { row in latency(row).map { (labels(of: row), $0) } }
        let help = OpenMetricsReport.latencyHelp(clock)
        for (labels, latency) in rows {
            text.family("loadgen_\(clock)_seconds", .histogram, help)
            text.histogram(
                "loadgen_\(clock)_seconds", labels, buckets: latency.buckets.map { ($0.seconds, $0.count) },
                count: latency.count, sum: latency.sum)
        }
        for (labels, latency) in rows {
            summary("loadgen_\(clock)_quantile_seconds", "Exact quantiles (HDR, 3 digits). " + help, labels, latency)
        }
    }

    private mutating func costs() {
        func cost(_ name: String, _ help: String, _ value: (OperationCost) -> Double?) {
            gauge(name, help) { $0.cost.flatMap(value) }
        }
        cost("loadgen_operation_cpu_seconds", "Processor time of all servers per operation.", \.cpuSeconds)
        cost("loadgen_operation_device_bytes", "Bytes that all servers wrote to storage per operation.", \.deviceBytes)
        cost("loadgen_operation_syncs", "Durable log writes of all servers per operation.", \.syncs)
        cost("loadgen_operation_user_seconds", "User time of all servers per operation.", \.kernel?.userSeconds)
        cost("loadgen_operation_kernel_seconds", "Kernel time of all servers per operation.", \.kernel?.kernelSeconds)
        cost("loadgen_operation_context_switches", "Context switches per operation.", \.kernel?.contextSwitches)
        cost("loadgen_operation_page_faults", "Page faults of all servers per operation.", \.kernel?.pageFaults)
        cost("loadgen_operation_network_bytes", "Bytes on loopback per operation.", \.kernel?.networkBytes)
        cost("loadgen_operation_disk_flushes", "Flushes of the machine's disks per operation.", \.kernel?.diskFlushes)
        cost("loadgen_operation_system_calls", "System calls of all servers per operation.", \.kernel?.systemCalls)
        cost("loadgen_server_resident_bytes", "Memory of all servers that is in RAM after a scenario.") {
            $0.memory.map { Double($0.residentBytes) }
        }
        add("loadgen_write_stage_mean_seconds", .gauge, "Mean time of one write in a stage.", by: "stage") {
            $0.stages?.parts.map { ($0.stage, $0.meanSeconds) }
        }
        add("loadgen_write_stage_p99_bound_seconds", .gauge, "Upper bound of a stage's p99.", by: "stage") {
            $0.stages?.parts.map { ($0.stage, $0.p99BoundSeconds) }
        }
    }

    /// Times and rates are values, because a label would have unbounded cardinality.
    private mutating func courses() {
        func each(
            _ name: String, _ kind: PrometheusText.Kind, _ help: String, by label: String,
            _ values: (ScenarioResult) -> [(String, Double?)]?
        ) {
            for row in report.scenarios {
                add(name, kind, help, identity + [("scenario", row.scenario)], by: label, values(row) ?? [])
            }
        }
        func part(_ name: String, _ help: String, _ value: (LoadCourse.Interval) -> Double?) {
            each(name, .gauge, help, by: "part") { $0.course?.parts.enumerated().map { ("\($0 + 1)", value($1)) } }
        }
        func fall(_ name: String, _ help: String, _ value: (LoadCourse.Recovery) -> Double?) {
            each(name, .gauge, help, by: "fall") { $0.course?.recoveries.enumerated().map { ("\($0 + 1)", value($1)) } }
        }
        part("loadgen_course_start_seconds", "When a part of the window begins.", \.fromSeconds)
        part("loadgen_course_offered_operations_per_second", "Offered rate in a part.", \.offeredPerSecond)
        part("loadgen_course_reached_operations_per_second", "Reached rate in a part.", \.reachedPerSecond)
        part("loadgen_course_response_p50_seconds", "Median response time of operations due in a part.", \.p50Seconds)
        part("loadgen_course_response_p99_seconds", "p99 response time of operations due in a part.", \.p99Seconds)
        part("loadgen_course_response_max_seconds", "Longest response time of a part.", \.maximumSeconds)
        part("loadgen_course_waiting_operations", "Operations still waiting at the end of a part.") {
            Double($0.waiting)
        }
        fall("loadgen_recovered", "1 when the latency became usual again after the rate fell.") {
            $0.seconds == nil ? 0 : 1
        }
        fall("loadgen_recovery_seconds", "Time to recover; without a recovery, the whole time observed.") {
            $0.secondsAtLeast
        }
        let help = "Commands of a trace that were left out, or sent in a simpler form."
        each("loadgen_replay_commands_total", .counter, help, by: "treatment") { row in
            guard let replay = row.replay else { return nil }
            return [("skipped", replay.skipped), ("simplified", replay.simplified)].map { treatment, commands in
                (treatment, commands.reduce(0.0) { $0 + Double($1.count) })
            }
        }
    }

    private mutating func bottlenecks() {
        add("loadgen_busy_ratio", .gauge, "The share of the window for which a resource was busy.", by: "resource") {
            $0.bottleneck?.uses.map { ($0.resource.rawValue, $0.busy) }
        }
        add("loadgen_limit_info", .gauge, "The resource that limited a scenario; always 1.", by: "resource") {
            $0.bottleneck?.limit.map { [($0.rawValue, 1)] }
        }
    }

    // MARK: faults, the check of the data, and rates

    private mutating func failover(_ result: FailoverResult) {
        let labels = identity + [("fault", result.fault)]
        func times(_ measure: String, _ help: String, _ value: (FailoverResult.Trial) -> Double?) {
            let (name, values) = ("loadgen_failover_\(measure)_seconds", result.trials.compactMap(value))
            let buckets = LatencySummary.bucketLadder.map { bound in
                let seconds = Double(bound) / 1e9
                return (seconds: seconds, count: UInt64(values.count { $0 <= seconds }))
            }
            text.family(name, .histogram, help)
            text.histogram(name, labels, buckets: buckets, count: UInt64(values.count), sum: values.reduce(0, +))
        }
        times("gap", "Longest time without an acknowledged write around a fault.", \.gapSeconds)
        times(
            "first_success", "From the fault to the first acknowledgement of a write that was due after it.",
            \.firstSuccessSeconds)
        times("catch_up", "From the restart of the node that was hit until it had caught up.", \.caughtUpSeconds)
        gauge(
            "loadgen_failover_replaced_max_seconds", "The longest time until another node led.",
            result.replacements.maximum, labels: labels)
        add(
            "loadgen_failover_elections_total", .counter, "Raft terms that began, summed over all trials.",
            [(labels, Double(result.elections))])
        let worst = result.gaps.maximum ?? 0
        gauge("loadgen_failover_gap_max_seconds", "The worst gap of all trials.", worst, labels: labels)
    }

    private mutating func chaos(_ result: ChaosResult) {
        let faults: [(String, Double?)] = result.counts.map { ($0.fault, Double($0.count)) }
        add("loadgen_chaos_faults_total", .counter, "Faults injected into the cluster.", by: "fault", faults)
        let slowest = result.events.map(\.recovery).max() ?? 0
        gauge("loadgen_chaos_recovery_max_seconds", "Longest time until all nodes had caught up.", slowest)
        let kinds = (result.unavailability ?? []).map { (identity + [("fault", $0.fault), ("target", $0.target)], $0) }
        for (labels, kind) in kinds {
            add(
                "loadgen_chaos_unavailability_seconds", .gauge,
                "Longest time without an acknowledged write, of all faults of a kind.", labels, by: "statistic",
                [
                    ("p50", kind.p50Seconds), ("max", kind.maxSeconds), ("bound", kind.boundSeconds),
                    ("max_with_fault", kind.maxWithFaultSeconds),
                ])
        }
        add(
            "loadgen_chaos_unavailability_exceeded_total", .counter,
            "Faults whose unavailability exceeded the bound of their kind.", kinds.map { ($0, Double($1.exceeded)) })
        let counted = result.events.compactMap(\.catchUp)
        guard !kinds.isEmpty, !counted.isEmpty else { return }
        let (sent, lacked) = (counted.reduce(0) { $0 + $1.sentBytes }, counted.reduce(0) { $0 + $1.lackedBytes })
        add(
            "loadgen_chaos_catch_up_bytes_total", .counter,
            "Bytes sent to returning nodes, and the bytes that they lacked.", by: "what",
            [("sent", Double(sent)), ("lacked", Double(lacked))])
    }

    private mutating func verification(_ result: VerificationResult) {
        func count(_ name: String, _ help: String, _ keys: UInt64?, _ records: UInt64) {
            let counts = [("key_value", keys.map { Double($0) }), ("ingest", Double(records))]
            add("loadgen_\(name)_total", .counter, help, by: "scenario", counts)
        }
        count("verified_writes", "Acknowledged writes read back.", result.keysChecked, result.recordsChecked)
        count("lost_writes", "Acknowledged writes that were not there.", result.keysLost, result.recordsLost)
        count("corrupt_writes", "Writes that came back wrong.", result.keysCorrupt, result.recordsCorrupt)
        count("duplicate_records", "Records that appear twice.", nil, result.recordsDuplicated)
    }

    /// Rates are values, because a label would have unbounded cardinality.
    private mutating func curve(_ curve: RateCurve) {
        let labels = identity + [("workload", curve.workload)]
        gauge(
            "loadgen_rate_sustained_operations_per_second",
            "Highest offered rate that met the objective; for a sweep, its knee.",
            curve.answer(isSearch: report.isSearch)?.offeredPerSecond ?? (report.isSearch ? nil : 0),
            labels: labels + [("objective", curve.objective)])
        let steps = curve.ascending.enumerated().map { (labels + [("step", String($0 + 1))], $1) }
        func step(_ name: String, _ help: String, _ value: (RatePoint) -> Double) {
            add(name, .gauge, help, steps.map { ($0, value($1)) })
        }
        step("loadgen_rate_offered_operations_per_second", "Offered rate of a step.", \.offeredPerSecond)
        step("loadgen_rate_achieved_operations_per_second", "Reached rate of a step.", \.achievedPerSecond)
        step("loadgen_rate_step_sustained", "1 when the step met the objective.") { $0.isSustained ? 1 : 0 }
        for (labels, point) in steps {
            let help = "Response time from the intended start, for each step."
            summary("loadgen_rate_response_quantile_seconds", help, labels, point.response)
        }
    }
}
