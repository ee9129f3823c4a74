// Tests `Wakeup`: no wake-up is lost, several wake-ups end only one sleep, and a sleep can time out.
import Foundation
import Synchronization
import Testing

@testable import Base

@Suite struct WakeupTests {
    private final class Ball: Sendable {
        let (there, back) = (Wakeup(), Wakeup())
        let turn = Atomic<Int>(0)
    }

    /// Two threads pass a counter back and forth. Each lost wake-up would cost a full sleep.
    @Test func noWakeUpIsLost() {
        let ball = Ball()
        let rounds = 20_000
        let begun = MonotonicClock.now()
        let other = WorkerThread(name: "ball") {
            for round in 0..<rounds {
                while ball.turn.load(ordering: .acquiring) != 2 * round + 1 {
                    ball.there.sleep(nanoseconds: 1_000_000_000)
                }
                ball.turn.store(2 * round + 2, ordering: .releasing)
                ball.back.wake()
            }
        }
        for round in 0..<rounds {
            ball.turn.store(2 * round + 1, ordering: .releasing)
            ball.there.wake()
            while ball.turn.load(ordering: .acquiring) != 2 * round + 2 { ball.back.sleep(nanoseconds: 1_000_000_000) }
        }
        #expect(other.join(seconds: 10))
        let nanoseconds = (MonotonicClock.now() - begun) / UInt64(rounds)
        print("a hand-over there and back: \(nanoseconds) ns")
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
