// Slows real servers by a known share, to check that a comparison finds it. A thread stops and continues them fifty
// times a second. Only LoadGen's own children get these signals.
import Base
import Glibc
import LoadCore
import Synchronization

final class SlowDown: Sendable {
    private final class Shared: Sendable {
        let processes = Mutex<[ChildProcess]>([])
        let isOver = Atomic<Bool>(false)
    }

    private let shared: Shared
    private let thread: WorkerThread

    /// Far below the election timeout, and longer than a sync, which would otherwise hide in a stop.
    private static let periodSeconds: Double = 0.02

    /// - Parameter share: the share of the time in which the servers are stopped; above 0 and below 1.
    init(share: Double) {
        let shared = Shared()
        self.shared = shared
        thread = WorkerThread(name: "slow-down") {
            while !shared.isOver.load(ordering: .relaxed) {
                let processes = shared.processes.withLock { $0 }
                for process in processes { process.send(SIGSTOP) }
                let begun = MonotonicClock.now()
                MonotonicClock.sleep(seconds: share * Self.periodSeconds)
                let stopped = MonotonicClock.seconds(from: begun, to: MonotonicClock.now())
                for process in processes { process.send(SIGCONT) }
                // A sleep that ends late makes the running time longer too, so the share stays.
                MonotonicClock.sleep(seconds: min(stopped * (1 - share) / share, 10 * Self.periodSeconds))
            }
        }
    }

    func add(_ process: ChildProcess) {
        shared.processes.withLock { $0 = $0.filter { !$0.hasEnded } + [process] }
    }

    /// Returns when all servers run again.
    func end() {
        shared.isOver.store(true, ordering: .relaxed)
        thread.join()
    }
}
