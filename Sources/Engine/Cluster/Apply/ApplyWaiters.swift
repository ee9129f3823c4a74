// Callbacks that run right after a given entry is applied, before the next one starts. Replica comparison takes its
// snapshot of the state at that point. The number of waiters is bounded, and each has a deadline.
import Raft

struct ApplyWaiter {
    var index: LogIndex
    /// The time on the host's clock at which the wait fails.
    var deadline: UInt64
    var body: @Sendable (Result<LogIndex, RequestError>) -> Void
}

struct ApplyWaiters {
    /// The maximum number of waiters per group.
    static let countMax = 64

    private var waiters: [ApplyWaiter] = []

    var isEmpty: Bool { waiters.isEmpty }
    /// The first entry that somebody waits for.
    var nextIndex: LogIndex? { waiters.lazy.map(\.index).min() }
    var isFull: Bool { waiters.count >= Self.countMax }

    mutating func append(_ waiter: ApplyWaiter) { waiters.append(waiter) }

    /// Removes and returns the waiters whose entry is applied.
    mutating func drain(applied: LogIndex) -> [ApplyWaiter] {
        guard !waiters.isEmpty else { return [] }
        defer { waiters.removeAll { $0.index <= applied } }
        return waiters.filter { $0.index <= applied }
    }

    /// Removes and returns the expired waiters. Pass `.max` to get all.
    mutating func drainExpired(now: UInt64) -> [ApplyWaiter] {
        guard !waiters.isEmpty else { return [] }
        defer { waiters.removeAll { $0.deadline <= now } }
        return waiters.filter { $0.deadline <= now }
    }
}
