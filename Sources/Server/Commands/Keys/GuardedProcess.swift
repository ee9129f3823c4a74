// The command of `Server lock`, as the holder of the lock sees it. It runs below a ``JobGuard`` and its standby. If
// one of the three processes is killed, the job ends. This process must never signal another: it may have children
// that are not the job's.
import Foundation
import ServerConfig
import Synchronization
import UnixSignals
import UserInput

/// A job that ends when its task is cancelled.
final class GuardedProcess: Sendable {
    private enum State: Equatable {
        case waiting
        /// A signal came before the start.
        case refused
        /// With this end of the pipe to the guard.
        case running(pipe: Int32)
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
    private let state: Mutex<State> = Mutex(.waiting)

    init(_ arguments: [String]) { self.arguments = arguments }

    var wasStarted: Bool { state.withLock { $0 != .waiting && $0 != .refused } }

    /// Sends the command a signal that this program has received.
    /// - Returns: false if the command has not started. It then never will.
    func passOn(_ signal: Int32) -> Bool {
        state.withLock { if $0 == .waiting { $0 = .refused } }
        send(UInt8(signal))
        return wasStarted
    }

    /// Runs the command. Cancellation sends SIGTERM to it and all its descendants, and SIGKILL after `grace`.
    /// - Returns: its exit status, as a shell reports it.
    func run(adding variables: [String: String], killingAfter grace: Duration) async throws -> Int32 {
        try Task.checkCancellation()
        try ProcessFamily.prepareForChildren()
        let (pid, pipe) = try state.withLock { state in
            guard state == .waiting else { throw CancellationError() }
            let (pid, pipe) = try startGuard(adding: variables, grace: grace)
            state = .running(pipe: pipe)
            return (pid, pipe)
        }
        let heartbeats = Task {
            while (try? await Task.sleep(for: grace)) != nil { send(JobGuard.heartbeat) }
        }
        let status = await withTaskCancellationHandler {
            await end(of: pid, pipe: pipe, grace: grace)
        } onCancel: {
            send(JobGuard.stop)
        }
        heartbeats.cancel()
        closePipe()
        return status
    }

    private func startGuard(
        adding variables: [String: String], grace: Duration
    ) throws(CommandError) -> (pid: pid_t, pipe: Int32) {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw JobGuard.startFailure(errno) }
        defer { close(ends[0]) }
        _ = fcntl(ends[1], F_SETFD, FD_CLOEXEC)
        _ = fcntl(ends[1], F_SETFL, O_NONBLOCK)
        do throws(CommandError) {
            let pid = try JobGuard.start(
                .standby, pipe: ends[0], grace: grace, command: arguments, variables: variables,
                closing: Self.openDescriptors.subtracting(inherited).subtracting(ends))
            return (pid, ends[1])
        } catch {
            close(ends[1])
            throw error
        }
    }

    /// A write fails only if the guard has ended, or has read nothing for thousands of heartbeats.
    private func send(_ byte: UInt8) {
        state.withLock { if case .running(let pipe) = $0 { _ = write(pipe, [byte], 1) } }
    }

    private func closePipe() {
        state.withLock { state in
            if case .running(let pipe) = state { close(pipe) }
            state = .ended
        }
    }

    /// Waits on a thread of its own until the standby has ended. If it was killed, the guard must end the job.
    private func end(of pid: pid_t, pipe: Int32, grace: Duration) async -> Int32 {
        await withCheckedContinuation { (continuation: CheckedContinuation<Int32, Never>) in
            Thread.detachNewThread { [self] in
                continuation.resume(returning: JobGuard.wait(for: pid) { stopGuard(pipe: pipe, grace: grace) })
            }
        }
    }

    /// Blocks until the guard has ended the job and itself. Its pipe then has no reader, which `poll` always reports.
    private func stopGuard(pipe: Int32, grace: Duration) {
        send(JobGuard.stop)
        let deadline = ContinuousClock.now + grace + ProcessFamily.killingTime
        var wanted = pollfd(fd: pipe, events: 0, revents: 0)
        while poll(&wanted, 1, ProcessFamily.pauseMilliseconds) <= 0, .now < deadline {}
    }
}
