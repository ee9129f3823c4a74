// Shifts the wall clock of one process with a preloaded library. Its source, `clock-shift.c`, is embedded in this
// binary and compiled on demand. The machine's clock is never changed.
import EmbeddedFiles
import Foundation
import Glibc
import LabKit
package import LoadCore

/// The wall clock of one process, which can be set while it runs. Needs a C compiler (`cc`).
package struct ClockShift {
    private let libraryPath: String
    private let shiftPath: String

    /// Whether there is a C compiler.
    package static var isPossible: Bool { CommandCapture.run(["cc", "--version"])?.status == 0 }

    /// Compiles the library into `folder` unless it is already there. The initial shift is zero.
    /// - Parameter name: the name of the process, which is part of its shift file's name.
    init(folder: String, name: String) throws(LoadGenError) {
        libraryPath = folder + "/libclockshift.so"
        shiftPath = "\(folder)/\(name).clock-shift"
        if access(libraryPath, R_OK) != 0 { try Self.compile(to: libraryPath, in: folder) }
        try Self.write(Data(count: MemoryLayout<Int64>.size), to: shiftPath)
    }

    private static func write(_ data: Data, to path: String) throws(LoadGenError) {
        try LoadGenError.wrapping(data.write(to: URL(fileURLWithPath: path))) { .failed("can't write \(path): \($0)") }
    }

    private static func compile(to path: String, in folder: String) throws(LoadGenError) {
        let source = folder + "/clock-shift.c"
        try write(Data(EmbeddedFiles.clockShift.utf8), to: source)
        let line = ["cc", "-shared", "-fPIC", "-O1", "-o", path, source, "-ldl"]
        guard let output = CommandCapture.run(line, deadlineSeconds: 60), output.status == 0 else {
            throw LoadGenError.failed("'\(line.joined(separator: " "))' failed: shifting a clock needs a C compiler")
        }
    }

    /// The environment with which the process must be started.
    package var environment: [String: String] { ["LD_PRELOAD": libraryPath, "CLOCK_SHIFT_FILE": shiftPath] }

    /// A command-line prefix that sets `environment`.
    var entry: [String] { ["/usr/bin/env"] + environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" } }

    /// Sets the offset from the true time, with immediate effect. A negative offset sets the clock back.
    package func set(seconds: Double) throws(LoadGenError) {
        var nanoseconds = Int64(seconds * 1e9)
        let descriptor = open(shiftPath, O_WRONLY | O_CLOEXEC)
        // Write in place: the process has mapped this file.
        let count = descriptor < 0 ? -1 : pwrite(descriptor, &nanoseconds, MemoryLayout<Int64>.size, 0)
        if descriptor >= 0 { close(descriptor) }
        guard count == MemoryLayout<Int64>.size else {
            throw LoadGenError.failed("can't write \(shiftPath): \(String(cString: strerror(errno)))")
        }
    }
}
