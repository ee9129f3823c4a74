// The tasks of an asynchronous client on the load loop: what counts, and how the load ends.
import Base
import LabKit
import SuiteTraits
import Testing

@testable import LoadCore

/// The loop blocks its thread, which must not be one of those that run the tasks.
private func run(
    clients: Int, seconds: Double = 3600, _ tasks: @escaping @Sendable (TaskWire.Gate) async throws -> Void
) async throws -> (result: LoopResult, parts: LoopTally) {
    try await withCheckedThrowingContinuation { continuation in
        _ = WorkerThread(name: "load") {
            var plan = LoopPlan(clients: clients, windowSeconds: seconds)
            plan.giveUpSeconds = 600
            continuation.resume(with: Result { try TaskWire.run(plan, live: LiveCounters(), tasks: tasks) })
        }
    }
}

@Suite(.shared) struct TaskWireTests {
    @Test func operationsCountByTheirWeightsUntilATaskFails() async throws {
        let (result, parts) = try await run(clients: 1) { gate in
            for weight in [5, 0, 7] where await gate.next(0) {
                if weight > 0 { gate.finishPart(0, since: MonotonicClock.now()) }
                gate.finish(0, weight: weight)
            }
            if await gate.next(0) { throw LoadGenError.failed("gone") }
        }
        #expect(result.all.counts.ok == 12 && result.all.latencies.count == 3 && parts.counts.ok == 2)
        #expect(result.all.counts.unknown == 1 && result.firstError == "gone")
    }

    @Test func anOperationThatNoTaskHasBegunEndsWithTheWindow() async throws {
        let (result, _) = try await run(clients: 2, seconds: 0.05) { gate in
            while await gate.next(0) { gate.finish(0) }
        }
        #expect(result.firstError == nil && result.all.counts.unknown == 0)
    }
}
