// Ends the process on the first fatal error from any thread. The error is logged at once. Services get a short time to
// answer their clients; then the process exits with status 1, even if they aren't done. A slow service must not keep a
// node alive that can't trust its disk.
import Base
import Glibc
package import Logging
package import ServerConfig
import Synchronization
import UserInput

package final class FatalSignal: Sendable {
    /// How long services may take to shut down gracefully. Then the process exits, and its connections end.
    static let timeoutMilliseconds: UInt32 = 600

    private let stream: AsyncStream<ServerError>
    private let continuation: AsyncStream<ServerError>.Continuation
    private let watchdog = Mutex<WorkerThread?>(nil)
    private let logger: Logger
    private let timeout: UInt32
    private let end: @Sendable (ServerError) -> Void

    /// A separate thread calls `end` to exit the process, `timeout` milliseconds after the first error.
    package init(
        logger: Logger, timeout: UInt32 = FatalSignal.timeoutMilliseconds,
        end: @escaping @Sendable (ServerError) -> Void = FatalSignal.endProcess
    ) {
        (stream, continuation) = AsyncStream.makeStream(of: ServerError.self, bufferingPolicy: .bufferingOldest(1))
        self.logger = logger
        self.timeout = timeout
        self.end = end
    }

    /// Reports a fatal error and returns at once. Only the first one counts.
    package func fail(_ error: ServerError) {
        let isFirst = watchdog.withLock { watchdog in
            guard watchdog == nil else { return false }
            watchdog = WorkerThread(name: "strata-end") { [timeout, end] in
                // Relative, so no step of the wall clock changes it.
                usleep(timeout * 1000)
                end(error)
            }
            return true
        }
        guard isFirst else { return }
        logger.critical("the node ends", metadata: ["why": "\(error)"])
        continuation.yield(error)
    }

    /// The reason, once there is one; nil when the task is cancelled.
    func wait() async -> ServerError? {
        for await error in stream { return error }
        return nil
    }

    /// Prints the error as `main()` does, and exits immediately.
    private static let endProcess: @Sendable (ServerError) -> Void = { error in
        StandardError.write(line: "\(ProgramName.server): \(error.description)")
        _exit(1)
    }
}
