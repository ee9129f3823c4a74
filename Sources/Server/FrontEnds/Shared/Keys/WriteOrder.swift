// Keeps one connection's writes in order although an entry may defer some. While such a write is in flight, later ones
// join its chain or wait here. None may be proposed in another chain before the last of the old one is answered.
// Once a write is refused for lack of room, so is the rest of its pipeline; see ``LoopLane`` for those in flight.
package import Cluster
import KeyValue
import NIOCore

/// The writes of a connection that may be deferred, and those behind them. The connection bounds their number.
package final class WriteOrder {
    /// A write that is not in the log.
    struct Waiter {
        let write: PendingWrite
        var open: OpenRequest
    }

    /// Waiting writes are proposed until their chain has this many bytes; the rest wait for its answers. If the chain
    /// is deferred again, all its writes go to the log once more, so it must stay small.
    static let resumedBytesMax: Int = 256 << 10
    /// About what a command takes in the log besides its keys and values.
    private static let commandBytes: Int = 80
    /// After this many plain writes in a row the chain ends, because they are cheaper outside.
    static let plainWritesMax: Int = 1024

    /// The chain of the writes in flight. Nil while the cluster has no chains; only one write is in flight then.
    private(set) var chain: ChainID?
    private var inFlight: Int = 0
    private var sentCount: UInt64 = 0
    private var plainWrites: Int = 0
    private var resumedBytes: Int = 0
    private var deferred: [(number: UInt64, waiter: Waiter)] = []
    private lazy var waiting: CircularBuffer<Waiter> = CircularBuffer()
    /// When a write was last applied while others waited, on the monotonic clock.
    private var lastProgress: UInt64 = 0
    private var hasProgressed: Bool = false
    /// Whether further writes are refused, because one has found no room.
    package private(set) var isRefusing: Bool = false

    /// Creates the order of a new connection.
    package init() {}

    /// Notes that a write of the connection has failed.
    package func note(_ failure: RequestError) { isRefusing = isRefusing || failure.isLackOfRoom }

    /// Call it when the client has had all answers of its last pipeline, and begins another.
    package func beginPipeline() { isRefusing = false }

    var isBusy: Bool { inFlight > 0 }

    /// Whether a plain put needs nothing of it.
    var isClear: Bool { inFlight == 0 && !isRefusing }

    /// Whether a new write must be enqueued.
    var mustWait: Bool { isBusy && !(takesMore && waiting.isEmpty) }

    /// Whether a new write may join the pass at once.
    var takesWrite: Bool { !mustWait && !isRefusing }

    private var takesMore: Bool { chain != nil && deferred.isEmpty && plainWrites < Self.plainWritesMax }

    func enqueue(_ waiter: Waiter) {
        assert(isBusy, "only the answer to a write in flight wakes the waiters")
        waiting.append(waiter)
    }

    /// Makes the next write wait until those in flight are answered.
    func putBack(_ waiter: Waiter) {
        assert(isBusy, "only the answer to a write in flight wakes the waiters")
        waiting.prepend(waiter)
    }

    /// Counts a proposed write, and returns its number.
    func begin(in chain: ChainID?, isPlain: Bool) -> UInt64 {
        assert(!isBusy || takesMore && chain == self.chain, "the writes in flight form one unbroken chain")
        self.chain = chain
        inFlight += 1
        sentCount += 1
        plainWrites = isPlain ? plainWrites + 1 : 0
        return sentCount
    }

    /// Makes later writes wait behind one that is not proposed yet, until ``end(isApplied:)``.
    func hold() { _ = begin(in: nil, isPlain: false) }

    /// Keeps a write that was deferred. Call it before ``end(isApplied:)``.
    func takeBack(_ waiter: Waiter, number: UInt64) { deferred.append((number, waiter)) }

    /// Notes that the store has answered a write.
    func end(isApplied: Bool) {
        assert(isBusy, "each write is answered once")
        inFlight -= 1
        hasProgressed = hasProgressed || isApplied
        guard inFlight == 0 else { return }
        resumedBytes = 0
        guard !deferred.isEmpty else { return }
        deferred.sort { $0.number > $1.number }
        if RequestMutant.isOn(.reversedChain) { deferred.reverse() }
        for (_, waiter) in exchange(&deferred, with: []) { waiting.prepend(waiter) }
    }

    /// The next write that may be proposed. Its time counts from the connection's last progress.
    func dequeue(now: () -> UInt64) -> Waiter? {
        guard !isBusy || takesMore && resumedBytes < Self.resumedBytesMax, var waiter = waiting.popFirst() else {
            return nil
        }
        if exchange(&hasProgressed, with: false) { lastProgress = now() }
        resumedBytes += waiter.write.byteCount + Self.commandBytes
        waiter.open.deadline = max(waiter.open.deadline, lastProgress + waiter.open.request.timeout)
        return waiter
    }
}
