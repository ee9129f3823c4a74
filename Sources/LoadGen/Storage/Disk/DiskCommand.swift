// The command line of `LoadGen disk`: runs one I/O pattern through one backend, for comparison with fio. Options are
// validated before any file is touched.
package import ArgumentParser
import CommandOptions
import FileIO
import Foundation
package import IOBackend
import LabKit
package import LoadCore
import UserInput

/// What is done to the file.
package enum DiskPattern: String, TypedArgument, Sendable {
    /// Blocks at random places of a file that was written before.
    case randread
    /// Sequential blocks, each durable before the next.
    case append
}

/// The initial state of the file for `append`.
package enum DiskFileState: String, TypedArgument, Sendable {
    /// Empty: each append makes the file longer.
    case growing
    /// As long as needed, its blocks reserved but never written.
    case preallocated
    /// Completely written before, so that appends overwrite existing blocks.
    case recycled
}

/// The result of one run, as a comparison reads it.
package struct DiskSample: Codable, Sendable {
    /// The backend that really ran.
    package var backend: String
    package var operationsPerSecond: Double
}

package struct DiskCommand: ParsableCommand, DirectCommand {
    package static let configuration = CommandConfiguration(
        commandName: "disk", abstract: "Measures one pattern of disk I/O through a backend, for comparison with fio.",
        shouldDisplay: false)

    @Argument(help: "randread or append.")
    var pattern: DiskPattern

    @Option(help: "The backend: posix, uring or auto.", typed: OptionValue.io)
    package var io = IOBackendKind.posix

    @Flag(help: "Bypass the page cache (O_DIRECT).")
    var direct = false

    @Option(help: "Requests in flight at a time; only a batching backend has more than one.")
    var depth = 1

    @Option(help: "Requests that one system call submits to io_uring.")
    var perEnter = 1

    @Option(help: "Bytes of a request.", typed: TypedOption.bytes)
    var blockSize: Int = 4096

    @Option(help: "Bytes of the file, of all --logs together.", typed: TypedOption.bytes)
    var fileSize: Int = 512 << 20

    @Option(help: "For append: the initial state of the file: growing, preallocated or recycled.")
    package var file = DiskFileState.recycled

    @Option(
        help: "For append: the number of logs. Each batch appends one block to every log.",
        typed: TypedOption.count)
    var logs: Int = 1

    @Flag(help: "Append with one durable write (RWF_DSYNC) in place of a write and a sync.")
    var dsync = false

    @Flag(help: "Send single operations through io_uring too, not only batches.")
    var ringAlone = false

    @Option(help: "Seconds to measure.", typed: TypedOption.seconds)
    package var seconds: Double = 5.0

    @Option(help: "Seed of the random offsets.")
    package var seed: UInt64 = 1

    @Option(help: "Where the data goes. The files are removed after the run.", typed: TypedOption.path)
    package var folder: String = ".bench-data"

    /// For a comparison: a file for the ``DiskSample``.
    @Option(help: .hidden)
    var sample: String?

    package func execute(_ arguments: [String]) throws(LoadGenError) -> ExitStatus {
        try check()
        try ReleaseBuild.enter(arguments: arguments, isDebugAllowed: false)
        let (line, result) = try DiskBench.run(self)
        StandardOutput.write(line + "\n")
        do {
            if let sample { try JSONEncoder().encode(result).write(to: URL(fileURLWithPath: sample)) }
        } catch {
            throw .failed("the result could not be written: \(error)")
        }
        return .success
    }

    package init() {}

    package func check() throws(LoadGenError) {
        let block = FileCaching.alignmentBytes
        try OptionValue.check("block-size", blockSize, 1...1 << 24)
        if direct, blockSize % block != 0 {
            throw LoadGenError.usage("--direct needs a --block-size that is a multiple of \(block)")
        }
        guard fileSize >= blockSize, fileSize <= 1 << 38 else {
            throw LoadGenError.usage("--file-size must be between --block-size and \(1 << 38)")
        }
        try OptionValue.check("depth", depth, 1...256)
        try OptionValue.check("per-enter", perEnter, 1...256)
        guard pattern == .randread || depth == 1 else {
            throw LoadGenError.usage("append waits for each block before the next: leave --depth out")
        }
        try OptionValue.check("logs", logs, 1...256)
        guard pattern == .append || logs == 1 else { throw LoadGenError.usage("--logs is for append") }
        guard fileSize / logs >= blockSize else {
            throw LoadGenError.usage("--file-size is for all --logs together: each log needs at least --block-size")
        }
        guard seconds >= 0.1, seconds <= 600 else {
            throw LoadGenError.usage("--seconds must be between 0.1 and 600")
        }
    }
}
