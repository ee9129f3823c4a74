// An idempotent producer by Kafka's protocol, with or without transactions. It is for runs without faults: it keeps its
// connections, and a refused batch is an error.
import KafkaProtocol
import NIOCore
package import Records

/// A producer of all partitions of a topic. One task uses it.
package final class KafkaSequencedProducer {
    private let topic: String
    private let transactionalID: String?
    /// Nil until ``start(by:partitions:timeoutMilliseconds:)``.
    private var coordinator: KafkaConnection?
    /// By partition.
    private var leaders: [(connection: KafkaConnection, sequence: Int32)] = []
    private var identity: InitProducerIDResponse = InitProducerIDResponse()

    /// - Parameter transactionalID: nil for a producer without transactions.
    package init(topic: String, transactionalID: String?) {
        self.topic = topic
        self.transactionalID = transactionalID
    }

    deinit {
        coordinator?.close()
        for leader in leaders { leader.connection.close() }
    }

    /// Connects, and gets a producer id.
    package func start(by driver: KafkaDriver, partitions: UInt32, timeoutMilliseconds: Int32) async throws {
        for partition in 0..<partitions { leaders.append((try await driver.leader(topic, partition).connection, 0)) }
        var request = InitProducerIDRequest()
        (request.transactionalID, request.transactionTimeoutMs) = (transactionalID, timeoutMilliseconds)
        identity = try await driver.retrying("get a producer id") {
            if let transactionalID {
                coordinator?.close()
                coordinator = try await driver.coordinator(of: transactionalID, askedOn: leaders[0].connection)
            }
            let answer = try await (coordinator ?? leaders[0].connection).ask(request)
            try KafkaDriver.check(answer.errorCode, "get a producer id")
            return answer
        }
    }

    /// Opens a transaction on these partitions.
    package func begin(partitions: [UInt32]) async throws {
        var request = AddPartitionsToTxnRequest()
        request.transactionalID = transactionalID ?? ""
        (request.producerID, request.producerEpoch) = (identity.producerID, identity.producerEpoch)
        request.topics = [AddPartitionsToTxnRequest.Topic(name: topic, partitions: partitions.map { Int32($0) })]
        try await askCoordinator(request, to: "begin a transaction") { answer in
            answer.topics.flatMap(\.partitions).map(\.errorCode).first { $0 != .none } ?? .none
        }
    }

    /// Sends a batch without waiting for earlier ones. Kafka allows five in flight for each partition.
    /// - Returns: a function that waits for the acknowledgement.
    package func send(_ batch: RecordBatch, to partition: UInt32) throws -> @Sendable () async throws -> Void {
        let (connection, sequence) = leaders[Int(partition)]
        leaders[Int(partition)].sequence = (sequence &+ Int32(batch.count)) & .max
        let producer = RecordBatch.Producer(
            id: identity.producerID, epoch: identity.producerEpoch, baseSequence: sequence)
        let records = batch.encoded(producer: producer, codec: .none, isTransactional: transactionalID != nil)
        var request = KafkaDriver.produce(records, to: topic, partition, acks: -1)
        request.transactionalID = transactionalID
        let answer = try connection.send(request)
        return {
            let found = try await answer.get().topics.first?.partitions.first
            try KafkaDriver.check(found?.errorCode ?? .unknownServerError, "produce", found?.errorMessage)
        }
    }

    /// Commits or aborts. All batches must be acknowledged before.
    package func end(commits: Bool) async throws {
        var request = EndTxnRequest()
        (request.transactionalID, request.commits) = (transactionalID ?? "", commits)
        (request.producerID, request.producerEpoch) = (identity.producerID, identity.producerEpoch)
        try await askCoordinator(request, to: "end a transaction") { $0.errorCode }
    }

    /// Repeats the request while the coordinator is still ending the previous transaction.
    private func askCoordinator<Request: KafkaRequest>(
        _ request: Request, to what: String, code: (Request.Response) -> KafkaErrorCode
    ) async throws {
        guard let coordinator else { throw LoadGenError.failed("could not \(what) without a transactional id") }
        let deadline = ContinuousClock.now + .milliseconds(KafkaDriver.timeoutMs)
        while true {
            let found = code(try await coordinator.ask(request))
            guard found == .concurrentTransactions, .now < deadline else { return try KafkaDriver.check(found, what) }
            try await Task.sleep(for: .milliseconds(1))
        }
    }
}
