// Concurrent senders never put more than `batchesMax` batches into a pipelined producer.
import Synchronization
import Testing

@testable import StrataClient

@Suite struct PartitionProducerRoomTests {
    /// Sends one batch, in a task that runs only during `step()`.
    private final class Sender: TaskExecutor {
        private let jobs = Mutex<[UnownedJob]>([])
        private let hasReturned = Mutex(false)

        init(_ producer: PartitionProducer, id: UInt64) {
            Task.detached(executorPreference: self) {
                try? await producer.send([1], id: id)
                self.hasReturned.withLock { $0 = true }
            }
        }

        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            jobs.withLock { $0.append(job) }
        }

        /// Runs the task until it waits or ends.
        /// - Returns: whether `send` has returned.
        func step() -> Bool {
            while let job = jobs.withLock({ $0.popLast() }) { job.runSynchronously(on: asUnownedTaskExecutor()) }
            return hasReturned.withLock { $0 }
        }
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
            let waiting = Sender(producer, id: 1)
            #expect(!waiting.step())
            async let running: Void = producer.run()
            _ = await completions.next()

            // The waiting sender was resumed, but has not run yet.
            let late = Sender(producer, id: 2)
            #expect(!late.step())
            #expect(waiting.step())
            #expect(await completions.next() == 1)
            #expect(late.step())
            producer.finish()
            await running
            await client.close()
        }
    }
}
