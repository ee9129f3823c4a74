// Opening a store: lock the folder, read the current manifest, open its tables, start a new manifest, and remove
// leftover files. It must never remove a file before a valid manifest shows that the file is garbage.
public import FileIO
internal import Memory

extension LSMStore {
    /// Opens or creates the store in `directory`.
    /// - Throws: ``StorageError/io(_:)`` with reason `locked` while another process has it open; corruption, missing
    ///   files and unsupported versions as their own cases. No table is changed or removed then.
    public static func open(
        directory: String, fileSystem: any FileSystem, options: LSMOptions
    ) throws(StorageError) -> LSMStore {
        precondition(
            options.memtableBytes >= LSMOptions.memtableBytesMin && options.blockBytes >= 64
                && 1...32 ~= options.bloomBitsPerKey && options.sealedMemtablesMax > 0 && options.tableBytes > 0
                && options.levelBaseBytes > 0 && 0 < options.level0Trigger
                && options.level0Trigger < options.level0Slow && options.level0Slow < options.level0Stop,
            "memtable at least 16 KiB, block at least 64 bytes, 1 to 32 Bloom bits, at least one sealed memtable, "
                + "level 0 is compacted before it slows writers and slows them before it stops them")
        let folder = StoreFolder(directory: directory, fileSystem: fileSystem)
        return try folder.lock { (lock) throws(StorageError) in try open(folder, options, lock) }
    }

    private static func open(
        _ folder: StoreFolder, _ options: LSMOptions, _ lock: any DirectoryLock
    ) throws(StorageError) -> LSMStore {
        let pages = try allocating { () throws(MemoryError) in try PageSource(options.allocator) }
        let files = try folder.list().compactMap { StoreFile($0) }
        var state = try recoverState(folder, options, files)
        let cache = BlockCache(
            capacity: options.cacheBytes(pinned: 0), blockBytes: options.blockBytes, allocator: options.allocator)
        let tables = try state.tables.map { (metadata) throws(StorageError) in
            let file = try folder.open(StoreFile.table(metadata.number).name, .read)
            return PlacedTable(
                level: metadata.level, table: try Table(file, metadata: metadata, store: state.store, cache: cache))
        }
        // Numbers of files that no manifest knows are not used again: their blocks would carry the same identity.
        for file in files { state.nextNumber = max(state.nextNumber, (file.number ?? 0) + 1) }
        let manifest = try Manifest.start(&state, in: folder)
        try removeGarbage(files, state, folder)
        let version = Version.empty.applying(adding: tables, removing: [])
        let tree = try LSMTree(version, state: state, options: options, pages: pages, cache: cache)
        let space = TableSpace(folder: folder, options: options, state: state, cache: cache)
        return LSMStore(
            tree: tree, versions: VersionSet(manifest: manifest, state: state, space: space, tree: tree, lock: lock))
    }

    private static func recoverState(
        _ folder: StoreFolder, _ options: LSMOptions, _ files: [StoreFile]
    ) throws(StorageError) -> ManifestState {
        guard let number = try CurrentFile.read(directory: folder.directory, fileSystem: folder.fileSystem) else {
            // Without CURRENT a table can't exist: the very first open names a manifest before it returns.
            for case .table(let table) in files {
                throw .missingFile(
                    path: folder.path(StoreFile.current.name) + " (there are tables, such as "
                        + StoreFile.table(table).name + ")")
            }
            try disk { () throws(FileIOError) in try folder.fileSystem.syncAncestors(of: folder.directory) }
            return ManifestState(store: options.seed)
        }
        let path = folder.path(StoreFile.manifest(number).name)
        guard files.contains(.manifest(number)) else { throw .missingFile(path: path) }
        let file = try disk { () throws(FileIOError) -> any File in
            // A crashed process may have left records only in the page cache. Sync them before relying on them.
            let file = try folder.fileSystem.open(path, .readWrite)
            try file.sync()
            return file
        }
        return try Manifest.load(from: file, number: number)
    }

    /// Removes tables that the current manifest does not name and manifests that CURRENT no longer names.
    private static func removeGarbage(
        _ files: [StoreFile], _ state: ManifestState, _ folder: StoreFolder
    ) throws(StorageError) {
        for file in files {
            let isGarbage =
                switch file {
                case .table(let number): !state.tables.contains { $0.number == number }
                case .manifest: true
                case .temporary: false  // was replaced and renamed when CURRENT was written
                case .current, .lock: false
                }
            guard isGarbage else { continue }
            try disk { () throws(FileIOError) in
                let path = folder.path(file.name)
                if try folder.fileSystem.exists(path) { try folder.fileSystem.remove(path) }
            }
        }
    }
}

extension StoreFile {
    fileprivate var number: UInt64? {
        switch self {
        case .table(let number), .manifest(let number): number
        case .current, .lock, .temporary: nil
        }
    }
}
