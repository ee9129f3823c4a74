// Snapshot metrics. The host's thread writes them; any thread may read them.
import Synchronization

/// Counts snapshot transfers and log trims since the node started.
package final class SnapshotCounters: Sendable {
    private let sentCount = Atomic<UInt64>(0)
    private let receivedCount = Atomic<UInt64>(0)
    private let failedCount = Atomic<UInt64>(0)
    private let sentByteCount = Atomic<UInt64>(0)
    private let receivedByteCount = Atomic<UInt64>(0)
    private let compactionCount = Atomic<UInt64>(0)

    /// Creates counters at zero.
    package init() {}

    /// Snapshots that another member has installed, or whose entries it turned out to have.
    package var sent: UInt64 { sentCount.load(ordering: .relaxed) }
    /// Snapshots installed here.
    package var received: UInt64 { receivedCount.load(ordering: .relaxed) }
    /// Transfers that failed, timed out or lost their peer, in either direction.
    package var failed: UInt64 { failedCount.load(ordering: .relaxed) }
    /// Bytes of chunk messages handed to the network, including their headers.
    package var bytesSent: UInt64 { sentByteCount.load(ordering: .relaxed) }
    /// Bytes of files written after they were received.
    package var bytesReceived: UInt64 { receivedByteCount.load(ordering: .relaxed) }
    /// Times that a log was cut at its beginning.
    package var compactions: UInt64 { compactionCount.load(ordering: .relaxed) }

    func noteSent() { sentCount.wrappingAdd(1, ordering: .relaxed) }
    func noteReceived() { receivedCount.wrappingAdd(1, ordering: .relaxed) }
    func noteFailed() { failedCount.wrappingAdd(1, ordering: .relaxed) }
    func note(sentBytes count: Int) { sentByteCount.wrappingAdd(UInt64(count), ordering: .relaxed) }
    func note(receivedBytes count: Int) { receivedByteCount.wrappingAdd(UInt64(count), ordering: .relaxed) }
    func noteCompaction() { compactionCount.wrappingAdd(1, ordering: .relaxed) }
}
