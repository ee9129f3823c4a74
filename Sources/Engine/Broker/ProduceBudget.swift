// Paces record batches by the node's budget for writes. Without that, a node that accepts more than its disks and peers
// can handle would keep it all in memory and answer too late. Batches over the limit wait in a FIFO queue. A small
// batch passes the queue, but never an earlier batch of its own lane. When the queue is full, a batch is refused.
//
// A batch that waits counts as a request. Once it is proposed, the host counts it as a write.
import Cluster
import Synchronization

/// The batches of one node. Safe to use from any thread.
final class ProduceBudget: Sendable {
    /// The most bytes of batches that are proposed and not answered yet, or half of the memory for writes if that is
    /// less. Further batches wait in the queue. A single batch is always admitted, and small batches may add a quarter.
    static let bytesMax = 32 * 1024 * 1024
    /// The most bytes of batches in the queue, or the memory ceiling for requests if that is less. A further batch is
    /// refused as unavailable, and is not written.
    static let waitingBytesMax = 128 * 1024 * 1024
    /// The most batches in the queue, however small. A further batch is refused as unavailable.
    static let waitingMax = 65_536
    /// How long a batch may stay in the queue, in nanoseconds. It is then refused as unavailable.
    static let waitMax: UInt64 = 5_000_000_000

    /// Batches that must keep their order: those of one client for one partition.
    struct Lane: Hashable, Sendable {
        let client: UInt64
        let group: GroupID
    }

    private struct Waiting {
        var lane: Lane
        var bytes: Int
        var deadline: UInt64
        var begin: @Sendable () -> Void
        var refuse: @Sendable (RequestError) -> Void
    }

    private struct State {
        private(set) var bytes: Int = 0
        /// The part of `bytes` that small batches have.
        private var smallBytes: Int = 0
        /// The queue. The elements before `head` have left it.
        private var waiting: [Waiting?] = []
        private var head: Int = 0
        private(set) var waitingBytes: Int = 0
        /// The batches of each lane that wait, or have left the queue and are not proposed yet.
        private var lanes: [Lane: Int] = [:]
        /// A thread is draining the queue. New batches must not overtake the queued ones.
        var isReleasing: Bool = false

        var waitingCount: Int { waiting.count - head }
        var firstBytes: Int? { head < waiting.count ? waiting[head]?.bytes : nil }

        mutating func count(_ change: Int) {
            bytes += change
            if abs(change) <= MemoryBudget.smallBytesMax { smallBytes += change }
            assert(bytes >= smallBytes && smallBytes >= 0, "a batch leaves the budget once")
        }

        /// Small batches that pass the queue must not keep a batch out that is larger than the limit.
        func fits(_ count: Int, limit: Int) -> Bool {
            let isOnlyLargeOne = count > MemoryBudget.smallBytesMax && bytes == smallBytes && bytes <= limit / 4
            return bytes == 0 || bytes + count <= limit || isOnlyLargeOne
        }

        /// Whether a batch may begin whatever large ones run or wait. Such batches add at most a quarter to the limit.
        func mayPass(_ count: Int, in lane: Lane, limit: Int) -> Bool {
            count <= MemoryBudget.smallBytesMax && smallBytes + count <= limit / 4 && lanes[lane] == nil
        }

        mutating func append(_ item: Waiting) {
            waitingBytes += item.bytes
            lanes[item.lane, default: 0] += 1
            waiting.append(item)
        }

        /// Removes the oldest batch if it meets the condition; amortised O(1). Call ``endWait(in:)`` for it later.
        mutating func removeFirst(where condition: (Waiting) -> Bool) -> Waiting? {
            guard head < waiting.count, let first = waiting[head], condition(first) else { return nil }
            waiting[head] = nil
            head += 1
            waitingBytes -= first.bytes
            assert(waitingCount > 0 || waitingBytes == 0, "an empty queue counts no bytes")
            if head * 2 > waiting.count { (waiting, head) = (Array(waiting[head...]), 0) }
            return first
        }

        mutating func endWait(in lane: Lane) {
            lanes[lane] = lanes[lane].flatMap { $0 > 1 ? $0 - 1 : nil }
            if lanes.isEmpty { lanes = [:] }
        }
    }

    private let state: Mutex<State> = Mutex(State())
    private let memory: MemoryBudget
    private let clock: @Sendable () -> UInt64

    /// - Parameter clock: monotonic nanoseconds.
    init(memory: MemoryBudget = .unlimited, clock: @escaping @Sendable () -> UInt64) {
        (self.memory, self.clock) = (memory, clock)
    }

    /// Bytes in use, and bytes that wait.
    var usage: (bytes: Int, waiting: Int) { state.withLock { ($0.bytes, $0.waitingBytes) } }

    /// Batches get at most half of the memory for writes. The other half is left to key-value writes.
    private var limit: Int { min(Self.bytesMax, memory.limitBytes(of: .writes) / 2) }

    private func hasCapacity(for count: Int, in state: State) -> Bool {
        state.fits(count, limit: limit) && memory.admits(count, for: .writes)
    }

    private func enterAtOnce(_ count: Int, in lane: Lane, _ state: inout State) -> Bool {
        let isNext = state.waitingCount == 0 && !state.isReleasing
        guard isNext && hasCapacity(for: count, in: state) || state.mayPass(count, in: lane, limit: limit)
        else { return false }
        state.count(count)
        return true
    }

    /// Returns whether a batch may begin now. If not, call ``enter(bytes:in:begin:refuse:)``.
    func enterAtOnce(bytes: Int, in lane: Lane) -> Bool { state.withLock { enterAtOnce(bytes, in: lane, &$0) } }

    /// Lets a batch begin when the budget has capacity: now, or later in order. Exactly one of the two closures is
    /// called.
    func enter(
        bytes: Int, in lane: Lane, begin: @escaping @Sendable () -> Void,
        refuse: @escaping @Sendable (RequestError) -> Void
    ) {
        enum Outcome { case begins, waits, refused }
        let now = clock()
        let waitingLimit = min(Self.waitingBytesMax, memory.ceilingBytes(of: .requests))
        let outcome: Outcome = state.withLock { state in
            if enterAtOnce(bytes, in: lane, &state) { return .begins }
            guard state.waitingCount == 0 || state.waitingBytes + bytes <= waitingLimit,
                state.waitingCount < Self.waitingMax
            else { return .refused }
            memory.change(.requests, by: bytes)
            state.append(Waiting(lane: lane, bytes: bytes, deadline: now + Self.waitMax, begin: begin, refuse: refuse))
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
            state.count(-bytes)
            guard state.waitingCount > 0 else { return false }
            defer { state.isReleasing = true }
            return !state.isReleasing
        }
        guard releases else { return }
        var begun: Lane?
        while let next = nextToBegin(after: begun) {
            memory.change(.requests, by: -next.bytes)
            next.begin()
            begun = next.lane
        }
    }

    private func nextToBegin(after begun: Lane?) -> Waiting? {
        state.withLock { state in
            if let begun { state.endWait(in: begun) }
            let mayBegin = state.firstBytes.map { hasCapacity(for: $0, in: state) } ?? false
            let next = state.removeFirst { _ in mayBegin }
            if let next { state.count(next.bytes) } else { state.isReleasing = false }
            return next
        }
    }

    /// Refuses the batches that have waited too long, and begins those that fit because other writes have ended.
    func expire(now: UInt64) {
        while let late = state.withLock({ $0.removeFirst { $0.deadline <= now } }) {
            memory.change(.requests, by: -late.bytes)
            late.refuse(
                .unavailable("batches arrive faster than this node can store and replicate them; slow down"))
            state.withLock { $0.endWait(in: late.lane) }
        }
        leave(bytes: 0)
    }
}
