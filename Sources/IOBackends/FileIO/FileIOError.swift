// The error of all disk backends: which call failed on which path, the kernel's reason, and the remedy.

/// A failed disk operation.
public struct FileIOError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The calls that can fail.
    public enum Operation: String, Sendable, Hashable {
        /// The call of this name on a ``File`` or a ``FileSystem``.
        case open, read, write, sync, truncate, zeroFill = "zero-fill", reserve, map, size, list, exists, rename, link,
            remove, lock
        /// The creation of a directory.
        case createDirectory = "create directory"
        /// The sync of a directory.
        case syncDirectory = "sync directory"
    }

    /// What went wrong, in terms that a caller can act on.
    public enum Reason: Sendable, Hashable {
        /// The path does not exist (ENOENT, ENOTDIR).
        case notFound
        /// The path exists already (EEXIST).
        case alreadyExists
        /// The process lacks the permission (EACCES, EPERM).
        case permissionDenied
        /// The disk is full, or the quota is used up (ENOSPC, EDQUOT).
        case noSpace
        /// The file system is mounted read-only (EROFS).
        case readOnly
        /// No file descriptor is left (EMFILE, ENFILE).
        case tooManyOpenFiles
        /// The lock is already held, by another process or by this one.
        case locked
        /// The device failed (EIO). After a write or a sync that is final for this file; a read may work again.
        case device
        /// Any other errno, or another error that the backend made itself.
        case other
    }

    /// The call that failed.
    public var operation: Operation
    /// The path that the call was made on.
    public var path: String
    /// Why the call failed.
    public var reason: Reason
    /// The errno of the failed call, 0 when the backend made the error itself.
    public var errno: Int32
    /// The kernel's message, such as "No space left on device".
    public var detail: String

    /// Creates an error from its fields.
    public init(operation: Operation, path: String, reason: Reason, errno: Int32 = 0, detail: String) {
        self.operation = operation
        self.path = path
        self.reason = reason
        self.errno = errno
        self.detail = detail
    }

    /// The call, the path, the detail and a remedy in one line.
    public var description: String {
        "cannot \(operation.rawValue) \(path): \(detail)\(remedy)"
    }

    /// Whether it is EINVAL or EOPNOTSUPP, with which Linux refuses direct I/O. Some file systems accept direct I/O
    /// when a file is opened, and refuse each transfer.
    package var refusesDirectIO: Bool { errno == 22 || errno == 95 }

    private var remedy: String {
        switch reason {
        case .notFound: "; check the path"
        case .alreadyExists: "; choose another name"
        case .permissionDenied: "; run as a user who may write there, or choose another folder"
        case .noSpace: "; free some space, then restart"
        case .readOnly: "; the file system is mounted read-only"
        case .tooManyOpenFiles: "; raise the limit with ulimit -n"
        case .locked: "; another process uses this folder: stop it or choose another folder"
        case .device: "; the device reports a failure"
        case .other: ""
        }
    }
}
