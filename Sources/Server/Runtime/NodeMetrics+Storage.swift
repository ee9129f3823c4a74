// The node's disk, its journal and the key-value store's files in the Prometheus text format.
package import FileIO
package import SegmentedLog
package import Storage
import Synchronization
package import Telemetry

extension NodeMetrics {
    package static func write(_ activity: StoreActivity, to text: inout PrometheusText) {
        let readings: [(name: String, kind: PrometheusText.Kind, help: String, value: UInt64)] = [
            ("strata_store_file_bytes", .gauge, "Bytes of the key-value store's files.", activity.fileBytes),
            (
                "strata_store_compaction_debt_bytes", .gauge, "Bytes that compaction still has to rewrite.",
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

    package static func write(_ journal: LogJournal.Statistics, to text: inout PrometheusText) {
        let counts: [(name: String, help: String, value: UInt64)] = [
            ("strata_journal_writes_total", "Durable writes of the journal that the logs share.", journal.writes),
            ("strata_journal_appends_total", "Appends to logs that the journal made durable.", journal.appends),
            (
                "strata_journal_checkpoints_total", "Times that the logs were synced to free the journal.",
                journal.checkpoints
            ),
            (
                "strata_log_direct_read_bytes_total", "Records that were read past the page cache.",
                DirectTransfers.read.load(ordering: .relaxed)
            ),
            (
                "strata_log_direct_written_bytes_total", "Large appends that were written past the page cache.",
                DirectTransfers.written.load(ordering: .relaxed)
            ),
            (
                "strata_log_fallback_written_bytes_total", "Large appends that could not bypass the page cache.",
                DirectTransfers.writtenToCache.load(ordering: .relaxed)
            ),
        ]
        for count in counts {
            text.family(count.name, .counter, count.help)
            text.sample(count.name, [], Double(count.value))
        }
    }

    package static func write(_ space: DiskSpace, to text: inout PrometheusText) {
        text.family("strata_disk_free_bytes", .gauge, "Free space of the file system that holds the data folder.")
        text.sample("strata_disk_free_bytes", [], Double(space.freeBytes))
        text.family("strata_disk_size_bytes", .gauge, "Size of the file system that holds the data folder.")
        text.sample("strata_disk_size_bytes", [], Double(space.totalBytes))
    }
}
