// Topics, partitions and their placement in the Prometheus text format. The number of per-topic series is bounded. Only
// a partition's leader counts produced, stored and removed records, so sums over nodes give the cluster's totals.
package import Broker
import Synchronization
package import Telemetry

extension NodeMetrics {
    /// The label for all topics without their own series. It is not a valid topic name.
    static let otherTopics = "(other)"

    package static func write(_ statistics: BrokerStatistics, to text: inout PrometheusText) {
        writeTopics(statistics.topics, to: &text)
        writeCompactedTopics(statistics.topics, to: &text)
        let gauges: [(name: String, help: String, value: Int)] = [
            (
                "strata_partitions_leaderless", "Partitions of the cluster of which this node knows no leader.",
                statistics.leaderlessPartitions
            ),
            (
                "strata_placement_replica_skew",
                "The highest replica count of any voter minus the lowest.",
                statistics.replicaSkew
            ),
            (
                "strata_placement_leader_skew",
                "The highest number of partitions that any voter leads minus the lowest.",
                statistics.leaderSkew
            ),
            (
                "strata_idempotent_producers",
                "Producers that the partitions of this node remember in order to drop duplicate batches.",
                statistics.producers
            ),
        ]
        for gauge in gauges {
            text.family(gauge.name, .gauge, gauge.help)
            text.sample(gauge.name, [], Double(gauge.value))
        }
    }

    private static func writeTopics(_ topics: [BrokerStatistics.Topic], to text: inout PrometheusText) {
        typealias Reading = (
            name: String, kind: PrometheusText.Kind, help: String, value: (BrokerStatistics.Topic) -> UInt64
        )
        let readings: [Reading] = [
            (
                "strata_topic_produced_records_total", .counter, "Records written to partitions that this node leads.",
                { $0.counters.producedRecords.load(ordering: .relaxed) }
            ),
            (
                "strata_topic_produced_bytes_total", .counter,
                "Bytes of record batches written to partitions that this node leads, as they are stored.",
                { $0.counters.producedBytes.load(ordering: .relaxed) }
            ),
            (
                "strata_topic_consumed_records_total", .counter, "Records that this node has read for consumers.",
                { $0.counters.consumedRecords.load(ordering: .relaxed) }
            ),
            (
                "strata_topic_consumed_bytes_total", .counter,
                "Bytes of record batches that this node has read for consumers, as they are stored.",
                { $0.counters.consumedBytes.load(ordering: .relaxed) }
            ),
            (
                "strata_topic_records", .gauge, "Records that can be read, in partitions that this node leads.",
                { $0.records }
            ),
            ("strata_topic_log_bytes", .gauge, "Bytes of log files and cleaned records on this node.", { $0.logBytes }),
        ]
        // Omit the `(other)` series while it is all zero, as in most clusters.
        let shown = topics.filter { topic in topic.name != nil || readings.contains { $0.value(topic) > 0 } }
        guard !shown.isEmpty else { return }
        for reading in readings {
            text.family(reading.name, reading.kind, reading.help)
            for topic in shown {
                text.sample(reading.name, [("topic", topic.name ?? otherTopics)], Double(reading.value(topic)))
            }
        }
    }

    private static func writeCompactedTopics(_ topics: [BrokerStatistics.Topic], to text: inout PrometheusText) {
        let shown = topics.compactMap { topic -> (labels: [(String, String)], base: UInt64, dirty: UInt64)? in
            guard let (base, dirty) = topic.cleaning, topic.name != nil || base > 0 || dirty > 0 else { return nil }
            return ([("topic", topic.name ?? otherTopics)], base, dirty)
        }
        guard !shown.isEmpty else { return }
        text.family("strata_compaction_dirty_bytes", .gauge, "Bytes of the topic that this node has left to clean.")
        for topic in shown { text.sample("strata_compaction_dirty_bytes", topic.labels, Double(topic.dirty)) }
        text.family("strata_compaction_base_bytes", .gauge, "Bytes of the topic's cleaned records on this node.")
        for topic in shown { text.sample("strata_compaction_base_bytes", topic.labels, Double(topic.base)) }
    }

    static func write(_ cleaning: CleaningCounters, to text: inout PrometheusText) {
        let totals = cleaning.totals
        let counters: [(name: String, help: String, value: UInt64)] = [
            ("strata_compaction_rounds_total", "Rounds of cleaning that this node has finished.", totals.rounds),
            ("strata_compaction_read_bytes_total", "Bytes read to clean compacted topics.", totals.readBytes),
            ("strata_compaction_written_bytes_total", "Bytes of cleaned records written.", totals.writtenBytes),
            ("strata_compaction_failures_total", "Attempts to clean a partition that failed.", totals.failures),
        ]
        for counter in counters {
            text.family(counter.name, .counter, counter.help)
            text.sample(counter.name, [], Double(counter.value))
        }
    }

    package static func write(_ removals: RemovalCounters, to text: inout PrometheusText) {
        let amounts = RemovalReason.allCases.map { (labels: [("reason", $0.rawValue)], amount: removals.amount($0)) }
        text.family(
            "strata_removed_records_total", .counter, "Old records removed from partitions that this node leads.")
        for item in amounts { text.sample("strata_removed_records_total", item.labels, Double(item.amount.records)) }
        text.family(
            "strata_removed_bytes_total", .counter, "Bytes of log files removed from partitions that this node leads.")
        for item in amounts { text.sample("strata_removed_bytes_total", item.labels, Double(item.amount.bytes)) }
    }
}
