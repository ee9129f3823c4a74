// Handles SIGINT, SIGTERM and SIGHUP. The first signal ends the run cleanly (partial results are kept, children are
// stopped); the second exits at once. One thread waits for them, so no code runs in a signal handler.
import Base
import Glibc

package enum SignalThread {
    private static let isRunning: Void = begin()

    /// For this long after the first signal, further signals from a program count as the same request.
    private static let echoSecondsMax: Double = 1

    /// Whether a later signal only repeats the first: `timeout` signals the process and then its group. A key press
    /// never does, because the kernel sends its signal.
    /// - Parameter code: the signal's `si_code`.
    static func isEcho(code: Int32, secondsAfterFirst: Double) -> Bool {
        code == Int32(SI_USER) && secondsAfterFirst < echoSecondsMax
    }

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
            var info = siginfo_t()
            while sigwaitinfo(&set, &info) < 0 {}
            let first = MonotonicClock.now()
            Interruption.request()
            StandardError.write("\ninterrupted: ending the run, results so far are kept (again: stop at once)\n")
            while true {
                guard sigwaitinfo(&set, &info) >= 0 else { continue }
                let seconds = MonotonicClock.seconds(from: first, to: MonotonicClock.now())
                if isEcho(code: info.si_code, secondsAfterFirst: seconds) { continue }
                ChildProcess.killAll()
                _exit(ExitStatus.interrupted.rawValue)
            }
        }
    }
}
