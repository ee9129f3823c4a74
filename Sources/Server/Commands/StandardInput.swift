// The lines of `Server produce` and the value of `Server set`. Reading blocks, so it runs outside Swift's thread pool.
import Dispatch
import Glibc
import ServerConfig
import StrataClient
import UserInput

/// Lines from standard input.
///
/// One reader; a call must have ended before the next begins.
package actor StandardInput {
    /// The longest line, without its end. A longer line makes the command fail.
    package static let lineBytesMax = 1024 * 1024
    private static let readBytes = 64 * 1024
    /// The interval between checks for cancellation.
    private static let pollMilliseconds: Int32 = 100

    private let descriptor: Int32
    private let name: String
    private let queue = DispatchQueue(label: "standard input")
    private let isRaw: Bool
    private var partial: [UInt8] = []
    private var isAtStart = true
    private var isAtEnd = false

    /// - Parameters:
    ///   - name: identifies the input in error messages.
    ///   - isRaw: accepts any bytes, and keeps a byte order mark and the carriage return before a line feed.
    package init(descriptor: Int32 = STDIN_FILENO, name: String = "standard input", isRaw: Bool = false) {
        self.descriptor = descriptor
        self.name = name
        self.isRaw = isRaw
    }

    /// The lines that one read completes, without their line ends: many from a file, one from a keyboard; nil at the
    /// end.
    /// - Throws: `CommandError` when a line is too long, the text is UTF-16, or reading fails.
    package func nextLines() async throws -> [[UInt8]]? {
        while !isAtEnd {
            let received = try await read()
            isAtEnd = received.isEmpty
            var lines = split(try withoutMark(received))
            if isAtEnd, !partial.isEmpty {
                lines.append(partial)
                partial = []
            }
            // An unfinished line may have the carriage return of its line end already.
            let slack = !isRaw && partial.last == UInt8(ascii: "\r") ? 1 : 0
            guard partial.count - slack <= Self.lineBytesMax, lines.allSatisfy({ $0.count <= Self.lineBytesMax })
            else {
                throw CommandError.failed(
                    "a line of \(name) has more than \(Self.lineBytesMax) bytes; send shorter records")
            }
            if !lines.isEmpty { return lines }
        }
        return nil
    }

    /// All bytes up to the end, as they are; nil if they are more than `bytesMax`.
    func all(bytesMax: Int) async throws -> [UInt8]? {
        var bytes: [UInt8] = []
        while bytes.count <= bytesMax {
            let received = try await read()
            if received.isEmpty { return bytes }
            bytes += received
        }
        return nil
    }

    /// Removes the byte order mark from the first bytes of the input.
    private func withoutMark(_ bytes: [UInt8]) throws -> [UInt8] {
        guard isAtStart, !isRaw else { return bytes }
        isAtStart = false
        do {
            return Array(bytes.dropFirst(try TextFile.markBytes(in: bytes.span)))
        } catch {
            throw CommandError.failed("\(name): \(error); --raw sends the bytes as they are")
        }
    }

    /// Returns the lines that the bytes complete, and keeps the rest.
    private func split(_ bytes: [UInt8]) -> [[UInt8]] {
        var lines: [[UInt8]] = []
        for chunk in bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) {
            // Every part but the first follows a line feed.
            if chunk.startIndex != bytes.startIndex {
                if !isRaw, partial.last == UInt8(ascii: "\r") { partial.removeLast() }
                lines.append(partial)
                partial = []
            }
            partial += chunk
        }
        return lines
    }

    /// Ends within a moment when the task is cancelled, whatever the other end does.
    private func read() async throws -> [UInt8] {
        let isCancelled = SharedFlag()
        return try await withTaskCancellationHandler {
            try await read(unless: isCancelled)
        } onCancel: {
            isCancelled.set()
        }
    }

    private func read(unless isCancelled: SharedFlag) async throws -> [UInt8] {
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
