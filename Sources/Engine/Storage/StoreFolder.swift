// The file operations that all stores share. The order of the syncs in each makes it safe against a power cut.
internal import FileIO

/// The folder that holds a store's files.
struct StoreFolder: Sendable {
    let directory: String
    let fileSystem: any FileSystem

    func path(_ name: String) -> String { directory + "/" + name }

    /// Creates the folder if needed, and hands its lock to the store that `open` makes. Unlocks it if that fails.
    func lock<Store>(for open: (any DirectoryLock) throws(StorageError) -> Store) throws(StorageError) -> Store {
        let lock = try disk { () throws(FileIOError) in
            try fileSystem.createDirectory(directory)
            return try fileSystem.lock(directory)
        }
        do throws(StorageError) {
            return try open(lock)
        } catch {
            lock.release()
            throw error
        }
    }

    func list() throws(StorageError) -> [String] {
        try disk { () throws(FileIOError) in try fileSystem.list(directory) }
    }

    func create(_ name: String) throws(StorageError) -> any File {
        try disk { () throws(FileIOError) in try fileSystem.open(path(name), .create) }
    }

    /// Opens a file that must exist.
    func open(_ name: String, _ mode: OpenMode) throws(StorageError) -> any File {
        let path = path(name)
        guard try disk({ () throws(FileIOError) in try fileSystem.exists(path) }) else {
            throw .missingFile(path: path)
        }
        return try disk { () throws(FileIOError) in try fileSystem.open(path, mode) }
    }

    /// Opens a file that must exist, for reads from the device.
    func openOnDevice(_ name: String, tail: DeviceFile.Tail? = nil) throws(StorageError) -> any File {
        do throws(FileIOError) {
            return try DeviceFile(path(name), on: fileSystem, tail: tail)
        } catch {
            throw error.reason == .notFound ? .missingFile(path: path(name)) : .io(error)
        }
    }

    /// Removes a file that nothing names. A failure is harmless, because opening the store removes such files too.
    func discard(_ name: String) { try? fileSystem.remove(path(name)) }

    /// Makes the names of the files durable.
    func sync() throws(StorageError) {
        try disk { () throws(FileIOError) in try fileSystem.syncDirectory(directory) }
    }

    /// Atomically replaces the file that says which other files count. Their names become durable first.
    func commit(_ name: String, with bytes: [UInt8]) throws(StorageError) {
        try sync()
        try disk { () throws(FileIOError) in try fileSystem.replaceFile(path(name), with: bytes) }
    }

    /// Nil if the disk has no limit, or does not answer. The next write reports a failing disk.
    var diskSpace: DiskSpace? { try? fileSystem.space(at: directory) }

    /// Whether a rewrite that could wait stays out of the disk's reserve, with a margin for the writes beside it.
    /// - Parameter unwritten: bytes in memory that will be written meanwhile. The margin is at least that.
    func hasCapacity(toRewrite bytes: UInt64, beside unwritten: UInt64 = 0) -> Bool {
        guard let space = diskSpace else { return true }
        return space.freeBytes(beyond: space.reserveBytes) >= bytes + max(min(bytes, space.reserveBytes), unwritten)
    }

    /// Throws if the folder exists.
    func checkIsAbsent() throws(StorageError) {
        guard try disk({ () throws(FileIOError) in try fileSystem.exists(directory) }) else { return }
        throw .io(
            FileIOError(operation: .createDirectory, path: directory, reason: .alreadyExists, detail: "File exists"))
    }

    /// Creates the folder atomically and durably: `fill` writes into a draft, which is then renamed.
    func build(_ fill: (StoreFolder) throws(StorageError) -> Void) throws(StorageError) {
        do throws(StorageError) {
            try disk { () throws(FileIOError) in
                try fileSystem.removeTree(draft)
                try fileSystem.createDirectory(draft)
            }
            try fill(StoreFolder(directory: draft, fileSystem: fileSystem))
            try disk { () throws(FileIOError) in
                try fileSystem.rename(draft, to: directory)
                try fileSystem.syncDirectory(fileSystem.directory(of: directory))
            }
        } catch {
            discardDraft()
            throw error
        }
    }

    /// A draft that can't be removed is harmless, because the next ``build(_:)`` removes it.
    func discardDraft() { try? fileSystem.removeTree(draft) }

    private var draft: String { directory + ".tmp" }
}

extension FileSystem {
    /// Makes a new folder and the parents that may have been made with it durable.
    func syncAncestors(of directory: String) throws(FileIOError) {
        var path = directory
        var parent = self.directory(of: path)
        while parent != path {
            do throws(FileIOError) {
                try syncDirectory(parent)
            } catch {
                // A folder that may not be read was not made by this process.
                if error.reason != .permissionDenied { throw error }
            }
            path = parent
            parent = self.directory(of: path)
        }
    }
}
