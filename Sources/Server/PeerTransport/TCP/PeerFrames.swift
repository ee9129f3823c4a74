// The framing of the TCP transport: `u32 length` (little endian) and as many bytes. The first frame of a connection is
// the hello (`u8 lane`, then the sender's identity in protobuf); every further one is a batch of peer messages.
import Cluster
import NIOCore

enum PeerFrames {
    static func frame(_ bytes: [UInt8], allocator: ByteBufferAllocator) -> ByteBuffer {
        frame(PeerBatch(bytes), allocator: allocator)
    }

    static func frame(_ batch: PeerBatch, allocator: ByteBufferAllocator) -> ByteBuffer {
        var buffer = allocator.buffer(capacity: batch.byteCount + 4)
        buffer.writeInteger(UInt32(batch.byteCount), endianness: .little)
        for chunk in batch.chunks { buffer.writeBytes(chunk) }
        return buffer
    }

    /// The bytes of a frame behind the first `sent`, which include its length.
    static func rest(of batch: PeerBatch, after sent: Int, allocator: ByteBufferAllocator) -> ByteBuffer {
        var (buffer, skipped) = (allocator.buffer(capacity: batch.byteCount + 4 - sent), sent)
        for chunk in [withUnsafeBytes(of: UInt32(batch.byteCount).littleEndian, Array.init)] + batch.chunks {
            buffer.writeBytes(chunk.dropFirst(skipped))
            skipped = max(0, skipped - chunk.count)
        }
        return buffer
    }
}

/// Splits a byte stream into frames, and throws at a frame over the limit. Buffers only one unfinished frame, even if
/// the stream never pauses. A frame of up to `PeerLimits.frameReservedBytes` is copied once.
struct PeerFrameCutter {
    /// The longest frame that is accepted. Raised when the sender has said who it is.
    var frameBytesMax: Int
    /// The length that is being read, and how many of its bytes are here.
    private var length: UInt32 = 0
    private var lengthBytes = 0
    /// The frame that is being read, and how much it lacks. A small one stays, so that the next can use its memory.
    private var frame: [UInt8] = []
    private var missing = 0

    init(frameBytesMax: Int = PeerLimits.frameBytesMax) {
        self.frameBytesMax = frameBytesMax
    }

    /// The memory of the unfinished frame.
    var heldBytes: Int { missing > 0 ? frame.capacity : 0 }

    enum Failure: Error, CustomStringConvertible {
        case tooLong(Int, limit: Int)
        var description: String {
            switch self {
            case .tooLong(let count, let limit): "a frame of \(count) bytes is over the limit of \(limit)"
            }
        }
    }

    /// Consumes `bytes` up to the end of a frame and returns the frame. Returns nil if more bytes are needed.
    mutating func next(_ bytes: inout ByteBuffer) throws(Failure) -> [UInt8]? {
        while lengthBytes < 4 || missing > 0 {
            if lengthBytes < 4 {
                guard let byte = bytes.readInteger(as: UInt8.self) else { return nil }
                length |= UInt32(byte) << (8 * UInt32(lengthBytes))
                lengthBytes += 1
                if lengthBytes < 4 { continue }
                guard Int(length) <= frameBytesMax else { throw .tooLong(Int(length), limit: frameBytesMax) }
                missing = Int(length)
                frame.removeAll(keepingCapacity: true)
                frame.reserveCapacity(min(missing, PeerLimits.frameReservedBytes))
            } else {
                let count = min(missing, bytes.readableBytes)
                guard count > 0 else { return nil }
                bytes.readWithUnsafeReadableBytes { buffer in
                    frame.append(contentsOf: buffer[..<count])
                    return count
                }
                missing -= count
            }
        }
        (length, lengthBytes) = (0, 0)
        return frame.capacity <= MemoryBudget.smallBytesMax ? frame : exchange(&frame, with: [])
    }
}
