// A batch of encoded messages for a peer. Large frames share their storage with the log. The transport copies them
// once, off the host's thread.
import Base
import Raft
import SegmentedLog

/// Encoded messages for one peer on one lane, in parts that follow each other on the wire.
public struct PeerBatch: Sendable {
    /// The parts, in wire order.
    public let chunks: [[UInt8]]
    /// The total size of the parts in bytes.
    public let byteCount: Int
    /// Where the batch counts while it waits.
    package var backlog: PeerBacklog?

    /// Creates a batch with a single part.
    public init(_ bytes: [UInt8]) {
        self.init(chunks: [bytes])
    }

    init(chunks: [[UInt8]]) {
        self.chunks = chunks
        byteCount = chunks.reduce(0) { $0 + $1.count }
    }

    /// Counts the batch until the result is released. A transport calls it when it can't write the batch at once.
    package func beginWaiting() -> PeerBacklog.Share? { backlog?.add(byteCount) }

    /// The batch as one array. Copies if there are several parts.
    public var joined: [UInt8] {
        if chunks.count == 1 { return chunks[0] }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(byteCount)
        for chunk in chunks { bytes.append(contentsOf: chunk) }
        return bytes
    }
}

/// Collects messages into a batch.
struct PeerBatchWriter {
    /// Smaller frames are copied, because a separate part would cost more.
    static let referencedBytesMin = 4096

    private var chunks: [[UInt8]] = []
    private var chunkBytes = 0
    /// The bytes that follow `chunks`.
    var end = ByteWriter()

    var byteCount: Int { chunkBytes + end.bytes.count }
    var isEmpty: Bool { byteCount == 0 }

    /// Adds a message of a group with the frames of its entries.
    mutating func add(_ message: Message, of group: GroupID, frames: FrameBatch) {
        guard frames.byteCount >= Self.referencedBytesMin else {
            PeerCodec.encode(message, group: group, frames: frames, into: &end)
            return
        }
        PeerCodec.encodeHead(of: message, group: group, frameBytes: frames.byteCount, into: &end)
        chunkBytes += end.bytes.count + frames.byteCount
        chunks.append(end.bytes)
        chunks.append(frames.bytes)
        end = ByteWriter()
    }

    /// Returns the batch and resets the writer.
    mutating func take() -> PeerBatch {
        if !end.bytes.isEmpty { chunks.append(end.bytes) }
        defer { self = PeerBatchWriter() }
        return PeerBatch(chunks: chunks)
    }
}
