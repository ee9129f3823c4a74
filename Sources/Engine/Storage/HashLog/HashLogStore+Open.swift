// Opening a hash log: lock the folder, read the checkpoint, cut what it does not cover, and build the index from hints,
// or from the data where there is none. It must never remove a file before a good checkpoint has said that it is
// garbage.
public import FileIO
internal import Memory

extension HashLogStore {
    /// Opens or creates the store in `directory`.
    /// - Throws: ``StorageError/io(_:)`` with reason `locked` while another process has it open; corruption, missing
    ///   files and unsupported versions as their own cases.
    public static func open(
        directory: String, fileSystem: any FileSystem, options: HashLogOptions
    ) throws(StorageError) -> HashLogStore {
        precondition(
            options.fileBytes > 0 && options.fileBytes <= HashLogOptions.fileBytesMax && options.writeBufferBytes > 0
                && options.mergeStepBytes > 0 && options.mergeDeadShare > 0 && options.sealedFilesMax > 0,
            "a data file of 1 byte to 1 GiB, buffers, steps and shares above 0")
        let folder = StoreFolder(directory: directory, fileSystem: fileSystem)
        return try folder.lock { (lock) throws(StorageError) in
            HashLogStore(log: try recover(folder, options), folder: folder, options: options, lock: lock)
        }
    }

    private static func recover(_ folder: StoreFolder, _ options: HashLogOptions) throws(StorageError) -> SharedHashLog
    {
        let present = try folder.list().compactMap { HashLogFile($0) }
        var checkpoint = try readCheckpoint(folder, options, present)
        // Never reuse the number of an orphaned file: its stale records would pass the checksum.
        for file in present where file.number < KeySlot.removed {
            checkpoint.nextNumber = max(checkpoint.nextNumber, file.number + 1)
        }
        let pages = try allocating { () throws(MemoryError) in try PageSource(options.allocator).serving(.keyIndex) }
        var state = HashLogState(
            index: try KeyIndex(source: pages),
            files: DataFileSet(folder: folder, store: checkpoint.store, nextNumber: checkpoint.nextNumber),
            sequence: checkpoint.lastSequence, applied: checkpoint.applied)
        for entry in checkpoint.files {
            let file = try openFile(entry, folder.directory, folder.fileSystem, store: checkpoint.store)
            try load(file, into: &state, folder)
        }
        state.finishRecovery()
        try removeGarbage(present, checkpoint, folder)
        return SharedHashLog(state)
    }

    private static func readCheckpoint(
        _ folder: StoreFolder, _ options: HashLogOptions, _ present: [HashLogFile]
    ) throws(StorageError) -> HashLogCheckpoint {
        if let found = try HashLogCheckpoint.read(directory: folder.directory, fileSystem: folder.fileSystem) {
            // A crashed process may have renamed the checkpoint without syncing the directory.
            try folder.sync()
            return found
        }
        for case .data(let number) in present {
            // Without a checkpoint a data file can't exist: the very first open writes one before it returns.
            throw .missingFile(
                path: folder.path(HashLogCheckpoint.name) + " (there are data files, such as "
                    + HashLogFile.data(number).name + ")")
        }
        let fresh = HashLogCheckpoint(
            store: options.seed, applied: .zero, lastSequence: 0, nextNumber: 1, files: [])
        try disk { () throws(FileIOError) in
            try folder.fileSystem.syncAncestors(of: folder.directory)
            try folder.fileSystem.replaceFile(folder.path(HashLogCheckpoint.name), with: fresh.encode())
        }
        return fresh
    }

    /// Opens a file that the checkpoint names; an active one is cut to what the checkpoint covers.
    static func openFile(
        _ entry: HashLogCheckpoint.Entry, _ directory: String, _ fileSystem: any FileSystem, store: UInt64,
        cutting: Bool = true
    ) throws(StorageError) -> FileState {
        let (folder, name) = (
            StoreFolder(directory: directory, fileSystem: fileSystem), HashLogFile.data(entry.number).name
        )
        let mode = entry.isSealed || !cutting ? OpenMode.read : .readWrite
        let file = try folder.open(name, mode)
        let size = try disk { () throws(FileIOError) in try file.size() }
        guard size >= entry.bytes, entry.bytes >= UInt64(DataFile.headerBytes) else {
            throw .corruption(
                path: folder.path(name), position: size,
                detail: "the file ends before the \(entry.bytes) bytes that were synced")
        }
        let data = try DataFile.opened(file, number: entry.number, store: store)
        guard data.baseSequence <= entry.sequenceMax else {
            throw data.corruption(at: 0, "its first sequence is above its last, \(entry.sequenceMax)")
        }
        if size > entry.bytes, mode == .readWrite {
            try disk { () throws(FileIOError) in try file.truncate(to: entry.bytes) }
        }
        return FileState(
            data: data, phase: entry.isSealed ? .settled : .active, bytes: entry.bytes, sequenceMax: entry.sequenceMax,
            syncedBytes: entry.bytes)
    }

    private static func load(_ file: FileState, into state: inout HashLogState, _ folder: StoreFolder)
        throws(StorageError)
    {
        state.add(file)
        if file.isSealed {
            let path = folder.path(HashLogFile.hint(file.number).name)
            let isHinted = try HintFile.read(
                path, for: file.data, dataBytes: file.bytes, store: state.files.store, fileSystem: folder.fileSystem
            ) { (entry) throws(StorageError) in
                try state.recover(
                    entry.key, valueBytes: entry.valueBytes, at: entry.offset, timestamp: entry.timestamp, in: file)
            }
            if isHinted { return }
        }
        var scanner = RecordScanner(file.data, end: file.bytes)
        while try scanner.next({ (offset, header, record) throws(StorageError) in
            try state.recover(
                header.key(record), valueBytes: header.valueBytes, at: offset, timestamp: header.timestamp, in: file)
        }) {}
    }

    /// Removes data files that the checkpoint does not name, and hints of files that are not sealed.
    private static func removeGarbage(
        _ present: [HashLogFile], _ checkpoint: HashLogCheckpoint, _ folder: StoreFolder
    ) throws(StorageError) {
        for file in present {
            let entry = checkpoint.files.first { $0.number == file.number }
            let isGarbage =
                switch file {
                case .data: entry == nil
                case .hint: entry?.isSealed != true
                }
            guard isGarbage else { continue }
            try disk { () throws(FileIOError) in try folder.fileSystem.remove(folder.path(file.name)) }
        }
    }
}
