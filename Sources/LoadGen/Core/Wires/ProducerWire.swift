// Single records through one `Producer` of the Swift client, which forms the batches. Each record has its own receipt.
//
// The producer's tasks run on the load's thread. In a real program, the senders continue before the producer sends its
// next batch. If their answers first had to cross to another thread, each batch would leave half full, and the rate
// would halve.
import Base
import StrataClient
import Synchronization

package final class ProducerWire: Wire {
    private struct Ticket {
        let client: Int
        let number: UInt64
    }

    private typealias Batch = [(ticket: Ticket, record: OutgoingRecord)]

    /// Keeps the jobs of the producer's tasks for the load's thread, and collects their answers.
    private final class Tasks: TaskExecutor {
        let answers: Mailbox<(ticket: Ticket, error: ClientError?)> = Mailbox()
        let hasEnded: Atomic<Bool> = Atomic(false)
        private let jobs: Mailbox<UnownedJob> = Mailbox()

        func enqueue(_ job: consuming ExecutorJob) { jobs.post(UnownedJob(job)) }

        /// Returns the jobs that have come. Without any, it waits for one until `deadline`.
        func drain(until deadline: UInt64) -> [UnownedJob] { jobs.drain(until: deadline).map { $0.answer } }

        func run(_ job: UnownedJob) { job.runSynchronously(on: asUnownedTaskExecutor()) }

        /// If no client can be created, nothing is answered, and the loop abandons the records.
        func produce(_ batches: AsyncStream<Batch>, to topic: String, at endpoints: [String]) async {
            try? await withStrataClient(endpoints) { client in
                try await withTaskExecutorPreference(self) {
                    try await client.withProducer { producer in
                        await withDiscardingTaskGroup { group in
                            for await batch in batches { group.addTask { await self.send(batch, to: topic, producer) } }
                        }
                    }
                }
            }
            hasEnded.store(true, ordering: .releasing)
        }

        /// Records without a key stay with one partition for a long time, so their receipts come in order.
        private func send(_ batch: Batch, to topic: String, _ producer: Producer) async {
            var receipts: [(Ticket, PendingReceipt)] = []
            receipts.reserveCapacity(batch.count)
            for (ticket, record) in batch {
                do throws(ClientError) {
                    receipts.append((ticket, try await producer.enqueue(record, to: topic)))
                } catch {
                    answers.post((ticket, error))
                }
            }
            for (ticket, pending) in receipts {
                do throws(ClientError) {
                    _ = try await pending.receipt
                    answers.post((ticket, nil))
                } catch {
                    answers.post((ticket, error))
                }
            }
        }
    }

    private let tasks: Tasks
    /// The number of clients bounds the records in this stream.
    private let batches: AsyncStream<Batch>.Continuation
    private var due: Batch = []
    /// Jobs that wait until the senders that were just answered have continued.
    private var ready: ArraySlice<UnownedJob> = []
    /// For each client, the number of the ticket whose answer it awaits. Answers to other tickets are ignored.
    private var awaited: [UInt64]

    package init(endpoints: [String], topic: String, clients: Int) {
        let (stream, batches) = AsyncStream<Batch>.makeStream()
        let tasks = Tasks()
        (self.tasks, self.batches, awaited) = (tasks, batches, Array(repeating: 0, count: clients))
        Task { await tasks.produce(stream, to: topic, at: endpoints) }
    }

    package func send(_ request: Request, of client: Int, isRetry: Bool) throws {
        guard case .append(let value) = request else { throw LoadGenError.usage("a producer takes only records") }
        due.append((Ticket(client: client, number: awaited[client]), OutgoingRecord(value: Array(value))))
    }

    package func exchange(until deadline: UInt64, _ answer: (Int, Reply, UInt64) throws -> Void) throws {
        if !due.isEmpty {
            batches.yield(Swift.exchange(&due, with: []))
            while case let jobs = tasks.drain(until: 0), !jobs.isEmpty { jobs.forEach(tasks.run) }
        }
        var answers = tasks.answers.drain(until: 0)
        if answers.isEmpty, ready.isEmpty { ready = tasks.drain(until: deadline)[...] }
        while answers.isEmpty, let job = ready.popFirst() {
            tasks.run(job)
            answers = tasks.answers.drain(until: 0)
        }
        for ((ticket, error), time) in answers where awaited[ticket.client] == ticket.number {
            try answer(ticket.client, error.map(Reply.init) ?? .stored(), time)
        }
    }

    package func cancel(_ client: Int) { awaited[client] += 1 }

    /// Waits for the records in flight, which the client's own timeout bounds.
    package func close() {
        batches.finish()
        while let job = ready.popFirst() { tasks.run(job) }
        while !tasks.hasEnded.load(ordering: .acquiring) { tasks.drain(until: now() + 1_000_000).forEach(tasks.run) }
    }
}
