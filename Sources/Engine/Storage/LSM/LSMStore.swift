// The LSM store has no log of its own: the Raft log is its write-ahead log, and each flush records in the manifest the
// last log entry that the tables cover. `flushed` must never exceed that position. The store starts no threads: the
// caller's threads apply, read and run maintenance.
internal import FileIO
internal import Memory
internal import Synchronization

/// A ``KeyValueStore`` built on a log-structured merge tree with leveled compaction.
///
/// ```swift
/// let store = try LSMStore.open(directory: "data/kv", fileSystem: fileSystem, options: LSMOptions())
/// for entry in log[(store.flushed.index + 1)...] { try store.apply(entry.batch, at: entry.position) }
/// ```
///
/// A full disk fails only the current call. Applied entries stay readable in memory. Once there is space, a retry
/// succeeds and a paused compaction resumes by itself. Any other error of a compaction or a manifest write makes the
/// store read-only until it is reopened. So does a failed sync, even for lack of space.
///
/// Locks, in the order in which they may be taken: compaction, flushing, maintenance, writer, superVersions and
/// positions (both leaves). Point reads take none of these, unless all 64 reader slots are in use: see SuperVersions.
public final class LSMStore: KeyValueStore {
    let directory: String
    let fileSystem: any FileSystem
    let options: LSMOptions
    let pages: PageSource
    let writer: Mutex<Writer>
    let compaction: Mutex<Compaction> = Mutex(Compaction())
    /// Held while a table for level 0 is written, because that level is ordered by the tables' numbers.
    let flushing: Mutex<Void> = Mutex(())
    let maintenance: Mutex<Maintenance>
    /// Where new tables go.
    let space: TableSpace
    let nextFileNumber: Atomic<UInt64>
    /// The last flush found no space. The next one merges all memtables, so that newer deletes make it smaller.
    let flushLacksSpace: Atomic<Bool> = Atomic(false)
    let superVersions: SuperVersions
    private let positions: Mutex<Positions>
    private let visibleSequence: Atomic<UInt64>
    let cache: BlockCache
    let snapshots = SnapshotRegistry()
    let gaps: KeyGaps = KeyGaps()
    let sealedCount = Atomic<Int>(0)
    let level0Count = Atomic<Int>(0)
    let isCompactionPutOff = Atomic(false)
    /// A compaction is due that the disk has no space for. Writers don't wait for it then: only their deletes can help.
    let compactionLacksSpace: Atomic<Bool> = Atomic(false)
    /// The hash index size of the last sealed memtable, used as an estimate for the active one.
    let memtableIndexBytes = Atomic<Int>(0)
    /// Nanoseconds of delay per byte written, with 10 fractional bits.
    let delayPerByte = Atomic<UInt64>(0)
    /// The same, for writers that fill the next memtable faster than the last one is written out.
    let overlapDelayPerByte = Atomic<UInt64>(0)
    /// Bytes that the running flush has written to its table.
    let writtenOut = Atomic<Int>(0)

    /// The state of the thread that applies.
    struct Writer: Sendable {
        var active: MemTable
        var counts: MemTableCounts = MemTableCounts()
        var sequence: UInt64
        var applied: LogPosition
        /// Memtables made so far; varies the skip lists' seeds.
        var memtables: UInt64 = 1
        /// Why writing stopped for good.
        var failure: StorageError?
    }

    /// The state of the thread that compacts.
    struct Compaction: ~Copyable, Sendable {
        var job: CompactionJob?
        /// Calls left before compaction is tried again after the disk was full.
        var pause: Int = 0
        var pace: WritePace = WritePace()
        /// The store's sequence at the last call.
        var seenSequence: UInt64 = 0
        /// The last search for deletes, if it found nothing.
        var emptySearch: DeleteSearch?
        var purge: PurgeRound = PurgeRound()
    }

    /// What flushes and compactions share. Its lock is held while the manifest is written, but not while a table is.
    struct Maintenance: ~Copyable, Sendable {
        var manifest: Manifest
        var state: ManifestState
        /// The manifest's end is unknown since a failed append for lack of space: begin a new one.
        var manifestIsSuspect = false
        var failure: StorageError?
        /// Tables whose edit failed; removed once a new manifest makes sure that nothing names them.
        var orphans: [UInt64] = []
        /// Bytes that compactions have written since the store was opened.
        var compactedBytes: UInt64 = 0
        var lock: any DirectoryLock

        init(manifest: Manifest, state: ManifestState, lock: any DirectoryLock) {
            self.manifest = manifest
            self.state = state
            self.lock = lock
        }
    }

    private struct Positions: Sendable {
        var applied: LogPosition
        var flushed: LogPosition
    }

    init(
        directory: String, fileSystem: any FileSystem, options: LSMOptions, pages: PageSource, active: MemTable,
        version: Version, cache: BlockCache, maintenance: consuming Maintenance
    ) {
        let state = maintenance.state
        self.directory = directory
        self.fileSystem = fileSystem
        self.options = options
        self.pages = pages
        self.cache = cache
        space = TableSpace(
            directory: directory, fileSystem: fileSystem, options: options, store: state.store, cache: cache)
        nextFileNumber = Atomic(state.nextNumber)
        writer = Mutex(Writer(active: active, sequence: state.lastSequence, applied: state.applied))
        superVersions = SuperVersions(SuperVersion(active: active, sealed: [], version: version))
        positions = Mutex(Positions(applied: state.applied, flushed: state.applied))
        visibleSequence = Atomic(state.lastSequence)
        self.maintenance = Mutex(maintenance)
        updatePacing(currentSuperVersion())
    }

    /// The newest applied log entry.
    public var applied: LogPosition { positions.withLock { $0.applied } }

    /// The newest log entry that the tables and the manifest cover.
    public var flushed: LogPosition { positions.withLock { $0.flushed } }

    /// The sequence of the newest applied operation, or 0 if there is none.
    public var lastSequence: UInt64 { visibleSequence.load(ordering: .acquiring) }

    /// The number of tables on disk.
    public var tableCount: Int { currentSuperVersion().version.tableCount }

    /// Releases the directory lock without flushing. Running reads finish; later writes fail.
    public func close() {
        compaction.withLock { compaction in
            compaction.job.take()?.abandon()
            flushing.withLock { _ in
                maintenance.withLock { state in
                    state.failure = .readOnly("the store was closed")
                    state.lock.release()
                }
                writer.withLock { $0.failure = .readOnly("the store was closed") }
            }
        }
    }

    /// Why writing has stopped for good. Reading it never waits for the disk.
    var failure: StorageError? { writer.withLock { $0.failure } }

    func takeFileNumber() -> UInt64 { nextFileNumber.add(1, ordering: .relaxed).oldValue }

    /// Retains the super version for iterators and other long reads. Call it before reading `lastSequence`.
    func currentSuperVersion() -> SuperVersion {
        superVersions.retained()
    }

    func replaceSuperVersion(_ change: (SuperVersion) -> SuperVersion) {
        superVersions.replace { view in
            let next = change(view)
            updatePacing(next)
            return next
        }
    }

    /// Makes a batch visible. The sequence comes first, so that a thread that sees the position also sees the data.
    func publishApplied(_ position: LogPosition, sequence: UInt64) {
        visibleSequence.store(sequence, ordering: .releasing)
        positions.withLock { $0.applied = position }
    }

    func publishFlushed(_ position: LogPosition) {
        positions.withLock { $0.flushed = position }
    }

    func path(_ file: StoreFile) -> String { directory + "/" + file.name }
}
