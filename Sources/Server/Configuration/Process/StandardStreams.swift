// Standard output and standard error of the commands. Each line is written at once, because a user may be watching.
package import Base
import Glibc
import Synchronization

/// Standard output, one line of bytes at a time.
package enum StandardOutput {
    /// The first failure of a write, for ``check()``.
    private static let failure = Atomic<Int32>(0)

    /// Writes and flushes a line. False when nothing more can be written.
    @discardableResult
    package static func write(_ line: [UInt8]) -> Bool {
        guard let failure = write(line + [UInt8(ascii: "\n")], to: STDOUT_FILENO) else { return true }
        _ = Self.failure.compareExchange(expected: 0, desired: failure, ordering: .relaxed)
        return false
    }

    /// Writes one line of text. It may quote users and other nodes, so its control characters are escaped.
    @discardableResult
    package static func write(_ line: String) -> Bool {
        write(Array(line.printable.utf8))
    }

    /// Writes several lines of the program's own text, such as its help.
    package static func write(page: String) {
        write(Array(page.utf8))
    }

    package static func write(_ table: TextTable) {
        for line in table.lines { guard write(line) else { return } }
    }

    /// Fails when something could not be written, unless the reader has gone, as `head` does.
    package static func check() throws(CommandError) {
        let code = failure.load(ordering: .relaxed)
        guard code == 0 || code == EPIPE else {
            throw .failed("standard output can't be written: \(String(cString: strerror(code)).lowercased())")
        }
    }

    /// Writes all bytes.
    /// - Returns: `errno` on failure; nil on success.
    package static func write(_ bytes: [UInt8], to descriptor: Int32) -> Int32? {
        bytes.withUnsafeBytes { bytes in
            var written = 0
            while written < bytes.count {
                let count = Glibc.write(descriptor, bytes.baseAddress! + written, bytes.count - written)
                if count < 0, errno == EINTR { continue }
                guard count > 0 else { return count < 0 ? errno : EIO }
                written += count
            }
            return nil
        }
    }
}

/// Writes to standard error and ignores failures. Foundation's `FileHandle` would crash the process instead, for
/// example when the log's disk is full.
package enum StandardError {
    /// Writes one line of text, with its control characters escaped.
    package static func write(line: String) {
        write(line.printable + "\n")
    }

    /// Writes the text as it is.
    package static func write(_ text: String) {
        _ = StandardOutput.write(Array(text.utf8), to: STDERR_FILENO)
    }
}

/// Prepares the standard streams before the program opens any file.
package enum StandardStreams {
    /// Opens `/dev/null` in place of each closed stream, so that no file or socket gets the stream's descriptor. Using
    /// such a stream still fails. Also ignores SIGPIPE, so that a closed pipe fails only the write.
    package static func prepare() {
        signal(SIGPIPE, SIG_IGN)
        for stream in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] where fcntl(stream, F_GETFD) < 0 {
            // `open` returns the lowest free descriptor, which is `stream`.
            _ = open("/dev/null", stream == STDIN_FILENO ? O_WRONLY : O_RDONLY)
        }
    }
}
