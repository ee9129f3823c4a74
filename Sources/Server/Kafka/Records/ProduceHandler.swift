// Produce: passes each partition's batch to the broker as it arrived, and answers when all have their results. It runs
// on the event loop, without a task.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import Synchronization

enum ProduceHandler {
    /// Where Kafka's record formats all have their version.
    private static let formatPosition: Int = 16

    static func start(_ request: consuming ProduceRequest, _ context: KafkaContext, _ reply: KafkaReply<ProduceRequest>)
    {
        let request: ProduceRequest = request
        let answer: ProduceAnswer = ProduceAnswer(request, reply)
        let acks: Acks = request.acks == 0 ? Acks.none : request.acks == 1 ? Acks.leader : Acks.quorum
        let milliseconds: UInt32? = request.timeoutMs > 0 ? UInt32(request.timeoutMs) : nil
        let (broker, version): (any KafkaRecordService, Int16) = (context.services.broker, context.version)
        for (topicPlace, topic) in request.topics.enumerated() {
            let name: String = topic.name
            let failure: KafkaFailure? = refusal(of: request, to: name, context)
            let passing: RequestError? = failure.flatMap {
                $0.code == .notEnoughReplicas ? .unavailable($0.message) : nil
            }
            for (place, partition) in topic.partitions.enumerated() {
                if let lasting: KafkaFailure = (passing == nil ? failure : nil) ?? refusal(of: partition) {
                    answer.set(.failure(lasting), at: topicPlace, place)
                    continue
                }
                let number: UInt32 = UInt32(clamping: partition.index)
                let batch: ProduceQueue.Batch = ProduceQueue.Batch(
                    bytes: partition.records, topic: name, partition: number, acks: acks, milliseconds: milliseconds,
                    refusal: passing, requests: context.services.batches
                ) { result, id in
                    let leadership: Leadership? = broker.leadership(topic: name, partition: number)
                    let mapped: Result<ProduceReceipt, KafkaFailure> = result.mapError { error in
                        let failure: KafkaFailure = KafkaFailure(
                            producing: error, isLeader: leadership != nil, version: version)
                        return id.map { KafkaFailure(failure.code, "\(failure.message) (request \($0))") } ?? failure
                    }
                    answer.set(mapped, logStartOffset: leadership?.logStartOffset, at: topicPlace, place)
                }
                context.produceQueue.add(batch)
            }
        }
        answer.finishPart()
    }

    private static func refusal(of request: ProduceRequest, to topic: String, _ context: KafkaContext) -> KafkaFailure?
    {
        guard context.version >= 3 else {
            return KafkaFailure(.unsupportedVersion, "Produce needs version 3 or later; set the client to Kafka 0.11")
        }
        guard (-1...1).contains(request.acks) else {
            return KafkaFailure(.invalidRequiredAcks, "acks \(request.acks) is not known; use 0, 1 or all")
        }
        guard request.transactionalID.unlessEmpty == nil else {
            return KafkaFailure(
                .transactionalIDAuthorizationFailed, "Strata has no transactions; unset transactional.id")
        }
        // No topic has such a name, and the connection's queue must not keep it.
        guard topic.utf8.count <= BrokerLimits.topicNameBytesMax else {
            return KafkaFailure(
                .unknownTopicOrPartition, "a topic's name has at most \(BrokerLimits.topicNameBytesMax) bytes")
        }
        return context.check(.produce(topic), denied: .topicAuthorizationFailed, unavailable: .notEnoughReplicas)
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

/// Collects the results of one request from any thread, and sends the response after the last.
private final class ProduceAnswer: Sendable {
    private let state: Mutex<(response: ProduceResponse, missing: Int)>
    private let wantsResponse: Bool
    private let reply: KafkaReply<ProduceRequest>

    /// Waits for each partition, and for one ``finishPart()``, so that a request without partitions is answered too.
    init(_ request: ProduceRequest, _ reply: KafkaReply<ProduceRequest>) {
        var response: ProduceResponse = ProduceResponse()
        response.topics = request.topics.map { asked in
            var topic: ProduceResponse.Topic = ProduceResponse.Topic()
            topic.name = asked.name
            topic.partitions = asked.partitions.map { batch in
                var partition: ProduceResponse.Partition = ProduceResponse.Partition()
                partition.index = batch.index
                return partition
            }
            return topic
        }
        state = Mutex((response, request.topics.reduce(1) { $0 + $1.partitions.count }))
        wantsResponse = request.acks != 0
        self.reply = reply
    }

    func set(_ result: Result<ProduceReceipt, KafkaFailure>, logStartOffset: UInt64? = nil, at topic: Int, _ place: Int)
    {
        state.withLock { state in
            var partition: ProduceResponse.Partition = state.response.topics[topic].partitions[place]
            partition.logStartOffset = logStartOffset.map { Int64(clamping: $0) } ?? -1
            switch result {
            case .success(let receipt): partition.baseOffset = Int64(clamping: receipt.baseOffset)
            case .failure(let failure): (partition.errorCode, partition.errorMessage) = (failure.code, failure.message)
            }
            state.response.topics[topic].partitions[place] = partition
        }
        finishPart()
    }

    func finishPart() {
        let response: ProduceResponse? = state.withLock { state in
            state.missing -= 1
            return state.missing == 0 ? state.response : nil
        }
        guard let response else { return }
        if wantsResponse { return reply.send(response) }
        // Only a closed connection tells such a producer to look for another leader.
        for topic in response.topics {
            for partition in topic.partitions where partition.errorCode != .none {
                return reply.close(because: "a batch with acks=0 was refused: \(partition.errorMessage ?? "")")
            }
        }
        reply.sendNothing()
    }
}
