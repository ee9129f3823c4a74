// Pipelines record batches to a partition's leader by Kafka's protocol, with acks=all. Like Strata's own producer
// without sequence numbers, it resends a batch only if that certainly was not written.
import KafkaProtocol
import NIOCore
import StrataClient

/// A producer of one partition. Only one task may call it.
package actor KafkaProducer: BatchProducer {
    private struct Batch: Sendable {
        let id: UInt64
        let request: ProduceRequest
        let deadline: ContinuousClock.Instant
    }

    private let driver: KafkaDriver
    private let topic: String
    private let partition: UInt32
    private let batchesMax: Int
    private let completion: BatchCompletion
    private var connection: KafkaConnection?
    /// Oldest first. Each gives its batch back if another leader must get it, and has completed it otherwise.
    private var inFlight: CircularBuffer<EventLoopFuture<Batch?>> = []

    package init(
        _ driver: KafkaDriver, topic: String, partition: UInt32, batchesMax: Int, completion: @escaping BatchCompletion
    ) {
        precondition(batchesMax > 0, "a producer needs room for at least one batch")
        self.driver = driver
        self.topic = topic
        self.partition = partition
        self.batchesMax = batchesMax
        self.completion = completion
    }

    /// The connection's event loop does the work.
    package func run() {}

    package func send(_ batch: [UInt8], id: UInt64) async throws {
        while inFlight.count >= batchesMax { await awaitOldest() }
        var request: ProduceRequest = ProduceRequest()
        request.acks = -1
        request.timeoutMs = KafkaDriver.timeoutMs
        request.topics = [ProduceRequest.Topic()]
        request.topics[0].name = topic
        request.topics[0].partitions = [ProduceRequest.Partition()]
        request.topics[0].partitions[0].index = Int32(clamping: partition)
        request.topics[0].partitions[0].records = batch
        try await start(Batch(id: id, request: request, deadline: .now + .milliseconds(KafkaDriver.timeoutMs)))
    }

    package func finish() async {
        while !inFlight.isEmpty { await awaitOldest() }
        connection?.close()
    }

    /// - Throws: a `ClientError`, if the batch was not sent.
    private func start(_ batch: Batch) async throws {
        do {
            let leader: KafkaConnection
            if let connection, connection.isOpen {
                leader = connection
            } else {
                leader = try await driver.leader(topic, partition).connection
                connection = leader
            }
            let completion: BatchCompletion = completion
            inFlight.append(
                try leader.send(batch.request)
                    .map { Self.settle(batch, $0, completion) }
                    .recover { (error: any Error) -> Batch? in
                        completion(batch.id, .failure(ClientError(.unknown, "\(error)")))
                        return nil
                    })
        } catch {
            throw ClientError(.unavailable, "\(error)")
        }
    }

    /// Completes the batch, or returns it for another leader.
    private static func settle(_ batch: Batch, _ answer: ProduceResponse, _ completion: BatchCompletion) -> Batch? {
        let found: ProduceResponse.Partition? = answer.topics.first?.partitions.first
        let code: KafkaErrorCode = found?.errorCode ?? .unknownServerError
        if code == .none, let offset: UInt64 = UInt64(exactly: found?.baseOffset ?? -1) {
            completion(batch.id, .success(offset))
        } else if code.asksForAnotherLeader, .now < batch.deadline {
            return batch
        } else {
            completion(batch.id, .failure(ClientError(.unknown, code.text(found?.errorMessage))))
        }
        return nil
    }

    /// After a refusal it waits for all others too, and sends the refused ones to the new leader in their order.
    private func awaitOldest() async {
        guard let first: Batch = try? await inFlight.popFirst()?.get() else { return }
        var refused: [Batch] = [first]
        while let next: EventLoopFuture<Batch?> = inFlight.popFirst() {
            if let batch: Batch = try? await next.get() { refused.append(batch) }
        }
        connection?.close()
        connection = nil
        var failure: ClientError?
        for batch in refused {
            do { if failure == nil { try await start(batch) } } catch { failure = error as? ClientError }
            if let failure { completion(batch.id, .failure(failure)) }
        }
    }
}
