// Decides which thread runs the host's next turn. Waking a thread costs more than a short turn, so a thread that brings
// an event to an idle host may take the turn itself. The host's own thread keeps the timers, and takes over whatever is
// left. Turns never overlap. See Docs/Decisions/0017-turns-on-the-thread-that-brings-the-work.md.
import Base
import Synchronization

final class HostRunner: Sendable {
    /// The runner's calls into its host, which never overlap. The type is noncopyable, so a turn needs no retain.
    struct Host: ~Copyable {
        /// Runs one turn, and returns when the next is due.
        let turn: () -> UInt64
        /// See `HostInbox.prepareToSleep()`.
        let prepareToSleep: () -> Bool
    }

    /// The most consecutive turns on a guest, which is any thread but the host's own. A guest has other work, so the
    /// host's thread then continues.
    static let guestTurnsMax: Int = 2
    /// Nanoseconds by which a timer may be late. Under load most timers are overtaken by an event, and waking the
    /// host's thread for each would cost what the guests save.
    static let timerSlack: UInt64 = 1_000_000

    // Unchecked: the host is reached only under the lock.
    private struct State: ~Copyable, @unchecked Sendable {
        /// Nil before the host runs, and after.
        var host: Host?
        /// When the host's thread wakes by itself.
        var alarm: UInt64 = 0
        /// A guest has left a short timer since the host's thread last ran.
        var hasShortTimers: Bool = false

        /// Runs one turn. Returns nil if there is no host, or if another turn must follow at once.
        func turn() -> (now: UInt64, due: UInt64)? {
            switch host {
            case .none: return nil
            case .some(let host):
                let due = host.turn()
                let now = MonotonicClock.now()
                return due > now && host.prepareToSleep() ? (now, due) : nil
            }
        }
    }

    private let state: Mutex<State> = Mutex(State())
    /// The number of threads that hold or want the lock. It keeps a thread from locking twice if a turn calls back.
    private let runners: Atomic<Int> = Atomic(0)
    private let isStopping: Atomic<Bool> = Atomic(false)
    private let wakeup: Wakeup = Wakeup()

    /// Makes the host's thread take a turn.
    func wake() { wakeup.wake() }

    /// Takes the turn on this thread, or wakes the host's thread. It never waits.
    func takeTurn() {
        let isAlone = runners.add(1, ordering: .relaxed).oldValue == 0
        let isDone = isAlone ? state.withLockIfAvailable { Self.visit(&$0) } : nil
        runners.subtract(1, ordering: .relaxed)
        if isDone != true { wake() }
    }

    /// - Returns: false if the host's thread is needed before its alarm.
    private static func visit(_ state: inout State) -> Bool {
        for _ in 0..<guestTurnsMax {
            guard let (now, due) = state.turn() else { continue }
            if due - now < timerSlack { state.hasShortTimers = true }
            return state.alarm <= due + timerSlack
        }
        return false
    }

    /// Serves as the host's thread until ``stop()``. No turn runs after it has returned.
    func run(_ host: consuming Host) {
        var start = State(host: host)
        state.withLock { swap(&$0, &start) }
        while !isStopping.load(ordering: .relaxed) {
            runners.add(1, ordering: .relaxed)
            let pause: UInt64 = state.withLock { state in
                state.alarm = 0
                guard let (now, due) = state.turn() else { return 0 }
                state.alarm = exchange(&state.hasShortTimers, with: false) ? min(due, now + Self.timerSlack) : due
                return state.alarm - now
            }
            runners.subtract(1, ordering: .relaxed)
            if pause > 0 { wakeup.sleep(nanoseconds: pause) }
        }
        state.withLock { $0.host = nil }
    }

    func stop() {
        isStopping.store(true, ordering: .sequentiallyConsistent)
        wake()
    }
}
