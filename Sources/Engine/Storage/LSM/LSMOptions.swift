// The options of the LSM store.
package import FileIO
public import Memory

/// The configuration of an ``LSMStore``.
public struct LSMOptions: Sendable, Hashable {
    /// A memtable is sealed when a batch may no longer fit into this many bytes. A larger batch gets a larger one.
    public var memtableBytes = 64 << 20
    /// The budget in bytes for memtables, indexes, filters and cached blocks.
    ///
    /// It limits only the block cache, which gets what the others leave. Blocks that are being read may exceed it.
    public var memoryBudgetBytes = 512 << 20
    /// Keeps a hash index beside each memtable, so that point reads need not search its skip list.
    ///
    /// Puts must update the index. Its 8-byte slots, at most 5/8 of them used, come on top of ``memtableBytes``.
    public var memtableHashIndex = false
    /// The number of unflushed sealed memtables at which ``LSMStore/needsBackpressure`` turns true.
    public var sealedMemtablesMax = 2
    /// Bytes of a data block before its 8-byte trailer.
    public var blockBytes = 4096
    /// The size above which a table's index is split into parts of `blockBytes`, read and cached like blocks.
    public var indexBytes = 128 << 10
    /// The Bloom filter's bits per key. 10 bits give about 1% false positives.
    public var bloomBitsPerKey = 10
    /// The compression of data blocks in new tables. Existing tables stay readable when it changes.
    public var compression = BlockCompression.none
    /// The allocator of memtables and cached blocks.
    ///
    /// With `arena` a memtable is one reservation. With the others each entry is an allocation of its own.
    public var allocator = AllocatorKind.arena
    /// The smallest target size of a level below level 0. Above that, each level's target is a tenth of the next.
    public var levelBaseBytes: UInt64 = 256 << 20
    /// Size at which a compaction begins the next table.
    public var tableBytes: UInt64 = 64 << 20
    /// Tables in level 0 that make a compaction due. ``LSMStore/performCompaction()`` may wait for twice as many.
    public var level0Trigger = 4
    /// The number of level 0 tables above which writers are throttled.
    public var level0Slow = 20
    /// Tables in level 0 at which ``LSMStore/needsBackpressure`` turns true.
    public var level0Stop = 36
    /// The identifier of a new store and the seed of the skip lists' heights.
    ///
    /// Give each production store a different seed, so that a block of another store fails the checksum.
    public var seed: UInt64 = 0x5354_5241_5441
    /// A table is synced whenever this many bytes were written, so that a log's sync on the same disk never waits for a
    /// whole table. With nil it is synced once, at its end.
    package var tableSyncBytes: UInt64?
    /// Whether the store shares its disk with logs that must not run out of space. If so, applied entries wait in
    /// memory instead of taking the last free bytes.
    package var leavesSpaceForLogs: Bool = false
    /// Is told before each step of a flush, purge or compaction how much space is left for those logs.
    package var spaceObserver: DiskSpaceObserver?
    /// The bytes of the next memtable that writers may fill during a flush, on top of the usual allowance.
    package var overlapBytes: Int = 0
    /// Whether memtables reuse each other's memory, and maintenance touches it ahead of the writer.
    package var preparesMemory: Bool = false

    /// The smallest allowed `memtableBytes`.
    public static let memtableBytesMin = 16 << 10

    /// Creates the default options.
    public init() {}

    /// Adapts a store to a disk that it shares with a log, and to replicas that get the same writes.
    ///
    /// Memtables of equal size would be flushed and compacted on all replicas at the same moment. So ``seed`` shrinks
    /// them by up to an eighth.
    package mutating func yieldToTheLog() {
        tableSyncBytes = 2 << 20
        preparesMemory = true
        memtableBytes -= Int(seed % UInt64(memtableBytes / 8 + 1))
    }

    /// The block cache's capacity: the budget minus full memtables and the `pinned` bytes of filters and of table and
    /// memtable indexes.
    func cacheBytes(pinned: Int) -> Int {
        max(0, memoryBudgetBytes - (sealedMemtablesMax + 1) * memtableBytes - pinned)
    }
}
