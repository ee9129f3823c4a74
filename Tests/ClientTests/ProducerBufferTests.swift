// A wait for space in the producer's buffer ends at its timeout.
import SuiteTraits
import Testing

@testable import StrataClient

@Suite(.shared) struct ProducerBufferTests {
    /// The timeout may fire before the waiter is in the queue. The wait must still end.
    @Test func aWaitForRoomThatIsOverAtOnceEnds() {
        let buffer = ProducerBuffer(limit: 1, clock: ClientClock(LostTimerClock()))
        #expect(buffer.enterAtOnce(bytes: 1))
        #expect(SteppedTask { await buffer.enter(bytes: 1, waitingAtMost: .zero) }.step() == false)
    }
}
