// The one reader of the text files that users give to Server and LoadGen. Every read is bounded, because a path may
// name a pipe or a device that never ends.
import Foundation

/// Reads text: UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell saves it. An error about a file begins
/// with its path.
package enum TextFile {
    private static let chunkBytes: Int = 64 * 1024

    /// Returns the length of the UTF-8 byte order mark at the start of an input; 0 if it has none.
    /// - Throws: ``InputError`` for UTF-16 and UTF-32, which would pass as bytes with another meaning.
    package static func markBytes(in start: Span<UInt8>) throws(InputError) -> Int {
        guard start.count >= 3 else { return 0 }
        if (start[0], start[1], start[2]) == (0xef, 0xbb, 0xbf) { return 3 }
        var zeros = 0
        for index in 0..<min(4, start.count) where start[index] == 0 { zeros += 1 }
        guard zeros < 2, !hasUTF16Mark(start) else {
            throw InputError("the text is UTF-16, UTF-32 or binary; save it as UTF-8")
        }
        return 0
    }

    /// Removes a byte order mark, and converts UTF-16 that has one to UTF-8. Other bytes stay, as a password's must.
    package static func decode(_ bytes: [UInt8]) throws(InputError) -> [UInt8] {
        guard hasUTF16Mark(bytes.span) else { return Array(bytes.dropFirst(try markBytes(in: bytes.span))) }
        // Foundation would drop an odd last byte, and UTF-32 begins with the same mark.
        guard bytes.count.isMultiple(of: 2), let text = String(bytes: bytes, encoding: .utf16), !text.hasPrefix("\0")
        else { throw InputError("the text is UTF-32 or damaged UTF-16; save it as UTF-8") }
        return Array(text.utf8)
    }

    /// Returns decoded bytes as a string.
    /// - Throws: ``InputError`` with the first line that is not UTF-8.
    package static func string(_ bytes: [UInt8]) throws(InputError) -> String {
        if let text = String(validating: bytes, as: UTF8.self) { return text }
        let valid = bytes.split(separator: 0x0a, omittingEmptySubsequences: false).prefix {
            String(validating: $0, as: UTF8.self) != nil
        }
        throw InputError("line \(valid.count + 1) is not UTF-8; save the file as UTF-8")
    }

    /// Reads and decodes a file or a pipe of at most `bytesMax` bytes. The path may begin with `~`.
    package static func read(_ path: String, bytesMax: Int) throws(InputError) -> [UInt8] {
        try read(path, bytesMax: bytesMax, isLast: nil)
    }

    /// Reads and decodes the first line, without its end (LF, CRLF or CR). The line has at most `bytesMax` bytes.
    package static func firstLine(_ path: String, bytesMax: Int) throws(InputError) -> [UInt8] {
        func isEnd(_ byte: UInt8) -> Bool { byte == 0x0a || byte == 0x0d }
        // A terminal or a pipe may stay open after the line.
        let line = try read(path, bytesMax: bytesMax + chunkBytes) { $0.contains(where: isEnd) }.prefix { !isEnd($0) }
        guard line.count <= bytesMax else {
            throw InputError("\(shown(path)) has a first line of more than \(bytesMax) bytes; is it the right file?")
        }
        return Array(line)
    }

    /// Reads to the end of the file, or to the end of the first chunk that `isLast` accepts.
    private static func read(
        _ path: String, bytesMax: Int, isLast: ((ArraySlice<UInt8>) -> Bool)?
    ) throws(InputError) -> [UInt8] {
        let descriptor = open(try TypedValue.path(path), O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw unreadable(path, code: errno) }
        defer { close(descriptor) }
        let tooLarge = InputError("\(shown(path)) has more than \(bytesMax) bytes; is it the right one?")
        // A pipe has no size, so its bytes are counted too.
        var status = stat()
        let isFile = fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
        if isLast == nil, isFile, status.st_size > bytesMax { throw tooLarge }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: chunkBytes)
        while true {
            let count = Glibc.read(descriptor, &chunk, chunkBytes)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw unreadable(path, code: errno) }
            guard count <= bytesMax - bytes.count else { throw tooLarge }
            bytes += chunk[..<count]
            if count == 0 || isLast?(chunk[..<count]) == true { break }
        }
        do {
            return try decode(bytes)
        } catch {
            throw InputError("\(shown(path)) can't be read: \(error)")
        }
    }

    private static func hasUTF16Mark(_ start: Span<UInt8>) -> Bool {
        start.count >= 2 && ((start[0], start[1]) == (0xff, 0xfe) || (start[0], start[1]) == (0xfe, 0xff))
    }

    private static func unreadable(_ path: String, code: Int32) -> InputError {
        InputError("\(shown(path)) can't be read: \(String(cString: strerror(code)))")
    }

    /// A path is shown whole, unless it is empty or too long to be one.
    private static func shown(_ path: String) -> String {
        (1...Int(PATH_MAX)).contains(path.utf8.count) ? path : TypedValue.quoted(path)
    }
}
