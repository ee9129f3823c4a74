// The first thing that happens when a node is told to stop: it tries to hand every group that it leads to a follower,
// while all its listeners still serve. It comes last in the stack, because services stop in reverse order.
import Cluster
package import Logging
import ServiceLifecycle

package struct HandoverService: Service {
    /// How long the handover waits without progress, in nanoseconds.
    static let timeout: UInt64 = 200_000_000
    /// The time limit of the whole handover. The rest of `ServeCommand.shutdownMax` is for clients and files.
    static let waitMax = Duration.milliseconds(2500)

    package let gate: ServiceGate
    let runtime: NodeRuntime
    let logger: Logger

    package init(gate: ServiceGate, runtime: NodeRuntime, logger: Logger) {
        self.gate = gate
        self.runtime = runtime
        self.logger = logger
    }

    package func run() async throws {
        try? await gracefulShutdown()
        gate.noteStop()
        guard !Task.isCancelled, gate.current != nil else { return }
        let isComplete = await runtime.handOver()
        if isComplete {
            logger.info("the node has handed over all its leaderships")
        } else {
            logger.warning("the node stops before it has handed over all its leaderships; the others hold elections")
        }
    }
}

extension NodeRuntime {
    /// Asks the host to transfer all its leaderships. Returns whether it did so within `HandoverService.waitMax`.
    func handOver() async -> Bool {
        let (outcomes, outcome) = AsyncStream.makeStream(of: Bool.self, bufferingPolicy: .bufferingOldest(1))
        inbox.post(
            .run { host in
                host.handOver(patience: HandoverService.timeout) { isComplete in
                    outcome.yield(isComplete)
                    outcome.finish()
                }
            }, lane: .control)
        // A host that has ended already never answers.
        Task.detached {
            try? await Task.sleep(for: HandoverService.waitMax)
            outcome.finish()
        }
        for await isComplete in outcomes { return isComplete }
        return false
    }
}
