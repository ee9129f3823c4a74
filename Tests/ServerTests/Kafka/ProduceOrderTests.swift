// Pipelined batches reach the broker in order, and none passes a batch of its producer that has failed.
import Cluster
import Records
import SuiteTraits
import Testing

@testable import Broker
@testable import KafkaFrontEnd

@Suite(.shared) struct ProduceOrderTests {
    /// A batch is its sequence.
    private typealias Order = ProduceOrder<Int32>

    private static let stored: Result<ProduceReceipt, RequestError> = .success(.init(baseOffset: 0, recordCount: 1))
    private static let busy: Result<ProduceReceipt, RequestError> = .failure(.unavailable("busy"))
    private static let gap: Result<ProduceReceipt, RequestError> = .failure(.invalid(.outOfOrderSequence, "gap"))

    private final class Run {
        private var order = Order()
        private var tickets: [Int32: Order.Ticket] = [:]
        private(set) var sent: [Int32] = []
        private(set) var refused: [Int32] = []
        var laneCount: Int { order.laneCount }

        func add(_ sequences: Int32..., id: Int64 = 7, epoch: Int16 = 0, partition: UInt32 = 0) {
            for sequence in sequences {
                let producer = RecordBatch.Producer(id: id, epoch: epoch, baseSequence: sequence)
                switch order.add(sequence, to: "t", partition, by: producer) {
                case .send(let ticket): send(sequence, ticket)
                case .refuse: refused.append(sequence)
                case .hold: break
                }
            }
        }

        private func send(_ sequence: Int32, _ ticket: Order.Ticket) {
            sent.append(sequence)
            tickets[sequence] = ticket
        }

        @discardableResult
        func finish(
            _ sequence: Int32, _ result: Result<ProduceReceipt, RequestError>
        ) throws -> Result<ProduceReceipt, RequestError> {
            let ticket = tickets.removeValue(forKey: sequence)
            let outcome = order.finish(try #require(ticket), with: result)
            for (batch, ticket) in outcome.released { send(batch, ticket) }
            refused += outcome.refused
            return outcome.result
        }
    }

    @Test func onlyTheFirstBatchGoesAlone() throws {
        let run = Run()
        run.add(0, 1, 2)
        run.add(100, partition: 1)
        #expect(run.sent == [0, 100])
        try run.finish(0, Self.stored)
        run.add(3)
        #expect(run.sent == [0, 100, 1, 2, 3] && run.refused.isEmpty)
    }

    @Test func noBatchPassesAFirstOneThatFailed() throws {
        let run = Run()
        run.add(0, 1)
        try run.finish(0, Self.busy)
        run.add(2)
        #expect(run.sent == [0] && run.refused == [1, 2])
        run.add(0, 1, 2)
        try run.finish(0, Self.stored)
        #expect(run.sent == [0, 0, 1, 2])
    }

    @Test func aGapBehindAnotherBatchIsOnlyToBeSentAgain() throws {
        let run = Run()
        run.add(0, 1, 2)
        try run.finish(0, Self.stored)
        #expect(try run.finish(2, Self.gap) == .failure(Order.behindFailure))
        try run.finish(1, Self.busy)
        run.add(3)
        #expect(run.refused == [3])
    }

    @Test func aRealGapIsReported() throws {
        let run = Run()
        run.add(0)
        try run.finish(0, Self.stored)
        for sequence in [5, 7] as [Int32] {
            run.add(sequence)
            #expect(try run.finish(sequence, Self.gap) == Self.gap)
        }
    }

    @Test func aProducerThatWentOnElsewhereIsRefusedOnce() throws {
        let run = Run()
        run.add(0)
        try run.finish(0, .failure(.notLeader(leader: nil)))
        run.add(50, 50)
        #expect(run.refused == [50] && run.sent == [0, 50])
    }

    @Test func sequencesWrapAndANewEpochBeginsAgain() throws {
        let run = Run()
        run.add(.max)
        try run.finish(.max, Self.busy)
        run.add(0)
        run.add(1, epoch: 1)
        #expect(run.refused == [0] && run.sent == [.max, 1])
    }

    @Test func theFirstBatchOfAnEpochGoesAlone() throws {
        let run = Run()
        run.add(5)
        try run.finish(5, Self.stored)
        run.add(0, 1, epoch: 1)
        try run.finish(0, Self.busy)
        #expect(run.sent == [5, 0] && run.refused == [1])
    }

    @Test func withoutIdempotenceAFailureStopsNothing() throws {
        let run = Run()
        run.add(0, 1, id: -1)
        try run.finish(0, Self.busy)
        run.add(2, id: -1)
        #expect(run.sent == [0, 1, 2] && run.refused.isEmpty)
    }

    @Test func idleLanesAreForgotten() throws {
        let run = Run()
        run.add(5, 6, id: 0)
        for id in 1...Int64(2 * Order.lanesMax) {
            run.add(0, id: id)
            try run.finish(0, Self.stored)
        }
        #expect(run.laneCount <= Order.lanesMax + 1)
        try run.finish(5, Self.stored)
        #expect(run.sent.last == 6)
    }
}
