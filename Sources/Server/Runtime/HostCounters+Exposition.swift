// The host's own counters in the Prometheus text format.
import Cluster
import Synchronization
package import Telemetry

extension HostCounters {
    package func write(to text: inout PrometheusText) {
        func write(
            _ name: String, _ kind: PrometheusText.Kind, _ help: String, _ value: borrowing Atomic<UInt64>,
            scale: Double = 1
        ) {
            text.family(name, kind, help)
            text.sample(name, [], Double(value.load(ordering: .relaxed)) * scale)
        }
        write(
            "strata_raft_candidacies_total", .counter, "Times that a group of this node stood for election.",
            candidacies)
        write(
            "strata_raft_leaderships_total", .counter, "Times that a group of this node won an election.", leaderships)
        write("strata_host_pauses_total", .counter, "Times that the host's loop paused for several ticks.", pauses)
        write("strata_storage_stalls_total", .counter, "Times that the log's disk was stuck.", storageStalls)
        write(
            "strata_raft_election_timeout_seconds", .gauge,
            "The current election timeout: the configured value, or more on a slow network.",
            lossMilliseconds, scale: 1e-3)
        write(
            "strata_maintenance_stalled", .gauge,
            "1 while writes wait and the store's flushes or compactions make no progress.", maintenanceStalled)
        write(
            "strata_apply_lag_seconds", .gauge,
            "The longest time for which a store of this node has known of a commit without applying it.",
            applyLagMilliseconds, scale: 1e-3)
        write(
            "strata_clock_skew_seconds", .gauge, "The largest difference between the clocks of this node and a peer.",
            clockSkewMilliseconds, scale: 1e-3)
        write("strata_scrub_read_bytes_total", .counter, "Bytes that the scrub has read and checked.", scrubbedBytes)
        write(
            "strata_scrub_passes_total", .counter, "Times that the scrub has read all replicas of this node.",
            scrubPasses)
        write(
            "strata_committed_commands_total", .counter,
            "Commands that this node, as leader, acknowledged as committed.", committedCommands)
        write(
            "strata_reads_total", .counter,
            "Reads that were submitted for confirmation by a quorum or by the leader's lease.", reads)
        write("strata_lease_reads_total", .counter, "Reads answered by the leader's lease.", leaseReads)
        text.family("strata_peer_sent_bytes_total", .counter, "Bytes of messages to each other node.")
        for (peer, bytes) in peerBytes.withLock({ $0 }).sorted(by: { $0.key < $1.key }) {
            text.sample("strata_peer_sent_bytes_total", [("peer", peer)], Double(bytes))
        }
        write(
            "strata_raft_spare_appends_total", .counter,
            "Appends that were allowed to wait because processors were busy and no commit needed them.", spareAppends)
        write(
            "strata_kafka_fetch_rests_total", .counter,
            "Fetches of many partitions that were delayed because processors were busy.", fetchRests)
        write(
            "strata_writes_held_seconds_total", .counter,
            "Time for which writes were throttled because the store was behind.",
            throttledNanoseconds, scale: 1e-9)
        write("strata_host_waiting_requests", .gauge, "Requests that wait for a leader or a quorum.", waitingRequests)
        write(
            "strata_host_proposal_bytes", .gauge, "Bytes of writes that this node has accepted and not answered.",
            clientBytes)
        write("strata_raft_inflight_bytes", .gauge, "Bytes of entries sent and not acknowledged.", bytesInFlight)
        write("strata_groups_awake", .gauge, "Groups whose timers run; the others sleep.", groupsAwake)
        write(
            "strata_partitions_under_replicated", .gauge,
            "Partitions led by this node of which a replica is missing, down, or a second behind.",
            underReplicatedPartitions)
        Self.write(progress.withLock { $0 }, to: &text)
    }

    private static func write(_ progress: ReplicationProgress, to text: inout PrometheusText) {
        text.family(
            "strata_follower_lag_entries", .gauge,
            "Entries that another node has not confirmed, of all groups that this node leads.")
        for (peer, entries) in progress.entriesBehind.sorted(by: { $0.key < $1.key }) {
            text.sample("strata_follower_lag_entries", [("peer", peer)], Double(entries))
        }
        let transfers = [("send", progress.sending), ("receive", progress.receiving)]
        text.family("strata_snapshot_transfers", .gauge, "Snapshots on their way to or from another node.")
        for (direction, transfers) in transfers {
            text.sample("strata_snapshot_transfers", [("direction", direction)], Double(transfers.count))
        }
        text.family("strata_snapshot_remaining_bytes", .gauge, "Bytes that running snapshot transfers have left.")
        for (direction, transfers) in transfers {
            text.sample(
                "strata_snapshot_remaining_bytes", [("direction", direction)], Double(transfers.remainingBytes))
        }
    }
}
