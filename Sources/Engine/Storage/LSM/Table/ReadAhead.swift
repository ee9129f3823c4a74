// Reads many blocks of a table with one call, for a cursor that goes through all of them in order. For one thread.
internal import FileIO

final class ReadAhead {
    /// Small, because a compaction has one for each of its runs.
    private static let windowBytes: Int = 32 * 1024

    private var table: UInt64 = 0
    private var start: UInt64 = 0
    private var window: [UInt8] = []

    /// Reads and checks a data block of a table.
    func block(_ handle: BlockHandle, of source: Table) throws(StorageError) -> BlockBuffer {
        let (file, identity, count) = (source.file, source.identity, Int(handle.size) + BlockFrame.trailerBytes)
        guard count <= Self.windowBytes / 2 else {
            return try BlockBuffer(
                reading: handle, kind: .data, from: file, identity: identity, allocator: source.allocator)
        }
        let end = handle.offset + UInt64(count)
        if table != identity.number || handle.offset < start || end > start + UInt64(window.count) {
            window = try disk { () throws(FileIOError) in try file.read(count: Self.windowBytes, at: handle.offset) }
            (table, start) = (identity.number, handle.offset)
        }
        let memory = try BlockBuffer.memory(for: handle, source.allocator)
        // Fewer bytes than the block has if the file ends early. The check reports that.
        let stored = window[Int(handle.offset - start)...].prefix(count)
        stored.withUnsafeBytes { memory.copyMemory(from: $0) }
        return try BlockBuffer(
            taking: memory, count: stored.count, of: handle, kind: .data, path: file.path, identity: identity)
    }
}
