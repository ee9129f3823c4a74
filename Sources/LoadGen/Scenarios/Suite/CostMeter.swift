// Measures what the operations of a scenario cost the servers. It reads their counters only while no load runs: before
// the warm-up and after the last answer. So the counters and the operations cover the same span.
import Glibc
import LabCluster
import LabKit
import LoadCore
import StrataClient

/// One for a run. Scenarios follow each other.
struct CostMeter {
    private let read: () -> [ServerCounters]
    private var span: (live: LiveCounters, operations: UInt64, counters: [ServerCounters])?
    /// This process's processor time when the span began.
    private var ownSeconds: Double?

    /// - Parameter read: returns the counters of every server, or nothing when one does not answer.
    init(read: @escaping () -> [ServerCounters]) {
        self.read = read
    }

    /// Starts a span whose operations `live` counts.
    mutating func begin(_ live: LiveCounters) {
        span = (live, live.counts.ok, read())
        ownSeconds = ServerProcess.processorSeconds(of: getpid())
    }

    /// The processor time of this process per operation in the span so far; nil when unknown.
    var generatorSecondsPerOperation: Double? {
        guard let span, let before = ownSeconds, let now = ServerProcess.processorSeconds(of: getpid()) else {
            return nil
        }
        let operations = span.live.counts.ok - span.operations
        return operations > 0 ? (now - before) / Double(operations) : nil
    }

    /// Ends the span and starts the next one.
    /// - Returns: the cost of an operation in the span that ended; nil when unknown.
    mutating func lap() -> OperationCost? {
        guard let before = span else { return nil }
        let (operations, counters) = (before.live.counts.ok, read())
        span = (before.live, operations, counters)
        return OperationCost(from: before.counters, to: counters, operations: operations - before.operations)
    }
}

extension Target {
    /// The counters of every server, from its process if that is known, and from its `/metrics` if it has them.
    func counters(processes: [Int32]) -> [ServerCounters] {
        let metrics = scrape()
        guard !processes.isEmpty else { return metrics.map { ServerCounters(metrics: $0, deviceBytes: nil) } }
        let forked = ProcessFamily.descendants(of: processes)
        // Only sums are used, so it does not matter which answer goes with which process.
        return processes.enumerated().map { index, pid in
            var counters = ServerCounters(
                metrics: metrics.count == processes.count ? metrics[index] : [],
                deviceBytes: ProcessFacts.deviceBytes(of: pid))
            counters.cpuSeconds = ServerProcess.processorSeconds(of: pid)
            counters.memory = ServerProcess.memory(of: pid)
            counters.kernel = ServerProcess.kernelCounts(of: pid, countsMachine: index == 0)
            counters.add(forked[index], runningDeviceBytes: forked[index].running.compactMap(ProcessFacts.deviceBytes))
            return counters
        }
    }

    /// Returns each server's `/metrics`; empty if one has no HTTP listener or does not answer within a second.
    func scrape() -> [[UInt8]] { NodeProbe.scrape(probes, seconds: 1) }

    /// One for each server; empty if one has no HTTP listener.
    var probes: [NodeProbe] {
        if let cluster { return cluster.nodes.map(\.probe) }
        if foreign == .etcd { return foreignEndpoints.map { NodeProbe(address: $0) } }
        let members = running?.members ?? []
        let addresses = members.compactMap { $0.details.listeners["http"].flatMap { try? SocketAddress(parsing: $0) } }
        return addresses.count == members.count ? addresses.map { NodeProbe(address: $0) } : []
    }
}

extension NodeProbe {
    /// Returns each server's `/metrics`; empty if one does not answer in time.
    static func scrape(_ probes: [NodeProbe], seconds: Double) -> [[UInt8]] {
        var answers: [[UInt8]] = []
        for probe in probes {
            guard let body = probe.get("/metrics", seconds: seconds) else { return [] }
            answers.append(body)
        }
        return answers
    }
}

extension ServerCounters {
    /// - Parameter metrics: a node's `/metrics`. The metrics that are read here have no labels.
    init(metrics: [UInt8], deviceBytes: UInt64?) {
        let value = MetricsPage(metrics).value
        self.init(
            startSeconds: value("process_start_time_seconds"), cpuSeconds: value("process_cpu_seconds_total"),
            deviceBytes: deviceBytes.map { Double($0) },
            syncs: value("strata_log_syncs_total") ?? value("etcd_disk_wal_fsync_duration_seconds_count"))
    }
}
