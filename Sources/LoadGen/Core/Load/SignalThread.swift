// Handles SIGINT, SIGTERM and SIGHUP. The first signal ends the run cleanly (partial results are kept, children are
// stopped); the second exits at once. One thread calls sigwait, so no code runs in a signal handler.
import Base
import Glibc

package enum SignalThread {
    private static let isRunning: Void = begin()

    /// Call it on the main thread, the first time before any other thread is started; later calls do nothing.
    package static func start() { isRunning }

    private static func begin() {
        signal(SIGPIPE, SIG_IGN)
        var set = sigset_t()
        sigemptyset(&set)
        for number in [SIGINT, SIGTERM, SIGHUP] { sigaddset(&set, number) }
        pthread_sigmask(SIG_BLOCK, &set, nil)
        let waited = set
        WorkerThread(name: "signals") {
            var set = waited
            var number: Int32 = 0
            while true {
                guard sigwait(&set, &number) == 0 else { continue }
                if Interruption.isRequested {
                    ChildProcess.killAll()
                    _exit(ExitStatus.interrupted.rawValue)
                }
                Interruption.request()
                StandardError.write("\ninterrupted: ending the run, results so far are kept (again: stop at once)\n")
            }
        }
    }
}
