// The backend for tests on a real disk: the one named by STRATA_IO, POSIX by default, so the suites can run on each.
// With io_uring, single operations use the ring too; otherwise only the engine's batches would test it.
public import FileIO
import Foundation
import IOBackend
import PosixIO
import UringIO

public enum RealDisk {
    /// Serves all tests of the process.
    public static let fileSystem: any FileSystem = {
        let word = ProcessInfo.processInfo.environment["STRATA_IO"] ?? IOBackendKind.posix.rawValue
        guard let kind = IOBackendKind(rawValue: word) else {
            preconditionFailure("STRATA_IO=\(word) is no backend; take posix, uring or auto")
        }
        var options = UringOptions()
        options.batchMin = 1
        let backend = IOBackend(kind, options)
        print("tests of the real disk: \(backend.reason)")
        return backend.fileSystem
    }()
}
