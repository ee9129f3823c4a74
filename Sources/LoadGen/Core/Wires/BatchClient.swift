// The client interface of loads on topics, so that the same load runs over gRPC and over Kafka's protocol.
package import StrataClient

/// Receives the offset of a batch's first record or why it has none, once and on any thread. It must not block.
package typealias BatchCompletion = @Sendable (_ id: UInt64, _ result: Result<UInt64, ClientError>) -> Void

/// The acknowledgement that a producer waits for.
package enum ProducerAcks: String, CaseIterable, Sendable {
    case none, leader, quorum
}

/// Pipelines encoded batches to one partition. The caller bounds the batches in flight.
package protocol BatchProducer: Sendable {
    /// Returns after `finish()`, or when its task is cancelled.
    func run() async
    func enqueue(_ batch: [UInt8], id: UInt64)
    func finish()
}

package protocol BatchClient: Sendable {
    func producer(
        topic: String, partition: UInt32, acks: ProducerAcks, completion: @escaping BatchCompletion
    ) -> any BatchProducer

    /// Reads raw batches.
    /// - Parameters:
    ///   - offset: where to begin following the partition until the task is cancelled. Nil reads all present batches.
    ///   - body: gets one or more whole batches, and returns the offset after them, or nil to stop.
    func readBatches(
        topic: String, partition: UInt32, following offset: UInt64?,
        _ body: @escaping @Sendable ([UInt8]) throws -> UInt64?
    ) async throws

    func close() async
}

extension PartitionProducer: BatchProducer {}

extension StrataClient: BatchClient {
    package func producer(
        topic: String, partition: UInt32, acks: ProducerAcks, completion: @escaping BatchCompletion
    ) -> any BatchProducer {
        PartitionProducer(
            self, topic: topic, partition: partition,
            acks: acks == .quorum ? .quorum : acks == .leader ? .leader : .none
        ) { completion($0, $1.map(\.baseOffset)) }
    }

    package func readBatches(
        topic: String, partition: UInt32, following offset: UInt64?,
        _ body: @escaping @Sendable ([UInt8]) throws -> UInt64?
    ) async throws {
        try await consumeBatches(
            topic: topic, partition: partition, from: offset.map { .offset($0) } ?? .earliest,
            options: ReadOptions(follows: offset != nil)
        ) { (message: IncomingBatches) in
            message.bytes.isEmpty ? message.startOffset : try body(message.bytes)
        }
    }
}
