// The broker of a fake node. A partition is a list of batches. Bytes that are not a record batch count as the value of
// one record.
import Foundation
import GRPCCore
import Records
import StrataProtocol
import SwiftProtobuf
import Synchronization

extension FakeCluster.State {
    private static func batch(_ data: Data) -> RecordBatchView? { try? RecordBatchView(validating: Array(data)) }

    /// The offset after the partition's last record.
    func end(_ partition: Int) -> UInt64 {
        logs[partition].reduce(0) { $0 + UInt64(Self.batch($1)?.count ?? 1) }
    }

    /// The batches of a partition from an offset on, as a broker hands them out.
    func read(_ partition: Int, from offset: UInt64) -> [Data] {
        var next: UInt64 = 0
        var found: [Data] = []
        for data in logs[partition] {
            var bytes = Array(data)
            if Self.batch(data) == nil {
                var batch = RecordBatch()
                batch.append(key: nil, value: bytes, timestamp: 0)
                bytes = batch.encoded()
            }
            RecordBatchView.stamp(&bytes, baseOffset: Int64(next), leaderEpoch: 1)
            next += UInt64(RecordBatchView.recordCount(of: bytes))
            if next > offset { found.append(Data(bytes)) }
        }
        return found
    }

    /// Stores a batch unless it is a duplicate.
    /// - Returns: the batch's offset; nil if its sequence number is out of order.
    mutating func store(_ data: Data, _ partition: Int) -> UInt64? {
        let offset = end(partition)
        if let batch = Self.batch(data), batch.producer.isIdempotent {
            let producer = [Int64(partition), batch.producer.id]
            let sequence = Int64(batch.producer.baseSequence)
            if let known = numbered[producer + [sequence]] { return known }
            guard sequences[producer] ?? sequence == sequence else { return nil }
            sequences[producer] = sequence + Int64(batch.count)
            numbered[producer + [sequence]] = offset
        }
        logs[partition].append(data)
        return offset
    }
}

struct FakeBroker: Strata_V1_LogBroker.SimpleServiceProtocol {
    let cluster: FakeCluster
    let index: Int

    private func hint() -> Strata_V1_NodeEndpoint {
        .with { endpoint in
            endpoint.address = cluster.state.withLock { $0.addresses[$0.leader] }
        }
    }

    private func append(_ request: Strata_V1_ProduceRequest) throws -> Strata_V1_ProduceResponse {
        var response = Strata_V1_ProduceResponse()
        response.requestID = request.requestID
        guard cluster.state.withLock({ $0.leader }) == index else {
            response.error = .errorNotLeader
            response.errorMessage = "not the leader"
            response.leaderHint = hint()
            return response
        }
        cluster.state.withLock { $0.received.append(request.recordBatch) }
        guard request.recordBatch.count <= cluster.state.withLock({ $0.batchBytesMax }) ?? .max else {
            response.error = .errorMessageTooLarge
            return response
        }
        let step = cluster.step()
        switch step {
        case .fail(let code):
            response.error = code
            response.errorMessage = "as the test wants"
            return response
        case .status(let error): throw error
        case .honest, .hang, .failAfterwards: break
        }
        let offset = cluster.state.withLock { $0.store(request.recordBatch, Int(request.partition)) }
        if let offset {
            response.baseOffset = offset
            response.recordCount = 1
        } else {
            response.error = .errorOutOfOrderSequenceNumber
        }
        if case .failAfterwards(let code) = step { response.error = code }
        return response
    }

    func produce(
        request: Strata_V1_ProduceRequest, context: ServerContext
    ) async throws -> Strata_V1_ProduceResponse {
        if case .hang = cluster.hanging() { throw await cluster.hang(context) }
        return try append(request)
    }

    func produceStream(
        request: RPCAsyncSequence<Strata_V1_ProduceRequest, any Error>,
        response: RPCWriter<Strata_V1_ProduceResponse>, context: ServerContext
    ) async throws {
        cluster.state.withLock { $0.produceStreams.begun += 1 }
        defer { cluster.state.withLock { $0.produceStreams.ended += 1 } }
        for try await message in request {
            cluster.state.withLock { $0.streamedBatches += 1 }
            if message.partition == cluster.state.withLock({ $0.silentPartition }) { continue }
            if message.topic == cluster.state.withLock({ $0.forbiddenTopic }) {
                throw RPCError(code: .permissionDenied, message: "as the test wants")
            }
            while cluster.state.withLock({ $0.holdsBatches }) { try await Task.sleep(for: .milliseconds(1)) }
            if case .hang = cluster.hanging() { throw await cluster.hang(context) }
            try await response.write(try append(message))
        }
    }

    func initProducer(
        request: Strata_V1_InitProducerRequest, context: ServerContext
    ) async throws -> Strata_V1_InitProducerResponse {
        cluster.state.withLock { state in
            state.producerIDs += 1
            return .with { $0.producerID = state.producerIDs }
        }
    }

    func createTopic(
        request: Strata_V1_CreateTopicRequest, context: ServerContext
    ) async throws -> Strata_V1_CreateTopicResponse {
        var response = Strata_V1_CreateTopicResponse()
        switch cluster.step() {
        case .fail(let code):
            response.error = code
            response.errorMessage = "as the test wants"
        case .hang: throw await cluster.hang(context)
        case .honest, .status, .failAfterwards: break
        }
        return response
    }

    func listTopics(
        request: Strata_V1_ListTopicsRequest, context: ServerContext
    ) async throws -> Strata_V1_ListTopicsResponse {
        .init()
    }

    func fetchMetadata(
        request: Strata_V1_FetchMetadataRequest, context: ServerContext
    ) async throws -> Strata_V1_FetchMetadataResponse {
        let state = cluster.state.withLock { $0 }
        state.onPreparation()
        let isCutOff = state.cutOff == index
        let leader = state.addresses[isCutOff ? index : state.believedLeader ?? state.leader]
        return .with { response in
            if state.namesMembers {
                response.nodes = state.addresses.map { address in .with { $0.address = address } }
                if !isCutOff { response.controller.address = leader }
            }
            response.topics = [
                .with { topic in
                    topic.name = "events"
                    if let bytes = state.batchBytesMax {
                        topic.settings = [.with { ($0.name, $0.value) = ("max.message.bytes", "\(bytes)") }]
                    }
                    topic.partitions = state.logs.indices.prefix(isCutOff ? 1 : .max).map { number in
                        .with { partition in
                            partition.partition = UInt32(number)
                            partition.leader.address = leader
                            partition.highWatermark = state.end(number)
                            if leader == state.addresses[index] { partition.offsets.end = state.end(number) }
                        }
                    }
                }
            ]
        }
    }

    /// The client reads whole batches.
    func consume(
        request: Strata_V1_ConsumeRequest, response: RPCWriter<Strata_V1_LogEntry>, context: ServerContext
    ) async throws {
        throw RPCError(code: .unimplemented, message: "not in this test")
    }

    func consumeBatches(
        request: Strata_V1_ConsumeRequest, response: RPCWriter<Strata_V1_RecordBatches>, context: ServerContext
    ) async throws {
        let state = try cluster.state.withLock { state in
            state.consumes.append(request)
            try state.onConsume(state.consumes.count, &state)
            return state
        }
        let partition = Int(request.partition)
        let end = state.end(partition)
        let start = request.startFrom == .startLatest ? end : request.offset
        // A node that is cut off has no records.
        let known = state.cutOff == index ? 0 : end
        guard start <= known else {
            throw RPCError(code: .outOfRange, message: "beyond the end", metadata: ["strata-next-offset": "\(known)"])
        }
        try await response.write(
            .with {
                $0.startOffset = start
                $0.partitionID = 7
                $0.highWatermark = end
            })
        for batch in state.read(partition, from: start).prefix(state.batchesPerStream ?? .max) {
            if case .status(let error) = cluster.step() { throw error }
            try await response.write(
                .with {
                    $0.recordBatches = batch
                    $0.highWatermark = end
                })
        }
    }
}
