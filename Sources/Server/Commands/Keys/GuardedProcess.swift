// The command of `Server lock`. It gets a process group of its own, so that signals reach its children too. In the
// foreground of a terminal it stays in this program's group, because only that group may read the terminal.
import Foundation
import ServerConfig
import Synchronization
import UnixSignals
import UserInput

/// A child process that ends when its task is cancelled.
final class GuardedProcess: Sendable {
    private enum State: Equatable {
        case waiting
        /// A signal came before the start.
        case refused
        /// The process is not reaped yet, so its id can't belong to another.
        case running(pid_t)
        case ended
    }

    /// The signals that would end this program. One that is ignored, as under `nohup`, stays ignored for both.
    static var signalsToPassOn: [UnixSignal] {
        [UnixSignal.sighup, .sigint, .sigquit, .sigterm, .sigusr1, .sigusr2].filter { signal in
            var action = sigaction()
            sigaction(signal.rawValue, nil, &action)
            // Unsafe: C function pointers can be compared only by their bits.
            return unsafeBitCast(action.__sigaction_handler.sa_handler, to: Int.self)
                != unsafeBitCast(SIG_IGN, to: Int.self)
        }
    }

    private static var openDescriptors: Set<Int32> {
        let names: [String] = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
        return Set(names.compactMap { Int32($0) }.filter { fcntl($0, F_GETFD) >= 0 })
    }

    private let arguments: [String]
    /// The descriptors that the command inherits: those that were open before the client connected.
    private let inherited: Set<Int32> = GuardedProcess.openDescriptors
    private let sharesTerminal: Bool = [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO].contains {
        tcgetpgrp($0) == getpgrp()
    }
    private let state: Mutex<State> = Mutex(.waiting)

    init(_ arguments: [String]) { self.arguments = arguments }

    var wasStarted: Bool { state.withLock { $0 != .waiting && $0 != .refused } }

    /// Sends the command a signal that this program has received.
    /// - Returns: false if the command has not started. It then never will.
    func passOn(_ signal: Int32) -> Bool {
        state.withLock { if $0 == .waiting { $0 = .refused } }
        // The terminal sends these two to the whole group.
        if !sharesTerminal || signal != SIGINT && signal != SIGQUIT { send(signal) }
        return wasStarted
    }

    /// Runs the command. Cancellation sends it SIGTERM, and SIGKILL after `grace`.
    /// - Returns: its exit status, as a shell reports it.
    func run(adding variables: [String: String], killingAfter grace: Duration) async throws -> Int32 {
        try Task.checkCancellation()
        var pid: pid_t = 0
        let failure = try state.withLock { state in
            guard state == .waiting else { throw CancellationError() }
            let failure = spawn(&pid, adding: variables)
            state = failure == 0 ? .running(pid) : .ended
            return failure
        }
        guard failure == 0 else {
            let reason = String(cString: strerror(failure)).lowercased()
            StandardError.write(line: "\(ProgramName.server): '\(arguments[0])' can't be run: \(reason)")
            return failure == ENOENT ? 127 : 126
        }
        await withTaskCancellationHandler {
            await Self.end(of: pid)
        } onCancel: {
            send(SIGTERM)
            Task {
                try await Task.sleep(for: grace)
                send(SIGKILL)
            }
        }
        // The command's children must not go on without the lock either.
        if Task.isCancelled { send(SIGKILL) }
        state.withLock { $0 = .ended }
        var status: Int32 = 0
        waitpid(pid, &status, 0)
        return status & 0x7F == 0 ? (status >> 8) & 0xFF : 128 + (status & 0x7F)
    }

    private func send(_ signal: Int32) {
        state.withLock { if case .running(let pid) = $0 { kill(sharesTerminal ? pid : -pid, signal) } }
    }

    /// Waits on a thread of its own until the process has ended, and does not reap it.
    private static func end(of pid: pid_t) async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            Thread.detachNewThread {
                var end = siginfo_t()
                while waitid(P_PID, id_t(pid), &end, WEXITED | WNOWAIT) < 0, errno == EINTR {}
                continuation.resume()
            }
        }
    }

    /// Returns 0, or the number of the error.
    private func spawn(_ pid: inout pid_t, adding variables: [String: String]) -> Int32 {
        // If this signal is ignored, the system discards the exit status.
        signal(SIGCHLD, SIG_DFL)
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        for own in Self.openDescriptors.subtracting(inherited) { posix_spawn_file_actions_addclose(&actions, own) }

        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigaddset(&signals, SIGPIPE)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        let grouping = sharesTerminal ? 0 : POSIX_SPAWN_SETPGROUP
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | grouping))

        // Unsafe: the C strings are freed after the call. The environment is copied as bytes, which need not be UTF-8.
        let line = arguments.map { strdup($0) } + [nil]
        var environment = variables.map { strdup("\($0.key)=\($0.value)") }
        var entry = environ
        while let text = entry.pointee {
            let name = String(String(cString: text).prefix { $0 != "=" })
            if variables[name] == nil { environment.append(strdup(text)) }
            entry += 1
        }
        environment.append(nil)
        defer { for text in line + environment { free(text) } }
        return posix_spawnp(&pid, arguments[0], &actions, &attributes, line, environment)
    }
}
