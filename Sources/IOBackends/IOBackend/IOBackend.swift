// Selects the disk backend (`posix`, `uring` or `auto`) and reports the reason. If io_uring is missing, the POSIX
// backend is used instead.
public import FileIO
internal import PosixIO
public import UringIO

/// A value of the option `--io`.
public enum IOBackendKind: String, Sendable, Hashable, CaseIterable {
    /// Plain system calls.
    case posix
    /// io_uring for batches; falls back to `posix` if the kernel refuses it.
    case uring
    /// io_uring where the kernel grants it.
    case auto
}

/// The backend that a process uses.
public struct IOBackend: Sendable {
    /// The backend's file system.
    public let fileSystem: any FileSystem
    /// The backend in use; never ``IOBackendKind/auto``.
    public let kind: IOBackendKind
    /// One line for the log: what was picked and why.
    public let reason: String

    /// Picks and makes the backend. Asks the kernel unless `kind` is `posix`.
    public init(_ kind: IOBackendKind, _ options: UringOptions = UringOptions()) {
        self.init(kind, options, PosixFileSystem()) { _ in }
    }

    /// The backend of a server. It has a thread that frees large deleted files in steps, so that no sync waits.
    /// - Parameter onFallback: is called once, with the reason, if a thread gets no ring although the probe got one.
    package static func ofServer(_ kind: IOBackendKind, onFallback: @escaping @Sendable (String) -> Void) -> IOBackend {
        IOBackend(kind, UringOptions(), PosixFileSystem(removal: GradualRemoval()), onFallback: onFallback)
    }

    private init(
        _ kind: IOBackendKind, _ options: UringOptions, _ posix: PosixFileSystem,
        onFallback: @escaping @Sendable (String) -> Void
    ) {
        guard kind != .posix else {
            self.init(posix, .posix, "posix, as asked for")
            return
        }
        switch UringProbe.run() {
        case .available(let flags, _):
            let granted = flags.isEmpty ? "no setup flags" : flags.joined(separator: " ")
            let why = kind == .auto ? "the kernel allows it and it speeds up batches" : "as asked for"
            let files = UringFileSystem(options, over: posix, onFallback: onFallback)
            self.init(files, .uring, "uring, \(why); rings with \(granted)")
        case .unavailable(let reason):
            self.init(posix, .posix, "posix instead of \(kind.rawValue): \(reason)")
        }
    }

    private init(_ fileSystem: any FileSystem, _ kind: IOBackendKind, _ reason: String) {
        self.fileSystem = fileSystem
        self.kind = kind
        self.reason = reason
    }

    /// The io_uring counters; nil on another backend.
    public var uringStatistics: UringStatistics? {
        (fileSystem as? UringFileSystem)?.statistics
    }
}
