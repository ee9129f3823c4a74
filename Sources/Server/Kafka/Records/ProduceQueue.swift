// The produce requests of one connection, on its event loop. It hands their batches to the request layer in the order
// that ``ProduceOrder`` gives, and answers a request when all its batches have their results.
import Base
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import NIOCore
import Records

/// The connection bounds its unanswered requests, and so this queue.
final class ProduceQueue: ProduceClient {
    /// Where the result of a batch belongs.
    struct Place {
        let request: UInt64
        let topic: Int
        let partition: Int
    }

    struct Batch {
        let request: BatchRequest
        let place: Place
        /// A refusal fails the batch in its turn, so that the batches behind it are not stored without it.
        let engine: Result<KafkaEngine.Handle, RequestError>
    }

    private typealias Order = ProduceOrder<Batch>

    private let server: KafkaServer
    private let loop: any EventLoop
    /// Made for the first batch that is admitted.
    private var requests: ProduceRequests?
    private var order: Order = Order()
    private var answers: SlotTable<ProduceAnswer> = SlotTable()
    private var sent: SlotTable<(place: Place, ticket: Order.Ticket)> = SlotTable()

    init(_ server: KafkaServer, on loop: any EventLoop) {
        self.server = server
        self.loop = loop
    }

    /// Starts a request. Each of its partitions must then be added or refused.
    /// - Returns: the request's number; nil if it has no partitions, and is answered already.
    func begin(_ answer: consuming ProduceAnswer) -> UInt64? {
        guard answer.isComplete else { return answers.insert(answer) }
        answer.send()
        return nil
    }

    /// Call it in the order of the wire.
    func add(_ batch: Batch) {
        // The closure reads only within the array, and keeps no pointer.
        let producer = batch.request.bytes.withUnsafeBytes { RecordBatchView.producer(ofHead: $0) }
        switch order.add(batch, to: batch.request.topic, batch.request.partition, by: producer) {
        case .send(let ticket): send(batch, ticket)
        case .refuse: set(.failure(Order.behindFailure), at: batch.place)
        case .hold: break
        }
    }

    func refuse(_ failure: KafkaFailure, at place: Place) { update(place) { $0.refuse(failure, at: place) } }

    func accept(_ answer: BatchAnswer, to tag: UInt64) {
        if let (place, ticket) = sent.remove(tag) { finish(ticket, with: answer.result, id: answer.id, at: place) }
    }

    private func send(_ batch: Batch, _ ticket: Order.Ticket) {
        switch batch.engine {
        case .failure(let refusal): finish(ticket, with: .failure(refusal), at: batch.place)
        case .success(let engine):
            if requests == nil { requests = ProduceRequests(server.services.batches(to: engine), on: loop) }
            requests?.submit(batch.request, from: self, tag: sent.insert((batch.place, ticket)))
        }
    }

    private func finish(
        _ ticket: Order.Ticket, with result: Result<ProduceReceipt, RequestError>, id: String? = nil, at place: Place
    ) {
        let outcome = order.finish(ticket, with: result)
        set(outcome.result, id: id, at: place)
        for batch in outcome.refused { set(.failure(Order.behindFailure), at: batch.place) }
        for (batch, ticket) in outcome.released { send(batch, ticket) }
    }

    private func set(_ result: Result<ProduceReceipt, RequestError>, id: String? = nil, at place: Place) {
        update(place) { $0.set(result, id: id, at: place, from: server) }
    }

    private func update(_ place: Place, _ change: (inout ProduceAnswer) -> Void) {
        var isComplete = false
        answers.update(place.request) { answer in
            change(&answer)
            isComplete = answer.isComplete
        }
        if isComplete { answers.remove(place.request)?.send() }
    }
}
