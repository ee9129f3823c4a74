// Writes received chunks into a folder until every file is complete, verified and durable. Chunks bypass the page
// cache, because gigabytes of dirty pages would delay every small sync on the disk. It must never mix files of
// different checkpoints, or touch the folder after `close()`. Calls block and run on background threads; `write(_:)`
// may run on several at once.
import Base
import CEngine
import FileIO
import Synchronization

/// Received files on their way to being a snapshot.
final class IncomingFiles: Sendable {
    private struct Open: Sendable {
        var caching: FileCaching
        var file: any File
        /// Bytes written through the page cache since the last sync.
        var unsynced: UInt64 = 0
    }
    private struct Entry: Sendable {
        /// Bytes from the beginning that are written without a gap, and their checksum.
        var written: UInt64
        var checksum: UInt32
        /// Chunks written after a gap, by offset.
        var ahead: [UInt64: (count: UInt64, checksum: UInt32)] = [:]
        var open: Open?

        /// A chunk has been written.
        mutating func note(_ offset: UInt64, _ count: UInt64, _ checksum: UInt32) {
            ahead[offset] = (count, checksum)
            while let next = ahead.removeValue(forKey: written) {
                self.checksum = strata_crc32c_combine(self.checksum, next.checksum, next.count)
                written += next.count
            }
        }
    }
    private struct State: Sendable {
        var entries: [Entry]
        /// False once the file system has refused direct I/O.
        var isDirectPossible = true
        var isClosed = false
    }

    private let folder: String
    private let fileSystem: any FileSystem
    private let manifest: SnapshotManifest
    private let settings: SnapshotSettings
    /// Bytes that the disk has for files that are still to come.
    private let capacity: UInt64
    /// Up to this many bytes are accepted even on a full disk. Such a snapshot belongs to a log whose records were
    /// removed, so installing it frees space. A larger one that does not fit is refused, and offered again.
    private static let smallBytes: UInt64 = 1 << 20
    private let state: Mutex<State>
    /// A writer is locked while it writes a chunk. `close()` locks each one to wait for running writes.
    private let writers: [ChunkWriter]

    init(
        folder: String, fileSystem: any FileSystem, manifest: SnapshotManifest, settings: SnapshotSettings,
        capacity: UInt64 = .max
    ) {
        self.folder = folder
        self.fileSystem = fileSystem
        self.manifest = manifest
        self.settings = settings
        self.capacity = capacity
        let pool = ChunkPool()
        writers = (0..<SnapshotTask.independentMax).map { _ in ChunkWriter(pool) }
        state = Mutex(State(entries: manifest.files.map { _ in Entry(written: 0, checksum: 0) }))
    }

    // MARK: before and after

    /// Prepares the folder and keeps data from an earlier attempt at the same checkpoint. Returns the bytes present of
    /// each file. Fails, keeping that data, if the disk lacks free space for the rest.
    func prepare() throws(SnapshotFailure) -> [UInt64] {
        let sizes = try guarded { () throws(FileIOError) in
            try removeOthers()
            var entries: [Entry] = []
            for (number, expected) in manifest.files.enumerated() {
                let file = try fileSystem.open(path(number), .createOrOpen)
                var size = try file.size()
                if size < expected.byteCount {
                    size = trusted(size)
                } else if size > expected.byteCount {
                    size = trusted(min(try writtenEnd(of: file, size), expected.byteCount))
                }
                var checksum = try SnapshotFiles.checksum(of: file, count: size)
                if size == expected.byteCount, checksum != expected.checksum { (size, checksum) = (0, 0) }
                if try file.size() != size { try file.truncate(to: size) }
                if size == expected.byteCount { try file.sync() }
                entries.append(Entry(written: size, checksum: checksum))
            }
            let sizes = entries.map(\.written)
            state.withLock { $0.entries = entries }
            return sizes
        }
        let missing = manifest.byteCount - min(manifest.byteCount, sizes.reduce(0, +))
        guard missing <= max(capacity, Self.smallBytes) else {
            var failure = SnapshotFailure("the receiver's disk lacks free space for the remaining \(missing >> 20) MiB")
            failure.lackingBytes = missing - capacity
            throw failure
        }
        return sizes
    }

    /// The prefix of a partial file that can be assumed complete, aligned for direct I/O. The last chunks were written
    /// concurrently, so any of them may be missing or torn. Only the whole file's checksum is proof.
    private func trusted(_ size: UInt64) -> UInt64 {
        let doubtful = UInt64(SnapshotTask.independentMax * settings.chunkBytes)
        let trusted = size - min(size, doubtful)
        return trusted - trusted % UInt64(FileCaching.alignmentBytes)
    }

    /// The offset at which the trailing zeros of a preallocated file begin.
    private func writtenEnd(of file: any File, _ size: UInt64) throws(FileIOError) -> UInt64 {
        var end = size
        while end > 0 {
            let start = end - min(end, UInt64(SnapshotFiles.readBytes))
            let bytes = try file.read(count: Int(end - start), at: start)
            if let last = bytes.lastIndex(where: { $0 != 0 }) { return start + UInt64(last) + 1 }
            end = start
        }
        return 0
    }

    /// Removes all files that don't belong to this checkpoint.
    private func removeOthers() throws(FileIOError) {
        let origin = folder + ".origin"
        var number = ByteWriter()
        number.write(manifest.checkpoint)
        try fileSystem.createDirectory(folder)
        if try fileSystem.readFile(origin, bytesMax: number.bytes.count) != number.bytes {
            try fileSystem.removeTree(folder)
            try fileSystem.syncDirectory(fileSystem.directory(of: folder))
            try fileSystem.replaceFile(origin, with: number.bytes)
            try fileSystem.createDirectory(folder)
        }
        try fileSystem.syncDirectory(fileSystem.directory(of: folder))
        for name in try fileSystem.list(folder) where !manifest.files.contains(where: { $0.name == name }) {
            try fileSystem.remove(folder + "/" + name)
        }
    }

    /// Checks every file after the last chunk and syncs the folder. A file that does not match the manifest is emptied,
    /// so that the next attempt fetches it again.
    func verify() throws(SnapshotFailure) {
        let entries = state.withLock { $0.entries }
        let bad = try guarded { () throws(FileIOError) -> String? in
            var bad: String?
            for (number, expected) in manifest.files.enumerated()
            where entries[number].written != expected.byteCount || entries[number].checksum != expected.checksum {
                try fileSystem.open(path(number), .readWrite).truncate(to: 0)
                state.withLock { $0.entries[number] = Entry(written: 0, checksum: 0) }
                bad = expected.name
            }
            if bad == nil { try fileSystem.syncDirectory(folder) }
            return bad
        }
        if let bad { throw SnapshotFailure("\(bad) does not match the manifest; it will be sent again") }
    }

    /// Waits for running writes and refuses later ones, so that another transfer may use the folder.
    func close() {
        for writer in writers {
            writer.use { _ in
                state.withLock { state in
                    state.isClosed = true
                    for number in state.entries.indices { state.entries[number].open = nil }
                }
            }
        }
    }

    // MARK: chunks

    /// Writes a chunk; the last one of a file makes it durable. Chunks may overtake each other. Returns its bytes.
    func write(_ chunk: SnapshotChunk) throws(SnapshotFailure) -> Int {
        let body = { (staging: inout StagingBuffer) -> Result<Void, SnapshotFailure> in
            Result { () throws(SnapshotFailure) in
                let (checksum, bytes, blocks) = staging.ready(chunk.bytes)
                guard checksum == chunk.checksum else {
                    throw SnapshotFailure("a chunk of a snapshot was damaged on its way")
                }
                try self.guarded { () throws(FileIOError) in try self.write(chunk, bytes, blocks) }
            }
        }
        var result: Result<Void, SnapshotFailure>?
        for writer in writers where result == nil { result = writer.useIfFree(body) }
        try (result ?? writers[0].use(body)).get()
        return chunk.bytes.count
    }

    /// - Parameter blocks: `bytes` with zero padding.
    private func write(
        _ chunk: SnapshotChunk, _ bytes: UnsafeRawBufferPointer, _ blocks: UnsafeRawBufferPointer
    ) throws(FileIOError) {
        let number = Int(chunk.file)
        let count = UInt64(chunk.bytes.count)
        let expected = manifest.files[number].byteCount
        let end = chunk.offset + count
        let alignment = UInt64(FileCaching.alignmentBytes)
        let isAligned = chunk.offset % alignment == 0 && (end % alignment == 0 || end == expected)
        let open = try open(number, isAligned ? .direct : .buffered)
        // The file's last block is filled up with zeros, which are cut off when the file is whole.
        let all = open.caching == .direct ? blocks : bytes
        for start in stride(from: 0, to: all.count, by: settings.writeBytes) {
            let part = UnsafeRawBufferPointer(rebasing: all[start..<min(start + settings.writeBytes, all.count)])
            try open.file.write(part, at: chunk.offset + UInt64(start))
        }
        let (isWhole, mustSync) = state.withLock { state in
            state.entries[number].note(chunk.offset, count, chunk.checksum)
            if open.caching == .buffered { state.entries[number].open?.unsynced += count }
            let isWhole = state.entries[number].written == expected
            let mustSync = state.entries[number].open.map { $0.unsynced >= settings.syncBytes } ?? false
            if mustSync { state.entries[number].open?.unsynced = 0 }
            if isWhole { state.entries[number].open = nil }
            return (isWhole, mustSync)
        }
        if isWhole { try open.file.truncate(to: expected) }
        if isWhole || mustSync { try open.file.sync() }
    }

    private func open(_ number: Int, _ caching: FileCaching) throws(FileIOError) -> Open {
        let (known, isDirectPossible, isClosed) = state.withLock { state in
            (state.entries[number].open, state.isDirectPossible, state.isClosed)
        }
        guard !isClosed else {
            throw FileIOError(
                operation: .open, path: path(number), reason: .other,
                detail: "another snapshot transfer has replaced this one")
        }
        let caching = isDirectPossible ? caching : .buffered
        if let known, known.caching == caching { return known }
        if let known, known.unsynced > 0 { try known.file.sync() }
        do throws(FileIOError) {
            let open = Open(caching: caching, file: try fileSystem.open(path(number), .readWrite, caching))
            if caching == .direct { try reserve(number, open.file) }
            state.withLock { $0.entries[number].open = open }
            return open
        } catch {
            guard caching == .direct, error.reason == .other else { throw error }
            state.withLock { $0.isDirectPossible = false }
            return try self.open(number, .buffered)
        }
    }

    /// Preallocates a file plus one extra block. A write that extends a file blocks all other writers (ext4, XFS). The
    /// extra block shows that the file is incomplete.
    private func reserve(_ number: Int, _ file: any File) throws(FileIOError) {
        let block = UInt64(FileCaching.alignmentBytes)
        let blocks = (manifest.files[number].byteCount + block - 1) / block + 1
        do throws(FileIOError) {
            try file.reserve(at: 0, count: blocks * block)
        } catch {
            // On file systems without preallocation, the file grows as it is written.
            if error.reason != .other { throw error }
        }
    }

    private func path(_ number: Int) -> String { folder + "/" + manifest.files[number].name }

    /// Runs `body` and, unless closed, deletes the folder if a sync, write or preallocation fails. Those failures leave
    /// unknown content or wasted space.
    private func guarded<Value>(_ body: () throws(FileIOError) -> Value) throws(SnapshotFailure) -> Value {
        do throws(FileIOError) {
            return try body()
        } catch {
            let isOurs = state.withLock { !$0.isClosed }
            if isOurs, [.sync, .write, .reserve].contains(error.operation) { try? fileSystem.removeTree(folder) }
            throw SnapshotFailure("\(error)")
        }
    }
}
