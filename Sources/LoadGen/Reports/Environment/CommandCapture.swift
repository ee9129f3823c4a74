// Runs a short command and keeps what it prints: git, swift. Never for anything that runs long or asks questions.
import Base
internal import Glibc
internal import ProcessLimits

/// Runs helper programs of the system.
public enum CommandCapture {
    /// The result of a command.
    public struct Output: Hashable, Sendable {
        /// Exit status, or 128 + signal.
        public var status: Int32
        /// Standard output, without trailing white space.
        public var text: String
    }

    static let outputBytesMax = 1 << 20

    /// Runs `arguments[0]`, found through PATH, with no input and errors discarded.
    /// - Returns: nil when the program could not be started, printed more than 1 MiB, or was still running or had its
    ///   output open after `deadlineSeconds` (it is killed then).
    public static func run(_ arguments: [String], deadlineSeconds: Double = 10) -> Output? {
        guard let (pid, descriptor) = spawn(arguments) else { return nil }
        defer { close(descriptor) }
        let deadline = MonotonicClock.now() + UInt64(deadlineSeconds * 1e9)
        guard var bytes = drain(descriptor, until: deadline) else {
            killAndReap(pid)
            return nil
        }
        guard let status = waitStatus(of: pid, until: deadline) else { return nil }
        while let last = bytes.last, last == 10 || last == 13 || last == 32 {
            bytes.removeLast()
        }
        let signal = status & 0x7F
        return Output(
            status: signal == 0 ? (status >> 8) & 0xFF : 128 + signal, text: String(decoding: bytes, as: UTF8.self))
    }

    /// Waits for the process to end. At the deadline, kills it and returns nil.
    private static func waitStatus(of pid: pid_t, until deadline: UInt64) -> Int32? {
        var status: Int32 = 0
        repeat {
            let ended = waitpid(pid, &status, WNOHANG)
            if ended != 0 { return ended == pid ? status : nil }
            MonotonicClock.sleep(seconds: 0.001)
        } while MonotonicClock.now() < deadline
        killAndReap(pid)
        return nil
    }

    private static func killAndReap(_ pid: pid_t) {
        guard kill(pid, SIGKILL) == 0 else { return }
        while waitpid(pid, nil, 0) < 0, errno == EINTR {}
    }

    private static func spawn(_ arguments: [String]) -> (pid: pid_t, output: Int32)? {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { return nil }
        for end in ends {
            _ = fcntl(end, F_SETFD, FD_CLOEXEC)
        }
        // In a group of its own, the command is not ended by a Ctrl-C that is meant for LoadGen.
        let spawn = Spawn(
            arguments: arguments, redirections: [0: .null, 1: .descriptor(ends[1]), 2: .null], makesGroup: true)
        var pid: pid_t = 0
        let code = spawn.start(arguments[0], &pid)
        close(ends[1])
        if code != 0 {
            close(ends[0])
            return nil
        }
        return (pid, ends[0])
    }

    private static func drain(_ descriptor: Int32, until deadline: UInt64) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 * 1024)
        while true {
            let now = MonotonicClock.now()
            guard now < deadline else { return nil }
            var waiting = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            let ready = poll(&waiting, 1, Int32((deadline - now) / 1_000_000) + 1)
            if ready < 0, errno != EINTR { return nil }
            guard ready > 0 else { continue }
            let count = read(descriptor, &chunk, chunk.count)
            if count == 0 { return bytes }
            if count < 0 {
                if errno == EINTR { continue }
                return nil
            }
            bytes.append(contentsOf: chunk[..<count])
            if bytes.count > outputBytesMax { return nil }
        }
    }
}
