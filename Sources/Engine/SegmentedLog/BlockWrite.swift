// A large append as whole blocks, for a write past the page cache:
//
//     | bytes of the log | sync markers and frames | zeros |
//     ^ a block's start  ^ the log's end                   ^ a block's end
//
// The first block may hold acknowledged frames. It is written again with the same bytes there, just as the kernel does
// with a cached page. So a torn write leaves them whole, whichever sectors it reaches.
import FileIO

/// The memory and the handle of one direct write.
final class BlockWrite {
    private let file: any File
    private let position: UInt64
    /// Unsafe: chunks of ``BlockMemory``, which `init` fills and `deinit` releases.
    private let chunks: [UnsafeMutableRawBufferPointer]
    /// The bytes before the zeros.
    private var byteCount: Int = 0
    /// Whether the file system has refused the write, so that it went through the cache.
    private(set) var isRefused: Bool = false

    /// - Parameters:
    ///   - file: opened for direct I/O.
    ///   - head: the file's bytes from the start of a block to `start`.
    init(_ markers: SyncMarkers, _ frames: [UInt8], at start: UInt64, after head: [UInt8], to file: any File) {
        let blocks = FileCaching.blocks(of: start..<start + UInt64(markers.byteCount + frames.count))
        precondition(blocks.lowerBound + UInt64(head.count) == start, "a direct write moves bytes of the log")
        (self.file, position) = (file, blocks.lowerBound)
        chunks = stride(from: 0, to: blocks.count, by: BlockMemory.chunkBytes).map {
            BlockMemory.acquire(bytes: min(blocks.count - $0, BlockMemory.chunkBytes))
        }
        head.withUnsafeBytes { append($0) }
        markers.withBytes(before: frames) { markers, frames in
            append(markers)
            append(frames)
        }
        let zeros = chunks[chunks.count - 1].suffix(blocks.count - byteCount)
        UnsafeMutableRawBufferPointer(rebasing: zeros).initializeMemory(as: UInt8.self, repeating: 0)
    }

    deinit { for chunk in chunks.reversed() { BlockMemory.release(chunk) } }

    private func append(_ bytes: UnsafeRawBufferPointer) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let (chunk, used) = byteCount.quotientAndRemainder(dividingBy: BlockMemory.chunkBytes)
            let part = UnsafeRawBufferPointer(rebasing: rest.prefix(chunks[chunk].count - used))
            UnsafeMutableRawBufferPointer(rebasing: chunks[chunk][used...]).copyMemory(from: part)
            (rest, byteCount) = (rest.dropFirst(part.count), byteCount + part.count)
        }
    }

    private var buffers: [UnsafeRawBufferPointer] { chunks.map { UnsafeRawBufferPointer($0) } }

    /// The write, which is valid while this object lives. A sync must follow: before Linux 6.7, ext4 does not make the
    /// new size of a file durable in a direct write with `RWF_DSYNC`.
    var operation: FileOperation {
        FileOperation(file, .write(buffers, at: position, durability: .process))
    }

    /// The `head` of the next append.
    var lastBlock: [UInt8] {
        let block = FileCaching.alignmentBytes
        return Array(chunks[chunks.count - 1].suffix(block).prefix(byteCount % block))
    }

    /// Throws if the performed write has failed. If it was refused, writes the blocks durably through the cache.
    func check(_ performed: FileOperation, orWriteTo cached: any File) throws(FileIOError) {
        do throws(FileIOError) {
            _ = try performed.get()
        } catch {
            guard error.refusesDirectIO else { throw error }
            isRefused = true
            try cached.write(buffers, at: position, durability: .power)
        }
    }
}
