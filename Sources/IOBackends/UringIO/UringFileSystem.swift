// Implements `FileSystem` with io_uring. Batches go through the calling thread's ring. By default, single operations
// use plain system calls (Docs/Decisions/0008-what-goes-through-the-ring.md). A thread that gets no ring uses system
// calls for everything.
public import FileIO
import Glibc
package import PosixIO
import Synchronization

/// How operations are divided between the ring and system calls.
public struct UringOptions: Sendable, Hashable {
    /// The smallest batch that uses the ring. With 1, single reads, writes and syncs use it too.
    public var batchMin = 2
    /// The most requests that one batch keeps in flight, from 1 to 256.
    public var inFlightMax = 128
    /// The most requests that one system call submits.
    ///
    /// A large value costs the least CPU time. 1 keeps a device busy that handles a burst as a single unit.
    public var perEnterMax = 128

    /// Creates the default options.
    public init() {}
}

/// The machine's file system with batched I/O. One instance serves all threads.
public final class UringFileSystem: FileSystem {
    private let posix: PosixFileSystem
    private let options: UringOptions
    private let onFallback: @Sendable (String) -> Void
    let counters = UringCounters()

    /// Creates the backend. Rings are created on first use; ``UringProbe`` tells whether the kernel allows them.
    public convenience init(_ options: UringOptions = UringOptions()) { self.init(options, over: PosixFileSystem()) }

    /// - Parameters:
    ///   - posix: does all that does not go through a ring.
    ///   - onFallback: is called once, with the reason, when the first batch finds no ring.
    package init(
        _ options: UringOptions, over posix: PosixFileSystem,
        onFallback: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.posix = posix
        self.onFallback = onFallback
        precondition(
            options.inFlightMax > 0 && options.inFlightMax <= UringRing.entries && options.perEnterMax > 0,
            "a ring takes 1 to \(UringRing.entries) requests at a time")
        self.options = options
    }

    /// Always true: on a ring, the operations of a batch are in flight together.
    public var batchesGain: Bool { true }
    /// The first 64 bits of Linux's boot id; 0 if the id can't be read.
    public var powerCycle: UInt64 { posix.powerCycle }

    /// The totals of all rings of this backend.
    public var statistics: UringStatistics { counters.statistics }

    /// Opens a file with a plain system call.
    public func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
        UringFile(try posix.openPosix(path, mode, caching), options.batchMin <= 1 ? self : nil)
    }

    /// Performs a batch on the calling thread's ring. Uses system calls if the batch is small or there is no ring.
    public func perform(_ operations: inout [FileOperation]) {
        guard operations.count >= options.batchMin else {
            for position in operations.indices { operations[position].performAlone() }
            return
        }
        UringRing.withCurrent { ring in
            switch ring {
            case .success(let ring): UringBatch.perform(&operations, on: ring, options, counters)
            case .failure(let refusal):
                let isFirst = counters.fallbacks.add(1, ordering: .relaxed).oldValue == 0
                if isFirst { onFallback(UringProbe.reason(refusal.code)) }
                for position in operations.indices { operations[position].performAlone() }
            }
        }
    }

    /// Creates a directory and its missing parents, without the ring.
    public func createDirectory(_ path: String) throws(FileIOError) { try posix.createDirectory(path) }
    /// Lists a directory, without the ring.
    public func list(_ path: String) throws(FileIOError) -> [String] { try posix.list(path) }
    /// Returns the disk's free and total space, without the ring.
    public func space(at path: String) throws(FileIOError) -> DiskSpace? { try posix.space(at: path) }
    /// Checks whether the path exists, without the ring.
    public func exists(_ path: String) throws(FileIOError) -> Bool { try posix.exists(path) }
    /// Atomically replaces `destination`, without the ring.
    public func rename(_ source: String, to destination: String) throws(FileIOError) {
        try posix.rename(source, to: destination)
    }
    /// Creates a hard link, without the ring.
    public func link(_ source: String, to destination: String) throws(FileIOError) {
        try posix.link(source, to: destination)
    }
    /// Removes a file name, without the ring.
    public func remove(_ path: String) throws(FileIOError) { try posix.remove(path) }
    /// Removes a directory and its content, without the ring.
    public func removeTree(_ path: String) throws(FileIOError) { try posix.removeTree(path) }
    /// Makes a directory's names durable, without the ring.
    public func syncDirectory(_ path: String) throws(FileIOError) { try posix.syncDirectory(path) }
    /// Locks a data folder, as the POSIX backend does.
    public func lock(_ path: String) throws(FileIOError) -> any DirectoryLock { try posix.lock(path) }
}

/// A file whose single operations use system calls, or the ring if `single` is set.
final class UringFile: File {
    let base: PosixFile
    private let single: UringFileSystem?

    init(_ base: PosixFile, _ single: UringFileSystem?) {
        self.base = base
        self.single = single
    }

    var path: String { base.path }
    func size() throws(FileIOError) -> UInt64 { try base.size() }
    func truncate(to size: UInt64) throws(FileIOError) { try base.truncate(to: size) }
    func startWriteback(at position: UInt64, count: Int) { base.startWriteback(at: position, count: count) }
    func dropFromCache(_ range: Range<UInt64>) { base.dropFromCache(range) }
    func isCached(_ range: Range<UInt64>) -> Bool { base.isCached(range) }
    func bypassingCache() -> (any File)? { base.openDirect().map { UringFile($0, single) } }
    func zeroFill(at position: UInt64, count: UInt64) throws(FileIOError) {
        try base.zeroFill(at: position, count: count)
    }

    func map(at position: UInt64, count: Int, isFilledSoon: Bool) throws(FileIOError) -> (any FileMapping)? {
        try base.map(at: position, count: count, isFilledSoon: isFilledSoon)
    }

    func reserve(at position: UInt64, count: UInt64) throws(FileIOError) {
        try base.reserve(at: position, count: count)
    }

    func read(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int {
        guard let single else { return try base.read(into: buffer, at: position) }
        return try perform(.read(into: buffer, at: position), single)
    }

    func write(
        _ buffers: [UnsafeRawBufferPointer], at position: UInt64, durability: WriteDurability
    ) throws(FileIOError) {
        guard let single else { return try base.write(buffers, at: position, durability: durability) }
        _ = try perform(.write(buffers, at: position, durability: durability), single)
    }

    func sync() throws(FileIOError) {
        guard let single else { return try base.sync() }
        _ = try perform(.sync, single)
    }

    private func perform(_ kind: FileOperation.Kind, _ fileSystem: UringFileSystem) throws(FileIOError) -> Int {
        var operations = [FileOperation(base, kind)]
        fileSystem.perform(&operations)
        return try operations[0].get()
    }
}
