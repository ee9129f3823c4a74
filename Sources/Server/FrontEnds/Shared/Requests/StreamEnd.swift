// Signals that a stream has ended, because its client left or the node is shutting down. It wakes a task that waits for
// the engine at once; otherwise a shutdown would take as long as the longest wait.
import Synchronization

/// A one-shot signal with at most one waiter.
package final class StreamEnd: Sendable {
    private struct State {
        var isReached = false
        var wake: (@Sendable () -> Void)?
    }

    private let state = Mutex(State())

    package init() {}

    package var isReached: Bool { state.withLock { $0.isReached } }

    /// Signals that the stream has ended. Any thread may call it.
    package func reach() {
        let wake = state.withLock { state in
            state.isReached = true
            defer { state.wake = nil }
            return state.wake
        }
        wake?()
    }

    /// Calls `wake` when the stream is over, at once if it is already; replaces the waiter before it.
    func whenReached(_ wake: @escaping @Sendable () -> Void) {
        let isReached = state.withLock { state in
            if !state.isReached { state.wake = wake }
            return state.isReached
        }
        if isReached { wake() }
    }

    /// Removes the waiter.
    package func forget() {
        state.withLock { $0.wake = nil }
    }
}
