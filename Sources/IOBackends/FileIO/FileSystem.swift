// The disk as the engine sees it. Logs and stores reach their files through these two protocols, so that the real
// backends and the simulated disk are interchangeable. Each call states the durability it gives; nothing here may
// promise more than POSIX does, and no call may hide an error. All calls block: never call them on a cooperative
// thread.

/// One directory tree on one disk.
///
/// Paths are plain strings, absolute or relative to the process's directory, with `/` between components.
/// Names become durable only through ``syncDirectory(_:)``: a created, renamed or removed name may be undone by a
/// power cut until the directory that holds it was synced.
public protocol FileSystem: AnyObject, Sendable {
    /// Opens a file. The descriptor is closed when the last reference to the result goes away.
    func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File

    /// Performs a batch of operations, in any order and possibly concurrently, and waits for all their outcomes.
    ///
    /// The ranges of the operations must not overlap.
    func perform(_ operations: inout [FileOperation])

    /// True when a batch costs less than its operations one after another: the backend has them in flight together.
    var batchesGain: Bool { get }

    /// Creates a directory and its missing parents. An existing directory is not an error.
    func createDirectory(_ path: String) throws(FileIOError)

    /// Names in a directory, sorted bytewise, without `.` and `..`.
    func list(_ path: String) throws(FileIOError) -> [String]

    /// Returns whether a file or a directory exists at `path`.
    func exists(_ path: String) throws(FileIOError) -> Bool

    /// Atomically replaces `destination`. Durable after the destination's directory was synced.
    func rename(_ source: String, to destination: String) throws(FileIOError)

    /// Creates a hard link. Fails if `destination` exists.
    func link(_ source: String, to destination: String) throws(FileIOError)

    /// Removes a file name. Open descriptors keep the content alive.
    func remove(_ path: String) throws(FileIOError)

    /// Removes a directory with everything in it. A missing one is not an error.
    func removeTree(_ path: String) throws(FileIOError)

    /// Makes every name created, renamed or removed in this directory durable.
    func syncDirectory(_ path: String) throws(FileIOError)

    /// Returns the free and total space of the disk that holds `path`, or nil if the backend can't tell.
    func space(at path: String) throws(FileIOError) -> DiskSpace?

    /// A number that changes with each boot of the machine, when unsynced writes may have been lost.
    ///
    /// 0 means unknown: the caller must assume that they were lost.
    var powerCycle: UInt64 { get }

    /// Takes the advisory lock that keeps a second process out of a data folder. Held until the result is released.
    func lock(_ path: String) throws(FileIOError) -> any DirectoryLock
}

/// A lock on a data folder, released by ``release()``, with its last reference, or by the end of the process.
public protocol DirectoryLock: AnyObject, Sendable {
    /// Releases the lock.
    func release()
}

/// The free and total space of a disk, in bytes.
public struct DiskSpace: Hashable, Sendable {
    /// The space that can still be used.
    public var freeBytes: UInt64
    /// The capacity of the disk.
    public var totalBytes: UInt64

    /// Creates a value from the free and the total space.
    public init(freeBytes: UInt64, totalBytes: UInt64) {
        self.freeBytes = freeBytes
        self.totalBytes = totalBytes
    }
}

/// How a file is opened.
public enum OpenMode: Sendable, Hashable {
    /// Must exist; only reads.
    case read
    /// Must exist; reads and writes.
    case readWrite
    /// Must not exist yet; reads and writes.
    case create
    /// Created when missing, kept when present; reads and writes.
    case createOrOpen
}

/// Whether the page cache stands between a file and the device.
public enum FileCaching: Sendable, Hashable {
    /// Reads and writes go through the page cache.
    case buffered
    /// Bypasses the page cache (`O_DIRECT`).
    ///
    /// Positions, lengths and addresses must be multiples of ``FileCaching/alignmentBytes``. Reads at the end of a file
    /// may be short. A file system without direct I/O fails with the reason `other`.
    case direct

    /// The alignment for direct I/O: the largest logical block size of today's devices.
    public static let alignmentBytes = 4096

    /// The whole blocks that hold a range of a file.
    package static func blocks(of range: Range<UInt64>) -> Range<UInt64> {
        let block = UInt64(alignmentBytes)
        return range.lowerBound / block * block..<(range.upperBound + block - 1) / block * block
    }
}

/// How far one write has to get before it returns.
public enum WriteDurability: Sendable, Hashable {
    /// In the page cache: survives a crash of the process, not of the machine.
    case process
    /// On the device, with the metadata needed to read it back (the `RWF_DSYNC` of pwritev2(2)): survives a power cut.
    case power
}

/// One open file. Calls may come from several threads; writes to overlapping ranges must be ordered by the caller.
public protocol File: AnyObject, Sendable {
    /// The path with which the file was opened.
    var path: String { get }

    /// Size in bytes as the next reader sees it.
    func size() throws(FileIOError) -> UInt64

    /// Reads at an absolute position until the buffer is full or the file ends.
    /// - Returns: bytes read; fewer than the buffer's count only at the end of the file.
    func read(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int

    /// Writes all buffers one after another at an absolute position, growing the file when needed.
    ///
    /// On an error nothing is known about the range: treat the file as poisoned from `position` on.
    func write(
        _ buffers: [UnsafeRawBufferPointer], at position: UInt64, durability: WriteDurability
    ) throws(FileIOError)

    /// Makes all completed writes of this file durable (fdatasync). An error is final: the kernel may have dropped the
    /// dirty pages, so a later success says nothing ("Can Applications Recover from fsync Failures?", ATC 2020).
    func sync() throws(FileIOError)

    /// Asks the kernel to start writing a range to disk, so that a later ``sync()`` is short. It promises nothing.
    func startWriteback(at position: UInt64, count: Int)

    /// Asks the kernel to free the cached pages of a range, so that later writes reuse their memory. It keeps those
    /// that the device lacks, and changes no content.
    func dropFromCache(_ range: Range<UInt64>)

    /// Whether the page cache holds the whole range, so that a read need not wait for the device. True if unknown.
    func isCached(_ range: Range<UInt64>) -> Bool

    /// Opens this file once more with ``FileCaching/direct``, whatever its name is by now. Both handles see the same
    /// content, and a ``sync()`` of either covers the writes of both.
    /// - Returns: nil if that is not possible now: use this handle.
    func bypassingCache() -> (any File)?

    /// Sets the size; a longer file reads zeros in the new part. Not durable before ``sync()``.
    func truncate(to size: UInt64) throws(FileIOError)

    /// Fills `[position, position + count)` with zeros that occupy real blocks, so that later writes there change no
    /// metadata. Durable only after ``sync()``.
    func zeroFill(at position: UInt64, count: UInt64) throws(FileIOError)

    /// Reserves blocks for `[position, position + count)` without writing them (fallocate), growing the file when it is
    /// shorter: writes there can't run out of space, but the first one to each block still changes metadata. What was
    /// not written reads as zeros. Durable only after ``sync()``.
    func reserve(at position: UInt64, count: UInt64) throws(FileIOError)

    /// Maps a part of the file, writable and shared.
    ///
    /// A store survives a process crash at once, and a power cut after ``File/sync()``. The part must lie inside the
    /// file and its blocks must be reserved, because a store can't report a full disk.
    /// - Parameters:
    ///   - position: a multiple of ``FileCaching/alignmentBytes``.
    ///   - count: the number of bytes to map.
    ///   - isFilledSoon: asks the kernel to fault all pages in at once, for writing.
    /// - Returns: nil when the backend or the file system can't do this safely: use writes.
    func map(at position: UInt64, count: Int, isFilledSoon: Bool) throws(FileIOError) -> (any FileMapping)?
}

/// A mapped part of a file. It is unmapped when the last reference is released.
public protocol FileMapping: AnyObject, Sendable {
    /// The address of the first mapped byte.
    var base: UnsafeMutableRawPointer { get }
    /// The number of mapped bytes.
    var count: Int { get }
}

extension File {
    /// By default, does nothing.
    public func startWriteback(at position: UInt64, count: Int) {}

    /// By default, does nothing.
    public func dropFromCache(_ range: Range<UInt64>) {}

    /// Returns true: by default, a backend can't tell.
    public func isCached(_ range: Range<UInt64>) -> Bool { true }

    /// Returns nil: by default, a backend has no second handle.
    public func bypassingCache() -> (any File)? { nil }

    /// Returns nil: by default, a backend can't map files.
    public func map(at position: UInt64, count: Int, isFilledSoon: Bool) throws(FileIOError) -> (any FileMapping)? {
        nil
    }
}

extension File {
    /// Writes one buffer at an absolute position, growing the file when needed.
    public func write(
        _ buffer: UnsafeRawBufferPointer, at position: UInt64, durability: WriteDurability = .process
    ) throws(FileIOError) {
        try write([buffer], at: position, durability: durability)
    }

    /// Writes the bytes of an array.
    public func write(
        bytes: [UInt8], at position: UInt64, durability: WriteDurability = .process
    ) throws(FileIOError) {
        var failure: FileIOError?
        bytes.withUnsafeBytes { buffer in
            do throws(FileIOError) {
                try write([buffer], at: position, durability: durability)
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
    }

    /// Reads up to `count` bytes at `position` into a fresh array; shorter only at the end of the file.
    public func read(count: Int, at position: UInt64) throws(FileIOError) -> [UInt8] {
        var failure: FileIOError?
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            do throws(FileIOError) {
                initialized = try read(into: UnsafeMutableRawBufferPointer(buffer), at: position)
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return bytes
    }
}

extension FileSystem {
    /// By default 0: the backend can't detect a reboot.
    public var powerCycle: UInt64 { 0 }
    /// Returns nil: by default, the free space is unknown.
    public func space(at path: String) throws(FileIOError) -> DiskSpace? { nil }

    /// Opens a file through the page cache.
    public func open(_ path: String, _ mode: OpenMode) throws(FileIOError) -> any File {
        try open(path, mode, .buffered)
    }

    /// Reads a whole small file, or returns nil when it does not exist. The size is not checked.
    public func readFile(_ path: String) throws(FileIOError) -> [UInt8]? { try readFile(path, bytesMax: .max) }

    /// Reads a whole file of a format that has 1 to `bytesMax` bytes.
    /// - Returns: nil if the file does not exist. A larger file is not read and comes back empty, so that the caller
    ///   treats it like any other damaged file.
    package func readFile(_ path: String, bytesMax: Int) throws(FileIOError) -> [UInt8]? {
        guard try exists(path) else { return nil }
        let file = try open(path, .read)
        let size = try file.size()
        return size <= bytesMax ? try file.read(count: Int(size), at: 0) : []
    }

    /// Like ``readFile(_:bytesMax:)``, but from the device. A file with a sector that can't be read at the second try
    /// also comes back empty.
    package func scrubFile(_ path: String, bytesMax: Int) throws(FileIOError) -> [UInt8]? {
        do throws(FileIOError) {
            return try device.readFile(path, bytesMax: bytesMax)
        } catch {
            guard error.operation == .read, error.reason == .device else { throw error }
            return []
        }
    }

    /// Replaces a small file atomically and durably: temporary name, sync, rename, directory sync.
    public func replaceFile(_ path: String, with bytes: [UInt8]) throws(FileIOError) {
        let temporary = path + ".tmp"
        if try exists(temporary) { try remove(temporary) }
        let file = try open(temporary, .create)
        try file.write(bytes: bytes, at: 0)
        try file.sync()
        try rename(temporary, to: path)
        try syncDirectory(directory(of: path))
    }

    /// The path of the directory that holds `path`.
    public func directory(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}
