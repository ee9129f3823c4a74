// Nothing here touches the disk, so neither a writer nor a reader ever waits for a flush or a compaction.
internal import Memory
internal import Synchronization

/// The part of an LSM store that is in memory: it applies batches to the active memtable, and shows readers the
/// current memtables and tables.
///
/// The lock of `writer` is taken before the others. Point reads normally take no lock: see ``SuperVersions``.
final class LSMTree: Sendable {
    let options: LSMOptions
    let cache: BlockCache
    let throttle: WriteThrottle
    let snapshots: SnapshotRegistry = SnapshotRegistry()
    private let pages: PageSource
    private let supply: MemTableSupply?
    private let writer: Mutex<Writer>
    private let gaps: KeyGaps = KeyGaps()
    private let superVersions: SuperVersions
    private let positions: Mutex<(applied: LogPosition, flushed: LogPosition)>
    /// Readers ignore operations above this sequence, so they never see a part of a batch.
    private let visibleSequence: Atomic<UInt64>
    /// The hash index size of the last sealed memtable, used as an estimate for the active one.
    private let memtableIndexBytes: Atomic<Int> = Atomic(0)

    private struct Writer: Sendable {
        var active: MemTable
        var counts: MemTableCounts = MemTableCounts()
        var sequence: UInt64
        var applied: LogPosition
        /// The number of memtables made so far, which gives each skip list another seed.
        var memtables: UInt64 = 1
        var failure: StorageError?
    }

    init(_ version: Version, state: ManifestState, options: LSMOptions, pages: PageSource, cache: BlockCache)
        throws(StorageError)
    {
        let supply = MemTableSupply(options, pages: pages)
        let active = try MemTable(
            capacity: options.memtableBytes, source: pages, seed: options.seed, hasIndex: options.memtableHashIndex,
            spare: supply?.spare)
        self.supply = supply
        self.options = options
        self.pages = pages
        self.cache = cache
        throttle = WriteThrottle(options: options)
        writer = Mutex(Writer(active: active, sequence: state.lastSequence, applied: state.applied))
        superVersions = SuperVersions(SuperVersion(active: active, sealed: [], version: version))
        positions = Mutex((applied: state.applied, flushed: state.applied))
        visibleSequence = Atomic(state.lastSequence)
        updateBudgets(for: current)
    }

    // MARK: Reading

    var applied: LogPosition { positions.withLock { $0.applied } }
    var flushed: LogPosition { positions.withLock { $0.flushed } }
    var lastSequence: UInt64 { visibleSequence.load(ordering: .acquiring) }

    /// The super version, retained for iterators and other long reads. Read it before `lastSequence`.
    var current: SuperVersion { superVersions.retained() }

    /// Lends the super version and the newest sequence to a short read, without counting a reference.
    @inline(__always)  // keeps the closure out of the point read
    func read<Value>(_ body: (SuperVersion, UInt64) throws(StorageError) -> Value) throws(StorageError) -> Value {
        let reader = superVersions.enter()
        defer { superVersions.leave(reader) }
        let sequence = lastSequence
        return try reader.borrow { (view) throws(StorageError) in try body(view, sequence) }
    }

    /// Where a walk from `key` can begin, behind keys that are known to be deleted.
    func walkStart(from key: [UInt8], at sequence: UInt64) -> [UInt8] { gaps.start(from: key, at: sequence) }

    /// Notes that a walk at `sequence` has found only deleted keys from `from` up to `end`.
    func noteGap(from: [UInt8], end: [UInt8], at sequence: UInt64) {
        writer.withLock { gaps.note(from: from, end: end, at: sequence, newest: $0.sequence) }
    }

    var memory: StoreMemory {
        let view = current
        let prepared = view.sealed.reduce(view.active.preparedBytes) { $0 + $1.table.preparedBytes }
        let sealed = view.sealed.reduce(0) { $0 + $1.table.list.usedBytes + $1.table.indexBytes }
        // The active memtable's index may be growing, so its size is estimated.
        let active = view.active.list.usedBytes + memtableIndexBytes.load(ordering: .relaxed)
        return StoreMemory(
            budgetBytes: options.memoryBudgetBytes, tableBytes: sealed + active, cacheBytes: cache.usedBytes,
            cacheCapacityBytes: cache.capacityBytes, pinnedBytes: view.version.pinnedBytes,
            unwrittenBytes: view.sealed.reduce(view.active.list.usedBytes) { $0 + $1.table.list.usedBytes },
            preparedBytes: prepared + (supply?.spare.residentBytes ?? 0))
    }

    // MARK: Writing

    /// Inserts a batch into the active memtable, and returns the sequence of its first operation.
    func write(_ batch: BorrowedBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try writer.withLock { (writer) throws(StorageError) -> UInt64 in
            if let failure = writer.failure { throw failure }
            guard position.index > writer.applied.index else {
                throw .staleEntry(index: position.index, applied: writer.applied.index)
            }
            let needed = MemTable.bytesNeeded(for: batch)
            if writer.active.list.freeBytes < needed { try seal(&writer, capacityFor: needed) }
            let first = writer.sequence + 1
            guard UInt64(batch.count) <= SkipList.sequenceMax - writer.sequence else {
                throw .exhausted("2^56 operations were applied, which is the limit: copy the data into a new store")
            }
            if writer.active.list.needsReservation { try reserve(batch, bytes: needed, &writer) }
            if !gaps.isEmpty { gaps.notePuts(of: batch) }
            let deletes = writer.active.insert(batch, firstSequence: first)
            writer.counts.deletes &+= deletes
            writer.counts.entries &+= UInt64(batch.count)
            writer.sequence += UInt64(batch.count)
            writer.applied = position
            if throttle.isFlushDue { throttle.noteActive(filled: writer.active.list.usedBytes) }
            // The sequence comes first, so that a thread that sees the position also sees the data.
            visibleSequence.store(writer.sequence, ordering: .releasing)
            positions.withLock { $0.applied = position }
            return first
        }
    }

    /// Allocates all nodes of a batch, so that it is inserted whole or not at all.
    @inline(never)  // the arena never comes here
    private func reserve(_ batch: BorrowedBatch, bytes: Int, _ writer: inout Writer) throws(StorageError) {
        if writer.active.reserve(batch) { return }
        // A new memtable has all its window numbers (see `EntryHeap`), and the flush of the old one frees memory.
        try seal(&writer, capacityFor: bytes)
        guard writer.active.reserve(batch) else {
            throw StorageError(MemoryError(bytes: bytes, allocator: pages.kind))
        }
    }

    func skip(through last: UInt64) { writer.withLock { $0.sequence = max($0.sequence, last) } }

    /// Why writing has stopped for good.
    var failure: StorageError? { writer.withLock { $0.failure } }

    func refuseWrites(with failure: StorageError) { writer.withLock { $0.failure = failure } }

    // MARK: Sealing

    /// The active memtable, and what it holds at this moment.
    var active: (table: MemTable, counts: MemTableCounts, bytes: UInt64) {
        writer.withLock { ($0.active, $0.counts, UInt64($0.active.list.usedBytes)) }
    }

    /// Seals the active memtable unless it is empty. Returns the point that a flush of all sealed ones reaches.
    func sealAll() throws(StorageError) -> FlushPoint {
        try writer.withLock { (writer) throws(StorageError) in
            if let failure = writer.failure { throw failure }
            if !writer.active.list.isEmpty { try seal(&writer, capacityFor: 0) }
            return FlushPoint(applied: writer.applied, sequence: writer.sequence)
        }
    }

    /// Seals a memtable that is not full, if it is still the active one and has entries. Returns whether it did.
    func sealEarly(_ table: MemTable) -> Bool {
        writer.withLock { (writer) -> Bool in
            guard writer.active === table, !table.list.isEmpty else { return false }
            // Sealing fails if there is no memory for a new memtable. Maintenance tries again later.
            return (try? seal(&writer, capacityFor: 0)) != nil
        }
    }

    /// Starts a new memtable and leaves the old one, when it holds anything, to maintenance.
    private func seal(_ writer: inout Writer, capacityFor needed: Int) throws(StorageError) {
        let capacity = max(options.memtableBytes, needed + SkipList.overheadBytes)
        let fresh = try MemTable(
            capacity: capacity, source: pages, seed: options.seed &+ writer.memtables &* 0x9e37_79b9_7f4a_7c15,
            hasIndex: options.memtableHashIndex, spare: supply?.spare)
        let sealed = SealedMemTable(
            table: writer.active, end: FlushPoint(applied: writer.applied, sequence: writer.sequence))
        replaceSuperVersion { view in
            assert(view.active === sealed.table, "readers see the memtable that the writer fills")
            return SuperVersion(
                active: fresh, sealed: sealed.table.list.isEmpty ? view.sealed : view.sealed + [sealed],
                version: view.version)
        }
        gaps.removeAll()
        writer.active = fresh
        writer.counts = MemTableCounts()
        writer.memtables += 1
    }

    // MARK: Results of flushes and compactions

    /// Shows readers new tables in place of the tables or memtables that they were made from.
    func install(_ added: [PlacedTable], removing removed: [UInt64], flushed: [SealedMemTable]) {
        replaceSuperVersion { view in
            assert(view.sealed.starts(with: flushed) { $0.table === $1.table }, "memtables are flushed oldest first")
            if added.isEmpty, removed.isEmpty, flushed.isEmpty { return view }
            return SuperVersion(
                active: view.active, sealed: Array(view.sealed.dropFirst(flushed.count)),
                version: view.version.applying(adding: added, removing: removed))
        }
    }

    func advanceFlushed(to position: LogPosition) {
        assert(current.sealed.allSatisfy { $0.end.applied.index > position.index }, "flushed entries are in tables")
        positions.withLock {
            assert($0.flushed.index <= position.index, "the flushed position never goes back")
            assert(position.index <= $0.applied.index, "only applied entries are flushed")
            $0.flushed = position
        }
    }

    /// See ``MemTableSupply``. Only maintenance calls these two.
    func touchAhead() {
        guard let supply else { return }
        let view = current
        supply.touchAhead(of: view.active, isFlushing: !view.sealed.isEmpty)
    }

    func releaseSpareIfIdle() { supply?.releaseIfIdle(at: lastSequence) }

    /// Frees the memtables and closes the tables that no reader uses any more.
    func reclaim() { superVersions.reclaim() }

    /// The number of replaced super versions that ``reclaim()`` has not freed yet.
    var retiredCount: Int { superVersions.retiredCount }

    private func replaceSuperVersion(_ change: (SuperVersion) -> SuperVersion) {
        superVersions.replace { view in
            let next = change(view)
            updateBudgets(for: next)
            return next
        }
    }

    /// Adapts the writers' delay and the cache's share of the memory to a new super version.
    private func updateBudgets(for view: SuperVersion) {
        throttle.update(for: view)
        let indexes = view.sealed.map { $0.table.indexBytes }
        if let last = indexes.last { memtableIndexBytes.store(last, ordering: .relaxed) }
        let memtableIndexes = indexes.reduce(memtableIndexBytes.load(ordering: .relaxed), +)
        cache.setCapacity(options.cacheBytes(pinned: view.version.pinnedBytes + memtableIndexes))
    }
}
