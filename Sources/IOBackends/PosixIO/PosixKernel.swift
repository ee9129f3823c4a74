// State that all files of the backend share: whether pwritev2(2) is available, and the error of a failed close that is
// not reported yet. Holds no descriptors.
package import FileIO
import Glibc
import Synchronization

/// `RWF_DSYNC` of linux/fs.h: this one write returns when data and the metadata to read it back are on the device.
private let writeFlagDataSync: Int32 = 0x2
/// `SYNC_FILE_RANGE_WRITE` of fcntl.h: begin to write the dirty pages, and don't wait.
private let rangeFlagWrite: UInt32 = 0x2

final class PosixKernel: Sendable {
    private typealias VectorWrite =
        @convention(c) (Int32, UnsafePointer<iovec>?, Int32, off_t, Int32) -> Int
    private typealias RangeSync = @convention(c) (Int32, off_t, off_t, UInt32) -> Int32

    /// pwritev2 of the C library. Looked up by name because Swift's Glibc module does not import it, and because an
    /// older library may not have it.
    private let vectorWrite: VectorWrite?
    /// sync_file_range, looked up in the same way.
    private let rangeSync: RangeSync?
    /// Cleared for good when the kernel or the file system refuses the flag.
    private let dataSyncWorks: Atomic<Bool>
    private let closeFailure = Mutex<FileIOError?>(nil)

    init() {
        let symbol = dlsym(nil, "pwritev2")
        // The C prototype in sys/uio.h is exactly this type.
        vectorWrite = symbol.map { unsafeBitCast($0, to: VectorWrite.self) }
        dataSyncWorks = Atomic(symbol != nil)
        // The same holds for the prototype in fcntl.h.
        rangeSync = dlsym(nil, "sync_file_range").map { unsafeBitCast($0, to: RangeSync.self) }
    }

    /// With this flag alone the call consumes no error of the writes: the next sync reports them.
    func startWriteback(_ descriptor: Int32, at offset: off_t, count: off_t) {
        _ = rangeSync?(descriptor, offset, count, rangeFlagWrite)
    }

    /// Writes with `RWF_DSYNC`.
    /// - Returns: bytes written, -1 with errno set, or nil when this system can't: write plainly and sync instead.
    func durableWrite(_ descriptor: Int32, _ vectors: UnsafePointer<iovec>, _ count: Int32, at offset: off_t) -> Int? {
        guard let vectorWrite, dataSyncWorks.load(ordering: .relaxed) else { return nil }
        let written = vectorWrite(descriptor, vectors, count, offset, writeFlagDataSync)
        if written < 0 && (errno == EOPNOTSUPP || errno == ENOSYS) {
            dataSyncWorks.store(false, ordering: .relaxed)
            return nil
        }
        return written
    }

    /// A file that was written to failed to close; its owner is gone, so the next open or directory sync reports it.
    func noteCloseFailure(_ failure: FileIOError) {
        closeFailure.withLock { $0 = $0 ?? failure }
    }

    func throwPendingCloseFailure() throws(FileIOError) {
        let failure = closeFailure.withLock { pending in
            defer { pending = nil }
            return pending
        }
        if let failure { throw failure }
    }
}

extension FileIOError {
    /// The error of a failed system call.
    package init(operation: Operation, path: String, errno code: Int32) {
        let reason: Reason =
            switch code {
            case ENOENT, ENOTDIR: .notFound
            case EEXIST: .alreadyExists
            case EACCES, EPERM: .permissionDenied
            case ENOSPC, EDQUOT: .noSpace
            case EROFS: .readOnly
            case EMFILE, ENFILE: .tooManyOpenFiles
            case EIO: .device
            // A direct read gets the block layer's own errors, which the page cache turns into EIO.
            case ENODATA, EILSEQ, EREMOTEIO: operation == .read ? .device : .other
            default: .other
            }
        self.init(
            operation: operation, path: path, reason: reason, errno: code, detail: String(cString: strerror(code)))
    }
}
