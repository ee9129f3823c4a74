// Lets a transport receive a chunk directly into memory aligned for direct I/O, and checksum it while it is in the CPU
// cache. Other transports deliver chunks in ordinary batches. A complete chunk owns its memory exclusively.
import CEngine
import FileIO
import Raft

/// The header of a batch that holds exactly one chunk (Docs/Formats/snapshot.md).
package struct ChunkHead: Sendable {
    /// The size of the header in bytes.
    package static let byteCount = 38

    /// A message with a chunk without bytes.
    let message: SnapshotMessage
    /// Bytes of the chunk.
    package let chunkByteCount: Int

    /// Parses the first bytes of a batch of `batchBytes` bytes; nil unless the batch is a single chunk.
    package init?(_ bytes: [UInt8], batchBytes: Int) {
        guard bytes.count == Self.byteCount, batchBytes > Self.byteCount,
            let message = PeerCodec.decodeChunkHead(bytes[...], batchBytes: batchBytes)
        else { return nil }
        self.message = message
        chunkByteCount = batchBytes - Self.byteCount
    }
}

/// A received chunk and its head.
package final class ReceivedChunk: @unchecked Sendable {
    // Unchecked: the slot's memory and `checksum` are changed by `fill` only, before the chunk is handed to anybody.
    let head: ChunkHead
    let pool: ChunkPool
    private let slot: ChunkPool.Slot
    private(set) var checksum: UInt32 = 0

    /// Bytes received and checksummed per step, few enough to stay in the CPU cache.
    private static let blockBytes = 128 << 10

    /// Acquires a buffer for the chunk from `pool`. Call ``fill(_:)`` next.
    package init(_ head: ChunkHead, from pool: ChunkPool) {
        self.head = head
        self.pool = pool
        let alignment = FileCaching.alignmentBytes
        slot = pool.take((head.chunkByteCount + alignment - 1) / alignment * alignment)
    }

    deinit { pool.give(slot) }

    private var memory: UnsafeMutableRawBufferPointer { slot.memory }

    /// Calls `read` to fill each block of the buffer. Returns false as soon as `read` does.
    package func fill(_ read: (UnsafeMutableRawBufferPointer) -> Bool) -> Bool {
        for start in stride(from: 0, to: head.chunkByteCount, by: Self.blockBytes) {
            let end = min(start + Self.blockBytes, head.chunkByteCount)
            let block = UnsafeMutableRawBufferPointer(rebasing: memory[start..<end])
            guard read(block) else { return false }
            checksum = strata_crc32c(checksum, block.baseAddress, block.count)
        }
        memory[head.chunkByteCount...].initializeMemory(as: UInt8.self, repeating: 0)
        return true
    }

    /// Copies a chunk out of a batch; nil unless the batch is a single chunk.
    package convenience init?(batch: [UInt8], from pool: ChunkPool) {
        guard let head = ChunkHead(Array(batch.prefix(ChunkHead.byteCount)), batchBytes: batch.count) else {
            return nil
        }
        self.init(head, from: pool)
        var position = ChunkHead.byteCount
        _ = fill { capacity in
            capacity.copyBytes(from: batch[position..<position + capacity.count])
            position += capacity.count
            return true
        }
    }

    var chunk: SnapshotChunk {
        guard case .chunk(var chunk) = head.message.content else {
            preconditionFailure("the head of a received chunk holds another message")
        }
        chunk.bytes = .received(self)
        return chunk
    }

    /// The chunk's bytes. `blocks` adds zero padding to a block boundary.
    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: memory[..<head.chunkByteCount]) }
    var blocks: UnsafeRawBufferPointer { UnsafeRawBufferPointer(memory) }
}
