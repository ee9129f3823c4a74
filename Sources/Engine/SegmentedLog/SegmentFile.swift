// The file of a log's active segment. Bytes that the journal makes durable need not be in the file yet, so they wait
// here until many can share one write. Reads find them here, and every other operation writes them first.
// See Docs/Decisions/0014-a-journal-for-many-logs.md.
import FileIO
import Synchronization

/// A file with write-behind. Any thread may call it.
final class SegmentFile: File {
    /// Bytes that are in the journal wait in memory until there are this many. Then they are written to the file.
    static let waitingBytesMax: Int = 16 * 1024

    /// Bytes and their position in the file. They stay after a failed write, so no sync can succeed without them.
    private struct Waiting: Sendable {
        var position: UInt64 = 0
        var bytes: [UInt8] = []

        var end: UInt64 { position + UInt64(bytes.count) }
    }

    /// The segment's path without its suffix.
    let stem: String
    /// The backend's own file, which an I/O batch needs. It lacks the waiting bytes.
    let file: any File
    private let waiting: Mutex<Waiting> = Mutex(Waiting())

    init(_ file: any File, stem: String) { (self.file, self.stem) = (file, stem) }

    /// Adds sync markers and frames at the log's end. The caller must make them durable elsewhere, or call ``sync()``.
    func writeBehind(_ markers: SyncMarkers, _ frames: [UInt8], at position: UInt64) throws(FileIOError) {
        try waiting.withLock { waiting throws(FileIOError) in
            assert(waiting.bytes.count < Self.waitingBytesMax, "too many bytes wait for their write")
            if waiting.end != position {
                try flush(&waiting)
                waiting.position = position
            }
            let count = markers.byteCount + frames.count
            guard waiting.bytes.count + count >= Self.waitingBytesMax else {
                return markers.withBytes(before: frames) { markers, frames in
                    waiting.bytes.append(contentsOf: markers)
                    waiting.bytes.append(contentsOf: frames)
                }
            }
            try write(waiting.bytes, markers, frames, at: waiting.position).get()
            waiting.position = position + UInt64(count)
            waiting.bytes.removeAll(keepingCapacity: true)
        }
    }

    /// How many of the first `count` bytes are in the file, and don't wait here.
    func written(of count: UInt64) -> UInt64 { waiting.withLock { $0.bytes.isEmpty ? count : min(count, $0.position) } }

    /// Writes the waiting bytes, and returns the backend's own file.
    func flushed() throws(FileIOError) -> any File {
        try flush()
        return file
    }

    private func flush() throws(FileIOError) {
        try waiting.withLock { waiting throws(FileIOError) in try flush(&waiting) }
    }

    /// Also frees the memory, because the log may be idle from now on.
    private func flush(_ waiting: inout Waiting) throws(FileIOError) {
        if !waiting.bytes.isEmpty { try file.write(bytes: waiting.bytes, at: waiting.position) }
        if waiting.bytes.capacity > 0 { waiting = Waiting(position: waiting.end) }
    }

    private func write(
        _ first: [UInt8], _ markers: SyncMarkers, _ frames: [UInt8], at position: UInt64
    ) -> Result<Void, FileIOError> {
        // Unsafe: the buffers are used only during the call.
        first.withUnsafeBytes { first in
            markers.withBytes(before: frames) { second, third in
                Result { () throws(FileIOError) in
                    try file.write([first, second, third].filter { !$0.isEmpty }, at: position, durability: .process)
                }
            }
        }
    }

    /// While bytes wait, the file ends with them. Any zeros that were written ahead are not read.
    func read(into buffer: UnsafeMutableRawBufferPointer, at position: UInt64) throws(FileIOError) -> Int {
        // A copy, so that the writer never waits for a read of the disk.
        let tail = waiting.withLock { $0 }
        guard !tail.bytes.isEmpty, position + UInt64(buffer.count) > tail.position else {
            return try file.read(into: buffer, at: position)
        }
        guard position < tail.end else { return 0 }
        let written = Int(tail.position - min(position, tail.position))
        if written > 0 {
            let count = try file.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<written]), at: position)
            guard count == written else { return count }
        }
        let rest = tail.bytes[Int(position + UInt64(written) - tail.position)...].prefix(buffer.count - written)
        // Unsafe: copied during the call.
        rest.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: buffer[written...]).copyMemory(from: $0) }
        return written + rest.count
    }

    var path: String { file.path }

    func size() throws(FileIOError) -> UInt64 { try flushed().size() }

    func write(_ buffers: [UnsafeRawBufferPointer], at position: UInt64, durability: WriteDurability)
        throws(FileIOError)
    {
        try flush()
        try file.write(buffers, at: position, durability: durability)
    }

    func sync() throws(FileIOError) { try flushed().sync() }

    /// The next operation repeats a write that fails here.
    func startWriteback(at position: UInt64, count: Int) { try? flushed().startWriteback(at: position, count: count) }

    func dropFromCache(_ range: Range<UInt64>) { file.dropFromCache(range) }

    func truncate(to size: UInt64) throws(FileIOError) { try flushed().truncate(to: size) }

    func zeroFill(at position: UInt64, count: UInt64) throws(FileIOError) {
        try flushed().zeroFill(at: position, count: count)
    }

    func reserve(at position: UInt64, count: UInt64) throws(FileIOError) {
        try flushed().reserve(at: position, count: count)
    }

    func map(at position: UInt64, count: Int, isFilledSoon: Bool) throws(FileIOError) -> (any FileMapping)? {
        try flushed().map(at: position, count: count, isFilledSoon: isFilledSoon)
    }
}
