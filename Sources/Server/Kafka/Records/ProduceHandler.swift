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

    static func start(_ request: consuming ProduceRequest, _ context: KafkaContext, _ reply: KafkaReply<ProduceRequest>)
    {
        var request = request
        let skipped = context.batches.isEmpty ? [:] : adopt(context.batches, into: &request, context.session.server)
        let queue = context.session.produceQueue.value
        guard let number = queue.begin(ProduceAnswer(request, reply, version: context.version)) else { return }
        let isTransactional = request.topics.contains { $0.partitions.contains(where: Self.isTransactional) }
        let general = refusal(of: request, isTransactional: isTransactional, context)
        // A batch that is lost after its answer would tear its transaction.
        let acks = isTransactional || request.acks < 0 ? Acks.quorum : request.acks == 1 ? Acks.leader : Acks.none
        for (topicPlace, topic) in request.topics.enumerated() {
            let name = topic.name
            let admitted =
                (general ?? refusal(ofTopic: name)).map { .failure($0) } ?? context.admit(.produce(name), codes)
            // A permanent refusal is recorded at once. A temporary one goes through the queue, to fail in order.
            let lasting = admitted.refusal.flatMap { $0.code == codes.unavailable ? nil : $0 }
            for (partitionPlace, partition) in topic.partitions.enumerated() {
                let place = ProduceQueue.Place(request: number, topic: topicPlace, partition: partitionPlace)
                if let lasting = lasting ?? refusal(of: partition) {
                    queue.refuse(lasting, at: place)
                    continue
                }
                let batch = BatchRequest(
                    partition.records, to: name, UInt32(clamping: partition.index), acks: acks,
                    milliseconds: UInt32(clamping: request.timeoutMs))
                let engine =
                    skipped[topicPlace]?[partitionPlace].map { .failure($0) }
                    ?? admitted.mapError { RequestError.unavailable($0.message) }
                queue.add(ProduceQueue.Batch(request: batch, place: place, engine: engine))
            }
        }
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

/// Collects the results of one request.
struct ProduceAnswer {
    private var response: ProduceResponse = ProduceResponse()
    private var missing: Int
    private let wantsResponse: Bool
    private let version: Int16
    private let reply: KafkaReply<ProduceRequest>

    fileprivate init(_ request: ProduceRequest, _ reply: KafkaReply<ProduceRequest>, version: Int16) {
        response.topics = request.topics.map { asked in
            var topic = ProduceResponse.Topic()
            topic.name = asked.name
            topic.partitions = asked.partitions.map { batch in
                var partition = ProduceResponse.Partition()
                partition.index = batch.index
                return partition
            }
            return topic
        }
        missing = request.topics.reduce(0) { $0 + $1.partitions.count }
        (wantsResponse, self.version, self.reply) = (request.acks != 0, version, reply)
    }

    var isComplete: Bool { missing == 0 }

    /// - Parameter id: names a failed request in the node's log.
    mutating func set(
        _ result: Result<ProduceReceipt, RequestError>, id: String?, at place: ProduceQueue.Place,
        from server: KafkaServer
    ) {
        let leadership = server.services.leadership(
            topic: response.topics[place.topic].name, partition: UInt32(clamping: self[place].index))
        self[place].logStartOffset = leadership.map { Int64(clamping: $0.logStartOffset) } ?? -1
        switch result {
        case .success(let receipt):
            self[place].baseOffset = Int64(clamping: receipt.baseOffset)
            self[place].logAppendTimeMs = receipt.appendTime ?? -1
            missing -= 1
        case .failure(let error):
            if let refused = RefusedRecords(error) {
                self[place].recordErrors = refused.places.map { index in
                    var blamed = ProduceResponse.RecordError()
                    (blamed.batchIndex, blamed.message) = (Int32(clamping: index), refused.reason)
                    return blamed
                }
            }
            let failure = KafkaFailure(producing: error, isLeader: leadership != nil, version: version)
            refuse(id.map { KafkaFailure(failure.code, "\(failure.message) (request \($0))") } ?? failure, at: place)
        }
    }

    mutating func refuse(_ failure: KafkaFailure, at place: ProduceQueue.Place) {
        self[place].errorCode = failure.code
        self[place].errorMessage = failure.message
        missing -= 1
    }

    private subscript(place: ProduceQueue.Place) -> ProduceResponse.Partition {
        get { response.topics[place.topic].partitions[place.partition] }
        set { response.topics[place.topic].partitions[place.partition] = newValue }
    }

    func send() {
        if wantsResponse { return reply.send(response) }
        // Only a closed connection tells such a producer to look for another leader. That can't help a batch that is
        // too large, and would lose the requests behind it.
        for topic in response.topics {
            for partition in topic.partitions
            where partition.errorCode != .none && partition.errorCode != .messageTooLarge {
                return reply.close(because: "a batch with acks=0 was refused: \(partition.errorMessage ?? "")")
            }
        }
        reply.sendNothing()
    }
}
