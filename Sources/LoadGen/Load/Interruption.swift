// Whether the user asked to stop. The signal thread sets the flag, and every long-running loop checks it.
import Synchronization

enum Interruption {
    private static let flag = Atomic<Bool>(false)

    static var isRequested: Bool { flag.load(ordering: .relaxed) }

    static func request() {
        flag.store(true, ordering: .relaxed)
    }

    static func check() throws(LoadGenError) {
        if isRequested { throw LoadGenError.interrupted }
    }
}
