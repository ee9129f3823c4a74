// Splits the snapshot lane's stream into frames and reads each into its final buffer: file chunks into memory suited to
// direct I/O, everything else into batches. It reads through a closure, not a socket. A claimed length isn't trusted:
// beyond `PeerLimits.frameReservedBytes`, memory grows only as bytes arrive.
import Cluster
import NIOCore

/// Reads frames from buffered bytes first, then from a stream.
struct FrameSource {
    enum Frame {
        case batch([UInt8])
        case chunk(ReceivedChunk)
    }

    /// Fills the memory, or returns false when the stream has ended.
    typealias Read = (UnsafeMutableRawBufferPointer) throws(FrameSocket.Failure) -> Bool

    private let read: Read
    private var rest: ByteBuffer
    private let pool: ChunkPool
    private var failure: FrameSocket.Failure?

    /// - Parameters:
    ///   - rest: the beginning of the stream.
    ///   - memory: counts the chunks.
    ///   - read: reads the remainder.
    init(rest: ByteBuffer, memory: MemoryBudget = .unlimited, read: @escaping Read) {
        pool = ChunkPool(memory: memory)
        self.read = read
        self.rest = rest
    }

    /// Nil: the peer has closed the connection.
    mutating func next() throws(FrameSocket.Failure) -> Frame? {
        let frame = frame()
        if let failure { throw failure }
        return frame
    }

    private mutating func frame() -> Frame? {
        guard let length = bytes(FrameSocket.lengthBytes) else { return nil }
        let count = length.reversed().reduce(0) { $0 << 8 | Int($1) }
        guard count <= PeerLimits.frameBytesMax else {
            let tooLong = PeerFrameCutter.Failure.tooLong(count, limit: PeerLimits.frameBytesMax)
            failure = FrameSocket.Failure("\(tooLong)")
            return nil
        }
        guard let head = bytes(min(count, ChunkHead.byteCount)) else { return nil }
        guard let chunkHead = ChunkHead(head, batchBytes: count),
            chunkHead.chunkByteCount <= PeerLimits.frameReservedBytes
        else { return batch(head, count).map { .batch($0) } }
        let chunk = ReceivedChunk(chunkHead, from: pool)
        return chunk.fill { fill($0) } ? .chunk(chunk) : nil
    }

    /// Reads a frame of `count` bytes that begins with `head`. Beyond the first reserve, each step at most doubles it.
    private mutating func batch(_ head: [UInt8], _ count: Int) -> [UInt8]? {
        var frame = head
        while frame.count < count {
            let capacity = max(frame.count, PeerLimits.frameReservedBytes)
            guard let part = bytes(min(count - frame.count, capacity)) else { return nil }
            frame += part
        }
        return frame
    }

    private mutating func bytes(_ count: Int) -> [UInt8]? {
        var isWhole = true
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { buffer, initialized in
            isWhole = fill(UnsafeMutableRawBufferPointer(buffer))
            initialized = isWhole ? count : 0
        }
        return isWhole ? bytes : nil
    }

    private mutating func fill(_ capacity: UnsafeMutableRawBufferPointer) -> Bool {
        let known = min(capacity.count, rest.readableBytes)
        rest.readWithUnsafeReadableBytes { bytes in
            capacity.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[..<known]))
            return known
        }
        do throws(FrameSocket.Failure) {
            return try read(UnsafeMutableRawBufferPointer(rebasing: capacity[known...]))
        } catch {
            failure = error
            return false
        }
    }
}
