// Produce: passes each partition's batch to the broker as it arrived, and answers when all have their results. It runs
// on the event loop, without a task.
import Base
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import NIOCore

enum ProduceHandler {
    /// Where Kafka's record formats all have their version.
    private static let formatPosition: Int = 16
    /// The low byte of a batch's attributes.
    private static let attributesPosition: Int = 22
    private static let codes: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .topicAuthorizationFailed, otherwise: .notEnoughReplicas)
    private static let transactionCodes: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .transactionalIDAuthorizationFailed, otherwise: codes.unavailable)

    static func start(_ body: ByteBuffer, _ reply: KafkaReply<ProduceRequest>) throws {
        let (context, queue) = (reply.context, reply.connection.produceQueue)
        var request = try queue.read(body, version: context.version)
        let skipped = reply.connection.largeBatches.map { adopt($0, into: &request, context.session.server) }
        let (answer, isSmall) = (queue.unusedAnswer(), isSmall(request))
        answer.begin(request, reply, isReusable: isSmall)
        let isTransactional = request.topics.contains { $0.partitions.contains(where: Self.isTransactional) }
        // A request without partitions is answered, whatever its other fields are.
        let isEmpty = request.topics.allSatisfy(\.partitions.isEmpty)
        let general = refusal(of: request, isTransactional: isTransactional, context)
        // A transactional batch always waits for a majority. If it were lost after its answer, the transaction would
        // commit without it.
        let acks = isTransactional || request.acks != 0 ? Acks.quorum : Acks.none
        let isAcksOne = request.acks == 1 && !isTransactional
        for topic in request.topics.indices where !isEmpty {
            let name = request.topics[topic].name
            let admitted =
                (general ?? refusal(ofTopic: name)).map { .failure($0) } ?? context.admit(.produce(name), codes)
            // A permanent refusal is recorded at once. A temporary one goes through the queue, to fail in order.
            let lasting = admitted.refusal.flatMap { $0.code == codes.unavailable ? nil : $0 }
            for position in request.topics[topic].partitions.indices {
                let partition = exchange(&request.topics[topic].partitions[position], with: ProduceRequest.Partition())
                let place = answer.expect(partition: partition.index, ofTopic: topic)
                if let lasting = lasting ?? refusal(of: partition) {
                    answer.refuse(lasting, at: place)
                    continue
                }
                let batch = BatchRequest(
                    partition.records, to: name, UInt32(clamping: partition.index), acks: acks,
                    isKafkaAcksOne: isAcksOne, milliseconds: UInt32(clamping: request.timeoutMs))
                let engine =
                    skipped?[topic]?[position].map { .failure($0) }
                    ?? admitted.mapError { RequestError.unavailable($0.message) }
                queue.add(batch, for: engine, at: place, of: answer)
            }
        }
        if isSmall { queue.keep(request) }
        answer.expectNoMore()
    }

    /// Whether the request and its answer take so little memory that an open connection may keep them.
    private static func isSmall(_ request: ProduceRequest) -> Bool {
        request.topics.count == 1 && request.topics[0].partitions.count <= 16
            && request.topics[0].name.utf8.count <= BrokerLimits.topicNameBytesMax
    }

    /// Gives a large request its batches. Returns why some were skipped, by the place of their topic and partition.
    private static func adopt(
        _ batches: [LargeProduceReader.Batch], into request: inout ProduceRequest, _ server: KafkaServer
    ) -> [Int: [Int: RequestError]] {
        var (rest, skipped) = (batches[...], [Int: [Int: RequestError]]())
        let most = min(server.produceBytesMax, BrokerLimits.raisedBatchBytesMax)
        for topic in request.topics.indices {
            for partition in request.topics[topic].partitions.indices {
                guard let batch = rest.popFirst() else { break }
                request.topics[topic].partitions[partition].records = batch.bytes
                guard batch.isSkipped else { continue }
                server.refused.record(since: MonotonicClock.now(), batch.byteCount > most ? .rejected : .unavailable)
                skipped[topic, default: [:]][partition] =
                    batch.byteCount > most
                    ? .invalid(
                        .batchTooLarge,
                        "the batch has \(batch.byteCount) bytes; this node can hold \(most); send smaller ones")
                    : .unavailable("the request's other batches fill this node's memory; send this one again")
            }
        }
        return skipped
    }

    private static func isTransactional(_ partition: ProduceRequest.Partition) -> Bool {
        let bytes = partition.records
        return bytes.count > attributesPosition && bytes[formatPosition] == 2 && bytes[attributesPosition] & 0x10 != 0
    }

    /// As in Kafka, the transactional id counts only if a batch is transactional, and then for the whole request.
    private static func refusal(
        of request: ProduceRequest, isTransactional: Bool, _ context: KafkaContext
    ) -> KafkaFailure? {
        guard context.version >= 3 else {
            return KafkaFailure(.unsupportedVersion, "Produce needs version 3 or later; set the client to Kafka 0.11")
        }
        guard (-1...1).contains(request.acks) else {
            return KafkaFailure(.invalidRequiredAcks, "acks \(request.acks) is not known; use 0, 1 or all")
        }
        guard isTransactional else { return nil }
        guard let id = request.transactionalID.unlessEmpty else {
            return KafkaFailure(
                .transactionalIDAuthorizationFailed, "a transactional batch needs a transactional id in its request")
        }
        return context.admit(.transact(id), transactionCodes).refusal
    }

    private static func refusal(ofTopic topic: String) -> KafkaFailure? {
        // No topic has such a name, and the connection's queue must not keep it.
        guard topic.utf8.count <= BrokerLimits.topicNameBytesMax else {
            return KafkaFailure(
                .unknownTopicOrPartition, "a topic's name has at most \(BrokerLimits.topicNameBytesMax) bytes")
        }
        return nil
    }

    /// The broker would call some of these damaged, which makes a client send them again.
    private static func refusal(of partition: ProduceRequest.Partition) -> KafkaFailure? {
        guard partition.index >= 0 else {
            return KafkaFailure(.unknownTopicOrPartition, "there is no partition \(partition.index)")
        }
        guard !partition.records.isEmpty else {
            return KafkaFailure(.invalidRecord, "the request holds no records for this partition; send one batch")
        }
        guard partition.records.count > formatPosition, partition.records[formatPosition] < 2 else { return nil }
        return KafkaFailure(
            .unsupportedForMessageFormat, "message sets are not supported; use a client that writes record batches")
    }
}
