// The interface between a key-value state machine and a storage engine. The log that feeds the store is elsewhere (the
// Raft log is the write-ahead log), so the store never syncs on apply.

/// The position of an entry in the replicated log.
public struct LogPosition: Hashable, Sendable {
    /// The entry's index; the first entry has index 1.
    public var index: UInt64
    /// The Raft term in which the entry was created.
    public var term: UInt64

    /// Creates a position from an index and a term.
    public init(index: UInt64, term: UInt64) {
        self.index = index
        self.term = term
    }

    /// The position before the first entry.
    public static let zero = LogPosition(index: 0, term: 0)
}

/// One key with its value.
public typealias KeyValue = (key: [UInt8], value: [UInt8])

/// The result of ``KeyValueStore/export(to:)``.
public struct StoreExport: Hashable, Sendable {
    /// A file whose checksum is known without reading it.
    public struct File: Hashable, Sendable {
        /// The file's name in the exported folder.
        public var name: String
        /// The file's size in bytes.
        public var byteCount: UInt64
        /// CRC-32C of the whole file.
        public var checksum: UInt32
    }
    /// The newest log entry that the export covers.
    public var position: LogPosition
    /// The files whose checksums are known. The folder may contain more files.
    public var knownFiles: [File]
}

/// An ordered map of byte strings, fed by a log that it doesn't own.
///
/// After a restart the owner replays its log from `flushed.index + 1`: the same entries give the same sequences and the
/// same content. Keys are ordered as unsigned bytes.
public protocol KeyValueStore: AnyObject, Sendable {
    /// Applies one log entry. One thread at a time; durable only once ``flushed`` covers it.
    /// - Returns: the sequence of the batch's first operation. Sequences count operations from 1; an empty batch takes
    ///   none and returns the one that comes next.
    /// - Throws: ``StorageError/staleEntry(index:applied:)`` unless `position.index` is above ``applied``.
    func apply(_ batch: WriteBatch, at position: LogPosition) throws(StorageError) -> UInt64

    /// Whether ``apply(_:at:)`` never touches the disk.
    var appliesInMemory: Bool { get }

    /// The newest value of a key, or nil. Any thread, also while another applies. Sees whole batches only.
    func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]?

    /// As ``get(_:)-([UInt8])`` without an array for the key.
    func get(_ key: UnsafeRawBufferPointer) throws(StorageError) -> [UInt8]?

    /// As ``get(_:)-([UInt8])``, but never waits for the disk, so that an event loop may call it.
    ///
    /// `body` gets the value, or nil if there is none. The bytes are valid until it returns; keep it short.
    /// - Returns: false if only the disk knows the answer; `body` did not run then.
    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool

    /// Reads what ``get(_:)-([UInt8])`` will need for these keys into memory, with many reads in flight at once.
    ///
    /// It blocks on the disk, and reports no error. It does nothing if the disk's backend gains nothing from batches.
    func prefetch(_ keys: [[UInt8]])

    /// Up to `limit` live keys from `from` (included) to `to` (excluded; nil: to the end), ascending, as of one moment.
    func scan(from: [UInt8], to: [UInt8]?, limit: Int) throws(StorageError) -> [KeyValue]

    /// The newest applied entry.
    var applied: LogPosition { get }

    /// The newest entry that the files cover: the log is needed from the one after it.
    var flushed: LogPosition { get }

    /// The sequence of the newest applied operation; 0 when there was none.
    var lastSequence: UInt64 { get }

    /// True when memory fills faster than it is written out: the owner should slow its writers down.
    var needsBackpressure: Bool { get }

    /// The store's current memory use. Any thread may read it.
    var memory: StoreMemory { get }

    /// Statistics of files, maintenance and cache. Any thread may read them.
    var activity: StoreActivity { get }

    /// Returns how long to throttle writers after applying a batch of `bytes` bytes; 0 while maintenance keeps up.
    func writeDelayNanoseconds(bytes: Int) -> UInt64

    /// Writes everything applied so far to files; durable on return.
    func flush() throws(StorageError)

    /// Creates a copy of the current store at `target`, durable on return.
    ///
    /// `target` must be on the same file system and must not exist. Immutable files are hard-linked, so an export costs
    /// little more than a flush.
    func export(to target: String) throws(StorageError) -> StoreExport

    /// Runs one step of background maintenance; returns false if none is due, or compaction is postponed or paused.
    ///
    /// Call it from a background thread or the simulator until it returns false.
    func performMaintenance() throws(StorageError) -> Bool

    /// The part of ``performMaintenance()`` that writes memory out, for an owner with two background threads.
    ///
    /// One thread calls this and the other ``performCompaction()``, so that a flush never waits for a compaction.
    func performFlush() throws(StorageError) -> Bool

    /// The rest of ``performMaintenance()``. Keep calling it: while writes arrive, it may put work off.
    func performCompaction() throws(StorageError) -> Bool

    /// How much time maintenance has: from 0 if writers depend on it now, to 1 if it is far from throttling them.
    var maintenanceSlack: Double { get }

    /// Postpones or resumes compaction, to leave the disk to more urgent I/O.
    ///
    /// Compaction still runs if postponing it would throttle writers. Any thread may call this; it returns at once.
    func putOffCompaction(_ isPutOff: Bool)

    /// A hash of all live keys and values in key order: equal on replicas that applied the same entries, whatever
    /// their files look like. Reads everything.
    func stateHash() throws(StorageError) -> UInt64

    /// Returns a snapshot of the applied state.
    ///
    /// Call it on the thread that applies, so that it contains whole entries. It is cheap, except that the hash log
    /// copies its index.
    func storeSnapshot() -> any StoreSnapshot

    /// Releases the folder without flushing. Later writes fail.
    func close()
}

extension KeyValueStore {
    /// By default, does nothing.
    public func prefetch(_ keys: [[UInt8]]) {}

    /// By default, there is nothing to do: ``performCompaction()`` does all.
    public func performFlush() throws(StorageError) -> Bool { false }

    /// By default, the same as ``performMaintenance()``.
    public func performCompaction() throws(StorageError) -> Bool { try performMaintenance() }

    /// By default, maintenance can't wait.
    public var maintenanceSlack: Double { 0 }

    /// By default, every read needs the disk.
    public func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        false
    }
}
