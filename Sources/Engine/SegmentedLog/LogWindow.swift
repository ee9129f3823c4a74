// A mapped part of the active segment, for appends that need not be durable. A store to memory needs no system call
// and also survives a process crash. The window must lie in reserved space, because a store can't report a full disk.
import FileIO

struct LogWindow: Sendable {
    /// Small, because mapped pages count as the process's memory.
    private static let bytes: UInt64 = 1 << 20

    /// Position in the file of the first mapped byte.
    private let origin: UInt64
    private let mapping: any FileMapping

    /// Maps the next part of a file of `fileEnd` bytes, with at least `count` bytes from `position` on; nil when the
    /// backend or the file system can't.
    init?(_ file: any File, at position: UInt64, count: Int, fileEnd: UInt64) throws(FileIOError) {
        let page = UInt64(FileCaching.alignmentBytes)
        origin = position / page * page
        let end = max(position + UInt64(count), min(origin + Self.bytes, fileEnd))
        // The first window may be the only one. A log that gets past it does not sync, and will fill all pages soon.
        let mapping = try file.map(at: origin, count: Int(end - origin), isFilledSoon: origin > 0)
        guard let mapping else { return nil }
        self.mapping = mapping
    }

    func holds(_ position: UInt64, count: Int) -> Bool {
        position >= origin && position - origin + UInt64(count) <= UInt64(mapping.count)
    }

    /// Stores bytes, which the window must hold.
    func store(_ bytes: UnsafeRawBufferPointer, at position: UInt64) {
        guard let source = bytes.baseAddress, !bytes.isEmpty else { return }
        precondition(holds(position, count: bytes.count), "a store outside the mapped part of a log")
        (mapping.base + Int(position - origin)).copyMemory(from: source, byteCount: bytes.count)
    }
}
