// Reads what the device holds, past the page cache, for checks of stored data. The cache may hold a good copy of a
// block that has rotted on the device. These reads neither fill the cache nor evict from it, and never write.

/// A file that is read with direct I/O, at any position and into any buffer.
///
/// A file system without direct I/O is read through its cache. A read that the device fails is made once more.
package final class DeviceFile: File {
    /// The end of a file that is being written. The device need not have it yet, so it is read from the writer's file.
    package struct Tail: Sendable {
        /// A direct read makes Linux write the range's dirty pages first. This many unsynced bytes are spared that,
        /// because the writer may still use their pages.
        private static let unsyncedBytesMax: UInt64 = 1 << 20

        fileprivate let file: any File
        fileprivate let start: UInt64

        /// - Parameters:
        ///   - file: the writer's file.
        ///   - synced: the position up to which the device must have the file.
        ///   - written: the position up to which the kernel has it.
        package init(of file: any File, synced: UInt64, written: UInt64) {
            self.file = file
            start = min(written, max(synced, written - min(written, Self.unsyncedBytesMax)))
        }
    }

    /// The most bytes of one direct read.
    private static let chunkBytes: Int = 1 << 20
    /// The same for a file that is being written. On ext4 and XFS, a write waits for a direct read of its file.
    private static let sharedChunkBytes: Int = 64 << 10

    private let file: any File
    private let fileSystem: any FileSystem
    private let tail: Tail?

    /// Opens a file by its name, as a start would.
    package init(_ path: String, on fileSystem: any FileSystem, tail: Tail? = nil) throws(FileIOError) {
        (self.fileSystem, self.tail) = (fileSystem, tail)
        do throws(FileIOError) {
            file = try fileSystem.open(path, .read, .direct)
        } catch {
            guard error.refusesDirectIO else { throw error }
            file = try fileSystem.open(path, .read, .buffered)
        }
    }

    package var path: String { file.path }

    package func size() throws(FileIOError) -> UInt64 { try file.size() }

    package func read(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int {
        let stored = tail.map { Int(min(UInt64(buffer.count), $0.start - min($0.start, position))) } ?? buffer.count
        let count = try readStored(into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<stored]), at: position)
        guard let tail, count == stored, stored < buffer.count else { return count }
        let rest = UnsafeMutableRawBufferPointer(rebasing: buffer[stored...])
        return try count + tail.file.read(into: rest, at: position + UInt64(stored))
    }

    private func readStored(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int
    {
        guard !buffer.isEmpty else { return 0 }
        let block = FileCaching.alignmentBytes
        let chunk = tail == nil ? Self.chunkBytes : Self.sharedChunkBytes
        // Unsafe: direct I/O needs aligned memory. Only the bytes that a read has filled are copied from it.
        let memory = UnsafeMutableRawBufferPointer.allocate(
            byteCount: min(chunk, (buffer.count / block + 2) * block), alignment: block)
        defer { memory.deallocate() }
        var done = 0
        while done < buffer.count {
            let next = position + UInt64(done)
            let skipped = Int(next % UInt64(block))
            let wanted = min(memory.count, (skipped + buffer.count - done + block - 1) / block * block)
            let filled = try readBlocks(
                into: UnsafeMutableRawBufferPointer(rebasing: memory[..<wanted]), at: next - UInt64(skipped))
            let count = min(max(filled - skipped, 0), buffer.count - done)
            UnsafeMutableRawBufferPointer(rebasing: buffer[done...])
                .copyMemory(from: UnsafeRawBufferPointer(rebasing: memory[skipped..<skipped + count]))
            done += count
            if filled < wanted { break }
        }
        return done
    }

    private func readBlocks(into blocks: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int
    {
        do throws(FileIOError) {
            return try file.read(into: blocks, at: position)
        } catch {
            if error.reason == .device { return try file.read(into: blocks, at: position) }
            guard error.refusesDirectIO else { throw error }
            return try fileSystem.open(path, .read, .buffered).read(into: blocks, at: position)
        }
    }

    package func write(
        _ buffers: [UnsafeRawBufferPointer], at position: UInt64, durability: WriteDurability
    ) throws(FileIOError) { throw refusal(.write) }
    package func sync() throws(FileIOError) { throw refusal(.sync) }
    package func truncate(to size: UInt64) throws(FileIOError) { throw refusal(.truncate) }
    package func zeroFill(at position: UInt64, count: UInt64) throws(FileIOError) { throw refusal(.zeroFill) }
    package func reserve(at position: UInt64, count: UInt64) throws(FileIOError) { throw refusal(.reserve) }

    private func refusal(_ operation: FileIOError.Operation) -> FileIOError {
        FileIOError(operation: operation, path: path, reason: .permissionDenied, detail: "it is open for reading only")
    }
}

extension FileSystem {
    /// The same files, but one that is opened for reading is a ``DeviceFile``.
    package var device: any FileSystem { DeviceView(self) }
}

private final class DeviceView: FileSystem {
    private let base: any FileSystem

    init(_ base: any FileSystem) { self.base = base }

    func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
        guard mode == .read else { return try base.open(path, mode, caching) }
        return try DeviceFile(path, on: base)
    }

    var powerCycle: UInt64 { base.powerCycle }
    func createDirectory(_ path: String) throws(FileIOError) { try base.createDirectory(path) }
    func list(_ path: String) throws(FileIOError) -> [String] { try base.list(path) }
    func exists(_ path: String) throws(FileIOError) -> Bool { try base.exists(path) }
    func rename(_ source: String, to target: String) throws(FileIOError) { try base.rename(source, to: target) }
    func link(_ source: String, to target: String) throws(FileIOError) { try base.link(source, to: target) }
    func remove(_ path: String) throws(FileIOError) { try base.remove(path) }
    func removeTree(_ path: String) throws(FileIOError) { try base.removeTree(path) }
    func syncDirectory(_ path: String) throws(FileIOError) { try base.syncDirectory(path) }
    func space(at path: String) throws(FileIOError) -> DiskSpace? { try base.space(at: path) }
    func lock(_ path: String) throws(FileIOError) -> any DirectoryLock { try base.lock(path) }
}
