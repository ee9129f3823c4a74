// Implements `FileSystem` with POSIX.1-2017 and, where Linux has it, pwritev2(2). It hides only interrupts and short
// transfers. It must never report more durability than the kernel gave, and never swallow an error.
public import FileIO
import Glibc

/// `O_DIRECT` of asm-generic/fcntl.h, which the C library shows only to GNU sources.
#if arch(arm64)
let directFlag: Int32 = 0o200000
#else
let directFlag: Int32 = 0o40000
#endif

/// The real file system of the machine. One instance serves all threads.
///
/// Only the process's account can read the files and folders that it creates. Existing ones keep their modes.
public final class PosixFileSystem: FileSystem {
    private let kernel = PosixKernel()
    private let removal: GradualRemoval?
    /// The first 64 bits of Linux's boot id; 0 if the id can't be read.
    public let powerCycle = PosixFileSystem.bootNumber()

    /// Creates the backend.
    public convenience init() { self.init(removal: nil) }

    /// - Parameter removal: frees large deleted files in steps; with nil they are freed at once.
    package init(removal: GradualRemoval?) { self.removal = removal }

    private static func bootNumber() -> UInt64 {
        let descriptor = Glibc.open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return 0 }
        defer { Glibc.close(descriptor) }
        var text = [UInt8](repeating: 0, count: 36)
        guard Glibc.read(descriptor, &text, text.count) == text.count else { return 0 }
        let digits = String(decoding: text, as: UTF8.self).filter { $0 != "-" }
        return UInt64(digits.prefix(16), radix: 16) ?? 0
    }

    /// Opens a file with `O_CLOEXEC`. A directory is refused (EISDIR): reading it would fail later and less clearly.
    public func open(_ path: String, _ mode: OpenMode, _ caching: FileCaching) throws(FileIOError) -> any File {
        try openPosix(path, mode, caching)
    }

    /// As ``open(_:_:_:)`` for another backend that needs the descriptor.
    package func openPosix(
        _ path: String, _ mode: OpenMode, _ caching: FileCaching
    ) throws(FileIOError) -> PosixFile {
        try kernel.throwPendingCloseFailure()
        if DescriptorReserve.ofFiles.isReached { throw FileIOError(operation: .open, path: path, errno: EMFILE) }
        let access =
            switch mode {
            case .read: O_RDONLY
            case .readWrite: O_RDWR
            case .create: O_RDWR | O_CREAT | O_EXCL
            case .createOrOpen: O_RDWR | O_CREAT
            }
        let flags = access | O_CLOEXEC | (caching == .direct ? directFlag : 0)
        // Without O_NONBLOCK, a named pipe would hold a reader until somebody writes to it.
        let opening = mode == .read ? flags | O_NONBLOCK : flags
        let descriptor = try retrying(.open, path) { Glibc.open(path, opening, 0o600) }
        let file = PosixFile(
            descriptor: descriptor, path: path, isReadOnly: mode == .read, isDirect: caching == .direct, kernel: kernel)
        let status = try file.status(for: .open)
        guard status.st_mode & S_IFMT != S_IFDIR else {
            throw FileIOError(operation: .open, path: path, errno: EISDIR)
        }
        guard mode == .read else { return file }
        guard status.st_mode & S_IFMT == S_IFREG else {
            throw FileIOError(
                operation: .open, path: path, reason: .other, detail: "it is a pipe or a device; put a file there")
        }
        // With O_NONBLOCK, io_uring may refuse a read that needs the disk.
        _ = try retrying(.open, path) { fcntl(descriptor, F_SETFL, flags) }
        return file
    }

    /// Creates a directory and its missing parents, with mode 0700.
    public func createDirectory(_ path: String) throws(FileIOError) {
        if mkdir(path, 0o700) == 0 { return }
        switch errno {
        case EEXIST where isDirectory(path):
            return
        case ENOENT where directory(of: path) != path:
            try createDirectory(directory(of: path))
            // Another thread may have made it meanwhile, which is as good.
            if mkdir(path, 0o700) == 0 || (errno == EEXIST && isDirectory(path)) { return }
            throw FileIOError(operation: .createDirectory, path: path, errno: errno)
        case let code:
            throw FileIOError(operation: .createDirectory, path: path, errno: code)
        }
    }

    /// Lists a directory, sorted bytewise. Fails if a name is not UTF-8.
    public func list(_ path: String) throws(FileIOError) -> [String] {
        guard let stream = opendir(path) else { throw FileIOError(operation: .list, path: path, errno: errno) }
        defer { closedir(stream) }
        var names: [String] = []
        while true {
            // Only errno tells the end of the directory from a failure.
            errno = 0
            guard let entry = readdir(stream) else { break }
            let name = withUnsafePointer(to: &entry.pointee.d_name) { tuple in
                tuple.withMemoryRebound(to: CChar.self, capacity: MemoryLayout.size(ofValue: entry.pointee.d_name)) {
                    String(validatingCString: $0)
                }
            }
            guard let name else {
                throw FileIOError(
                    operation: .list, path: path, reason: .other, errno: EILSEQ,
                    detail: "it holds a name that is not UTF-8; remove that file")
            }
            if name != "." && name != ".." { names.append(name) }
        }
        guard errno == 0 else { throw FileIOError(operation: .list, path: path, errno: errno) }
        return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    /// Checks with access(2) whether the path exists.
    public func exists(_ path: String) throws(FileIOError) -> Bool {
        if access(path, F_OK) == 0 { return true }
        guard errno == ENOENT || errno == ENOTDIR else {
            throw FileIOError(operation: .exists, path: path, errno: errno)
        }
        return false
    }

    /// Atomically replaces `destination`, with rename(2).
    public func rename(_ source: String, to destination: String) throws(FileIOError) {
        guard Glibc.rename(source, destination) == 0 else {
            throw FileIOError(operation: .rename, path: "\(source) to \(destination)", errno: errno)
        }
    }

    /// Creates a hard link with link(2).
    public func link(_ source: String, to destination: String) throws(FileIOError) {
        guard Glibc.link(source, destination) == 0 else {
            throw FileIOError(operation: .link, path: "\(source) to \(destination)", errno: errno)
        }
    }

    /// Removes a file name with unlink(2).
    public func remove(_ path: String) throws(FileIOError) {
        let outcome = removal?.unlink(path, in: directory(of: path)) ?? unlink(path)
        guard outcome == 0 else { throw FileIOError(operation: .remove, path: path, errno: errno) }
    }

    /// Removes depth first; symbolic links are removed, never followed.
    public func removeTree(_ path: String) throws(FileIOError) {
        var status = stat()
        guard lstat(path, &status) == 0 else {
            if errno == ENOENT { return }
            throw FileIOError(operation: .remove, path: path, errno: errno)
        }
        guard status.st_mode & S_IFMT == S_IFDIR else { return try remove(path) }
        for name in try list(path) { try removeTree(path + "/" + name) }
        guard rmdir(path) == 0 else { throw FileIOError(operation: .remove, path: path, errno: errno) }
    }

    /// Makes a directory's names durable with fsync(2). Also reports an earlier failure to close a writable file.
    public func syncDirectory(_ path: String) throws(FileIOError) {
        try kernel.throwPendingCloseFailure()
        let descriptor = try retrying(.syncDirectory, path) {
            Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0)
        }
        defer { close(descriptor) }
        _ = try retrying(.syncDirectory, path) { fsync(descriptor) }
    }

    /// Returns the disk's space. Only blocks that an unprivileged process may use count as free.
    public func space(at path: String) throws(FileIOError) -> DiskSpace? {
        var status = statvfs()
        guard statvfs(path, &status) == 0 else { throw FileIOError(operation: .size, path: path, errno: errno) }
        let block = UInt64(status.f_frsize)
        return DiskSpace(freeBytes: UInt64(status.f_bavail) * block, totalBytes: UInt64(status.f_blocks) * block)
    }

    /// Locks the folder `path` through a file `LOCK` in it that holds the owner's process id. The file stays when
    /// the lock is released: removing it would let two processes lock two files of the same name.
    public func lock(_ path: String) throws(FileIOError) -> any DirectoryLock {
        try PosixDirectoryLock(folder: path)
    }

    private func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }
}

/// Repeats a call that a signal interrupted (EINTR) and turns its failure into an error.
func retrying(
    _ operation: FileIOError.Operation, _ path: String, _ call: () -> Int32
) throws(FileIOError) -> Int32 {
    while true {
        let result = call()
        if result >= 0 { return result }
        let code = errno
        if code != EINTR { throw FileIOError(operation: operation, path: path, errno: code) }
    }
}
