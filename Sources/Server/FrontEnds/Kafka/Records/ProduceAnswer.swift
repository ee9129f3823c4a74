// The answer to one Produce request, on its connection's event loop. It collects the results of the request's batches,
// and replies when it has them all. A small one then serves a later request.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import NIOCore

/// A batch's place is its number in the request. It is also the batch's tag in the request layer.
final class ProduceAnswer: ProduceClient {
    private struct Place {
        let topic: Int
        let partition: Int
        /// Set while the broker has the batch.
        var ticket: ProduceQueue.Order.Ticket?
    }

    /// Nil between two requests.
    private var reply: KafkaReply<ProduceRequest>?
    private var response: ProduceResponse = ProduceResponse()
    private var places: [Place] = []
    private var frame: ByteBuffer = ByteBuffer()
    /// The batches without a result, and one more until ``expectNoMore()``.
    private var missing: Int = 0
    private var wantsResponse: Bool = true
    private var isReusable: Bool = false

    func begin(_ request: ProduceRequest, _ reply: KafkaReply<ProduceRequest>, isReusable: Bool) {
        assert(self.reply == nil && missing == 0, "an answer serves one request at a time")
        (self.reply, missing, wantsResponse, self.isReusable) = (reply, 1, request.acks != 0, isReusable)
        places.removeAll(keepingCapacity: true)
        if response.topics.count != request.topics.count {
            response.topics = Array(repeating: ProduceResponse.Topic(), count: request.topics.count)
        }
        for topic in request.topics.indices {
            response.topics[topic].name = request.topics[topic].name
            response.topics[topic].partitions.removeAll(keepingCapacity: true)
        }
    }

    /// Adds the next batch of the request, and returns its place. The batch must then be set or refused.
    func expect(partition index: Int32, ofTopic topic: Int) -> Int {
        var partition = ProduceResponse.Partition()
        partition.index = index
        places.append(Place(topic: topic, partition: response.topics[topic].partitions.count))
        response.topics[topic].partitions.append(partition)
        missing += 1
        return places.count - 1
    }

    func expectNoMore() { countResult() }

    func noteSent(at place: Int, with ticket: ProduceQueue.Order.Ticket) { places[place].ticket = ticket }

    func accept(_ answer: BatchAnswer, to tag: UInt64) {
        guard let queue = reply?.connection.produceQueue, let ticket = places[Int(tag)].ticket.take() else {
            return assertionFailure("a batch has one result")
        }
        queue.finish(ticket, with: answer.result, id: answer.id, at: Int(tag), of: self)
    }

    /// - Parameter id: names a failed request in the node's log.
    func set(
        _ result: Result<ProduceReceipt, RequestError>, id: String? = nil, at place: Int, from services: KafkaServices
    ) {
        let topic = response.topics[places[place].topic].name
        let leadership = services.leadership(topic: topic, partition: UInt32(clamping: change(place) { $0.index }))
        change(place) { $0.logStartOffset = leadership.map { Int64(clamping: $0.logStartOffset) } ?? -1 }
        switch result {
        case .success(let receipt):
            change(place) {
                ($0.baseOffset, $0.logAppendTimeMs) = (Int64(clamping: receipt.baseOffset), receipt.appendTime ?? -1)
            }
            countResult()
        case .failure(let error):
            if let refused = RefusedRecords(error) {
                let errors = refused.places.map { index in
                    var blamed = ProduceResponse.RecordError()
                    (blamed.batchIndex, blamed.message) = (Int32(clamping: index), refused.reason)
                    return blamed
                }
                change(place) { $0.recordErrors = errors }
            }
            let failure = KafkaFailure(
                producing: error, isLeader: leadership != nil, version: reply?.context.version ?? 0)
            refuse(id.map { KafkaFailure(failure.code, "\(failure.message) (request \($0))") } ?? failure, at: place)
        }
    }

    func refuse(_ failure: KafkaFailure, at place: Int) {
        change(place) { ($0.errorCode, $0.errorMessage) = (failure.code, failure.message) }
        // Error messages may be long, so this answer is not kept for reuse.
        isReusable = false
        countResult()
    }

    private func change<Value>(_ place: Int, _ body: (inout ProduceResponse.Partition) -> Value) -> Value {
        body(&response.topics[places[place].topic].partitions[places[place].partition])
    }

    private func countResult() {
        missing -= 1
        guard missing == 0, let reply = reply.take() else { return }
        reply.send(answer: wantsResponse ? encoded(for: reply.context) : silence)
        if isReusable { reply.connection.produceQueue.keep(self) }
    }

    private func encoded(for context: KafkaContext) -> KafkaAnswer {
        response.throttleTimeMs = context.throttleMilliseconds
        return .encoded {
            try KafkaFrame.writeResponse(
                &response, version: context.version, correlationID: context.correlationID, into: &frame,
                noteCodes: { context.checkListed($0) })
            return KafkaAnswer(frame: frame)
        }
    }

    /// Only a closed connection tells a producer that wants no response to look for another leader. That can't help a
    /// batch that is too large, and would lose the requests behind it.
    private var silence: KafkaAnswer {
        for topic in response.topics {
            for partition in topic.partitions
            where partition.errorCode != .none && partition.errorCode != .messageTooLarge {
                return KafkaAnswer(closesBecause: "a batch with acks=0 was refused: \(partition.errorMessage ?? "")")
            }
        }
        return KafkaAnswer()
    }
}
