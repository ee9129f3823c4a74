// Reads a trace's file one line at a time, in bounded memory. A compressed file is piped through its decompressor.
import Glibc
import LoadCore
import UserInput

final class TraceLines {
    /// The longest line; the beginning of a longer one is dropped. MONITOR needs this many bytes to print a binary
    /// value of 4 MiB.
    static let lineBytesMax: Int = 16 << 20
    private static let chunkBytes: Int = 64 << 10
    private static let decompressors: [(magic: [UInt8], command: [String])] = [
        ([0x28, 0xb5, 0x2f, 0xfd], ["zstd", "--long=31"]), ([0x50, 0x2a, 0x4d, 0x18], ["zstd", "--long=31"]),
        ([0x1f, 0x8b], ["gzip"]), ([0xfd, 0x37, 0x7a, 0x58, 0x5a, 0], ["xz"]),
    ]

    /// The number of the current line, from 1.
    private(set) var number: Int = 0
    /// Whether the file ends in the current line, without a line end.
    private(set) var isUnfinished: Bool = false
    /// Whether the current line is too long, so that only its end is given.
    private(set) var isTooLong: Bool = false
    private let path: String
    private let descriptor: Int32
    private let decompressor: (name: String, process: ChildProcess)?
    private var buffer: [UInt8] = []
    private var position: Int = 0
    private var isAtEnd: Bool = false
    /// LF or CR, whichever ends the first line; nil until then.
    private var lineEnd: UInt8?

    /// Call it on a thread that outlives the reading, because a decompressor ends with that thread.
    init(path: String) throws(LoadGenError) {
        self.path = path
        // Without O_NONBLOCK, a named pipe would wait for a writer.
        let file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard file >= 0 else { throw .usage("\(path) can't be read: \(String(cString: strerror(errno)))") }
        var status = stat()
        guard fstat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            close(file)
            throw .usage("\(path) is not a file; a replay reads its trace several times, so save it first")
        }
        var start = [UInt8](repeating: 0xff, count: 6)
        _ = pread(file, &start, 6, 0)
        guard let command = Self.decompressors.first(where: { start.starts(with: $0.magic) })?.command else {
            (descriptor, decompressor) = (file, nil)
            return
        }
        close(file)
        let (process, output) = try ChildProcess.reading(command + ["-dcf", "--", path])
        (descriptor, decompressor) = (output, (command[0], process))
    }

    deinit {
        close(descriptor)
        decompressor?.process.killNow()
    }

    /// Calls `body` with the next line, without its end. Unsafe: the bytes are valid only during that call.
    /// - Returns: nil at the end of the file.
    func next<Value>(_ body: (UnsafeRawBufferPointer) -> Value) throws(LoadGenError) -> Value? {
        var searched = 0
        isTooLong = false
        while true {
            let end = find(from: position + searched)
            if end == nil, !isAtEnd {
                if buffer.count - position > Self.lineBytesMax {
                    guard number > 0 else {
                        throw .usage("\(path):1: this line has over 16 MiB; is it the right file?")
                    }
                    (position, isTooLong) = (buffer.count, true)
                }
                searched = lineEnd == nil ? 0 : buffer.count - position
                try fill()
                continue
            }
            guard position < buffer.count || isTooLong else { return nil }
            var line = position..<(end ?? buffer.count)
            (position, number, isUnfinished) = (min(line.upperBound + 1, buffer.count), number + 1, end == nil)
            while !line.isEmpty, buffer[line.upperBound - 1] == 13 { line = line.dropLast() }
            return buffer.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[line])) }
        }
    }

    private func find(from start: Int) -> Int? {
        if lineEnd == nil, let first = buffer.firstIndex(where: { $0 == 10 || $0 == 13 }) {
            lineEnd = buffer[first...].first { $0 != 13 }.map { $0 == 10 ? 10 : 13 } ?? (isAtEnd ? 13 : nil)
        }
        guard let lineEnd, start < buffer.count else { return nil }
        return buffer.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress, let found = memchr(base + start, Int32(lineEnd), bytes.count - start)
            else { return nil }
            return UnsafeRawPointer(found) - base
        }
    }

    private func fill() throws(LoadGenError) {
        buffer.removeFirst(position)
        position = 0
        var chunk = [UInt8](repeating: 0, count: Self.chunkBytes)
        var count = read(descriptor, &chunk, Self.chunkBytes)
        while count < 0, errno == EINTR { count = read(descriptor, &chunk, Self.chunkBytes) }
        guard count >= 0 else { throw .usage("\(path) can't be read: \(String(cString: strerror(errno)))") }
        chunk.removeLast(Self.chunkBytes - count)
        isAtEnd = count == 0
        if isAtEnd { try checkDecompressor() }
        let isAtStart = number == 0 && buffer.isEmpty
        do throws(InputError) {
            buffer += chunk.dropFirst(isAtStart ? try TextFile.markBytes(in: chunk.span) : 0)
        } catch {
            throw .usage("\(path) can't be read: \(error)")
        }
    }

    private func checkDecompressor() throws(LoadGenError) {
        guard let (name, process) = decompressor else { return }
        _ = process.waitForExit(seconds: 10)
        guard process.status != .exited(127) else {
            throw .usage("\(path) is compressed; install the program \(name), or decompress the file")
        }
        guard process.status == .exited(0) else {
            throw .usage("\(path):\(number + 1): \(name) finds the file damaged or cut off here; get it again")
        }
    }
}
