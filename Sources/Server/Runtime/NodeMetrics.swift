// A node's metrics. Instruments are created once, each with a help text. The states of groups are read from the status
// table on each scrape.
import Base
import Broker
package import Cluster
package import FrontEndKit
import GroupService
import KeyValue
package import Logging
import Raft
import SegmentedLog
package import ServerConfig
import Storage
import Telemetry

package final class NodeMetrics: Sendable {
    private let registry = MetricsRegistry()
    private let logWrites: Histogram
    private let logSyncs: Telemetry.Counter
    private let turns: Histogram
    private let runtimeOptions: RuntimeOptions
    let connections: ConnectionGate?
    private let exposure: Exposure?
    /// The metrics of the front ends.
    package let requests: RequestMetrics

    package init(
        runtimeOptions: RuntimeOptions, connections: ConnectionGate? = nil, exposure: Exposure? = nil,
        tracer: TraceFile? = nil,
        logger: Logger? = nil
    ) {
        self.runtimeOptions = runtimeOptions
        self.connections = connections
        self.exposure = exposure
        requests = RequestMetrics(logger: logger, tracer: tracer)
        logWrites = registry.histogram(
            "strata_log_write_seconds", help: "One write of log entries with its sync, as the log writer sees it.")
        logSyncs = registry.counter(
            "strata_log_syncs_total", help: "Durable writes of the log writers: entries, terms and votes.")
        turns = registry.histogram(
            "strata_host_turn_seconds",
            help: "One turn of the host's loop; ticks and messages wait until it ends.")
    }

    func logWrite(nanoseconds: UInt64, syncs: Int) {
        logWrites.record(nanoseconds: nanoseconds)
        logSyncs.increment(by: UInt64(syncs))
    }

    func turn(nanoseconds: UInt64) {
        turns.record(nanoseconds: nanoseconds)
    }

    /// The node's metrics, except those of `Authenticator`, in the Prometheus text format 0.0.4.
    package func exposition(gate: ServiceGate, host: HostCounters, diagnostics: Diagnostics) -> String {
        var text = PrometheusText()
        let status = gate.status()
        text.family("strata_node_info", .gauge, "The node's name, cluster and options as labels; always 1.")
        text.sample(
            "strata_node_info", [("node", status.nodeID), ("cluster", status.clusterID)] + runtimeOptions.labels, 1)
        text.family("strata_node_healthy", .gauge, "1 when the node knows a leader and its storage works.")
        text.sample("strata_node_healthy", [], status.isHealthy ? 1 : 0)
        text.family("strata_feature_level", .gauge, "The feature level that all members support.")
        text.sample("strata_feature_level", [], Double(status.featureLevel))
        text.family(
            "strata_disk_low", .gauge, "1 while the disk is nearly full and clients' records and keys are refused.")
        text.sample("strata_disk_low", [], status.disk == .enough ? 0 : 1)
        text.family("strata_disk_full", .gauge, "1 while this node also refuses records and keys from leaders.")
        text.sample("strata_disk_full", [], status.disk == .full ? 1 : 0)
        let groups = gate.groups
        write(groups, to: &text)
        writeSums(groups, to: &text)
        write(gate.current?.statuses.outages ?? [], to: &text)
        requests.write(to: &text)
        connections?.write(to: &text)
        exposure?.write(to: &text)
        writeBudget(of: gate, to: &text)
        Self.writeMemory(gate.current?.store?.memory, groups: groups, to: &text)
        ProcessMetrics.write(to: &text)
        Self.writeProcessors(to: &text)
        host.write(to: &text)
        diagnostics.write(to: &text)
        text.family("strata_evictions_total", .counter, "Idle state that this node evicted at a limit, by kind.")
        for kind in Eviction.allCases {
            text.sample("strata_evictions_total", [("kind", kind.rawValue)], Double(kind.total))
        }
        if let snapshots = gate.current?.snapshots { write(snapshots, to: &text) }
        write(gate.current?.consumerGroups.lags ?? [], to: &text)
        if let services = gate.current {
            Self.write(services.brokerStatistics(), to: &text)
            Self.write(services.topicTable.removals, to: &text)
            Self.write(services.topicTable.cleaning, to: &text)
            Self.write(
                services.consumerGroups.transactionStatistics, partitionAgeMs: services.broker.oldestOpenTransactionMs,
                to: &text)
            Self.write(services.keyValue.statistics, to: &text)
            if let activity = services.store?.activity { Self.write(activity, to: &text) }
            if let journal = services.journal { Self.write(journal.statistics, to: &text) }
            if let space = services.broker.disk.space { Self.write(space, to: &text) }
        }
        return registry.exposition() + text.text
    }

    /// The most groups that get their own series. With more, only the controller and the key-value group do.
    static let namedGroupsMax = 18

    private func writeSums(_ groups: [(group: GroupID, status: GroupStatus)], to text: inout PrometheusText) {
        let statuses = groups.map(\.status)
        let commitLag = statuses.map { $0.lastIndex - min($0.lastIndex, $0.commitIndex) }.max() ?? 0
        let applyLag = statuses.map { $0.commitIndex - min($0.commitIndex, $0.appliedIndex) }.max() ?? 0
        let readings: [(String, String, Double)] = [
            ("strata_groups", "Raft groups on this node.", Double(groups.count)),
            ("strata_groups_led", "Groups that this node leads.", Double(statuses.count { $0.role == .leader })),
            ("strata_groups_leaderless", "Groups without a known leader.", Double(statuses.count { $0.leader == nil })),
            (
                "strata_commit_lag_max", "The most entries of any group that are not known to be committed.",
                Double(commitLag)
            ),
            (
                "strata_apply_lag_max", "The largest number of committed but unapplied entries in any group.",
                Double(applyLag)
            ),
        ]
        for (name, help, value) in readings {
            text.family(name, .gauge, help)
            text.sample(name, [], value)
        }
    }

    /// How many groups are out of service, and the first of them by name.
    private func write(_ outages: [GroupOutage], to text: inout PrometheusText) {
        text.family("strata_groups_unavailable", .gauge, "Groups that are out of service on this node.")
        text.sample("strata_groups_unavailable", [], Double(outages.count))
        guard !outages.isEmpty else { return }
        text.family(
            "strata_group_unavailable", .gauge, "A group that is out of service on this node, and why; always 1.")
        for outage in outages.prefix(Self.namedGroupsMax) {
            text.sample(
                "strata_group_unavailable",
                [("group", outage.group.description), ("name", outage.name), ("reason", outage.reason)], 1)
        }
    }

    private func write(_ groups: [(group: GroupID, status: GroupStatus)], to text: inout PrometheusText) {
        typealias Reading = (name: String, help: String, value: (GroupStatus) -> Double)
        let readings: [Reading] = [
            ("strata_raft_leader", "1 on the node that leads the group.", { $0.role == .leader ? 1 : 0 }),
            ("strata_raft_term", "Current term of the group.", { Double($0.term) }),
            ("strata_raft_commit_index", "Newest entry known to be committed.", { Double($0.commitIndex) }),
            (
                "strata_raft_applied_index", "Newest entry that the state machine has applied.",
                { Double($0.appliedIndex) }
            ),
            ("strata_raft_last_index", "Newest entry of the group's log.", { Double($0.lastIndex) }),
            ("strata_raft_first_index", "Oldest entry that the group's log still has.", { Double($0.firstIndex) }),
        ]
        // A series for each of thousands of partitions would overload the scraper.
        let named = groups.count <= Self.namedGroupsMax ? groups : groups.filter { $0.group < .firstPartition }
        guard !named.isEmpty else { return }
        for reading in readings {
            text.family(reading.name, .gauge, reading.help)
            for (group, status) in named {
                text.sample(reading.name, [("group", group.description)], reading.value(status))
            }
        }
    }

    private func write(_ lags: [GroupLag], to text: inout PrometheusText) {
        guard !lags.isEmpty else { return }
        text.family(
            "strata_consumer_group_lag_records", .gauge,
            "Committed records that a consumer group has not read, on the node that coordinates it.")
        for lag in lags {
            guard let records = lag.knownRecords else { continue }
            text.sample("strata_consumer_group_lag_records", [("group", lag.group)], Double(records))
        }
        text.family(
            "strata_consumer_group_unseen_partitions", .gauge,
            "Partitions left out of a consumer group's lag, because this node does not know their offsets.")
        for lag in lags {
            text.sample(
                "strata_consumer_group_unseen_partitions", [("group", lag.group)], Double(lag.unknownPartitions))
        }
    }

    private func write(_ snapshots: SnapshotCounters, to text: inout PrometheusText) {
        let readings: [(name: String, help: String, value: UInt64)] = [
            ("strata_snapshots_sent_total", "Snapshots that another member has installed.", snapshots.sent),
            ("strata_snapshots_received_total", "Snapshots installed on this node.", snapshots.received),
            ("strata_snapshots_failed_total", "Transfers that ended without an installed snapshot.", snapshots.failed),
            ("strata_snapshot_sent_bytes_total", "Bytes of snapshots handed to the network.", snapshots.bytesSent),
            ("strata_snapshot_received_bytes_total", "Bytes of snapshots written here.", snapshots.bytesReceived),
            ("strata_log_compactions_total", "Times that the beginning of a log was dropped.", snapshots.compactions),
        ]
        for reading in readings {
            text.family(reading.name, .counter, reading.help)
            text.sample(reading.name, [], Double(reading.value))
        }
    }
}
