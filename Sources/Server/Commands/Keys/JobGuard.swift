// The two processes between `Server lock` and its command. A process that is killed or suspended can't end its
// children, so the guard does that for `Server lock`, and the guard's parent, the standby, does it for the guard. The
// job must never go on once `Server lock` has said stop, has closed the pipe to the guard, or has fallen silent.
//
// Each byte in the pipe is a heartbeat, a stop, or a signal to pass on. Both processes start with all signals blocked.
import Glibc
import ProcessLimits
package import ServerConfig
import UserInput

/// Runs a command, and ends it with all its descendants when the lock may be lost.
package struct JobGuard {
    /// The first argument of the process.
    enum Role: String {
        case standby = "--stand-by"
        case active = "--guard-job"
    }

    static let heartbeat: UInt8 = 0
    static let stop: UInt8 = .max

    private let role: Role
    private let pipe: Int32
    private let grace: Duration
    private let command: [String]
    /// The group of `Server lock`, if that is in the foreground of a terminal. Only this group may read the terminal,
    /// so the command stays in it. Otherwise the command gets a group of its own.
    private let terminalGroup: pid_t? =
        [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO].contains { tcgetpgrp($0) == getpgrp() } ? getpgrp() : nil

    /// Starts this program as a guard or a standby.
    /// - Parameter grace: a tenth of the lock's time to live. Heartbeats must come this often.
    static func start(
        _ role: Role, pipe: Int32, grace: Duration, command: [String], variables: [String: String] = [:],
        closing closed: Set<Int32> = []
    ) throws(CommandError) -> pid_t {
        let arguments = [ProgramName.server, role.rawValue, "\(pipe)", "\(Int(grace / .milliseconds(1)))"] + command
        let spawn = Spawn(arguments: arguments, variables: variables, closed: closed, blocksSignals: true)
        var pid: pid_t = 0
        let failure = spawn.start("/proc/self/exe", &pid)
        guard failure == 0 else { throw startFailure(failure) }
        return pid
    }

    static func startFailure(_ code: Int32) -> CommandError {
        .failed("the command can't be started: \(String(cString: strerror(code)).lowercased())")
    }

    /// Blocks until a guard or a standby has ended, and calls `ifKilled` if a signal has ended it.
    /// - Returns: its exit status, as a shell reports it.
    static func wait(for pid: pid_t, ifKilled: () -> Void) -> Int32 {
        var status: Int32 = 0
        while waitpid(pid, &status, 0) < 0, errno == EINTR {}
        if status & 0x7F != 0 { ifKilled() }
        return shellStatus(of: status)
    }

    /// Nil unless this program was started as a guard or a standby.
    package init?(arguments: [String]) {
        guard arguments.count > 4, let role = Role(rawValue: arguments[1]), let pipe = Int32(arguments[2]),
            let milliseconds = Int(arguments[3])
        else { return nil }
        (self.role, self.pipe) = (role, pipe)
        grace = .milliseconds(milliseconds)
        command = Array(arguments.dropFirst(4))
    }

    /// Blocks until the job has ended.
    /// - Returns: the command's exit status as a shell reports it; 1 if the guard has ended the job.
    package func run() throws(CommandError) -> Int32 {
        let family = try ProcessFamily()
        guard role == .active else {
            let pid = try Self.start(.active, pipe: pipe, grace: grace, command: command)
            setpgid(0, 0)
            return Self.wait(for: pid) { family.end(killingAfter: grace) }
        }
        _ = fcntl(pipe, F_SETFD, FD_CLOEXEC)
        guard let early = receive(waitingMilliseconds: 0) else { return 1 }
        if let signal = early.first(where: { $0 != Self.heartbeat }) { return 128 + Int32(signal) }
        var pid: pid_t = 0
        let failure = Spawn(arguments: command, makesGroup: terminalGroup == nil).start(command[0], &pid)
        guard failure == 0 else {
            let reason = String(cString: strerror(failure)).lowercased()
            StandardError.write(line: "\(ProgramName.server): '\(command[0])' can't be run: \(reason)")
            return failure == ENOENT ? 127 : 126
        }
        // The guard must outlive a SIGKILL or SIGSTOP for the whole group of `Server lock`.
        setpgid(0, 0)
        return watch(pid, in: family)
    }

    private func watch(_ pid: pid_t, in family: ProcessFamily) -> Int32 {
        var lastContact = ContinuousClock.now
        var isInterrupted = false
        // The processes that a signal has told to stop. SIGHUP does not count: one that outlives it is meant to.
        var toldToStop: Set<pid_t> = []
        while let bytes = receive(waitingMilliseconds: ProcessFamily.pauseMilliseconds) {
            if !bytes.isEmpty { lastContact = .now }
            for signal in bytes.filter({ $0 != Self.heartbeat }).map({ Int32($0) }) {
                if signal != SIGUSR1, signal != SIGUSR2 { isInterrupted = true }
                if [SIGINT, SIGQUIT, SIGTERM].contains(signal) {
                    toldToStop.formUnion(family.ids(within: terminalGroup ?? pid))
                }
                if let terminalGroup {
                    // The terminal sends these two to the whole group.
                    if signal != SIGINT, signal != SIGQUIT { family.send(signal, within: terminalGroup) }
                } else {
                    kill(-pid, signal)
                }
            }
            if let status = Self.reap(until: pid) {
                // Only a command that ends by itself may leave processes behind, such as a service that it has started.
                // A shell reports a signal as 128 plus its number, which is at most 64.
                if isInterrupted && status != 0 || (129...192).contains(status) {
                    family.end(killingAfter: grace)
                } else if !toldToStop.isEmpty {
                    family.end(only: toldToStop, killingAfter: grace)
                }
                return status
            }
            // A renewed lease has two thirds of its time left. Half of it and the grace fit into that.
            if .now > lastContact + grace * 5 {
                family.end(killingAfter: grace)
                StandardError.write(
                    line: "\(ProgramName.server): the lock was not renewed during a suspension; the command was ended")
                return 1
            }
        }
        family.end(killingAfter: grace)
        return 1
    }

    /// The bytes that have arrived; nil once the pipe is closed, or has brought a stop.
    private func receive(waitingMilliseconds: Int32) -> [UInt8]? {
        var wanted = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
        guard poll(&wanted, 1, waitingMilliseconds) > 0 else { return [] }
        var bytes = [UInt8](repeating: 0, count: 256)
        let count = read(pipe, &bytes, 256)
        guard count > 0, wanted.revents & Int16(POLLHUP) == 0, !bytes.contains(Self.stop) else { return nil }
        return Array(bytes[..<count])
    }

    /// Reaps the children that have ended. Returns the exit status of `pid` if it is among them.
    private static func reap(until pid: pid_t) -> Int32? {
        var status: Int32 = 0
        while case let ended = waitpid(-1, &status, WNOHANG), ended > 0 {
            if ended == pid { return shellStatus(of: status) }
        }
        return nil
    }

    private static func shellStatus(of status: Int32) -> Int32 {
        status & 0x7F == 0 ? (status >> 8) & 0xFF : 128 + (status & 0x7F)
    }
}
