// A wait for space in the producer's buffer ends at its timeout.
import Testing

@testable import StrataClient

@Suite struct ProducerBufferTests {
    /// The timeout may fire before the waiter is in the queue. The wait must still end.
    @Test func aWaitForRoomThatIsOverAtOnceEnds() async {
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<8 {
                group.addTask {
                    let buffer = ProducerBuffer(limit: 1)
                    #expect(buffer.enterAtOnce(bytes: 1))
                    for _ in 0..<2_000 { #expect(await !buffer.enter(bytes: 1, waitingAtMost: .zero)) }
                }
            }
        }
    }
}
