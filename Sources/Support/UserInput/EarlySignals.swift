// Handles signals from a program's start, until a command takes them over. The kernel drops a signal for which process
// 1, such as a container's program, has no handler. The handlers call only what is safe inside a handler.
import Glibc
import Synchronization

package enum EarlySignals {
    private static let hasHangup: Atomic<Bool> = Atomic(false)

    /// Makes process 1 end as any other process would. Call it first.
    package static func endProcessOne() {
        guard getpid() == 1 else { return }
        for number in [SIGHUP, SIGINT, SIGQUIT, SIGTERM] { handle(number) { _exit(128 + $0) } }
    }

    /// Notes SIGHUP instead of ending, while it is not known whether the program will be a node.
    package static func holdHangup() {
        // A static is made at its first use, which must not be in the handler.
        hasHangup.store(false, ordering: .relaxed)
        handle(SIGHUP) { _ in EarlySignals.hasHangup.store(true, ordering: .relaxed) }
    }

    /// Whether SIGHUP has come since ``holdHangup()`` or the last call.
    package static func takeHangup() -> Bool { hasHangup.exchange(false, ordering: .relaxed) }

    /// Lets SIGHUP end the program again. A SIGHUP that was noted meanwhile ends it now.
    package static func releaseHangup() {
        handle(SIGHUP, by: nil)
        endProcessOne()
        if takeHangup() { kill(getpid(), SIGHUP) }
    }

    /// A node that is told to stop while it opens its data ends at once, and with success. Its files are safe at any
    /// moment, and it has answered nobody.
    package static func stopAtOnce() {
        for number in [SIGINT, SIGTERM] { handle(number) { _ in _exit(0) } }
    }

    /// A signal that is ignored, as under `nohup`, stays ignored.
    /// - Parameter handler: nil for the default action.
    private static func handle(_ number: Int32, by handler: (@convention(c) (Int32) -> Void)?) {
        var action = sigaction()
        sigaction(number, nil, &action)
        // Unsafe: C function pointers can be compared only by their bits.
        guard unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self) != unsafeBitCast(SIG_IGN, to: Int.self)
        else { return }
        (action.__sigaction_handler.sa_handler, action.sa_flags) = (handler, SA_RESTART)
        sigaction(number, &action, nil)
    }
}
