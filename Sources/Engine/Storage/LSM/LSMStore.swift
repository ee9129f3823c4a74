// The LSM store has no log of its own: the Raft log is its write-ahead log. A write goes into a memtable, a flush turns
// a full memtable into a table of level 0, and compactions merge tables into deeper levels. Each flush records in the
// manifest the last log entry that the tables cover. The log is trimmed by `flushed`, so that must never exceed the
// recorded position. The store starts no threads: the caller's threads apply, read and run maintenance.
internal import Synchronization

/// A ``KeyValueStore`` built on a log-structured merge tree with leveled compaction.
///
/// ```swift
/// let store = try LSMStore.open(directory: "data/kv", fileSystem: fileSystem, options: LSMOptions())
/// for entry in log[(store.flushed.index + 1)...] { try store.apply(entry.batch, at: entry.position) }
/// ```
///
/// A full disk fails only the current call. Applied entries stay readable in memory. Once there is space, a retry
/// succeeds and a paused compaction resumes by itself. Maintenance that fails to read is tried again four times, in
/// later calls. A compaction that still fails, and any other error of a compaction or a manifest write, makes the
/// store read-only until it is reopened. So does a failed sync, even for lack of space.
public final class LSMStore: KeyValueStore {
    // Each part has its own lock and calls only the parts below it. So locks are always taken in this order.

    /// Chooses and runs compactions.
    let compactor: Mutex<Compactor>
    /// Writes sealed memtables to level 0.
    private let flusher: Flusher
    /// Records in the manifest which tables count.
    let versions: VersionSet
    /// Takes writes, and holds the memtables and tables that readers see.
    let tree: LSMTree
    private let flushRetry: Mutex<ReadRetry> = Mutex(ReadRetry())

    init(tree: LSMTree, versions: VersionSet) {
        self.tree = tree
        self.versions = versions
        flusher = Flusher(versions: versions, tree: tree)
        compactor = Mutex(Compactor(flusher: flusher, versions: versions, tree: tree))
    }

    /// The newest applied log entry.
    public var applied: LogPosition { tree.applied }

    /// The newest log entry that the tables and the manifest cover.
    public var flushed: LogPosition { tree.flushed }

    /// The sequence of the newest applied operation, or 0 if there is none.
    public var lastSequence: UInt64 { tree.lastSequence }

    /// The number of tables on disk.
    public var tableCount: Int { tree.current.version.tableCount }

    /// The current memory use of memtables, block cache, indexes and filters.
    public var memory: StoreMemory { tree.memory }

    /// The current table sizes, compaction debt and block cache statistics.
    public var activity: StoreActivity {
        let version = tree.current.version
        return StoreActivity(
            fileBytes: version.levels.indices.reduce(0) { $0 + version.bytes(of: $1) },
            compactionDebtBytes: compactionDebtBytes, cacheHits: tree.cache.hits, cacheMisses: tree.cache.misses)
    }

    /// Releases the directory lock without flushing. Running reads finish; later writes fail.
    public func close() {
        compactor.withLock { compactor in
            compactor.abandonJob()
            flusher.withLevel0Locked { versions.close() }
        }
    }

    // MARK: Writing

    /// Always true: applying a batch only changes memtables.
    public var appliesInMemory: Bool { true }

    /// Applies one log entry to the memtable and returns the sequence of its first operation.
    public func apply(_ batch: WriteBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try batch.lend { (batch) throws(StorageError) in try tree.write(batch, at: position) }
    }

    /// Whether sealed memtables or level 0 tables have reached their limit.
    ///
    /// The owner should block its writers until maintenance has caught up.
    public var needsBackpressure: Bool { tree.throttle.needsBackpressure }

    /// Returns how long to wait after applying a batch of `bytes` bytes; 0 while flushes and compactions keep up.
    public func writeDelayNanoseconds(bytes: Int) -> UInt64 { tree.throttle.delayNanoseconds(bytes: bytes) }

    // MARK: Maintenance

    /// Writes all applied entries to tables; they are durable on return.
    public func flush() throws(StorageError) {
        try flushing { () throws(StorageError) in try flusher.flushAll() }
    }

    /// Flushes one sealed memtable; returns false if there is none. A compaction may run beside it.
    public func performFlush() throws(StorageError) -> Bool {
        tree.reclaim()
        tree.touchAhead()
        guard tree.throttle.isFlushDue else { return false }
        if let failure = tree.failure { throw failure }
        if flushRetry.withLock({ $0.waits() }) { return false }
        do throws(StorageError) {
            try flushOrPurge()
            flushRetry.withLock { $0.noteSuccess() }
        } catch {
            guard flushRetry.withLock({ $0.retries(after: error) }) else { throw error }
        }
        return true
    }

    /// Flushes the oldest memtable, unless the disk must first be purged for it.
    private func flushOrPurge() throws(StorageError) {
        if flusher.lacksSpace,
            try compactor.withLock({ (compactor) throws(StorageError) in try compactor.purgeForFlush() })
        {
            return
        }
        try flushing { () throws(StorageError) in try flusher.flushOldest() }
        // The flush has dropped its references to the memtable, so its memory can be freed.
        tree.reclaim()
    }

    /// Runs a flush. If it finds the disk full, the running compaction is abandoned to free the space of its output.
    private func flushing(_ flush: () throws(StorageError) -> Void) throws(StorageError) {
        do throws(StorageError) {
            try flush()
        } catch {
            if flusher.lacksSpace { compactor.withLock { $0.abandonJob() } }
            throw error
        }
    }

    /// Flushes one sealed memtable or runs one compaction step; returns false if there is nothing to do now.
    ///
    /// Keep calling it while the store is idle: every 128th call without work checks for deletes in the memtable.
    public func performMaintenance() throws(StorageError) -> Bool {
        if try performFlush() { return true }
        return try compactor.withLock { (compactor) throws(StorageError) in try compactor.step(defersLevel0: false) }
    }

    /// Runs one compaction step beside the flushes of another thread; returns false if there is nothing to do now.
    ///
    /// If writes have arrived since the last call, level 0 may grow to twice its usual size first. Each byte of the
    /// level below is then rewritten half as often.
    public func performCompaction() throws(StorageError) -> Bool {
        tree.reclaim()
        tree.releaseSpareIfIdle()
        return try compactor.withLock { (compactor) throws(StorageError) in try compactor.step(defersLevel0: true) }
    }

    /// Postpones or resumes compaction.
    ///
    /// Compaction still runs if its debt throttles writers or level 0 reaches twice ``LSMOptions/level0Trigger``.
    public func putOffCompaction(_ isPutOff: Bool) { tree.throttle.putOffCompaction(isPutOff) }

    /// Flushes, then compacts a key range down to the deepest level. There it loses versions that no reader can see.
    ///
    /// The range includes `from` and excludes `to`; nil means no end. Tables stay where they are if the disk has no
    /// space to rewrite them.
    public func compact(from: [UInt8] = [], to: [UInt8]? = nil) throws(StorageError) {
        try flush()
        let firstNew = versions.space.nextNumber
        for level in 0..<Version.levelCount {
            while try compactor.withLock({ (compactor) throws(StorageError) in
                try compactor.compact(level: level, from: from, to: to, firstNewTable: firstNew)
            }) {}
        }
    }

    /// The bytes that wait for compaction: all of level 0 plus each intermediate level's excess over its target.
    public var compactionDebtBytes: UInt64 {
        let version = tree.current.version
        return LevelTargets(version, options: tree.options).debt(of: version)
    }

    /// 0 while a memtable waits for its flush. Otherwise it falls from 1 to 0 as level 0 grows from twice to
    /// four times ``LSMOptions/level0Trigger``, or the debt to where writers are throttled.
    public var maintenanceSlack: Double { tree.throttle.slack(debtBytes: compactionDebtBytes) }

    /// Creates a copy of the current store at `target`. The copy appears atomically and is durable on return.
    /// - Parameter target: a folder on the same file system that does not exist yet.
    /// - Returns: the newest log position that it covers.
    /// - Throws: ``StorageError/io(_:)`` with reason `alreadyExists` if `target` exists.
    public func checkpoint(to target: String) throws(StorageError) -> LogPosition {
        try export(to: target).position
    }

    /// Creates a copy like ``LSMStore/checkpoint(to:)`` and also returns the tables' sizes and checksums.
    public func export(to target: String) throws(StorageError) -> StoreExport {
        try flush()
        return try versions.export(to: target)
    }
}

extension LSMStore: StorageEngine {
    package var keepsOrder: Bool { true }
    package var canDeleteEveryKey: Bool { true }
    package func view() -> any StoreView { LSMView(self) }
    package func skipSequences(through last: UInt64) throws(StorageError) { tree.skip(through: try skippable(last)) }

    package func apply(borrowed batch: BorrowedBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try tree.write(batch, at: position)
    }
}
