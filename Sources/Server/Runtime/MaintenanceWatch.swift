// Detects a stuck maintenance thread of the store. The thread records each finished step, and the host checks once a
// tick; neither waits for the other.
import Base
import Synchronization

final class MaintenanceWatch: Sendable {
    /// When the thread last finished a step or found nothing to do; 0 before the start.
    private let progressedAt = Atomic<UInt64>(0)
    /// Boxes the closure. Stored directly in a generic type, a closure is wrapped again on each access, and one access
    /// per tick would overflow the stack within minutes.
    private struct Need: Sendable {
        /// Whether maintenance is so far behind that writers wait for it.
        var exists: @Sendable () -> Bool = { false }
    }

    private let need = Mutex(Need())

    /// Starts watching.
    /// - Parameter isNeeded: whether writers wait for maintenance; called on the host's thread.
    func begin(isNeeded: @escaping @Sendable () -> Bool) {
        need.withLock { $0.exists = isNeeded }
        progress()
    }

    /// Records that a step has finished, or that there was nothing to do.
    func progress() {
        progressedAt.store(MonotonicClock.now(), ordering: .relaxed)
    }

    /// Returns the time of the last progress if writers are waiting; otherwise nil.
    func stuckSince() -> UInt64? {
        let since = progressedAt.load(ordering: .relaxed)
        guard since > 0, need.withLock({ $0 }).exists() else { return nil }
        return since
    }
}
