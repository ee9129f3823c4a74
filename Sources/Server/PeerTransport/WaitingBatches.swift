// Batches queued for a connection, oldest first, bounded in bytes. A batch of only heartbeats replaces earlier such
// batches whose kinds and groups it covers. So heartbeats don't pile up during a pause or a network partition.
import Cluster

struct WaitingBatches {
    private struct Waiting {
        var batch: PeerBatch
        /// The batch's heartbeats; nil if it holds any other message, or if the lane doesn't replace heartbeats.
        var heartbeats: Set<HeartbeatKey>?
        var share: PeerBacklog.Share?
    }

    private let bytesMax: Int
    private let replacesHeartbeats: Bool
    private var waiting: [Waiting] = []
    /// Counts the batches that are being written, until the next ``take(batchBytesMax:)``.
    private var taken: [PeerBacklog.Share] = []
    private(set) var bytes = 0
    private(set) var dropped: UInt64 = 0

    /// - Parameters:
    ///   - bytesMax: the queue's capacity; batches that don't fit are dropped.
    ///   - replacesHeartbeats: true for a lane that carries heartbeats.
    init(bytesMax: Int, replacesHeartbeats: Bool) {
        self.bytesMax = bytesMax
        self.replacesHeartbeats = replacesHeartbeats
    }

    init(_ lane: PeerLane) {
        self.init(bytesMax: PeerLimits.waitingBytesMax(lane), replacesHeartbeats: lane == .control)
    }

    var count: Int { waiting.count }

    /// False when it was dropped.
    mutating func push(_ batch: PeerBatch) -> Bool {
        let heartbeats = replacesHeartbeats ? HeartbeatKey.all(in: batch.joined) : nil
        if let heartbeats { removeReplaced(by: heartbeats) }
        guard bytes + batch.byteCount <= bytesMax else {
            dropped += 1
            return false
        }
        waiting.append(Waiting(batch: batch, heartbeats: heartbeats, share: batch.beginWaiting()))
        bytes += batch.byteCount
        return true
    }

    /// Everything that waits, joined into batches of at most `batchBytesMax` unless a single one is larger.
    /// Call it again once those are written.
    mutating func take(batchBytesMax: Int) -> [[UInt8]] {
        if waiting.isEmpty, taken.isEmpty { return [] }
        let batches = waiting
        waiting = []
        taken = batches.compactMap(\.share)
        bytes = 0
        var joined: [[UInt8]] = []
        for batch in batches.map(\.batch.joined) {
            if let last = joined.last, last.count + batch.count <= batchBytesMax {
                joined[joined.count - 1].append(contentsOf: batch)
            } else {
                joined.append(batch)
            }
        }
        return joined
    }

    private mutating func removeReplaced(by heartbeats: Set<HeartbeatKey>) {
        waiting.removeAll { earlier in
            guard let held = earlier.heartbeats, held.isSubset(of: heartbeats) else { return false }
            bytes -= earlier.batch.byteCount
            return true
        }
    }
}
