// Whether the run must end now. The signal thread or the watch on free space sets a flag, and the run's loops poll it.
import Synchronization

package enum Interruption {
    private static let isAskedByUser: Atomic<Bool> = Atomic(false)
    private static let isOutOfSpace: Atomic<Bool> = Atomic(false)

    package static var isRequested: Bool {
        isAskedByUser.load(ordering: .relaxed) || isOutOfSpace.load(ordering: .relaxed)
    }

    /// The user has asked to stop. This holds for all later runs too.
    package static func request() {
        isAskedByUser.store(true, ordering: .relaxed)
    }

    /// Ends the current run because a server runs out of space. The caller resets it before the run removes its data.
    package static func set(isOutOfSpace value: Bool) {
        isOutOfSpace.store(value, ordering: .relaxed)
    }

    package static func check() throws(LoadGenError) {
        if isRequested { throw LoadGenError.interrupted }
    }
}
