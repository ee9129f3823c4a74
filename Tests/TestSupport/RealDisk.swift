// The backends for tests on a real disk. Such a test takes `RealDisk.granted` as its arguments, and so runs on each.
// With io_uring, single operations use the ring too; otherwise only the engine's batches would test it.
public import FileIO
import PosixIO
import UringIO

/// A disk backend, named as in the option `--io`.
public enum RealDisk: String, Sendable {
    case posix, uring

    /// The backends that the kernel grants.
    public static let granted: [RealDisk] = {
        guard case .unavailable(let reason) = UringProbe.run() else { return [.posix, .uring] }
        print("tests of the real disk run without io_uring: \(reason)")
        return [.posix]
    }()

    public var fileSystem: any FileSystem {
        guard self == .uring else { return PosixFileSystem() }
        var options = UringOptions()
        options.batchMin = 1
        return UringFileSystem(options)
    }
}
