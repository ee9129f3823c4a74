// Queues one lane's messages for one peer, from the node's threads, which must not wait, to a stream, which may. The
// queue is bounded in bytes. It drops batches that don't fit, as a network would.
import Cluster
import Synchronization

final class LaneQueue: Sendable {
    private let state: Mutex<WaitingBatches>
    private let signal: AsyncStream<Void>
    private let ring: AsyncStream<Void>.Continuation

    init(_ lane: PeerLane) {
        state = Mutex(WaitingBatches(lane))
        (signal, ring) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    }

    /// Batches that did not fit.
    var dropped: UInt64 { state.withLock { $0.dropped } }

    func push(_ batch: PeerBatch) {
        let isFirst = state.withLock { $0.push(batch) && $0.count == 1 }
        if isFirst { ring.yield() }
    }

    /// Everything queued, joined into batches of at most `batchBytesMax` unless a single one is larger. Call it again
    /// once those are written.
    func take(batchBytesMax: Int) -> [[UInt8]] {
        state.withLock { $0.take(batchBytesMax: batchBytesMax) }
    }

    /// Yields when the queue becomes non-empty. One consumer at a time.
    var arrivals: AsyncStream<Void> { signal }
}
