// What ingest and raw reads need of a client, so that the same load runs by gRPC and by Kafka's protocol.
package import StrataClient

/// Receives the offset of a batch's first record or why it has none, once and on any thread. It must not block.
package typealias BatchCompletion = @Sendable (_ id: UInt64, _ result: Result<UInt64, ClientError>) -> Void

/// Pipelines encoded batches to one partition. One task sends, and another runs it.
package protocol BatchProducer: Sendable {
    func run() async
    /// Suspends while too many batches are in flight. A batch for which it throws gets no completion.
    func send(_ batch: [UInt8], id: UInt64) async throws
    /// When this and `run()` have returned, every batch is completed.
    func finish() async
}

/// Reads the raw batches of a partition.
package protocol BatchSource: Sendable {
    /// Reads from the partition's beginning to its end.
    /// - Parameter body: gets one or more whole batches, and returns the offset behind them, or nil to stop.
    func readBatches(
        topic: String, partition: UInt32, _ body: @escaping @Sendable ([UInt8]) throws -> UInt64?
    ) async throws
}

extension PartitionProducer: BatchProducer {}

extension StrataClient: BatchSource {
    package func readBatches(
        topic: String, partition: UInt32, _ body: @escaping @Sendable ([UInt8]) throws -> UInt64?
    ) async throws {
        try await consumeBatches(topic: topic, partition: partition, from: .earliest) { (message: IncomingBatches) in
            message.bytes.isEmpty ? message.startOffset : try body(message.bytes)
        }
    }
}
