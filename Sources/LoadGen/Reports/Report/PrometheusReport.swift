// run.prom: the report as Prometheus text 0.0.4. Every sample has the low-cardinality identity labels; labels unique to
// a run appear only on loadgen_run_info. Dashboards depend on the metric names: add, don't rename.
internal import Telemetry

/// Rendering of run.prom.
public enum PrometheusReport {
    typealias Labels = [(name: String, value: String)]

    /// Returns the report in the Prometheus text format.
    public static func render(_ report: RunReport) -> String {
        var text = PrometheusText()
        let identity = report.identity.metricLabels
        run(report, identity, &text)
        if let floors = report.machineFloors { self.floors(floors, identity, &text) }
        throughput(report, identity, &text)
        verdicts(report, identity, &text)
        operations(report, identity, &text)
        latencies(report, identity, &text)
        costs(report, identity, &text)
        stages(report, identity, &text)
        CourseReport.render(report, identity, &text)
        bottlenecks(report, identity, &text)
        if let failover = report.failover {
            self.failover(failover, identity, &text)
        }
        if let chaos = report.chaos {
            self.chaos(chaos, identity, &text)
        }
        if let verification = report.verification {
            self.verification(verification, identity, &text)
        }
        report.curve?.render(identity, isSearch: report.isSearch, &text)
        return text.text
    }

    private static func run(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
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
        text.family("loadgen_run_info", .gauge, "Identity of the run that produced this file.")
        text.sample("loadgen_run_info", identity + facts, 1)
        text.family("loadgen_run_valid", .gauge, "1 when the run completed and no check made it invalid.")
        text.sample("loadgen_run_valid", identity, report.valid ? 1 : 0)
        text.family("loadgen_run_duration_seconds", .gauge, "Wall time of the whole run.")
        text.sample("loadgen_run_duration_seconds", identity, report.seconds)
        if !report.checks.isEmpty {
            text.family("loadgen_check_passed", .gauge, "1 when a validity check passed.")
            for check in report.checks {
                text.sample("loadgen_check_passed", identity + [("check", check.check)], check.passed ? 1 : 0)
            }
        }
        guard let floor = report.floor else { return }
        text.family("loadgen_disk_floor_seconds", .summary, "Time of one 4 KiB append with fdatasync on the data disk.")
        text.sample("loadgen_disk_floor_seconds", identity + [("quantile", "0")], floor.minimumSeconds)
        text.sample("loadgen_disk_floor_seconds", identity + [("quantile", "0.5")], floor.p50Seconds)
        text.sample("loadgen_disk_floor_seconds", identity + [("quantile", "0.99")], floor.p99Seconds)
        guard let rate = floor.bytesPerSecond else { return }
        text.family("loadgen_disk_floor_bytes_per_second", .gauge, "The rate of large durable writes on the data disk.")
        text.sample("loadgen_disk_floor_bytes_per_second", identity, rate)
    }

    private static func floors(_ floors: MachineFloors, _ identity: Labels, _ text: inout PrometheusText) {
        func summary(_ name: String, _ help: String, _ p50: Double, _ p99: Double) {
            text.family(name, .summary, help)
            text.sample(name, identity + [("quantile", "0.5")], p50)
            text.sample(name, identity + [("quantile", "0.99")], p99)
        }
        let timer = floors.timer
        summary("loadgen_timer_floor_seconds", "How late a sleeping thread wakes.", timer.p50Seconds, timer.p99Seconds)
        if let trip = floors.loopback {
            summary("loadgen_loopback_floor_seconds", "A TCP round trip on loopback.", trip.p50Seconds, trip.p99Seconds)
        }
        guard let rate = floors.memcpyBytesPerSecond else { return }
        text.family("loadgen_memcpy_floor_bytes_per_second", .gauge, "How fast one thread copies memory.")
        text.sample("loadgen_memcpy_floor_bytes_per_second", identity, rate)
    }

    private static func labels(_ result: ScenarioResult, _ identity: Labels) -> Labels {
        result.relabelled(identity)
            + [("scenario", result.scenario), ("op", result.operation)]
    }

    private static func verdicts(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
        let rows = report.scenarios.map { (labels: labels($0, identity), verdict: report.verdict(on: $0.scenario)) }
        for row in rows {
            text.family("loadgen_figure_quotable", .gauge, "1 when a scenario is neither disturbed nor wrong.")
            text.sample("loadgen_figure_quotable", row.labels, row.verdict.quotable ? 1 : 0)
        }
        for row in rows {
            guard let share = row.verdict.uncertainty else { continue }
            text.family("loadgen_figure_uncertainty_ratio", .gauge, "Relative uncertainty of a scenario's figure.")
            text.sample("loadgen_figure_uncertainty_ratio", row.labels, share)
        }
    }

    private static func throughput(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
        guard !report.scenarios.isEmpty else { return }
        let rate = "loadgen_throughput_operations_per_second"
        text.family(rate, .gauge, "Operations completed inside the measured window, per second.")
        for result in report.scenarios {
            text.sample(rate, labels(result, identity), result.operationsPerSecond)
        }
        let bytes = "loadgen_throughput_bytes_per_second"
        text.family(bytes, .gauge, "Payload bytes completed inside the measured window, per second.")
        for result in report.scenarios {
            text.sample(bytes, labels(result, identity), result.payloadBytesPerSecond)
        }
        let open = report.scenarios.filter { $0.offeredPerSecond != nil }
        guard !open.isEmpty else { return }
        let offered = "loadgen_offered_operations_per_second"
        text.family(offered, .gauge, "Planned rate of an open loop.")
        for result in open {
            text.sample(offered, labels(result, identity), result.offeredPerSecond ?? 0)
        }
    }

    private static func operations(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
        guard !report.scenarios.isEmpty else { return }
        let name = "loadgen_operations_total"
        text.family(name, .counter, "Operations by outcome.")
        for result in report.scenarios {
            let counts = result.counts
            for (outcome, count) in [("ok", counts.ok), ("error", counts.error), ("unknown", counts.unknown)] {
                text.sample(name, labels(result, identity) + [("outcome", outcome)], Double(count))
            }
        }
        let retries = "loadgen_retries_total"
        text.family(retries, .counter, "Further attempts of operations that are counted once.")
        for result in report.scenarios {
            text.sample(retries, labels(result, identity), Double(result.counts.retries))
        }
        guard report.scenarios.contains(where: { $0.reads != nil }) else { return }
        text.family("loadgen_reads_total", .counter, "Reads of single keys, by whether they found the key.")
        for result in report.scenarios {
            guard let reads = result.reads else { continue }
            for (found, count) in [("hit", reads.hits), ("miss", reads.misses)] {
                text.sample("loadgen_reads_total", labels(result, identity) + [("result", found)], Double(count))
            }
        }
    }

    private static func latencies(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
        let kinds: [(name: String, help: String, summary: (ScenarioResult) -> LatencySummary?)] = [
            ("response", "Response time from the intended start.", { $0.response }),
            ("service", "Service time from the send.", { $0.service }),
        ]
        for kind in kinds {
            let rows = report.scenarios.compactMap { result in
                kind.summary(result).map { (labels: labels(result, identity), latency: $0) }
            }
            guard !rows.isEmpty else { continue }
            let histogram = "loadgen_\(kind.name)_seconds"
            text.family(histogram, .histogram, kind.help)
            for row in rows {
                text.histogram(
                    histogram, row.labels, buckets: row.latency.buckets.map { ($0.seconds, $0.count) },
                    count: row.latency.count, sum: row.latency.sum)
            }
            let quantiles = "loadgen_\(kind.name)_quantile_seconds"
            text.family(quantiles, .summary, "Exact quantiles (HDR, 3 digits). " + kind.help)
            for row in rows {
                for entry in row.latency.quantiles {
                    let quantile = PrometheusText.number(entry.quantile)
                    text.sample(quantiles, row.labels + [("quantile", quantile)], entry.seconds)
                }
                text.sample(quantiles + "_sum", row.labels, row.latency.sum)
                text.sample(quantiles + "_count", row.labels, Double(row.latency.count))
            }
        }
    }

    private static func costs(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
        func gauge(_ name: String, _ help: String, _ value: (OperationCost) -> Double?) {
            let rows = report.scenarios.compactMap { result in result.cost.flatMap(value).map { (result, $0) } }
            guard !rows.isEmpty else { return }
            text.family(name, .gauge, help)
            for (result, cost) in rows { text.sample(name, labels(result, identity), cost) }
        }
        gauge("loadgen_operation_cpu_seconds", "Processor time of all servers per operation.", \.cpuSeconds)
        gauge("loadgen_operation_device_bytes", "Bytes that all servers wrote to storage per operation.", \.deviceBytes)
        gauge("loadgen_operation_syncs", "Durable log writes of all servers per operation.", \.syncs)
        gauge("loadgen_operation_user_seconds", "User time of all servers per operation.", \.kernel?.userSeconds)
        gauge("loadgen_operation_kernel_seconds", "Kernel time of all servers per operation.", \.kernel?.kernelSeconds)
        gauge("loadgen_operation_context_switches", "Context switches per operation.", \.kernel?.contextSwitches)
        gauge("loadgen_operation_page_faults", "Page faults of all servers per operation.", \.kernel?.pageFaults)
        gauge("loadgen_operation_network_bytes", "Bytes on loopback per operation.", \.kernel?.networkBytes)
        gauge("loadgen_operation_disk_flushes", "Flushes of the machine's disks per operation.", \.kernel?.diskFlushes)
        gauge("loadgen_operation_system_calls", "System calls of all servers per operation.", \.kernel?.systemCalls)
        gauge("loadgen_server_resident_bytes", "Memory of all servers that is in RAM after a scenario.") {
            $0.memory.map { Double($0.residentBytes) }
        }
    }

    private static func stages(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
        func gauge(_ name: String, _ help: String, _ value: (WriteStages.Part) -> Double?) {
            for result in report.scenarios {
                for part in result.stages?.parts ?? [] {
                    guard let seconds = value(part) else { continue }
                    text.family(name, .gauge, help)
                    text.sample(name, labels(result, identity) + [("stage", part.stage)], seconds)
                }
            }
        }
        gauge("loadgen_write_stage_mean_seconds", "Mean time of one write in a stage.", \.meanSeconds)
        gauge("loadgen_write_stage_p99_bound_seconds", "Upper bound of a stage's p99.", \.p99BoundSeconds)
    }

    private static func bottlenecks(_ report: RunReport, _ identity: Labels, _ text: inout PrometheusText) {
        for result in report.scenarios {
            for use in result.bottleneck?.uses ?? [] {
                text.family("loadgen_busy_ratio", .gauge, "The share of the window for which a resource was busy.")
                text.sample(
                    "loadgen_busy_ratio", labels(result, identity) + [("resource", use.resource.rawValue)], use.busy)
            }
        }
        for result in report.scenarios {
            guard let limit = result.bottleneck?.limit else { continue }
            text.family("loadgen_limit_info", .gauge, "The resource that limited a scenario; always 1.")
            text.sample("loadgen_limit_info", labels(result, identity) + [("resource", limit.rawValue)], 1)
        }
    }

    private static func failover(_ result: FailoverResult, _ identity: Labels, _ text: inout PrometheusText) {
        let labels = identity + [("fault", result.fault)]
        let measures: [(name: String, help: String, values: [Double])] = [
            ("gap", "Longest time without an acknowledged write around a fault.", result.trials.map(\.gapSeconds)),
            (
                "first_success", "From the fault to the first acknowledgement of a write that was due after it.",
                result.trials.compactMap(\.firstSuccessSeconds)
            ),
            (
                "catch_up", "From the restart of the node that was hit until it had caught up.",
                result.trials.compactMap(\.caughtUpSeconds)
            ),
        ]
        for measure in measures {
            let name = "loadgen_failover_\(measure.name)_seconds"
            text.family(name, .histogram, measure.help)
            let buckets = LatencySummary.bucketLadder.map { bound in
                let seconds = Double(bound) / 1e9
                return (seconds: seconds, count: UInt64(measure.values.count { $0 <= seconds }))
            }
            text.histogram(
                name, labels, buckets: buckets, count: UInt64(measure.values.count), sum: measure.values.reduce(0, +))
        }
        let replaced = result.replacements
        if let longest = replaced.maximum {
            text.family("loadgen_failover_replaced_max_seconds", .gauge, "The longest time until another node led.")
            text.sample("loadgen_failover_replaced_max_seconds", labels, longest)
        }
        text.family("loadgen_failover_elections_total", .counter, "Raft terms that began, summed over all trials.")
        text.sample("loadgen_failover_elections_total", labels, Double(result.elections))
        text.family("loadgen_failover_gap_max_seconds", .gauge, "The worst gap of all trials.")
        text.sample("loadgen_failover_gap_max_seconds", labels, result.gaps.maximum ?? 0)
    }

    private static func chaos(_ result: ChaosResult, _ identity: Labels, _ text: inout PrometheusText) {
        text.family("loadgen_chaos_faults_total", .counter, "Faults injected into the cluster.")
        for (fault, count) in result.counts {
            text.sample("loadgen_chaos_faults_total", identity + [("fault", fault)], Double(count))
        }
        text.family("loadgen_chaos_recovery_max_seconds", .gauge, "Longest time until all nodes had caught up.")
        text.sample("loadgen_chaos_recovery_max_seconds", identity, result.events.map(\.recovery).max() ?? 0)
        let kinds = result.unavailability ?? []
        guard !kinds.isEmpty else { return }
        let name = "loadgen_chaos_unavailability_seconds"
        text.family(name, .gauge, "Longest time without an acknowledged write, of all faults of a kind.")
        for kind in kinds {
            let labels = identity + [("fault", kind.fault), ("target", kind.target)]
            text.sample(name, labels + [("statistic", "p50")], kind.p50Seconds)
            text.sample(name, labels + [("statistic", "max")], kind.maxSeconds)
            text.sample(name, labels + [("statistic", "bound")], kind.boundSeconds)
            if let seconds = kind.maxWithFaultSeconds {
                text.sample(name, labels + [("statistic", "max_with_fault")], seconds)
            }
        }
        let exceeded = "loadgen_chaos_unavailability_exceeded_total"
        text.family(exceeded, .counter, "Faults whose unavailability exceeded the bound of their kind.")
        for kind in kinds {
            text.sample(exceeded, identity + [("fault", kind.fault), ("target", kind.target)], Double(kind.exceeded))
        }
        let counted = result.events.compactMap(\.catchUp)
        guard !counted.isEmpty else { return }
        let bytes = "loadgen_chaos_catch_up_bytes_total"
        text.family(bytes, .counter, "Bytes sent to returning nodes, and the bytes that they lacked.")
        text.sample(bytes, identity + [("what", "sent")], Double(counted.reduce(0) { $0 + $1.sentBytes }))
        text.sample(bytes, identity + [("what", "lacked")], Double(counted.reduce(0) { $0 + $1.lackedBytes }))
    }

    private static func verification(_ result: VerificationResult, _ identity: Labels, _ text: inout PrometheusText) {
        let counters: [(name: String, help: String, keys: UInt64?, records: UInt64)] = [
            ("verified_writes", "Acknowledged writes read back.", result.keysChecked, result.recordsChecked),
            ("lost_writes", "Acknowledged writes that were not there.", result.keysLost, result.recordsLost),
            ("corrupt_writes", "Writes that came back wrong.", result.keysCorrupt, result.recordsCorrupt),
            ("duplicate_records", "Records that appear twice.", nil, result.recordsDuplicated),
        ]
        for counter in counters {
            let name = "loadgen_\(counter.name)_total"
            text.family(name, .counter, counter.help)
            if let keys = counter.keys {
                text.sample(name, identity + [("scenario", "key_value")], Double(keys))
            }
            text.sample(name, identity + [("scenario", "ingest")], Double(counter.records))
        }
    }
}
