// Hands one connection's batches to the broker in the order that ``ProduceOrder`` gives. A plain batch goes at once, on
// the event loop. The broker decompresses a compressed one to check it, so that goes through a task beside the loops,
// and later batches must not overtake it.
import Broker
import Cluster
import FrontEndKit
import Records
import Synchronization

/// The batches of one connection. The connection bounds its unanswered requests, and so this queue.
final class ProduceQueue: Sendable {
    struct Batch: Sendable {
        let bytes: [UInt8]
        let topic: String
        let partition: UInt32
        let acks: Acks
        /// The client's time limit; nil for the server's.
        let milliseconds: UInt32?
        /// Fails the batch in its turn, so that the batches behind it are not stored without it.
        let refusal: RequestError?
        let requests: ProduceRequests
        /// Called once, on any thread. `id` names a failed request in the node's log.
        let respond: @Sendable (Result<ProduceReceipt, RequestError>, _ id: String?) -> Void
    }

    private typealias Order = ProduceOrder<Batch>
    private typealias Entry = (batch: Batch, ticket: Order.Ticket)

    private struct State {
        var order: Order = Order()
        /// The batches that the task has yet to send.
        var ready: [Entry] = []
        var hasTask: Bool = false
        /// The batches that the broker has not answered.
        var sentCount: Int = 0

        var maySendAtOnce: Bool { ready.isEmpty && !hasTask && sentCount < ProduceQueue.sentMax }
        /// The task waits for half of the room, so that it sends many batches at a time.
        var isTaskDue: Bool { !ready.isEmpty && sentCount <= ProduceQueue.sentMax / 2 }

        /// - Returns: whether the caller must start the task.
        mutating func enqueue(_ entries: [Entry]) -> Bool {
            ready += entries
            guard !hasTask, isTaskDue else { return false }
            hasTask = true
            return true
        }
    }

    /// The batches that the broker has at a time. One request could otherwise fill the node's `PendingRequests`.
    static let sentMax: Int = 4096

    private let state: Mutex<State> = Mutex(State())

    /// Call it in the order of the wire.
    func add(_ batch: Batch) {
        // The closure reads only within the array, and keeps no pointer.
        let producer: RecordBatch.Producer = batch.bytes.withUnsafeBytes { RecordBatchView.producer(ofHead: $0) }
        let isCompressed: Bool = RecordBatchView.isCompressed(batch.bytes)
        let (step, needsTask): (Order.Step, Bool) = state.withLock { state in
            let step: Order.Step = state.order.add(batch, to: batch.topic, batch.partition, by: producer)
            guard case .send(let ticket) = step else { return (step, false) }
            if isCompressed || !state.maySendAtOnce { return (.hold, state.enqueue([(batch, ticket)])) }
            state.sentCount += 1
            return (step, false)
        }
        switch step {
        case .send(let ticket): send(batch, ticket)
        case .refuse: batch.respond(.failure(Order.behindFailure), nil)
        case .hold: if needsTask { startTask() }
        }
    }

    private func send(_ batch: Batch, _ ticket: Order.Ticket) {
        let respond = batch.respond
        let finish: @Sendable (Result<ProduceReceipt, RequestError>, String?) -> Void = { [self] result, id in
            let (outcome, needsTask): (Order.Outcome, Bool) = state.withLock { state in
                let outcome: Order.Outcome = state.order.finish(ticket, with: result)
                state.sentCount -= 1
                return (outcome, state.enqueue(outcome.released))
            }
            if needsTask { startTask() }
            respond(outcome.result, id)
            for refused in outcome.refused { refused.respond(.failure(Order.behindFailure), nil) }
        }
        if let refusal: RequestError = batch.refusal { return finish(.failure(refusal), nil) }
        batch.requests.submit(
            batch.bytes, to: batch.topic, batch.partition, acks: batch.acks, milliseconds: batch.milliseconds,
            respond: finish)
    }

    private func startTask() {
        Task.detached { [self] in
            while let entries: [Entry] = drainReady() {
                for (batch, ticket) in entries { send(batch, ticket) }
                await Task.yield()
            }
        }
    }

    /// Returns nil when the task must end.
    private func drainReady() -> [Entry]? {
        state.withLock { state in
            state.hasTask = state.isTaskDue
            guard state.hasTask else { return nil }
            let entries: [Entry] = Array(state.ready.prefix(Self.sentMax - state.sentCount))
            state.ready = Array(state.ready.dropFirst(entries.count))
            state.sentCount += entries.count
            return entries
        }
    }
}
