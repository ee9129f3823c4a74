// Pipelines record batches to a partition's leader by Kafka's protocol. Like Strata's own producer without sequence
// numbers, it resends a batch only if that certainly was not written.
import KafkaProtocol
import NIOCore
import StrataClient

/// A producer of one partition.
struct KafkaProducer: BatchProducer {
    private struct Batch: Sendable {
        let id: UInt64
        let request: ProduceRequest
        let deadline: ContinuousClock.Instant
        /// The number of the connection on which it was refused.
        var refusedOn: Int?
    }

    private let driver: KafkaDriver
    private let topic: String
    private let partition: UInt32
    private let acks: Int16
    private let completion: BatchCompletion
    /// New batches, and those that another leader must get.
    private let queue: (stream: AsyncStream<Batch>, continuation: AsyncStream<Batch>.Continuation)

    init(_ driver: KafkaDriver, topic: String, partition: UInt32, acks: Int16, completion: @escaping BatchCompletion) {
        self.driver = driver
        self.topic = topic
        self.partition = partition
        self.acks = acks
        self.completion = completion
        queue = AsyncStream.makeStream()
    }

    func enqueue(_ batch: [UInt8], id: UInt64) {
        let request = KafkaDriver.produce(batch, to: topic, partition, acks: acks)
        queue.continuation.yield(Batch(id: id, request: request, deadline: .now + .milliseconds(KafkaDriver.timeoutMs)))
    }

    func finish() { queue.continuation.finish() }

    func run() async {
        var (connection, number): (KafkaConnection?, Int) = (nil, 0)
        // A broker answers in order, so all batches have their answers when the last has.
        var last: EventLoopFuture<Void>?
        defer { connection?.close() }
        for await batch in queue.stream where !Task.isCancelled {
            if batch.refusedOn == number {
                try? await last?.get()
                connection?.close()
                connection = nil
            }
            do {
                if connection?.isOpen != true {
                    number += 1
                    connection = try await driver.leader(topic, partition).connection
                }
                last = try connection?.send(batch.request)
                    .map { [number] in settle(batch, $0, connection: number) }
                    .recover { completion(batch.id, .failure(ClientError(.unknown, "\($0)"))) }
            } catch {
                completion(batch.id, .failure(ClientError(.unavailable, "\(error)")))
            }
        }
    }

    /// Completes the batch, or queues it for another leader.
    private func settle(_ batch: Batch, _ answer: ProduceResponse, connection: Int) {
        let found = answer.topics.first?.partitions.first
        let code = found?.errorCode ?? .unknownServerError
        if code == .none, let offset = UInt64(exactly: found?.baseOffset ?? -1) {
            completion(batch.id, .success(offset))
        } else if code.asksForAnotherLeader, .now < batch.deadline {
            var again = batch
            again.refusedOn = connection
            queue.continuation.yield(again)
        } else {
            completion(batch.id, .failure(ClientError(.unknown, code.text(found?.errorMessage))))
        }
    }
}
