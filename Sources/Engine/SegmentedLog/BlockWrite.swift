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
    /// Unsafe: aligned for direct I/O, filled by `init`, and freed in `deinit`.
    private let memory: UnsafeMutableRawBufferPointer
    /// The bytes before the zeros.
    private let byteCount: Int
    /// Whether the file system has refused the write, so that it went through the cache.
    private(set) var isRefused: Bool = false

    /// - Parameters:
    ///   - file: opened for direct I/O.
    ///   - head: the file's bytes from the start of a block to `start`.
    init(_ markers: SyncMarkers, _ frames: [UInt8], at start: UInt64, after head: [UInt8], to file: any File) {
        let blocks = FileCaching.blocks(of: start..<start + UInt64(markers.byteCount + frames.count))
        precondition(blocks.lowerBound + UInt64(head.count) == start, "a direct write moves bytes of the log")
        let memory = UnsafeMutableRawBufferPointer.allocate(
            byteCount: blocks.count, alignment: FileCaching.alignmentBytes)
        memory.copyBytes(from: head)
        markers.withBytes(before: frames) { markers, frames in
            UnsafeMutableRawBufferPointer(rebasing: memory[head.count...]).copyMemory(from: markers)
            UnsafeMutableRawBufferPointer(rebasing: memory[(head.count + markers.count)...]).copyMemory(from: frames)
        }
        byteCount = head.count + markers.byteCount + frames.count
        UnsafeMutableRawBufferPointer(rebasing: memory[byteCount...]).initializeMemory(as: UInt8.self, repeating: 0)
        (self.file, position, self.memory) = (file, blocks.lowerBound, memory)
    }

    deinit { memory.deallocate() }

    /// The write, which is valid while this object lives. A sync must follow: before Linux 6.7, ext4 does not make the
    /// new size of a file durable in a direct write with `RWF_DSYNC`.
    var operation: FileOperation {
        FileOperation(file, .write([UnsafeRawBufferPointer(memory)], at: position, durability: .process))
    }

    /// The `head` of the next append.
    var lastBlock: [UInt8] { Array(memory[byteCount - byteCount % FileCaching.alignmentBytes..<byteCount]) }

    /// Throws if the performed write has failed. If it was refused, writes the blocks durably through the cache.
    func check(_ performed: FileOperation, orWriteTo cached: any File) throws(FileIOError) {
        do throws(FileIOError) {
            _ = try performed.get()
        } catch {
            guard error.refusesDirectIO else { throw error }
            isRefused = true
            try cached.write(UnsafeRawBufferPointer(memory), at: position, durability: .power)
        }
    }
}
