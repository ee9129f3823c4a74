// The produce requests of one connection, on its event loop. It hands their batches to the request layer in the order
// that ``ProduceOrder`` gives. Small requests and their answers are used again, so that they need no allocation.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import NIOCore
import Records

/// The connection bounds its unanswered requests, and so this queue.
final class ProduceQueue {
    /// The broker, or why the batch is refused. A refused batch fails in its place in the order, so that the batches
    /// behind it are not stored without it.
    typealias Engine = Result<KafkaEngine.Handle, RequestError>
    typealias Order = ProduceOrder<Held>

    struct Held {
        let batch: BatchRequest
        let engine: Engine
        let answer: ProduceAnswer
        let place: Int
    }

    /// The most answers to small Produce requests that a connection keeps for reuse, until it is idle. Kafka's clients
    /// have 5 requests in flight by default.
    private static let spareAnswersMax: Int = 32

    private let services: KafkaServices
    private let loop: any EventLoop
    private let flow: ConnectionFlow
    /// Made for the first batch that is admitted.
    private var requests: ProduceRequests?
    private var order: Order = Order()
    /// A request that is kept for reuse, without its records.
    private var spareRequest: ProduceRequest?
    private var spareAnswers: [ProduceAnswer] = []

    init(_ services: KafkaServices, on loop: any EventLoop, flow: ConnectionFlow) {
        (self.services, self.loop, self.flow) = (services, loop, flow)
    }

    // MARK: Reuse

    /// Reads what follows a request's header.
    func read(_ body: ByteBuffer, version: Int16) throws -> ProduceRequest {
        var request = spareRequest.take() ?? ProduceRequest()
        try KafkaFrame.readRequest(into: &request, version: version, from: body)
        return request
    }

    func unusedAnswer() -> ProduceAnswer { spareAnswers.popLast() ?? ProduceAnswer() }

    /// - Parameter request: its records must have been removed.
    func keep(_ request: consuming ProduceRequest) {
        request.transactionalID = nil
        spareRequest = request
    }

    func keep(_ answer: ProduceAnswer) { if spareAnswers.count < Self.spareAnswersMax { spareAnswers.append(answer) } }

    func releaseCapacity() { (spareRequest, spareAnswers) = (nil, []) }

    // MARK: Batches

    /// Call it in the order of the wire.
    func add(_ batch: BatchRequest, for engine: Engine, at place: Int, of answer: ProduceAnswer) {
        // The closure reads only within the array, and keeps no pointer.
        let producer = batch.bytes.withUnsafeBytes { RecordBatchView.producer(ofHead: $0) }
        let step = order.add(
            Held(batch: batch, engine: engine, answer: answer, place: place), to: batch.topic, batch.partition,
            by: producer)
        switch step {
        case .send(let ticket): send(batch, to: engine, ticket, at: place, of: answer)
        case .refuse: answer.set(.failure(Order.behindFailure), at: place, from: services)
        case .hold: break
        }
    }

    private func send(
        _ batch: BatchRequest, to engine: Engine, _ ticket: Order.Ticket, at place: Int, of answer: ProduceAnswer
    ) {
        switch engine {
        case .failure(let refusal): finish(ticket, with: .failure(refusal), at: place, of: answer)
        case .success(let engine):
            if requests == nil { requests = ProduceRequests(services.batches(to: engine), on: loop, flow: flow) }
            answer.noteSent(at: place, with: ticket)
            requests?.submit(batch, from: answer, tag: UInt64(place))
        }
    }

    /// Gives a batch its result, and goes on with those that were held behind it.
    func finish(
        _ ticket: Order.Ticket, with result: Result<ProduceReceipt, RequestError>, id: String? = nil, at place: Int,
        of answer: ProduceAnswer
    ) {
        let outcome = order.finish(ticket, with: result)
        answer.set(outcome.result, id: id, at: place, from: services)
        for held in outcome.refused { held.answer.set(.failure(Order.behindFailure), at: held.place, from: services) }
        for (held, ticket) in outcome.released {
            send(held.batch, to: held.engine, ticket, at: held.place, of: held.answer)
        }
    }
}
