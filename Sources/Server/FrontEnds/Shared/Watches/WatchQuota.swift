// Keeps a change with thousands of watchers from holding up the requests of an event loop. The watches share a quota of
// writes. NIO reads its sockets only when no task is due, so the quota must never be renewed before a whole pause has
// passed without writes.
import KeyValue
import NIOCore

/// Counts what the watches of an event loop have written since the last pause.
struct WatchQuota {
    /// A batch of at most this size is small: it needs no share of the node's budget.
    static let smallBytesMax: Int = 4096
    /// The bytes of large writes between two pauses; the last write may exceed it. Further writes wait until the event
    /// loop has read its sockets.
    static let bytesMax: Int = 4 * 1024 * 1024
    /// The most small writes between two pauses, and the most large ones.
    static let writesMax: Int = 128
    static let pause: TimeAmount = .microseconds(100)
    /// How often arriving batches may extend the pause. They can fill it, so that the loop reads no socket.
    static let extraPausesMax: Int = 16
    /// Encoding an event counts like writing this many bytes.
    private static let encodingBytes: Int = 1024

    private var smallWrites: Int = 0
    private var largeBytes: Int = 0
    private var hasWrittenInPause: Bool = false
    private var hasReceivedInPause: Bool = false
    private var extraPauses: Int = 0

    var allowsSmallWrite: Bool { smallWrites < Self.writesMax }
    var allowsLargeWrite: Bool { largeBytes < Self.bytesMax }

    mutating func grantSmallWrites(upTo wanted: Int) -> Int {
        let granted = min(wanted, Self.writesMax - smallWrites)
        smallWrites += granted
        hasWrittenInPause = true
        return granted
    }

    mutating func countLargeWrite(bytes: Int, encodedEvents: Int) {
        assert(allowsLargeWrite, "only the last write may exceed the quota")
        largeBytes += max(bytes + encodedEvents * Self.encodingBytes, Self.bytesMax / Self.writesMax)
        hasWrittenInPause = true
    }

    mutating func noteBatch() { hasReceivedInPause = true }

    /// Renews the quota. Returns false if the pause was not quiet, so that another one must pass first.
    mutating func beginAfterPause() -> Bool {
        let isExtended = exchange(&hasReceivedInPause, with: false) && extraPauses < Self.extraPausesMax
        guard !exchange(&hasWrittenInPause, with: false) else { return false }
        if isExtended { extraPauses += 1 } else { self = WatchQuota() }
        return !isExtended
    }

    /// The revision with which a batch stops being small; nil if the whole batch is small.
    static func firstLargeRevision(of batch: WatchBatch) -> UInt64? {
        var bytes = 0
        for event in batch.events {
            bytes += event.estimatedBytes
            if bytes > smallBytesMax { return event.record.modRevision }
        }
        return nil
    }
}
