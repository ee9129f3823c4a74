// What DescribeProducers learns from a producer's history.
import SuiteTraits
import Testing

@testable import Broker

@Suite(.shared) struct ProducerProgressTests {
    @Test func theLastSequenceWrapsLikeTheSequenceNumbers() {
        let cases: [(first: UInt32, count: UInt32, last: UInt32)] = [
            (0, 1, 0), (5, 3, 7), (0x7fff_fffe, 2, 0x7fff_ffff), (0x7fff_fffe, 4, 1),
        ]
        for (first, count, last) in cases {
            let batch = ProducerHistory.Batch(firstSequence: first, count: count, baseOffset: 0)
            #expect(ProducerHistory(epoch: 0, batches: [batch]).lastSequence == last)
        }
    }
}
