// A store's memory use and budget, for `/metrics` and for sizing machines.

/// A store's memory at one moment, in bytes.
public struct StoreMemory: Sendable, Hashable {
    /// The total memory budget; nil for the hash log, whose index grows with the number of keys.
    public var budgetBytes: Int?
    /// Filled parts of memtables and their hash indexes, or the index of all keys.
    public var tableBytes = 0
    /// Cached blocks with their slots.
    public var cacheBytes = 0
    /// The block cache's capacity.
    public var cacheCapacityBytes = 0
    /// Indexes and filters of open tables.
    public var pinnedBytes = 0
    /// The capacity of the hash log's write buffer.
    public var bufferBytes = 0
    /// About the disk space that applied entries will take when they are written out.
    package var unwrittenBytes: Int = 0
    /// Memory of memtables that is ready for the next entries.
    package var preparedBytes: Int = 0

    /// All memory that the store holds.
    public var usedBytes: Int { tableBytes + preparedBytes + cacheBytes + pinnedBytes + bufferBytes }
}
