// Frees the blocks of large deleted files a few at a time, on a thread of its own. A file system that is mounted with
// `discard` trims all blocks of a file at once, and every sync on the disk waits behind that. The name goes at once, as
// always. A file that anybody can still read is never shortened.
import Base
import Glibc
import Synchronization

package final class GradualRemoval: Sendable {
    /// Bytes that are freed at a time. A file of up to twice this size is freed at once.
    static let stepBytes: off_t = 2 << 20
    /// Further files are freed at once. Each holds a descriptor while it waits.
    static let waitingMax: Int = 32
    /// With less free space than this, the space is needed more than an even latency.
    static let freeBytesMin: UInt64 = 4 << 30
    /// After a step, the disk is left alone for this many times as long as the step took.
    private static let restFactor: UInt64 = 3
    /// How long to wait for a file's other users to close it, in nanoseconds. The last of them then frees it at once.
    private static let timeout: UInt64 = 1_000_000_000
    /// Commands of fcntl(2), which the C library shows only to GNU sources.
    private static let setSignal: Int32 = 10
    private static let setLease: Int32 = 1024

    private let thread: BlockingPool = BlockingPool(name: "strata-remove", threads: 1)
    private let waiting: Atomic<Int> = Atomic(0)
    private let freeBytesMin: UInt64

    package convenience init() { self.init(freeBytesMin: Self.freeBytesMin) }

    init(freeBytesMin: UInt64) { self.freeBytesMin = freeBytesMin }

    /// The files whose blocks are not all free yet.
    var waitingCount: Int { waiting.load(ordering: .acquiring) }

    /// Removes a name in the folder `parent`, with the result and the `errno` of unlink(2).
    func unlink(_ path: String, in parent: String) -> Int32 {
        guard let file = openIfLarge(path) else { return Glibc.unlink(path) }
        guard Glibc.unlink(path) == 0 else {
            let code = errno
            close(file)
            errno = code
            return -1
        }
        waiting.add(1, ordering: .relaxed)
        thread.run { [self] in
            if isOnlyUser(of: file), Self.sync(parent) { shorten(file) }
            close(file)
            waiting.subtract(1, ordering: .releasing)
        }
        return 0
    }

    private func openIfLarge(_ path: String) -> Int32? {
        var status = stat()
        guard waitingCount < Self.waitingMax, !DescriptorReserve.ofFiles.isReached, lstat(path, &status) == 0,
            status.st_mode & S_IFMT == S_IFREG, status.st_nlink == 1, status.st_size > 2 * Self.stepBytes
        else { return nil }
        let file = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW)
        guard file >= 0 else { return nil }
        guard hasCapacity(beside: file) else {
            close(file)
            return nil
        }
        return file
    }

    private func hasCapacity(beside file: Int32) -> Bool {
        var disk = statvfs()
        return fstatvfs(file, &disk) == 0 && UInt64(disk.f_bavail) * UInt64(disk.f_frsize) >= freeBytesMin
    }

    /// Whether the file has no name, and no other descriptor or mapping in any process. Only then does the kernel grant
    /// a lease for writing. Without a name, nobody can open it afterwards.
    private func isOnlyUser(of file: Int32) -> Bool {
        var status = stat()
        // A broken lease sends a signal. This one is ignored; the usual one would end the process.
        guard fstat(file, &status) == 0, status.st_nlink == 0, fcntl(file, Self.setSignal, SIGURG) == 0 else {
            return false
        }
        let deadline = MonotonicClock.now() + Self.timeout
        while fcntl(file, Self.setLease, F_WRLCK) != 0 {
            guard errno == EAGAIN, MonotonicClock.now() < deadline, hasCapacity(beside: file) else { return false }
            MonotonicClock.sleep(until: MonotonicClock.now() + Self.timeout / 50)
        }
        return fcntl(file, Self.setLease, F_UNLCK) == 0
    }

    /// After a power cut, the name must not come back for a file that is cut short. A folder that is gone may not be
    /// gone durably, so its files stay whole.
    private static func sync(_ folder: String) -> Bool {
        let directory = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return false }
        defer { close(directory) }
        return fsync(directory) == 0
    }

    private func shorten(_ file: Int32) {
        var size = lseek(file, 0, SEEK_END)
        while size > Self.stepBytes, hasCapacity(beside: file) {
            size -= Self.stepBytes
            let start = MonotonicClock.now()
            guard ftruncate(file, size) == 0 else { return }
            let end = MonotonicClock.now()
            MonotonicClock.sleep(until: end + Self.restFactor * (end - start))
        }
    }
}
