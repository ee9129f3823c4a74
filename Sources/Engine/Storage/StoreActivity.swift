// A store's file sizes, compaction debt and cache statistics, for `/metrics`.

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
