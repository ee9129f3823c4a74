// Lets an event loop wait for a log write while the disk is fast. The requests that arrive meanwhile then don't wake it
// one by one, and share the next write. A loop that serves no probes may also perform the write, which saves two
// wake-ups. If that write stalls, the loop stalls too. See Docs/Decisions/0031-a-loop-waits-for-a-short-write.md.
import Base
import Cluster
import Synchronization

/// The log writers' progress, as an event loop needs it. Any thread may call it.
final class ShortWriteWait: WriteWait {
    /// The longest time for which an event loop waits for a log write, in nanoseconds. After a slower write, no loop
    /// waits or writes until writes take half of this on average. A loop that performs the write itself (`--loop-sync`)
    /// can't stop at this limit, and its clients wait until the disk answers.
    static let standardLimit: UInt64 = 2_000_000
    /// The newest write has the weight `1 / averageParts` in the moving average.
    private static let averageParts: UInt64 = 8

    /// A loop's offer to perform the write that its turn submits.
    private enum Offer {
        case closed
        case open
        case accepted(by: StorageThread)
    }

    private let limit: UInt64
    /// The batches of requests that log writers have got and not reported yet.
    private let openCount: Atomic<Int> = Atomic(0)
    private let reportedCount: Atomic<UInt64> = Atomic(0)
    /// The nanoseconds that recent batches took. Writers may overwrite each other's updates, which only loses a sample.
    private let average: Atomic<UInt64> = Atomic(0)
    /// One loop at a time waits or writes, so a stall blocks at most one loop.
    private let hasWaiter: Atomic<Bool> = Atomic(false)
    private let offer: Mutex<Offer> = Mutex(.closed)
    private let wakeup: Wakeup = Wakeup()

    init(limit: UInt64 = ShortWriteWait.standardLimit) { self.limit = limit }

    /// A log writer has got a new batch of requests.
    func noteSubmitted() { openCount.add(1, ordering: .sequentiallyConsistent) }

    /// Returns true if a loop will call the writer's ``StorageThread/performQueue()``, so that its thread can sleep on.
    func acceptOffer(for writer: StorageThread) -> Bool {
        offer.withLock { offer in
            guard case .open = offer else { return false }
            offer = .accepted(by: writer)
            return true
        }
    }

    /// A log writer has brought all receipts of a batch to the inbox.
    func noteReported(after nanoseconds: UInt64) {
        let (before, sample) = (average.load(ordering: .relaxed), min(nanoseconds, 2 * limit))
        average.store(before - before / Self.averageParts + sample / Self.averageParts, ordering: .relaxed)
        openCount.subtract(1, ordering: .sequentiallyConsistent)
        reportedCount.wrappingAdd(1, ordering: .sequentiallyConsistent)
        wakeup.wake()
    }

    private var isFast: Bool { average.load(ordering: .relaxed) <= limit / 2 }

    var endsSoon: Bool { openCount.load(ordering: .relaxed) > 0 && isFast && !hasWaiter.load(ordering: .relaxed) }

    func perform(after turn: () -> Void) -> Bool {
        guard isFast, !hasWaiter.exchange(true, ordering: .acquiring) else {
            turn()
            return false
        }
        defer { hasWaiter.store(false, ordering: .releasing) }
        offer.withLock { $0 = .open }
        turn()
        guard case .accepted(let writer) = offer.withLock({ exchange(&$0, with: .closed) }),
            let nanoseconds = writer.performQueue()
        else { return false }
        // No loop writes or waits again until several writes have been fast.
        if nanoseconds > limit { average.store(limit, ordering: .relaxed) }
        return true
    }

    func wait() {
        guard !hasWaiter.exchange(true, ordering: .acquiring) else { return }
        defer { hasWaiter.store(false, ordering: .releasing) }
        let reported = reportedCount.load(ordering: .sequentiallyConsistent)
        guard openCount.load(ordering: .sequentiallyConsistent) > 0 else { return }
        let deadline = MonotonicClock.now() + limit
        while reportedCount.load(ordering: .sequentiallyConsistent) == reported {
            let now = MonotonicClock.now()
            // Nobody waits again until a write has been fast, so a stalled disk holds a loop only once.
            guard now < deadline else { return average.store(limit / 2 + 1, ordering: .relaxed) }
            wakeup.sleep(nanoseconds: deadline - now)
        }
    }
}
