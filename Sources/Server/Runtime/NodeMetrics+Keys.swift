// Metrics of keys with revisions: history, expiry, leases and watches. Read on each scrape.
import KeyValue
import Telemetry

extension NodeMetrics {
    static func write(_ keys: KeyspaceStatistics, to text: inout PrometheusText) {
        func gauge(_ name: String, _ value: Double, _ help: String) {
            text.family(name, .gauge, help)
            text.sample(name, [], value)
        }
        let history = keys.state?.hasHistory == true ? keys.state : nil
        gauge(
            "strata_keys_revision", Double(keys.state?.revision ?? 0),
            "The newest revision that this node has applied; 0 until the store keeps revisions.")
        gauge(
            "strata_keys_history_floor", Double(history?.oldestRevision ?? 0),
            "The oldest revision that can be read; 0 while history is off.")
        gauge(
            "strata_keys_history_bytes", Double(keys.state?.historyBytes ?? 0),
            "Bytes of old revisions in the store.")
        gauge(
            "strata_keys_expiry_delay_seconds", Double(keys.expiryDelayMilliseconds) / 1000,
            "For how long the oldest expired key has waited for its deletion.")
        gauge("strata_keys_leases", Double(keys.state?.leaseCount ?? 0), "Leases of keys.")
        gauge("strata_keys_watches", Double(keys.watches), "Open watches on this node.")
        gauge(
            "strata_keys_watch_buffer_bytes", Double(keys.changeBytes),
            "Bytes of recent changes that are kept in memory for watches.")
    }
}
