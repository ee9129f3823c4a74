// A batch of encoded messages for a peer. Large frames share their storage with the log. The transport copies them
// once, off the host's thread.
import Base
import Raft
import SegmentedLog

/// Encoded messages for one peer on one lane, in parts that follow each other on the wire.
package struct PeerBatch: Sendable {
    fileprivate enum Content {
        case whole([UInt8])
        case parts([[UInt8]])
    }

    private let content: Content
    /// The total size of the parts in bytes.
    package let byteCount: Int
    /// The backlog in which the batch is counted while it waits in the transport.
    package var backlog: PeerBacklog?

    /// Creates a batch with a single part.
    package init(_ bytes: [UInt8]) {
        (content, byteCount) = (.whole(bytes), bytes.count)
    }

    fileprivate init(_ content: Content, byteCount: Int, backlog: PeerBacklog?) {
        (self.content, self.byteCount, self.backlog) = (content, byteCount, backlog)
    }

    /// The parts, in wire order.
    package var chunks: [[UInt8]] {
        switch content {
        case .whole(let bytes): [bytes]
        case .parts(let parts): parts
        }
    }

    /// The same batch, but it counts in `backlog` while it waits.
    package func counted(in backlog: PeerBacklog?) -> PeerBatch {
        PeerBatch(content, byteCount: byteCount, backlog: backlog)
    }

    /// Counts the batch until the result is released. A transport calls it when it can't write the batch at once.
    package func beginWaiting() -> PeerBacklog.Share? { backlog?.add(byteCount) }

    /// The batch as one array. Copies if there are several parts.
    package var joined: [UInt8] {
        if case .whole(let bytes) = content { return bytes }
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
    mutating func add(_ message: Message, of group: GroupID, frames: FrameBatch?) {
        guard let frames, frames.byteCount >= Self.referencedBytesMin else {
            PeerCodec.encode(message, group: group, frames: frames, into: &end)
            return
        }
        PeerCodec.encodeHead(of: message, group: group, frameBytes: frames.byteCount, into: &end)
        chunkBytes += end.bytes.count + frames.byteCount
        chunks.append(end.bytes)
        chunks.append(frames.bytes)
        end = ByteWriter()
    }

    /// Returns the added messages as a batch, which shares the writer's memory.
    func batch(countedIn backlog: PeerBacklog?) -> PeerBatch {
        if chunks.isEmpty { return PeerBatch(.whole(end.bytes), byteCount: byteCount, backlog: backlog) }
        return PeerBatch(
            .parts(end.bytes.isEmpty ? chunks : chunks + [end.bytes]), byteCount: byteCount, backlog: backlog)
    }

    mutating func removeAll() {
        if !chunks.isEmpty { (chunks, chunkBytes) = ([], 0) }
        end.reuse()
    }
}

extension ByteWriter {
    /// Empties the writer after its bytes were sent. A transport writes a small batch at once and keeps no reference,
    /// so the next batch can use the same memory.
    mutating func reuse() {
        // A batch that has to wait keeps its whole capacity, which must therefore stay near the batches' size.
        bytes.removeAll(keepingCapacity: bytes.capacity <= min(max(4 * bytes.count, 4096), 32 * 1024))
    }
}
