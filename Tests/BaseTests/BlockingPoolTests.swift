// Tests the pool of threads that may block: the queue of requests is bounded, and finished closures are released.
import Foundation
import SuiteTraits
import Synchronization
import Testing

@testable import Base

@Suite(.exclusive) struct BlockingPoolTests {
    private final class Held: Sendable {}

    private final class Watch: @unchecked Sendable {
        // Unchecked: set before the pool sees it, then only read.
        weak var held: Held?
    }

    private final class Witness: Sendable {
        let sawIt = Atomic(true)
    }

    /// Regression: finished snapshot chunks filled the memory, because the queue never became empty.
    @Test func whatADoneClosureHeldIsLetGoThoughMoreWaits() {
        let pool = BlockingPool(name: "test", threads: 1)
        defer { pool.stop() }
        let (watch, witness) = (Watch(), Witness())
        let (isStarted, mayGo, isDone) = (
            DispatchSemaphore(value: 0), DispatchSemaphore(value: 0), DispatchSemaphore(value: 0)
        )
        pool.run {
            isStarted.signal()
            mayGo.wait()
        }
        #expect(isStarted.wait(timeout: .now() + 60) == .success)
        do {
            let held = Held()
            watch.held = held
            pool.run { withExtendedLifetime(held) {} }
        }
        pool.run { witness.sawIt.store(watch.held != nil, ordering: .relaxed) }
        pool.run { isDone.signal() }
        mayGo.signal()
        #expect(isDone.wait(timeout: .now() + 60) == .success)
        let sawIt = witness.sawIt.load(ordering: .relaxed)
        #expect(!sawIt)
    }

    @Test func aFullPoolRefusesRequestsAndKeepsWhatItTook() throws {
        let pool = BlockingPool(name: "test-pool", threads: 1)
        let gate = DispatchSemaphore(value: 0)
        let counter = Counter()
        pool.run { gate.wait() }
        var taken = 0
        while pool.offer({ counter.value.add(1, ordering: .relaxed) }) {
            taken += 1
            if taken > 2 * BlockingPool.queueMax { break }
        }
        #expect(taken >= BlockingPool.queueMax - 1 && taken <= BlockingPool.queueMax)
        gate.signal()
        pool.stop()
        #expect(counter.value.load(ordering: .relaxed) == taken)
        #expect(!pool.offer {})
    }

    private final class Counter: Sendable {
        let value = Atomic<Int>(0)
    }
}
