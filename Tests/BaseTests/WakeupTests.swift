// Tests `Wakeup`: no wake-up is lost, several wake-ups end only one sleep, and a sleep can time out.
import Foundation
import SuiteTraits
import Synchronization
import Testing

@testable import Base

@Suite(.exclusive) struct WakeupTests {
    private final class Ball: Sendable {
        let (there, back) = (Wakeup(), Wakeup())
        let turn = Atomic<Int>(0)
        let expiredSleeps = Atomic<Int>(0)

        /// Sleeps until the turn is `number`. Returns false once 30 sleeps have run out: a machine that stalls for a
        /// second explains a few of them, and lost wake-ups explain more.
        func isWoken(for number: Int, by wakeup: Wakeup) -> Bool {
            while turn.load(ordering: .acquiring) != number, expiredSleeps.load(ordering: .relaxed) < 30 {
                let begun = MonotonicClock.now()
                wakeup.sleep(nanoseconds: Wakeup.nanosecondsMax)
                if MonotonicClock.now() - begun >= Wakeup.nanosecondsMax { expiredSleeps.add(1, ordering: .relaxed) }
            }
            return turn.load(ordering: .acquiring) == number
        }
    }

    /// Two threads pass a counter back and forth.
    @Test func noWakeUpIsLost() throws {
        let ball = Ball()
        let rounds = 20_000
        let other = WorkerThread(name: "ball") {
            for round in 0..<rounds {
                guard ball.isWoken(for: 2 * round + 1, by: ball.there) else { return }
                ball.turn.store(2 * round + 2, ordering: .releasing)
                ball.back.wake()
            }
        }
        for round in 0..<rounds {
            ball.turn.store(2 * round + 1, ordering: .releasing)
            ball.there.wake()
            try #require(ball.isWoken(for: 2 * round + 2, by: ball.back), "round \(round)")
        }
        #expect(other.join(seconds: 60))
    }

    @Test func wakeUpsOfOneSleepAreOne() {
        let wakeup = Wakeup()
        for _ in 0..<5 { wakeup.wake() }
        wakeup.sleep(nanoseconds: 60_000_000_000)
        let begun = MonotonicClock.now()
        wakeup.sleep(nanoseconds: 20_000_000)
        #expect(MonotonicClock.now() - begun >= 20_000_000, "an old wake-up ended a later sleep")
    }

    @Test func aThreadThatDoesNotEndIsNotWaitedForForEver() {
        let mayEnd = Occurrence()
        let thread = WorkerThread(name: "slow") { _ = mayEnd.wait(seconds: 60) }
        #expect(!thread.join(seconds: 0.02))
        mayEnd.happen()
        #expect(thread.join(seconds: 10))
        #expect(thread.join(seconds: 10), "the end of a thread may be waited for twice")
    }
}
