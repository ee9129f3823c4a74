// Records where a damaged log ended. A replica that is rebuilt keeps this in the file `lost` of its new log's folder,
// so that it can still vote safely. The end must never be lower than an entry that the old log had: if in doubt, it is
// unknown. All calls block on the disk.
import Base
package import FileIO

package enum LostLog {
    /// The file's name. It holds `"SLL1" | u64 index | u64 term | CRC-32C of all before`.
    package static let name: String = "lost"
    private static let magic: [UInt8] = Array("SLL1".utf8)
    private static let chunkBytes: Int = 1 << 20

    /// Finds the last entry of a log that is damaged before its end. Returns nil if the end itself may be gone.
    /// - Parameter floor: the log's durable end, as it was recorded.
    package static func findEnd(in directory: String, floor: LogFloor, fileSystem: any FileSystem) -> LogFloor? {
        // A file that can't be read leaves the end unknown.
        guard let stem = LogOpening.stems((try? fileSystem.list(directory)) ?? [], suffix: ".log").last,
            let file = try? fileSystem.open("\(directory)/\(stem).log", .read), let end = try? lastFrame(of: file)
        else { return nil }
        return end.index >= max(floor.index, floor.head) && end.term >= floor.term ? end : nil
    }

    /// The highest index and term of a segment's headers, wherever they are. Nil if anything but zeros follows the
    /// last frame, because that may be another one.
    private static func lastFrame(of file: any File) throws(FileIOError) -> LogFloor? {
        let (size, first) = (try file.size(), UInt8(truncatingIfNeeded: frameMagic))
        var (end, framesEnd, dirtyEnd): (LogFloor?, UInt64, UInt64) = (nil, 0, 0)
        for start in stride(from: 0, to: size, by: chunkBytes) {
            let chunk = try file.read(
                count: Int(min(size - start, UInt64(chunkBytes + FrameHeader.byteCount))), at: start)
            if let last = chunk.lastIndex(where: { $0 != 0 }) { dirtyEnd = start + UInt64(last) + 1 }
            for offset in chunk.indices.dropLast(FrameHeader.byteCount - 1) where chunk[offset] == first {
                // Unsafe: a whole header follows the offset, and the buffer is only read during the call.
                let decoded = chunk.withUnsafeBytes { $0.baseAddress.map { FrameHeader.decode($0 + offset) } }
                guard case .frame(let header, _)? = decoded else { continue }
                end = LogFloor(index: max(header.index, end?.index ?? 0), term: max(header.term, end?.term ?? 0))
                framesEnd = max(framesEnd, start + UInt64(offset + header.frameByteCount))
            }
        }
        return dirtyEnd <= framesEnd && framesEnd <= size ? end : nil
    }

    /// Nil if the file is missing or damaged.
    package static func load(from directory: String, fileSystem: any FileSystem) throws(FileIOError) -> LogFloor? {
        guard let bytes = try fileSystem.readFile("\(directory)/\(name)", bytesMax: 4096) else { return nil }
        var reader = ByteReader(bytes.dropFirst(magic.count))
        guard bytes.starts(with: magic), let index = reader.read(UInt64.self), let term = reader.read(UInt64.self),
            reader.read(UInt32.self) == bytes.dropLast(4).checksum(), reader.isAtEnd
        else { return nil }
        return LogFloor(index: index, term: term)
    }

    /// Stores the end, or removes the file if it is nil. Durable on return.
    package static func store(_ end: LogFloor?, in directory: String, fileSystem: any FileSystem) throws(FileIOError) {
        let path = "\(directory)/\(name)"
        guard let end else {
            guard try fileSystem.exists(path) else { return }
            try fileSystem.remove(path)
            return try fileSystem.syncDirectory(directory)
        }
        var writer = ByteWriter(bytes: magic)
        writer.write(end.index)
        writer.write(end.term)
        writer.write(writer.bytes[...].checksum())
        try fileSystem.replaceFile(path, with: writer.bytes)
    }
}
