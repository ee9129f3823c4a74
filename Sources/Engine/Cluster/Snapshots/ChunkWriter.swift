// The resources for writing received chunks on one thread: a buffer aligned for direct I/O, and a lock held during a
// write.
import CEngine
import FileIO
import Synchronization

/// Memory that is aligned for direct I/O, used again for every chunk.
struct StagingBuffer: ~Copyable {
    private let pool: ChunkPool
    private var slot: ChunkPool.Slot?

    init(_ pool: ChunkPool) { self.pool = pool }

    /// Bytes copied and checksummed per step, few enough to stay in the CPU cache.
    private static let blockBytes = 64 << 10

    /// Returns a chunk's CRC-32C and its bytes in aligned memory. `blocks` adds zero padding to a block boundary. The
    /// pointers are valid until the next call, while the chunk lives.
    mutating func ready(
        _ bytes: ChunkBytes
    ) -> (checksum: UInt32, bytes: UnsafeRawBufferPointer, blocks: UnsafeRawBufferPointer) {
        switch bytes {
        case .received(let chunk):
            return (chunk.checksum, chunk.bytes, chunk.blocks)
        case .slice(let slice):
            let (checksum, memory) = hold(slice)
            return (
                checksum, UnsafeRawBufferPointer(rebasing: memory[..<slice.count]), UnsafeRawBufferPointer(memory)
            )
        }
    }

    private mutating func hold(_ bytes: ArraySlice<UInt8>) -> (checksum: UInt32, UnsafeMutableRawBufferPointer) {
        let alignment = FileCaching.alignmentBytes
        if let slot { pool.give(slot) }
        let slot = pool.take((bytes.count + alignment - 1) / alignment * alignment)
        self.slot = slot
        let memory = slot.memory
        var checksum: UInt32 = 0
        bytes.withUnsafeBytes { bytes in
            for start in stride(from: 0, to: bytes.count, by: Self.blockBytes) {
                let block = UnsafeRawBufferPointer(rebasing: bytes[start..<min(start + Self.blockBytes, bytes.count)])
                checksum = strata_crc32c(checksum, block.baseAddress, block.count)
                UnsafeMutableRawBufferPointer(rebasing: memory[start...]).copyMemory(from: block)
            }
        }
        memory[bytes.count...].initializeMemory(as: UInt8.self, repeating: 0)
        return (checksum, memory)
    }
}

/// Lets one thread at a time write a chunk.
final class ChunkWriter: Sendable {
    private let staging: Mutex<StagingBuffer>

    init(_ pool: ChunkPool) { staging = Mutex(StagingBuffer(pool)) }

    /// Waits until the chunk before is written.
    func use<Value: Sendable>(_ body: (inout StagingBuffer) -> Value) -> Value {
        staging.withLock { body(&$0) }
    }

    /// Nil when a chunk is being written.
    func useIfFree<Value: Sendable>(_ body: (inout StagingBuffer) -> Value) -> Value? {
        staging.withLockIfAvailable { body(&$0) }
    }
}
