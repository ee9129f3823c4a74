// A process that LoadGen started. If /usr/bin/setpriv exists, the kernel kills the child when LoadGen dies. This type
// signals no other processes than these and their groups.
import Base
package import Glibc
import LabKit
import ProcessLimits
import Synchronization

/// A child and its exit. Start it from the main thread: the parent-death signal is bound to the thread that starts it.
package final class ChildProcess: Sendable {
    package enum Status: Hashable {
        case running
        case exited(Int32)
        case signalled(Int32)
    }

    package let pid: pid_t
    private let reaped = Mutex<Status>(.running)

    /// Every `ChildProcess` that is not reaped yet, for the signal thread.
    private static let alive = Mutex<[pid_t]>([])
    /// Part of util-linux: sets the parent-death signal and execs.
    private static let setpriv = "/usr/bin/setpriv"
    private static let padding = Mutex("")

    /// Children that start from now on have this text in their environment. No child reads it: only its size matters.
    package static func pad(with text: String) { padding.withLock { $0 = text } }

    /// Starts `executable` with its output appended to `logPath`, in a process group of its own (so that Ctrl-C in the
    /// terminal reaches LoadGen only).
    /// - Parameter output: a descriptor that gets the standard output, in place of the log.
    package init(executable: String, arguments: [String], logPath: String, output: Int32? = nil) throws(LoadGenError) {
        var line = [executable] + arguments
        if access(ChildProcess.setpriv, X_OK) == 0 {
            line = [ChildProcess.setpriv, "--pdeathsig", "KILL"] + line
        }
        let padding = ChildProcess.padding.withLock { $0 }
        let spawn = Spawn(
            arguments: line, variables: padding.isEmpty ? [:] : ["LOADGEN_PADDING": padding],
            redirections: [0: .null, 2: .appending(path: logPath), 1: .descriptor(output ?? 2)], makesGroup: true,
            resetsSignals: true)
        var pid: pid_t = 0
        let code = spawn.start(line[0], &pid)
        guard code == 0 else { throw .cluster("can't start \(line[0]): \(String(cString: strerror(code)))") }
        self.pid = pid
        ChildProcess.alive.withLock { $0.append(pid) }
    }

    /// Starts a program from the PATH. The child exits with 127 if there is no such program. The caller reads and
    /// closes `output`.
    package static func reading(_ line: [String]) throws(LoadGenError) -> (process: ChildProcess, output: Int32) {
        var ends: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
            throw .failed("can't start \(line[0]): \(String(cString: strerror(errno)))")
        }
        defer { close(ends[1]) }
        do {
            let child = try ChildProcess(
                executable: "/usr/bin/env", arguments: line, logPath: "/dev/null", output: ends[1])
            return (child, ends[0])
        } catch {
            close(ends[0])
            throw error
        }
    }

    /// Whether the process has exited. Unlike `status`, this does not reap it, so /proc can still be read.
    package var hasEnded: Bool {
        reaped.withLock { reaped in
            guard case .running = reaped else { return true }
            var end = siginfo_t()
            return waitid(P_PID, id_t(pid), &end, WEXITED | WNOHANG | WNOWAIT) == 0 && end.si_signo == SIGCHLD
        }
    }

    /// The current status. Reaps the process if it has exited; never blocks.
    package var status: Status {
        reaped.withLock { reaped in
            if case .running = reaped {
                var code: Int32 = 0
                if waitpid(pid, &code, WNOHANG) == pid { ChildProcess.finish(pid, code, &reaped) }
            }
            return reaped
        }
    }

    private static func finish(_ pid: pid_t, _ code: Int32, _ reaped: inout Status) {
        let signal = code & 0x7F
        reaped = signal == 0 ? .exited((code >> 8) & 0xFF) : .signalled(signal)
        alive.withLock { $0.removeAll { $0 == pid } }
    }

    /// Sends a signal, unless the process is gone already.
    /// - Parameter toGroup: also to the processes that it has started.
    package func send(_ signal: Int32, toGroup: Bool = false) {
        reaped.withLock { reaped in
            // Not reaped means that the pid is still ours, even if the process has ended.
            if case .running = reaped { _ = kill(toGroup ? -pid : pid, signal) }
        }
    }

    /// Waits until the process exits.
    /// - Returns: false when it still runs after `seconds`.
    package func waitForExit(seconds: Double) -> Bool {
        let deadline = MonotonicClock.now() + UInt64(seconds * 1e9)
        while status == .running {
            if MonotonicClock.now() >= deadline { return false }
            MonotonicClock.sleep(seconds: 0.005)
        }
        return true
    }

    /// Sends SIGKILL and waits up to 10 s for the exit.
    package func killNow() {
        send(SIGKILL)
        _ = waitForExit(seconds: 10)
    }

    /// SIGTERM, then SIGKILL if that is not enough.
    /// - Returns: false when it had to be killed.
    package func stop(graceSeconds: Double) -> Bool {
        send(SIGTERM)
        if waitForExit(seconds: graceSeconds) { return true }
        killNow()
        return false
    }

    /// Sends SIGKILL to every `ChildProcess`, for an emergency exit.
    static func killAll() {
        alive.withLock { alive in
            for pid in alive { _ = kill(pid, SIGKILL) }
        }
    }
}
