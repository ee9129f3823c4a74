// Limits the bytes of record batches in flight. Without a limit, a node that accepts more than its disks and peers can
// handle would keep it all in memory and answer too late. Batches over the budget wait in a FIFO queue. When the queue
// is full, a batch is refused at once and is not written.
import Cluster
import Synchronization

/// The budget of one node. Safe to use from any thread.
final class ProduceBudget: Sendable {
    /// Bytes of batches that are proposed and not answered yet. A single batch is always admitted.
    static let bytesMax = 32 * 1024 * 1024
    /// Bytes of batches in the queue.
    static let waitingBytesMax = 128 * 1024 * 1024
    /// Batches in the queue, however small.
    static let waitingMax = 65_536
    /// How long a batch may stay in the queue, in nanoseconds.
    static let waitMax: UInt64 = 5_000_000_000

    private struct Waiting {
        var bytes: Int
        var deadline: UInt64
        var begin: @Sendable () -> Void
        var refuse: @Sendable (RequestError) -> Void
    }

    private struct State {
        var bytes = 0
        /// Those in front of `head` are gone.
        private var waiting: [Waiting?] = []
        private var head = 0
        var waitingBytes = 0
        /// A thread is draining the queue. New batches must not overtake the queued ones.
        var isReleasing = false

        var waitingCount: Int { waiting.count - head }

        static func hasCapacity(for count: Int, beside used: Int, within limit: Int) -> Bool {
            used == 0 || used + count <= limit
        }

        mutating func enterAtOnce(bytes count: Int, within limit: Int) -> Bool {
            guard waitingCount == 0, !isReleasing, Self.hasCapacity(for: count, beside: bytes, within: limit) else {
                return false
            }
            bytes += count
            return true
        }

        mutating func append(_ item: Waiting) {
            waitingBytes += item.bytes
            waiting.append(item)
        }

        /// Removes the oldest batch if it meets the condition; amortised O(1).
        mutating func removeFirst(where condition: (Waiting) -> Bool) -> Waiting? {
            guard head < waiting.count, let first = waiting[head], condition(first) else { return nil }
            waiting[head] = nil
            head += 1
            waitingBytes -= first.bytes
            assert(waitingCount > 0 || waitingBytes == 0, "an empty queue counts no bytes")
            if head * 2 > waiting.count {
                waiting.removeFirst(head)
                head = 0
            }
            return first
        }
    }

    private let state = Mutex(State())
    private let clock: @Sendable () -> UInt64
    private let limit: Int
    private let waitingLimit: Int

    /// - Parameter clock: monotonic nanoseconds.
    init(memory: MemoryBudget = .unlimited, clock: @escaping @Sendable () -> UInt64) {
        // Half of the proposals' share is left to keys.
        limit = min(Self.bytesMax, memory.ceilingBytes(of: .writes) / 2)
        waitingLimit = min(Self.waitingBytesMax, memory.ceilingBytes(of: .requests))
        self.clock = clock
    }

    /// Bytes in use, and bytes that wait.
    var usage: (bytes: Int, waiting: Int) { state.withLock { ($0.bytes, $0.waitingBytes) } }

    /// Returns whether a batch may begin now. If not, call ``enter(bytes:begin:refuse:)``.
    func enterAtOnce(bytes: Int) -> Bool { state.withLock { $0.enterAtOnce(bytes: bytes, within: limit) } }

    /// Lets a batch begin when there is room: now, or later in order. Exactly one of the two closures is called.
    func enter(
        bytes: Int, begin: @escaping @Sendable () -> Void, refuse: @escaping @Sendable (RequestError) -> Void
    ) {
        enum Outcome { case begins, waits, refused }
        let now = clock()
        let outcome: Outcome = state.withLock { state in
            if state.enterAtOnce(bytes: bytes, within: limit) { return .begins }
            guard state.waitingBytes + bytes <= waitingLimit, state.waitingCount < Self.waitingMax else {
                return .refused
            }
            state.append(Waiting(bytes: bytes, deadline: now + Self.waitMax, begin: begin, refuse: refuse))
            return .waits
        }
        switch outcome {
        case .begins: begin()
        case .waits: break
        case .refused:
            refuse(.unavailable("too many batches are waiting on this node; slow down"))
        }
    }

    /// Releases the bytes of an answered batch and drains the queue, unless a drain is running. Calls can nest: a batch
    /// that is refused as soon as it begins leaves inside this call.
    func leave(bytes: Int) {
        let releases = state.withLock { state in
            state.bytes -= bytes
            assert(state.bytes >= 0, "a batch leaves the budget once")
            guard state.waitingCount > 0 else { return false }
            defer { state.isReleasing = true }
            return !state.isReleasing
        }
        guard releases else { return }
        while let next = nextToBegin() { next.begin() }
    }

    private func nextToBegin() -> Waiting? {
        state.withLock { state in
            let used = state.bytes
            let next = state.removeFirst { State.hasCapacity(for: $0.bytes, beside: used, within: limit) }
            if let next { state.bytes += next.bytes } else { state.isReleasing = false }
            return next
        }
    }

    /// Refuses what has waited for too long.
    func expire(now: UInt64) {
        while let late = state.withLock({ $0.removeFirst { $0.deadline <= now } }) {
            late.refuse(
                .unavailable("batches arrive faster than this node can store and replicate them; slow down"))
        }
    }
}
