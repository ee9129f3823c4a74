// Writes the control and bulk lanes to their connections. If nothing is queued, the sending thread writes a small batch
// itself, without blocking. The connection's event loop writes everything else. Only one of the two writes at a time,
// or frames would interleave. With TLS, whoever writes a frame also encrypts it (``LaneCipher``).
import Cluster
import NIOCore
import NIOSSL
import Synchronization

/// Writes to one connection, directly or through its event loop.
struct LaneWriter: Sendable {
    let channel: any Channel
    /// Nil if the channel itself encrypts, because a direct write would be plain text.
    private let socket: FrameSocket?
    private let cipher: LaneCipher?

    init(_ channel: any Channel, cipher: LaneCipher? = nil) async throws {
        self.channel = channel
        self.cipher = cipher
        socket = try await channel.eventLoop.submit { () -> FrameSocket? in
            // Needed with TLS too, because it selects the connection's congestion control.
            let socket = try FrameSocket.beside(channel)
            let tls = try? channel.pipeline.syncOperations.context(handlerType: NIOSSLHandler.self)
            return tls == nil ? socket : nil
        }.get()
    }

    /// Whether ``writeNow(_:)`` can write anything.
    var writesDirectly: Bool { socket != nil }

    /// A batch as it goes on the wire. It must be written before the next one is encoded.
    func encode(_ batch: PeerBatch) -> ByteBuffer {
        let frame = PeerFrames.frame(batch, allocator: channel.allocator)
        return cipher?.seal(frame) ?? frame
    }

    /// Writes as much of a frame as the connection takes at once, on the caller's thread.
    /// - Returns: the bytes left for the event loop; nil if none are left, or if a failure is closing the connection.
    func writeNow(_ frame: [UInt8]) -> ByteBuffer? {
        guard let socket else { return encode(PeerBatch(frame)) }
        do throws(FrameSocket.Failure) {
            if cipher != nil {
                var records = encode(PeerBatch(frame))
                records.moveReaderIndex(forwardBy: try socket.writeNow(records))
                return records.readableBytes == 0 ? nil : records
            }
            let count = try socket.write(frame, sent: 0, waits: false)
            if count == frame.count + FrameSocket.lengthBytes { return nil }
            return PeerFrames.rest(of: PeerBatch(frame), after: count, allocator: channel.allocator)
        } catch {
            channel.close(promise: nil)
            return nil
        }
    }

    /// Like ``writeNow(_:)``, for a large batch. Without TLS, it copies only what the connection does not take.
    func writeNow(large batch: PeerBatch) -> ByteBuffer? {
        guard let socket, cipher == nil else { return encode(batch) }
        guard let count = try? socket.writeNow(parts: batch.chunks, byteCount: batch.byteCount) else {
            channel.close(promise: nil)
            return nil
        }
        guard count < batch.byteCount + FrameSocket.lengthBytes else { return nil }
        return PeerFrames.rest(of: batch, after: count, allocator: channel.allocator)
    }

    /// Ends the connection, even if another descriptor refers to it.
    func end() {
        if let socket { socket.end() } else { channel.closeAtOnce() }
    }
}

/// Sends control messages, one write at a time. Batches for a slow peer therefore queue here, where a heartbeat can
/// replace an older one, and not in the event loop.
final class ControlLane: Sendable {
    private struct State {
        var waiting = WaitingBatches(.control)
        var isWriting = false
    }

    private let writer: LaneWriter
    private let backlog: PeerBacklog?
    private let state = Mutex(State())

    /// - Parameter backlog: counts the batches that wait.
    init(_ writer: LaneWriter, backlog: PeerBacklog? = nil) {
        (self.writer, self.backlog) = (writer, backlog)
    }

    /// Batches that did not fit.
    var dropped: UInt64 { state.withLock { $0.waiting.dropped } }

    /// Writes a batch or queues it; does not wait.
    func push(_ batch: PeerBatch) {
        // Nothing waits unless a write is under way, so the first batch need not pass through the queue.
        let isSmall = batch.byteCount <= BulkLane.directBytesMax
        let isFirst = state.withLock { state in
            guard isSmall && !state.isWriting || state.waiting.push(batch.counted(in: backlog)) else { return false }
            return !exchange(&state.isWriting, with: true)
        }
        guard isFirst else { return }
        if isSmall, let rest = writer.writeNow(batch.joined) { return writeOnLoop(rest, then: []) }
        while let frames = take() {
            for (position, frame) in frames.enumerated() {
                if let rest = writer.writeNow(frame) { return writeOnLoop(rest, then: frames[(position + 1)...]) }
            }
        }
    }

    private func writeOnLoop(_ rest: ByteBuffer, then later: ArraySlice<[UInt8]>) {
        writer.channel.eventLoop.execute { [self] in write([rest] + later.map { writer.encode(PeerBatch($0)) }) }
    }

    /// Drains the queue. Returns nil if it is empty; the next `push` then starts writing.
    private func take() -> [[UInt8]]? {
        state.withLock { state in
            let batches = state.waiting.take(batchBytesMax: PeerLimits.batchBytesMax)
            state.isWriting = !batches.isEmpty
            return batches.isEmpty ? nil : batches
        }
    }

    /// On the event loop. After a failure the connection is about to end, and nothing is written any more.
    private func write(_ frames: [ByteBuffer]) {
        for frame in frames.dropLast() { writer.channel.write(frame, promise: nil) }
        writer.channel.writeAndFlush(frames[frames.count - 1]).whenSuccess { [self] in
            guard let next = take() else { return }
            // A write may succeed at once, so a direct call would recurse for as long as batches keep coming.
            writer.channel.eventLoop.execute { [self] in
                write(next.map { writer.encode(PeerBatch($0)) })
            }
        }
    }

    func end() { writer.end() }
}

/// Sends entries to a peer, in order, bounded in bytes. Only one thread may push. If the channel itself encrypts,
/// any thread may: snapshots use such a lane with TLS.
final class BulkLane: Sendable {
    /// Larger batches are copied into the socket by the event loop: the host's thread has other things to do.
    static let directBytesMax = 32 * 1024

    private let writer: LaneWriter
    private let waitingBytesMax: Int
    /// Bytes that the event loop has to write.
    private let waiting = Atomic<Int>(0)
    /// The frames that the channel has got and not written yet. Only the event loop uses it.
    private let queuedCount: Atomic<Int> = Atomic(0)
    private let droppedCount = Atomic<UInt64>(0)

    init(_ writer: LaneWriter, waitingBytesMax: Int = PeerLimits.waitingBytesMax(.bulk)) {
        self.waitingBytesMax = waitingBytesMax
        self.writer = writer
    }

    /// Batches that did not fit.
    var dropped: UInt64 { droppedCount.load(ordering: .relaxed) }

    /// Writes a batch or queues it; does not wait.
    func push(_ batch: PeerBatch) {
        let bytes = waiting.load(ordering: .acquiring)
        guard bytes + batch.byteCount <= waitingBytesMax, writer.channel.isActive else {
            droppedCount.wrappingAdd(1, ordering: .relaxed)
            return
        }
        if bytes == 0, batch.byteCount <= Self.directBytesMax, writer.writesDirectly {
            guard let rest = writer.writeNow(batch.joined) else { return }
            return write(rest.readableBytes, batch.beginWaiting()) { rest }
        }
        write(batch.byteCount, batch.beginWaiting()) { [self] in
            let isNext = queuedCount.load(ordering: .relaxed) == 0 && writer.channel.isActive
            return isNext ? writer.writeNow(large: batch) : writer.encode(batch)
        }
    }

    /// - Parameter frame: runs on the event loop, and returns the bytes that are left for the channel.
    private func write(_ count: Int, _ share: PeerBacklog.Share?, _ frame: @escaping @Sendable () -> ByteBuffer?) {
        waiting.wrappingAdd(count, ordering: .relaxed)
        writer.channel.eventLoop.execute { [self] in
            guard let frame = frame() else {
                waiting.wrappingSubtract(count, ordering: .releasing)
                return
            }
            share?.noteBuffer(bytes: frame.capacity)
            queuedCount.add(1, ordering: .relaxed)
            writer.channel.writeAndFlush(frame).whenComplete { [self] _ in
                queuedCount.subtract(1, ordering: .relaxed)
                withExtendedLifetime(share) {}
                waiting.wrappingSubtract(count, ordering: .releasing)
            }
        }
    }

    func end() { writer.end() }
}
