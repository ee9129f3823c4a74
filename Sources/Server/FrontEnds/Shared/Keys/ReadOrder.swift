// Keeps one connection's reads in order. The store only moves forward, so reads that access it one after the other
// never go back in time. A read must not access the store while an earlier one may still do so. It waits here, unless
// it can follow that read in one task of a reader.
import Base

/// The confirmed reads of a connection that wait for an earlier read, or for capacity. The connection bounds their
/// number. They need no timer, because the read before them has a deadline or waits for the client itself.
package final class ReadOrder {
    struct Waiter {
        var read: OpenRequest
        let key: [UInt8]
    }

    /// By tag, because confirmations and readers may return reads in any order.
    private var waiting: [UInt64: Waiter] = [:]
    private var isClientFull: Bool = false
    /// When the reads last waited for the client, on the monotonic clock.
    private var lastFull: UInt64 = 0

    /// Creates the order of a new connection.
    package init() {}

    /// While it is false, the connection must call ``KeyDispatcher/resume(_:)`` after each answer, when it has capacity
    /// again, and when it closes.
    package var isEmpty: Bool { waiting.isEmpty }

    func contains(_ tag: UInt64) -> Bool { waiting[tag] != nil }

    /// - Parameter isFull: the read waits because the client has no capacity.
    func enqueue(_ waiter: Waiter, isFull: Bool) {
        assert(!contains(waiter.read.request.tag), "a read waits once at a time")
        waiting[waiter.read.request.tag] = waiter
        isClientFull = isClientFull || isFull
    }

    /// Removes a read. Its time counts from the end of the last wait for the client.
    func dequeue(_ tag: UInt64, now: UInt64) -> Waiter? {
        guard var waiter = waiting.removeValue(forKey: tag) else { return nil }
        // An idle connection keeps no table.
        if waiting.isEmpty { waiting = [:] }
        if exchange(&isClientFull, with: false) { lastFull = now }
        waiter.read.deadline = max(waiter.read.deadline, lastFull + waiter.read.request.timeout)
        return waiter
    }

    /// Removes all reads.
    func drain() -> [OpenRequest] { exchange(&waiting, with: [:]).values.map(\.read) }
}
