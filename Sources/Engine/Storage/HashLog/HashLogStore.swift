// The hash log behind KeyValueStore: append-only data files and an index in memory of where each key's newest version
// is (the Bitcask form). A read normally takes one disk access, however large the store. The index must fit into
// memory: a 32-byte slot per key, in a table that grows when it is half full. Like the LSM store it has no log of its
// own and starts no threads. It must never call anything flushed that the checkpoint does not cover.
internal import FileIO
internal import Memory
internal import Synchronization

/// A ``KeyValueStore`` in the style of Bitcask: append-only data files and a hash index in memory.
///
/// `scan` and `stateHash` read every key and sort: O(n log n), because a hash index has no order.
/// Locks, in the order in which they may be taken: maintenance, state.
public final class HashLogStore: KeyValueStore {
    let directory: String
    let fileSystem: any FileSystem
    let options: HashLogOptions
    let store: UInt64
    let state: Mutex<State>
    let maintenance: Mutex<Maintenance>
    let isMergePutOff = Atomic(false)
    /// Set while a range delete holds `state`, which may be for seconds. Threads that must not wait read it instead.
    let summaryDuringRangeDelete: Mutex<Summary?> = Mutex(nil)

    /// The index and the file accounting, guarded by one lock.
    struct State: ~Copyable, Sendable {
        var index: KeyIndex
        /// The live keys among ``ReservedKeys``, in order.
        var reservedKeys: OrderedKeys = OrderedKeys()
        /// For each living ``HashLogView``, where the keys that were written since had their versions.
        var replaced: [UInt64: [[UInt8]: RecordPlace]] = [:]
        var viewsOpened: UInt64 = 0
        /// For each living view from before the store was cleared, the state that it reads.
        var detachedViews: [UInt64: DetachedState] = [:]
        /// The files from before the store was cleared. The next checkpoint removes them.
        var droppedFiles: [UInt32] = []
        /// Every file that the index may point to, by number.
        var files: [UInt32: FileState] = [:]
        /// The file being appended to; 0 when the next write makes one.
        var active: UInt32 = 0
        /// Unwritten bytes of the active file, and their file offset.
        var buffer: [UInt8] = []
        var bufferStart: UInt64 = 0
        var nextNumber: UInt32
        var sequence: UInt64
        var applied: LogPosition
        var flushed: LogPosition
        /// Why writing stopped for good.
        var failure: StorageError?

        init(index: consuming KeyIndex, checkpoint: HashLogCheckpoint) {
            self.index = index
            nextNumber = checkpoint.nextNumber
            sequence = checkpoint.lastSequence
            applied = checkpoint.applied
            flushed = checkpoint.applied
        }
    }

    /// What is known of one data file.
    struct FileState: Sendable {
        var data: DataFile
        /// Bytes including those that still wait in the buffer.
        var bytes: UInt64
        var sequenceMax: UInt64
        /// Bytes of the records that the index points to.
        var liveBytes: UInt64 = 0
        var tombstoneBytes: UInt64 = 0
        var isSealed = false
        /// Sealed and in the checkpoint as such; only these are merged.
        var isSettled = false
        /// Output of a merge that is not published.
        var isDraft = false
        /// Durable bytes.
        var syncedBytes: UInt64 = 0
        /// No delete up to this sequence hides a record of this file, because a later merge wrote it. Not stored.
        var purgedSequence: UInt64 = 0

        /// The oldest delete that may hide a record of this file.
        var firstHidingSequence: UInt64 { max(data.baseSequence, purgedSequence + 1) }
    }

    /// The state of the thread that runs maintenance.
    struct Maintenance: ~Copyable, Sendable {
        var lock: any DirectoryLock
        var merge: MergeJob?
        var pace: WritePace = WritePace()
        var failure: StorageError?

        init(lock: any DirectoryLock) {
            self.lock = lock
        }
    }

    init(
        directory: String, fileSystem: any FileSystem, options: HashLogOptions, store: UInt64,
        state: consuming sending State, lock: any DirectoryLock
    ) {
        self.directory = directory
        self.fileSystem = fileSystem
        self.options = options
        self.store = store
        self.state = Mutex(state)
        maintenance = Mutex(Maintenance(lock: lock))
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
        summary(\.unsettledFiles, or: { $0.unsettledFiles }) >= options.sealedFilesMax
    }

    /// The number of live keys.
    public var count: Int { state.withLock { $0.index.count } }

    /// Bytes of memory that the index takes.
    public var indexBytes: Int { state.withLock { $0.index.memoryBytes } }

    /// The number of data files, and the share of their bytes that is dead.
    public var occupancy: (files: Int, deadShare: Double) {
        state.withLock { state in
            let all = state.files.values.reduce(0) { $0 + $1.bytes }
            let live = state.files.values.reduce(0) { $0 + $1.liveBytes }
            return (state.files.count, all == 0 ? 0 : Double(all - live) / Double(all))
        }
    }

    /// Releases the directory lock without flushing. Running reads finish; later writes fail.
    public func close() {
        maintenance.withLock { maintenance in
            maintenance.failure = .readOnly("the store was closed")
            maintenance.merge = nil
            maintenance.lock.release()
        }
        state.withLock { $0.failure = .readOnly("the store was closed") }
    }

    func path(_ file: HashLogFile) -> String { directory + "/" + file.name }

    /// Ends all writing: what the disk holds is no longer known, and a later success would prove nothing.
    func stop(_ error: StorageError, _ maintenance: inout Maintenance) {
        maintenance.failure = error.ofLaterWrites
        state.withLock { $0.failure = error.ofLaterWrites }
    }
}
