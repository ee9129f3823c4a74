// Limits the bytes that a producer holds in memory. Senders wait for capacity in order of arrival.
internal import Synchronization

final class ProducerBuffer: Sendable {
    private struct Waiter {
        var id: UInt64
        var bytes: Int
        var continuation: CheckedContinuation<Bool, Never>
    }

    private struct State {
        var used = 0
        var waiters: [Waiter] = []
        var nextWaiter: UInt64 = 0

        /// An empty buffer also admits a record that exceeds the limit.
        func hasCapacity(_ bytes: Int, _ limit: Int) -> Bool { used == 0 || bytes <= limit - used }
    }

    private let limit: Int
    private let clock: ClientClock
    private let state = Mutex(State())

    /// - Parameter limit: in bytes.
    init(limit: Int, clock: ClientClock) {
        self.limit = limit
        self.clock = clock
    }

    /// Acquires capacity, waiting at most for `timeout`.
    /// - Returns: false when there was none in time or the task is cancelled.
    func enter(bytes: Int, waitingAtMost timeout: Duration) async -> Bool {
        if enterAtOnce(bytes: bytes) { return true }
        let id = state.withLock { state in
            state.nextWaiter += 1
            return state.nextWaiter
        }
        let deadline = clock.now + timeout
        let timer = Task {
            try await clock.sleep(until: deadline)
            leaveQueue(id)
        }
        defer { timer.cancel() }
        return await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let answer = state.withLock { state -> Bool? in
                    if Task.isCancelled { return false }
                    if state.waiters.isEmpty, state.hasCapacity(bytes, limit) {
                        state.used += bytes
                        return true
                    }
                    // The timer may have fired before this waiter is registered.
                    if clock.now >= deadline { return false }
                    state.waiters.append(Waiter(id: id, bytes: bytes, continuation: continuation))
                    return nil
                }
                if let answer { continuation.resume(returning: answer) }
            }
        } onCancel: {
            leaveQueue(id)
        }
    }

    /// Acquires capacity if there is some and nobody waits for it.
    func enterAtOnce(bytes: Int) -> Bool {
        state.withLock { state in
            guard state.waiters.isEmpty, state.hasCapacity(bytes, limit) else { return false }
            state.used += bytes
            return true
        }
    }

    /// Releases capacity.
    func leave(bytes: Int) {
        let woken = state.withLock { state in
            state.used -= bytes
            var count = 0
            while count < state.waiters.count, state.hasCapacity(state.waiters[count].bytes, limit) {
                state.used += state.waiters[count].bytes
                count += 1
            }
            let woken = state.waiters[..<count]
            state.waiters.removeFirst(count)
            return woken
        }
        for waiter in woken { waiter.continuation.resume(returning: true) }
    }

    private func leaveQueue(_ id: UInt64) {
        let waiter = state.withLock { state in
            state.waiters.firstIndex { $0.id == id }.map { state.waiters.remove(at: $0) }
        }
        waiter?.continuation.resume(returning: false)
    }
}
