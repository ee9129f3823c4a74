// Concurrent senders never put more than `batchesMax` batches into a pipelined producer.
import SuiteTraits
import Testing

@testable import StrataClient

@Suite(.exclusive) struct PartitionProducerCapacityTests {
    /// Sends one batch. The task's value says whether the producer took it.
    private func sender(_ producer: PartitionProducer, id: UInt64) -> SteppedTask<Bool> {
        SteppedTask { (try? await producer.send([1], id: id)) != nil }
    }

    @Test func roomForAWaitingSenderIsNotGivenToAnotherToo() async throws {
        try await FakeCluster.with(nodes: 1) { _, addresses in
            let client = try StrataClient(endpoints: addresses, options: .patient)
            let (ids, completed) = AsyncStream<UInt64>.makeStream()
            var completions = ids.makeAsyncIterator()
            let producer = PartitionProducer(client, topic: "events", partition: 0, batchesMax: 1) { id, _ in
                completed.yield(id)
            }
            try await producer.send([1], id: 0)
            let waiting = sender(producer, id: 1)
            #expect(waiting.step() == nil)
            async let running: Void = producer.run()
            _ = await completions.next()

            // The waiting sender was resumed, but has not run yet.
            let late = sender(producer, id: 2)
            #expect(late.step() == nil)
            #expect(waiting.step() == true)
            #expect(await completions.next() == 1)
            #expect(late.step() == true)
            producer.finish()
            await running
            await client.close()
        }
    }
}
