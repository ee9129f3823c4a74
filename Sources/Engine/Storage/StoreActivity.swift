// A store's file sizes, compaction debt and cache statistics, for `/metrics`.
internal import Synchronization

/// A store's files and cache at one moment.
public struct StoreActivity: Sendable, Hashable {
    /// Bytes of the files.
    public var fileBytes: UInt64 = 0
    /// Bytes that wait for compaction in an LSM store, or dead bytes in the sealed files of a hash log.
    public var compactionDebtBytes: UInt64 = 0
    /// The number of blocks found in the cache since the store was opened.
    public var cacheHits: UInt64 = 0
    /// The number of blocks read from files after a cache miss since the store was opened.
    public var cacheMisses: UInt64 = 0
}

extension LSMStore {
    /// The current table sizes, compaction debt and block cache statistics.
    public var activity: StoreActivity {
        let version = tree.current.version
        return StoreActivity(
            fileBytes: version.levels.indices.reduce(0) { $0 + version.bytes(of: $1) },
            compactionDebtBytes: compactionDebtBytes, cacheHits: tree.cache.hits, cacheMisses: tree.cache.misses)
    }
}

extension HashLogStore {
    /// The current file sizes and dead bytes. The hash log has no cache.
    public var activity: StoreActivity { summary(\.activity, or: { $0.activity }) }
}

extension HashLogStore.State {
    var activity: StoreActivity {
        var activity = StoreActivity()
        for file in files.values {
            activity.fileBytes += file.bytes
            if file.isSealed { activity.compactionDebtBytes += file.bytes - min(file.bytes, file.liveBytes) }
        }
        return activity
    }
}
