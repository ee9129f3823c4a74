// Runs a loop on its own thread while the caller disturbs the cluster.
import Base
import Synchronization

/// Exactly one ``finish()`` must follow the start.
package struct LoopThread<Value: Sendable>: ~Copyable {
    private let control: LoopControl
    private let outcome: Outcome
    private let thread: WorkerThread

    private final class Outcome: Sendable {
        let value: Mutex<Result<Value, LoadGenError>?> = Mutex(nil)
    }

    /// - Parameter body: runs a loop whose plan has `control`.
    package init(_ control: LoopControl, _ body: @escaping @Sendable () throws -> Value) {
        self.control = control
        let outcome = Outcome()
        self.outcome = outcome
        thread = WorkerThread(name: "load") {
            let result = Result(catching: body).mapError { $0 as? LoadGenError ?? .failed("\($0)") }
            outcome.value.withLock { $0 = result }
        }
    }

    /// Waits at most this long for the loop to end by itself.
    package func hasEnded(within seconds: Double) -> Bool { thread.join(seconds: seconds) }

    /// Ends the loop's window and waits for the operations that are due.
    package consuming func finish() throws(LoadGenError) -> Value {
        control.stop()
        let outcome = outcome
        thread.join()
        guard let result = outcome.value.withLock({ $0 }) else {
            preconditionFailure("the loop's thread has ended")
        }
        return try result.get()
    }
}
