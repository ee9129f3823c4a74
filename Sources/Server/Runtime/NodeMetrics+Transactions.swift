// Transactions in the Prometheus text format. Only a coordinator's leader counts, so sums over nodes give the totals.
import GroupService
import Telemetry

extension NodeMetrics {
    /// - Parameter partitionAgeMs: the age of the oldest transaction that a partition on this node has open. It also
    ///   covers a transaction that its coordinator has ended or forgotten.
    static func write(_ statistics: TransactionStatistics, partitionAgeMs: UInt64, to text: inout PrometheusText) {
        let gauges: [(name: String, help: String, value: Double)] = [
            (
                "strata_transaction_oldest_open_seconds",
                "Age of the oldest open transaction, in this node's partitions and the coordinators that it leads.",
                Double(max(statistics.oldestAgeMs, partitionAgeMs)) / 1000
            ),
            (
                "strata_transactions_open",
                "Transactions that are open or ending, at coordinators that this node leads.",
                Double(statistics.openCount)
            ),
            (
                "strata_transactional_ids", "Transactional ids of the coordinators that this node leads.",
                Double(statistics.idCount)
            ),
        ]
        for gauge in gauges {
            text.family(gauge.name, .gauge, gauge.help)
            text.sample(gauge.name, [], gauge.value)
        }
        let outcomes = [
            ("committed", statistics.commitCount), ("aborted", statistics.abortCount),
            ("timed_out", statistics.timeoutCount),
        ]
        text.family("strata_transactions_total", .counter, "Transactions that this node has decided as a coordinator.")
        for (outcome, count) in outcomes {
            text.sample("strata_transactions_total", [("outcome", outcome)], Double(count))
        }
    }
}
