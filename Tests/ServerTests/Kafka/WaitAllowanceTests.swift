// A connection's waits for the controller can't add up to a backlog.
import SuiteTraits
import Testing

@testable import KafkaFrontEnd

@Suite(.shared) struct WaitAllowanceTests {
    private static let millisecond: UInt64 = 1_000_000

    /// The milliseconds that a client waits in 100 s, and how many of its requests skip the wait.
    private func run(wait: UInt64, pause: UInt64) -> (waited: UInt64, skipped: Int) {
        var (allowance, now, waited, skipped) = (WaitAllowance(), UInt64(0), UInt64(0), 0)
        while now < 100_000 {
            if allowance.allowsWait(at: now * Self.millisecond) {
                allowance.noteWait(from: now * Self.millisecond, to: (now + wait) * Self.millisecond)
                (now, waited) = (now + wait, waited + wait)
            } else {
                skipped += 1
            }
            now += pause
        }
        return (waited, skipped)
    }

    @Test func aClientThatAsksWithoutPauseWaitsATwentiethOfItsTime() {
        #expect((5000...5500).contains(run(wait: 200, pause: 1).waited))
    }

    @Test func aQuickControllerAndARareRequestAreAlwaysConfirmed() {
        #expect(run(wait: 2, pause: 100).skipped == 0)
        #expect(run(wait: 250, pause: 5000).skipped == 0)
    }
}
