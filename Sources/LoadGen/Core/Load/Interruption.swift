// Whether the user asked to stop. The signal thread sets the flag, and the loops of a run poll it.
import Synchronization

package enum Interruption {
    private static let flag = Atomic<Bool>(false)

    package static var isRequested: Bool { flag.load(ordering: .relaxed) }

    package static func request() {
        flag.store(true, ordering: .relaxed)
    }

    package static func check() throws(LoadGenError) {
        if isRequested { throw LoadGenError.interrupted }
    }
}
