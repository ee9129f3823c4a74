// Opening a stand-alone store checks the log and the engine's files against each other and replays unflushed entries.
// It must refuse a log that detectably lacks entries which were acknowledged as durable.
public import FileIO
internal import SegmentedLog

extension StandaloneStore {
    /// The maximum number of no-op entries per append when a gap is filled.
    private static let fillerCount: UInt64 = 10_000
    private static let replayBytes = 4 << 20

    /// Opens or creates the store: the engine in `directory/store`, the log in `directory/log`. Replays what the engine
    /// has not flushed.
    ///
    /// A store with the older `directory/wal` is migrated first. Builds that wrote `wal` can't open it afterwards.
    public static func open(
        directory: String, fileSystem: any FileSystem, options: StandaloneOptions
    ) throws(StorageError) -> StandaloneStore {
        precondition(
            options.logSegmentBytes >= 4096 && options.groupBytesMax > 0 && options.waitSecondsMax > 0,
            "a log segment of at least a page, a group of at least a byte, a wait of at least a second")
        return try StoreFolder(directory: directory, fileSystem: fileSystem).lock { (lock) throws(StorageError) in
            try migrate(directory, fileSystem, options)
            let log = try openLog(directory, fileSystem, options)
            let engine = try openStore(
                kind: options.engine, directory: directory + "/store", fileSystem: fileSystem, options: options.store)
            do throws(StorageError) {
                try align(log, with: engine, options)
                try replay(log, into: engine)
                // From here on a damaged end can't look like an interrupted write.
                try onLog { () throws(SegmentedLogError) in _ = try log.markEnd() }
                return StandaloneStore(engine: engine, options: options, log: log, lock: lock)
            } catch {
                engine.close()
                throw error
            }
        }
    }

    /// The log is created before the engine's folder, so an engine without a log means that the log was lost.
    private static func openLog(
        _ directory: String, _ fileSystem: any FileSystem, _ options: StandaloneOptions
    ) throws(StorageError) -> SegmentedLog {
        let path = directory + "/log"
        let hasEngine = try disk { () throws(FileIOError) in try fileSystem.exists(directory + "/store") }
        try disk { () throws(FileIOError) in
            if !hasEngine { try fileSystem.createDirectory(path) }
            // A killed process may have left directory entries unsynced. Sync them before relying on them.
            try fileSystem.syncAncestors(of: path)
        }
        return try onLog { () throws(SegmentedLogError) in
            try SegmentedLog.open(
                directory: path, fileSystem: fileSystem, options: options.log, floor: hasEngine ? LogFloor.none : nil)
        }
    }

    /// Extends the log up to the engine's newest flushed entry.
    ///
    /// After a power cut, the log may lack unsynced entries that the engine has flushed. No-op entries replace them.
    /// They were all in the newest segment, so the segment size bounds their number.
    private static func align(
        _ log: SegmentedLog, with engine: any KeyValueStore, _ options: StandaloneOptions
    ) throws(StorageError) {
        let flushed = engine.flushed.index
        guard log.firstIndex <= flushed + 1 else {
            throw .missingFile(path: "\(log.path) (from entry \(flushed + 1) on; it begins at \(log.firstIndex))")
        }
        guard log.lastIndex < flushed else { return }
        let missing = flushed - log.lastIndex
        guard missing <= UInt64(max(options.logSegmentBytes, 64 << 20) / FrameHeader.byteCount) else {
            throw .missingFile(path: "\(log.path) (up to entry \(flushed); it ends at \(log.lastIndex))")
        }
        while log.lastIndex < flushed {
            var frames = FrameBatch()
            for index in log.lastIndex + 1...min(flushed, log.lastIndex + fillerCount) {
                frames.append(kind: .noop, index: index, term: 0, baseOffset: 0, recordCount: 0, payload: [])
            }
            try onLog { () throws(SegmentedLogError) in try log.append(frames, durability: .process) }
        }
    }

    private static func replay(_ log: SegmentedLog, into engine: any KeyValueStore) throws(StorageError) {
        var next = engine.flushed.index + 1
        while true {
            let from = next
            let frames = try onLog { () throws(SegmentedLogError) in
                try log.read(from: from, through: .max, maxBytes: replayBytes)
            }
            if frames.isEmpty { return }
            for (position, header) in frames.headers.enumerated() where header.kind == .command {
                try replay(WriteBatch(validating: Array(frames.payload(position))), at: header.index, into: engine)
            }
            next = frames.lastIndex + 1
        }
    }

    /// Applies one logged batch. No background thread runs yet, so it does the maintenance that is urgent.
    static func replay(_ batch: WriteBatch, at index: UInt64, into engine: any KeyValueStore) throws(StorageError) {
        while engine.needsBackpressure { if try !engine.performMaintenance() { break } }
        _ = try engine.apply(batch, at: LogPosition(index: index, term: 0))
    }
}
