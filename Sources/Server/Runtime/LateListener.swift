// Keeps a restarted member's port closed until the node can serve it. A refused connection sends a client to another
// node at once, whereas a starting process on a busy machine takes tens of milliseconds to say that it is starting.
import ServiceLifecycle
import Synchronization

/// A listener that starts when it is opened, or else after a while.
package final class LateListener: Service {
    /// Runs a listener, and calls `listening` once its port is bound.
    package typealias Listen = @Sendable (_ listening: @escaping @Sendable () -> Void) async throws -> Void

    /// After this time the port opens anyway, so that clients learn why the node does not serve.
    package static let standardDelay: Duration = .seconds(1)

    private let delay: Duration
    private let listen: Listen
    private let isWanted: Atomic<Bool> = Atomic(false)
    private let isListening: Atomic<Bool> = Atomic(false)

    package init(delay: Duration, _ listen: @escaping Listen) {
        self.delay = delay
        self.listen = listen
    }

    package func run() async throws {
        await wait { isWanted.load(ordering: .relaxed) || Task.isShuttingDownGracefully }
        try await listen { [self] in isListening.store(true, ordering: .relaxed) }
    }

    /// Returns once the port is bound, so that a node never says that it is ready while the port is closed.
    package func open() async {
        isWanted.store(true, ordering: .relaxed)
        await wait { isListening.load(ordering: .relaxed) }
    }

    private func wait(until isDone: () -> Bool) async {
        let deadline = ContinuousClock.now + delay
        while !isDone(), ContinuousClock.now < deadline, !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(2))
        }
    }
}
