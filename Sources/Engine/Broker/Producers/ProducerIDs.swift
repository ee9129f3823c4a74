// Assigns ids to idempotent producers. The controller reserves them in blocks, so a node asks once per thousand
// producers. Ids left over when a node stops are never used. No id may be assigned twice.
package import Cluster
import Synchronization

/// The id and epoch that an idempotent producer writes into its batches.
package struct ProducerIdentity: Hashable, Sendable {
    /// The producer id, unique in the cluster.
    package var id: Int64
    /// The producer epoch. A higher epoch fences older instances with the same id.
    package var epoch: Int16

    /// Creates a producer identity.
    package init(id: Int64, epoch: Int16) {
        self.id = id
        self.epoch = epoch
    }
}

/// The ids of one node. Safe to use from any thread.
package final class ProducerIDs: Sendable {
    /// Ids that the controller sets aside at once.
    static let blockCount: UInt32 = 1000
    /// The most producers that may wait for a block of ids. A further one is refused as unavailable, and tries again.
    static let waitersMax = 4096

    package typealias Completion = @Sendable (Result<ProducerIdentity, RequestError>) -> Void

    private struct State {
        var next: UInt64 = 0
        var end: UInt64 = 0
        var waiting: [Completion] = []
        /// The controller was asked for a block.
        var isAsking = false

        mutating func take() -> ProducerIdentity? {
            guard next < end, let id = Int64(exactly: next) else { return nil }
            next += 1
            return ProducerIdentity(id: id, epoch: 0)
        }
    }
    private let state = Mutex(State())
    /// Asks the controller to reserve ids, and completes with the first one.
    private let allocate: @Sendable (UInt32, @escaping @Sendable (Result<UInt64, RequestError>) -> Void) -> Void

    init(
        allocate: @escaping @Sendable (UInt32, @escaping @Sendable (Result<UInt64, RequestError>) -> Void) -> Void
    ) {
        self.allocate = allocate
    }

    /// Takes its ids from the controller.
    package convenience init(inbox: HostInbox) {
        self.init { count, completion in
            let command = ControllerCommand.topics(.allocateProducers(count: count))
            let proposal = Proposal(
                payload: command.encoded, requiredLevel: command.requiredLevel, completion: completion)
            inbox.post(.propose(.controller, proposal))
        }
    }

    /// Gives out an id that nobody had before.
    package func next(_ completion: @escaping Completion) {
        enum Step { case give(ProducerIdentity), ask, wait, refuse }
        let step: Step = state.withLock { state in
            if let identity = state.take() { return .give(identity) }
            guard state.waiting.count < Self.waitersMax else { return .refuse }
            state.waiting.append(completion)
            defer { state.isAsking = true }
            return state.isAsking ? .wait : .ask
        }
        switch step {
        case .give(let identity): completion(.success(identity))
        case .ask: ask()
        case .wait: break
        case .refuse: completion(.failure(.unavailable("too many producers wait for their ids; try again")))
        }
    }

    private func ask() { allocate(Self.blockCount) { [self] in receive($0) } }

    private func receive(_ result: Result<UInt64, RequestError>) {
        var answers: [(Completion, Result<ProducerIdentity, RequestError>)] = []
        let asksAgain = state.withLock { state in
            assert(state.isAsking, "a node asks for one block of ids at a time")
            switch result {
            case .success(let first):
                (state.next, state.end) = (first, first &+ UInt64(Self.blockCount))
                while let completion = state.waiting.first, let identity = state.take() {
                    state.waiting.removeFirst()
                    answers.append((completion, .success(identity)))
                }
            case .failure(let error):
                answers = state.waiting.map { ($0, .failure(error)) }
                state.waiting = []
            }
            state.isAsking = !state.waiting.isEmpty
            return state.isAsking
        }
        for (completion, answer) in answers { completion(answer) }
        if asksAgain { ask() }
    }
}

extension ReplicatedBroker {
    /// Assigns an unused id, with epoch 0, to a new idempotent producer.
    package func initProducer(completion: @escaping @Sendable (Result<ProducerIdentity, RequestError>) -> Void) {
        producerIDs.next(completion)
    }
}
