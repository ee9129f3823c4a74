// The node's disk and the key-value store's files in the Prometheus text format.
package import FileIO
package import Storage
package import Telemetry

extension NodeMetrics {
    package static func write(_ activity: StoreActivity, to text: inout PrometheusText) {
        let readings: [(name: String, kind: PrometheusText.Kind, help: String, value: UInt64)] = [
            ("strata_store_file_bytes", .gauge, "Files of the key-value store.", activity.fileBytes),
            (
                "strata_store_compaction_debt_bytes", .gauge, "Bytes that the store's background work has to rewrite.",
                activity.compactionDebtBytes
            ),
            (
                "strata_store_cache_hits_total", .counter, "Blocks that readers found in the store's cache.",
                activity.cacheHits
            ),
            (
                "strata_store_cache_misses_total", .counter, "Blocks that readers had to read from files.",
                activity.cacheMisses
            ),
        ]
        for reading in readings {
            text.family(reading.name, reading.kind, reading.help)
            text.sample(reading.name, [], Double(reading.value))
        }
    }

    package static func write(_ space: DiskSpace, to text: inout PrometheusText) {
        text.family("strata_disk_free_bytes", .gauge, "Free space of the file system that holds the data folder.")
        text.sample("strata_disk_free_bytes", [], Double(space.freeBytes))
        text.family("strata_disk_size_bytes", .gauge, "Size of the file system that holds the data folder.")
        text.sample("strata_disk_size_bytes", [], Double(space.totalBytes))
    }
}
