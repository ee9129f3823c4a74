// The hash log behind KeyValueStore: append-only data files and an index in memory of where each key's newest version
// is (the Bitcask form). A read normally takes one disk access, however large the store. The index must fit into
// memory: a 32-byte slot per key, in a table that grows when it is half full. Like the LSM store it has no log of its
// own and starts no threads. It must never call anything flushed that the checkpoint does not cover.
internal import FileIO
internal import Synchronization

/// A ``KeyValueStore`` in the style of Bitcask: append-only data files and a hash index in memory.
///
/// `scan` and `stateHash` read every key and sort: O(n log n), because a hash index has no order.
public final class HashLogStore: KeyValueStore {
    private static let openings: Atomic<UInt64> = Atomic(0)

    private let options: HashLogOptions
    let folder: StoreFolder
    /// Tells this store from the others that the process has opened, whose files may have the same numbers.
    let opening: UInt64 = HashLogStore.openings.add(1, ordering: .relaxed).newValue
    /// Writes checkpoints and merges files. Its lock is taken before that of `log`.
    let maintenance: Mutex<HashLogMaintenance>
    /// The index and the data files.
    let log: SharedHashLog
    private let isMergePutOff: Atomic<Bool> = Atomic(false)
    /// A range delete may hold the lock of `log` for seconds. The host's thread and event loops must not wait for it,
    /// so meanwhile they get the figures from before it.
    private let summaryDuringRangeDelete: Mutex<Summary?> = Mutex(nil)

    private struct Summary: Sendable {
        let applied: LogPosition
        let flushed: LogPosition
        let sequence: UInt64
        let unsettledFiles: Int
        let deleteAllBytes: Int
        let memory: StoreMemory
        let activity: StoreActivity

        init(_ state: borrowing HashLogState) {
            (applied, flushed, sequence) = (state.applied, state.flushed, state.sequence)
            (unsettledFiles, deleteAllBytes) = (state.files.unsettledCount, state.deleteAllBytes)
            (memory, activity) = (state.memory, state.files.activity)
        }
    }

    init(log: SharedHashLog, folder: StoreFolder, options: HashLogOptions, lock: any DirectoryLock) {
        self.options = options
        self.folder = folder
        self.log = log
        maintenance = Mutex(HashLogMaintenance(log: log, folder: folder, options: options, lock: lock))
    }

    /// Reads one figure from the summary during a range delete, and from the state otherwise.
    private func summary<Figure: Sendable>(_ kept: (Summary) -> Figure, or current: (borrowing HashLogState) -> Figure)
        -> Figure
    {
        summaryDuringRangeDelete.withLock { $0 }.map(kept) ?? log.state.withLock { current($0) }
    }

    /// The newest applied log entry.
    public var applied: LogPosition { summary(\.applied, or: { $0.applied }) }

    /// The newest log entry that the checkpoint covers.
    public var flushed: LogPosition { summary(\.flushed, or: { $0.flushed }) }

    /// The sequence of the newest applied operation, or 0 if there is none.
    public var lastSequence: UInt64 { summary(\.sequence, or: { $0.sequence }) }

    /// Always returns 0: the hash log limits writers only through ``HashLogStore/needsBackpressure``.
    public func writeDelayNanoseconds(bytes: Int) -> UInt64 { 0 }

    /// Whether at least ``HashLogOptions/sealedFilesMax`` sealed files wait for a checkpoint.
    public var needsBackpressure: Bool {
        summary(\.unsettledFiles, or: { $0.files.unsettledCount }) >= options.sealedFilesMax
    }

    /// The number of live keys.
    public var count: Int { log.state.withLock { $0.index.count } }

    /// Bytes of memory that the index takes.
    public var indexBytes: Int { log.state.withLock { $0.index.memoryBytes } }

    /// The current memory use of the key index and the write buffer.
    public var memory: StoreMemory { summary(\.memory, or: { $0.memory }) }

    /// The current file sizes and dead bytes. The hash log has no cache.
    public var activity: StoreActivity { summary(\.activity, or: { $0.files.activity }) }

    var reservedKeys: OrderedKeys { log.state.withLock { $0.reservedKeys } }

    /// Releases the directory lock without flushing. Running reads finish; later writes fail.
    public func close() {
        maintenance.withLock { $0.close() }
        log.state.withLock { $0.refuseWrites(with: .closed) }
    }

    // MARK: Reading

    /// Returns the newest value of `key`, or nil if there is none.
    public func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? {
        try key.withRawBytes { (key) throws(StorageError) in try get(key) }
    }

    /// Returns the newest value of a key given as raw bytes, or nil if there is none.
    public func get(_ key: UnsafeRawBufferPointer) throws(StorageError) -> [UInt8]? {
        let place = log.state.withLock { $0.place(of: key) }
        return try place.value(of: key)
    }

    /// Returns up to `limit` entries in key order, from `from` (included) to `to` (excluded; nil for no end).
    /// - Complexity: O(n log n) for a store of n keys; reads every key.
    public func scan(from: [UInt8], to: [UInt8]?, limit: Int) throws(StorageError) -> [KeyValue] {
        let snapshot = log.state.withLock { $0.snapshot() }
        let keys = try snapshot.sortedKeys { key in
            !key.lexicographicallyPrecedes(from) && to.map { key.lexicographicallyPrecedes($0) } != false
        }
        var found: [KeyValue] = []
        for (key, slot) in keys.prefix(max(0, limit)) { found.append((key: key, value: try snapshot.value(slot))) }
        return found
    }

    /// Returns a hash of all live keys and values in key order. Reads the whole store.
    public func stateHash() throws(StorageError) -> UInt64 { try storeSnapshot().hash(apart: []).keys }

    /// Returns a snapshot of the applied state.
    /// - Complexity: copies 32 bytes per key under the store's lock.
    public func storeSnapshot() -> any StoreSnapshot { log.state.withLock { $0.snapshot() } }

    // MARK: Writing

    /// Always false: applying a batch may read keys from disk and write the buffer.
    public var appliesInMemory: Bool { false }

    /// Applies one log entry atomically and returns the sequence of its first operation.
    public func apply(_ batch: WriteBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        let hasRanges = !batch.isEmpty && batch.hasRangeDeletes
        if hasRanges, let rows = try SingleKeyBatch(rowsLeftBy: batch, in: self) {
            return try clear(leaving: rows, count: batch.count, at: position)
        }
        return try log.state.withLock { (state) throws(StorageError) -> UInt64 in
            try state.checkWrite(at: position)
            guard batch.bytes.count <= HashLogOptions.batchBytesMax else {
                throw .invalidBatch("its \(batch.bytes.count) bytes do not fit into one data file")
            }
            guard hasRanges else {
                return try state.apply(batch, offsets: nil, count: batch.count, at: position, options)
            }
            let summary = Summary(state)
            summaryDuringRangeDelete.withLock { $0 = summary }
            defer { summaryDuringRangeDelete.withLock { $0 = nil } }
            let rows = try SingleKeyBatch(expanding: batch, over: state.snapshot())
            return try state.apply(rows.batch, offsets: rows.sequences, count: batch.count, at: position, options)
        }
    }

    /// Writes the rows into a new file and a new index, which take the place of all others at one moment. The old files
    /// stay on disk until a checkpoint stops naming them.
    private func clear(leaving rows: SingleKeyBatch, count: Int, at position: LogPosition) throws(StorageError)
        -> UInt64
    {
        let successor = try log.state.withLock { (state) throws(StorageError) in
            try state.checkWrite(at: position)
            return try state.makeSuccessor()
        }
        let first = try successor.state.withLock { (new) throws(StorageError) in
            if rows.batch.isEmpty { return new.advance(by: count, to: position) }
            return try new.apply(rows.batch, offsets: rows.sequences, count: count, at: position, options)
        }
        log.state.withLock { $0.exchange(with: successor) }
        return first
    }

    // MARK: Maintenance

    /// Makes all applied entries durable and writes a checkpoint.
    public func flush() throws(StorageError) {
        try maintenance.withLock { (maintenance) throws(StorageError) in try maintenance.checkpoint() }
    }

    /// Checkpoints newly sealed files, or runs one step of a merge or of shrinking the index; returns false if there
    /// was nothing to do.
    ///
    /// Keep calling it while the store is idle: every 128th call without work checks for deletes in the active file.
    public func performMaintenance() throws(StorageError) -> Bool {
        try maintenance.withLock { (maintenance) throws(StorageError) in
            try maintenance.step(isMergePutOff: isMergePutOff.load(ordering: .relaxed))
        }
    }

    /// Pauses or resumes merging. Checkpoints continue.
    public func putOffCompaction(_ isPutOff: Bool) {
        isMergePutOff.store(isPutOff, ordering: .relaxed)
    }

    /// Creates a copy of the current store at `target`. The copy appears atomically and is durable on return.
    /// - Throws: ``StorageError/io(_:)`` with reason `alreadyExists` if `target` exists.
    public func export(to target: String) throws(StorageError) -> StoreExport {
        try maintenance.withLock { (maintenance) throws(StorageError) in try maintenance.export(to: target) }
    }
}

extension HashLogStore: StorageEngine {
    package var keepsOrder: Bool { false }

    /// Whether the deletes of all keys fit half a batch; otherwise `FLUSHDB` is refused. Each key counts with a
    /// record's header, and so do the rows of deadlines and leases. The other half is for writes in flight.
    package var canDeleteEveryKey: Bool {
        summary(\.deleteAllBytes, or: { $0.deleteAllBytes }) <= HashLogOptions.batchBytesMax / 2
    }

    package func view() -> any StoreView { HashLogView(self) }

    /// Every read of the hash log needs the disk.
    package func withValuesInMemory(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (UnsafeRawBufferPointer?) -> Bool
    ) -> Int { 0 }

    package func apply(borrowed batch: BorrowedBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try apply(WriteBatch(validating: Array(batch.bytes)), at: position)
    }

    package func skipSequences(through last: UInt64) throws(StorageError) {
        let last = try skippable(last)
        log.state.withLock { $0.skipSequences(through: last) }
    }
}
