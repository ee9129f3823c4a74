// Migrates a stand-alone store from a `wal` folder to the segmented log. Renaming `wal` is the commit point. Before it,
// no file in `wal` may change, so that a migration that fails at any step can start again.
internal import FileIO
internal import SegmentedLog

extension StandaloneStore {
    /// Flushes the records of `directory/wal` into the engine, starts an empty log after them, and removes `wal`.
    ///
    /// Also finishes an interrupted migration. The caller holds the folder's lock.
    static func migrate(
        _ directory: String, _ fileSystem: any FileSystem, _ options: StandaloneOptions
    ) throws(StorageError) {
        let (wal, retired) = (directory + "/wal", directory + "/wal.migrated")
        try removeRetired(retired, fileSystem)
        guard try disk({ () throws(FileIOError) in try fileSystem.exists(wal) }) else { return }
        let folder = try WALFolder(wal, fileSystem)
        if try needsReplay(folder, directory, fileSystem, options) {
            let flushed = try flush(folder, into: directory + "/store", fileSystem, options)
            let log = try openOrCreateLog(directory, fileSystem, options)
            try onLog { () throws(SegmentedLogError) in try log.reset(to: flushed, term: 0, nextOffset: 0) }
        }
        try disk { () throws(FileIOError) in
            // The names of the engine and the log must be durable before the rename can be.
            try fileSystem.syncDirectory(directory)
            try fileSystem.rename(wal, to: retired)
        }
        try removeRetired(retired, fileSystem)
    }

    /// Applies and flushes the records that the engine lacks. Returns the index of the newest one.
    private static func flush(
        _ folder: WALFolder, into store: String, _ fileSystem: any FileSystem, _ options: StandaloneOptions
    ) throws(StorageError) -> UInt64 {
        let engine = try openStore(
            kind: options.engine, directory: store, fileSystem: fileSystem, options: options.store)
        defer { engine.close() }
        try folder.replay(after: engine.flushed.index) { (index, batch) throws(StorageError) in
            try replay(batch, at: index, into: engine)
        }
        try engine.flush()
        return engine.flushed.index
    }

    /// Decides between `wal` and `log` if both exist.
    ///
    /// An interrupted migration leaves a log without entries. An old build that is pointed at a newer store ignores
    /// `log` and creates `wal`, and usually refuses the store before it writes there.
    private static func needsReplay(
        _ folder: WALFolder, _ directory: String, _ fileSystem: any FileSystem, _ options: StandaloneOptions
    ) throws(StorageError) -> Bool {
        guard try disk({ () throws(FileIOError) in try fileSystem.exists(directory + "/log") }) else { return true }
        let log = try openOrCreateLog(directory, fileSystem, options)
        if try folder.isUnused() { return false }
        guard log.lastIndex < log.firstIndex else {
            throw .io(
                FileIOError(
                    operation: .open, path: folder.directory, reason: .other,
                    detail:
                        "two versions of Strata wrote to this store, one to the folder wal and one to the folder log; "
                        + "salvage it into a new folder, which then has the writes of both"))
        }
        return true
    }

    private static func openOrCreateLog(
        _ directory: String, _ fileSystem: any FileSystem, _ options: StandaloneOptions
    ) throws(StorageError) -> SegmentedLog {
        try onLog { () throws(SegmentedLogError) in
            try SegmentedLog.open(directory: directory + "/log", fileSystem: fileSystem, options: options.log)
        }
    }

    private static func removeRetired(_ path: String, _ fileSystem: any FileSystem) throws(StorageError) {
        try disk { () throws(FileIOError) in
            guard try fileSystem.exists(path) else { return }
            // Otherwise a power cut could undo the rename and keep the removals.
            try fileSystem.syncDirectory(fileSystem.directory(of: path))
            try fileSystem.removeTree(path)
        }
    }
}
