// The lines that `Server produce` sends. Reading blocks, so it runs outside Swift's thread pool.
import Dispatch
import Glibc
import ServerConfig
import Synchronization

/// Lines from standard input.
///
/// One reader; a call must have ended before the next begins.
package actor StandardInput {
    package static let lineBytesMax = 1024 * 1024
    private static let readBytes = 64 * 1024
    /// The interval between checks for cancellation.
    private static let pollMilliseconds: Int32 = 100

    private final class CancelledFlag: Sendable {
        private let flag = Atomic<Bool>(false)
        var isSet: Bool { flag.load(ordering: .acquiring) }
        func set() { flag.store(true, ordering: .releasing) }
    }

    private let descriptor: Int32
    private let name: String
    private let queue = DispatchQueue(label: "standard input")
    private var partial: [UInt8] = []
    private var isAtEnd = false

    /// `name` identifies the input in error messages.
    package init(descriptor: Int32 = STDIN_FILENO, name: String = "standard input") {
        self.descriptor = descriptor
        self.name = name
    }

    /// The lines that one read completes, without their line feeds: many from a file, one from a keyboard; nil at the
    /// end.
    /// - Throws: `CommandError` when a line is too long, or reading fails.
    package func nextLines() async throws -> [[UInt8]]? {
        while !isAtEnd {
            let received = try await read()
            guard !received.isEmpty else {
                isAtEnd = true
                defer { partial = [] }
                return partial.isEmpty ? nil : [partial]
            }
            var lines: [[UInt8]] = []
            for chunk in received.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) {
                // Every part but the first follows a line feed.
                if chunk.startIndex != received.startIndex {
                    lines.append(partial)
                    partial = []
                }
                partial += chunk
                guard partial.count <= Self.lineBytesMax else {
                    throw CommandError.failed(
                        "a line of \(name) has more than \(Self.lineBytesMax) bytes; send shorter records")
                }
            }
            if !lines.isEmpty { return lines }
        }
        return nil
    }

    /// Ends within a moment when the task is cancelled, whatever the other end does.
    private func read() async throws -> [UInt8] {
        let isCancelled = CancelledFlag()
        return try await withTaskCancellationHandler {
            try await read(unless: isCancelled)
        } onCancel: {
            isCancelled.set()
        }
    }

    private func read(unless isCancelled: CancelledFlag) async throws -> [UInt8] {
        let (descriptor, name) = (descriptor, name)
        return try await withCheckedThrowingContinuation { continuation in
            queue.async {
                var buffer = [UInt8](repeating: 0, count: Self.readBytes)
                while true {
                    if isCancelled.isSet { return continuation.resume(throwing: CancellationError()) }
                    var waiting = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
                    if poll(&waiting, 1, Self.pollMilliseconds) == 0 { continue }
                    let count = Glibc.read(descriptor, &buffer, buffer.count)
                    if count >= 0 { return continuation.resume(returning: Array(buffer[..<count])) }
                    guard errno == EINTR else {
                        let reason = String(cString: strerror(errno)).lowercased()
                        return continuation.resume(throwing: CommandError.failed("\(name) can't be read: \(reason)"))
                    }
                }
            }
        }
    }
}
