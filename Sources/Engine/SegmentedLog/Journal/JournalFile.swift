// The journal's file from its creation to its removal. It never grows, so a full disk is met only when it is made, and
// a write changes no metadata. An empty file beside the groups' state files says that it must exist.
import FileIO

/// Where the journal of a data folder is.
struct JournalPaths: Sendable {
    /// The data folder, with a slash at its end.
    let root: String

    init(directory: String) { root = directory + "/" }

    var journal: String { root + "node/journal" }
    var unfinished: String { journal + ".new" }
    var damaged: String { journal + ".damaged" }
    var evidence: String { root + "node/raft/journal" }

    /// Removes the journal; durable on return. The logs must not need it. May be repeated.
    func remove(_ fileSystem: any FileSystem) throws(FileIOError) {
        for path in [evidence, journal, unfinished] where try fileSystem.exists(path) {
            try fileSystem.remove(path)
            try fileSystem.syncDirectory(fileSystem.directory(of: path))
        }
    }

    /// Like ``remove(_:)``, but keeps the file in the place of the last damaged one.
    func setAside(_ fileSystem: any FileSystem) throws(FileIOError) {
        if try fileSystem.exists(journal) {
            try fileSystem.rename(journal, to: damaged)
            try fileSystem.syncDirectory(fileSystem.directory(of: damaged))
        }
        try remove(fileSystem)
    }
}

/// An open journal.
struct JournalFile: Sendable {
    let file: any File
    let id: UInt64
    let byteCount: Int

    private static let fillBytes: Int = 256 * 1024
    /// A sync for each write would queue behind those of the logs, which are many while there is no journal.
    private static let fillSyncBytes: Int = 4 << 20

    /// Makes an empty journal; durable on return.
    /// - Parameter pause: called between writes, to leave the disk to others.
    init(
        creatingAt paths: JournalPaths, id: UInt64, byteCount: Int, fileSystem: any FileSystem, pause: () -> Void
    ) throws(FileIOError) {
        try paths.remove(fileSystem)
        _ = try fileSystem.open(paths.unfinished, .create)
        let new = JournalFile(try Self.open(paths.unfinished, fileSystem), id: id, byteCount: byteCount)
        try new.fill(pause)
        try new.store(JournalFront())
        try fileSystem.rename(paths.unfinished, to: paths.journal)
        try fileSystem.syncDirectory(fileSystem.directory(of: paths.journal))
        try fileSystem.open(paths.evidence, .create).sync()
        try fileSystem.syncDirectory(fileSystem.directory(of: paths.evidence))
        self.init(try Self.open(paths.journal, fileSystem), id: id, byteCount: byteCount)
    }

    private init(_ file: any File, id: UInt64, byteCount: Int) {
        (self.file, self.id, self.byteCount) = (file, id, byteCount)
    }

    /// A running node never reads the journal, so it bypasses the page cache where the file system allows that.
    private static func open(_ path: String, _ fileSystem: any FileSystem) throws(FileIOError) -> any File {
        if let direct = try? fileSystem.open(path, .readWrite, .direct) { return direct }
        return try fileSystem.open(path, .readWrite)
    }

    private func fill(_ pause: () -> Void) throws(FileIOError) {
        // Unsafe: direct I/O needs aligned memory. It is freed before the function returns.
        let zeros = UnsafeMutableRawBufferPointer.allocate(
            byteCount: Self.fillBytes, alignment: JournalHeader.blockBytes)
        defer { zeros.deallocate() }
        zeros.initializeMemory(as: UInt8.self, repeating: 0)
        for start in stride(from: 0, to: byteCount, by: zeros.count) {
            let part = UnsafeRawBufferPointer(rebasing: zeros[..<min(zeros.count, byteCount - start)])
            try file.write(part, at: UInt64(start))
            if (start + part.count).isMultiple(of: Self.fillSyncBytes) { try file.sync() }
            pause()
        }
        try file.sync()
    }

    /// Writes checkpoint blocks, one after the other; durable on return.
    ///
    /// A new checkpoint goes to both. So a torn write leaves the old one, and later damage to one block can't bring
    /// void batches back.
    func store(_ front: JournalFront, inBlocks blocks: ClosedRange<Int> = 0...1) throws(FileIOError) {
        let size = JournalHeader.blockBytes
        // Unsafe: as in `fill`.
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: size)
        defer { memory.deallocate() }
        front.encode(id: id, fileBytes: byteCount, to: memory)
        for block in blocks {
            try file.write(UnsafeRawBufferPointer(memory), at: UInt64(block * size), durability: .power)
        }
    }
}
