// The one reader of the text files that users give to Server and LoadGen. Every read is bounded, because a path may
// name a pipe or a device that never ends.
import Glibc

/// Reads text files as editors and shells save them. An error about a file begins with its path.
package enum TextFile {
    private static let chunkBytes: Int = 64 * 1024

    /// Returns the text as UTF-8 without a byte order mark. UTF-16 is converted; all other bytes stay as they are.
    package static func decode(_ bytes: [UInt8]) throws(InputError) -> [UInt8] {
        var stream = TextStream()
        var text = try stream.append(bytes)
        let rest = try stream.finish()
        if !rest.isEmpty { text += rest }
        return text
    }

    /// Reads and decodes a file or a pipe of at most `bytesMax` bytes. The path may begin with `~`.
    package static func read(_ path: String, bytesMax: Int) throws(InputError) -> [UInt8] {
        var text: [UInt8] = []
        try scan(path, bytesMax: bytesMax) { (chunk: [UInt8]) -> Bool in
            text += chunk
            return true
        }
        return text
    }

    /// Reads and decodes the first line, without its end (LF, CRLF or CR). The line has at most `bytesMax` bytes.
    package static func firstLine(_ path: String, bytesMax: Int) throws(InputError) -> [UInt8] {
        var line: [UInt8] = []
        try scan(path, bytesMax: .max) { (chunk: [UInt8]) -> Bool in
            let part = chunk.prefix { $0 != 0x0a && $0 != 0x0d }
            line += part
            return part.count == chunk.count && line.count <= bytesMax
        }
        guard line.count <= bytesMax else {
            throw InputError("\(shown(path)) has a first line of more than \(bytesMax) bytes; is it the right file?")
        }
        return line
    }

    /// Passes the decoded chunks of a file to `consume`, until it returns false or the file ends.
    private static func scan(_ path: String, bytesMax: Int, _ consume: ([UInt8]) -> Bool) throws(InputError) {
        let descriptor = open(try TypedValue.path(path), O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw unreadable(path, code: errno) }
        defer { close(descriptor) }
        let tooLarge = InputError("\(shown(path)) has more than \(bytesMax) bytes; is it the right one?")
        // A pipe has no size, so its bytes are counted too.
        var status = stat()
        if fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_size > bytesMax {
            throw tooLarge
        }
        var stream = TextStream()
        var buffer = [UInt8](repeating: 0, count: chunkBytes)
        var bytesLeft = bytesMax
        while true {
            let count = Glibc.read(descriptor, &buffer, chunkBytes)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw unreadable(path, code: errno) }
            guard count <= bytesLeft else { throw tooLarge }
            bytesLeft -= count
            let text: [UInt8]
            do throws(InputError) {
                text = try count == 0 ? stream.finish() : stream.append(Array(buffer[..<count]))
            } catch {
                throw InputError("\(shown(path)) can't be read: \(error)")
            }
            if !consume(text) || count == 0 { return }
        }
    }

    private static func unreadable(_ path: String, code: Int32) -> InputError {
        InputError("\(shown(path)) can't be read: \(String(cString: strerror(code)))")
    }

    /// A path is shown whole, unless it is empty or too long to be one.
    private static func shown(_ path: String) -> String {
        (1...Int(PATH_MAX)).contains(path.utf8.count) ? path : TypedValue.quoted(path)
    }
}
