// A small node decompresses one batch of each size at a time.
import Cluster
import SuiteTraits
import Synchronization
import Testing

@testable import Broker

@Suite(.shared) struct DecompressionSlotsTests {
    private final class Bodies: Sendable {
        let running = Atomic(0)
        let ended = Atomic(0)
    }

    @Test(arguments: [100, 100_000]) func batchesTakeTurns(bytes: Int) async {
        let (slots, bodies) = (DecompressionSlots(memory: MemoryBudget(totalBytes: 128 << 20)), Bodies())
        await withDiscardingTaskGroup { tasks in
            for _ in 0..<200 {
                tasks.addTask {
                    await slots.run(batchBytes: bytes) {
                        #expect(bodies.running.add(1, ordering: .relaxed).newValue == 1)
                        bodies.running.subtract(1, ordering: .relaxed)
                        bodies.ended.add(1, ordering: .relaxed)
                    }
                }
            }
        }
        #expect(bodies.ended.load(ordering: .relaxed) == 200)
    }
}
