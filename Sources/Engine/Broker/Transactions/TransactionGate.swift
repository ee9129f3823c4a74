// Holds a transaction's first batches in a partition until the coordinator has confirmed that the partition takes part.
// That costs one message and no write. Batches of one producer must leave in the order in which they came.
package import Cluster
import SegmentedLog
import Synchronization

/// What partitions ask the coordinators of transactions. A refusal, nil or `false` comes from a confirmed leader.
package protocol TransactionCoordinators: Sendable {
    /// Finds the number of the open transaction that has this partition.
    /// Fails with `outsideTransaction` or `staleProducerEpoch` if there is none.
    func transactionNumber(
        of producer: ProducerIdentity, in partition: Partition,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Finds the number of the producer's transaction whose marker the partition can still expect; nil if none.
    func awaitedMarker(
        of producer: ProducerIdentity, in partition: Partition,
        completion: @escaping @Sendable (Result<UInt64?, RequestError>) -> Void)

    /// Finds out whether a backup with this or a lower number is running.
    func hasCut(through number: UInt64, completion: @escaping @Sendable (Result<Bool, RequestError>) -> Void)
}

final class TransactionGate: Sendable {
    /// Lets a waiting batch continue, or refuses it with the error.
    typealias Passage = @Sendable (RequestError?) -> Void

    /// An empty frame of this kind announces transactions. A replica without one need not search its log for them.
    static let noteKind: FrameKind = .command
    /// The most bytes that may wait in the gate of one node; a further batch is refused as unavailable. Each batch
    /// counts as at least `batchBytesMin`. All waiting batches count in the node's budget for requests, and large ones
    /// must fit it.
    static let bytesMax: Int = 256 << 20
    private static let batchBytesMin: Int = 1024

    private struct Key: Hashable {
        let group: GroupID
        let producer: ProducerIdentity
    }
    private struct State {
        var queues: [Key: [(bytes: Int, pass: Passage)]] = [:]
        var bytes: Int = 0
    }
    private enum Step { case pass, ask, wait, refuse }

    private let state: Mutex<State> = Mutex(State())
    private let coordinators: any TransactionCoordinators
    private let inbox: HostInbox

    init(coordinators: any TransactionCoordinators, inbox: HostInbox) {
        (self.coordinators, self.inbox) = (coordinators, inbox)
    }

    /// Calls `pass` once, at once if the transaction is known to the partition, which this node leads in `term`.
    func enter(
        _ partition: Partition, term: UInt64, as producer: ProducerIdentity, bytes: Int, pass: @escaping Passage
    ) {
        let (key, bytes) = (Key(group: partition.group, producer: producer), max(bytes, Self.batchBytesMin))
        let isKnown = partition.withGrants { grants, table in
            table.map { grants.allows(producer, in: $0, term: term) } ?? false
        }
        let step: Step = state.withLock { state in
            let isFirst = state.queues[key] == nil
            if isFirst, isKnown { return .pass }
            let isExempt = bytes <= MemoryBudget.smallBytesMax || state.bytes == 0
            let limit = min(Self.bytesMax, isExempt ? .max : inbox.memory.ceilingBytes(of: .requests))
            guard state.bytes + bytes <= limit else { return .refuse }
            inbox.memory.change(.requests, by: bytes)
            state.bytes += bytes
            state.queues[key, default: []].append((bytes, pass))
            return isFirst ? .ask : .wait
        }
        switch step {
        case .pass: pass(nil)
        case .ask: ask(for: key, in: partition, term: term)
        case .wait: break
        case .refuse: pass(.unavailable("too many batches wait for their transactions' coordinators; slow down"))
        }
    }

    private func ask(for key: Key, in partition: Partition, term: UInt64) {
        let waitingCount = state.withLock { $0.queues[key]?.count ?? 0 }
        coordinators.transactionNumber(of: key.producer, in: partition) { [self] result in
            switch result {
            case .success(let number): grant(number, for: key, in: partition, term: term)
            case .failure(.invalid(let kind, let why)):
                // A batch that came after the question may belong to a transaction that began after the answer.
                guard refuse(first: waitingCount, of: key, .invalid(kind, why)) else { return }
                ask(for: key, in: partition, term: term)
            case .failure(let error): open(key, .unavailable("the transaction's coordinator did not answer (\(error))"))
            }
        }
    }

    private func grant(_ number: UInt64, for key: Key, in partition: Partition, term: UInt64) {
        let (isTaken, isAnnounced) = partition.withGrants { grants, table in
            (grants.insert(key.producer, number: number, beside: table), grants.announcedTerm == term)
        }
        guard isTaken else {
            let why =
                "\(partition.title) has \(TransactionTable.openMax) open transactions; end some, or add partitions"
            return open(key, .invalid(.tooManyTransactions, why))
        }
        if isAnnounced { return open(key, nil) }
        // If this proposal fails, the batches fail too: for the same reason, or because the log does not announce
        // transactions.
        var note = Proposal(payload: []) { [self] _ in open(key, nil) }
        note.frameKind = Self.noteKind
        inbox.post(.propose(key.group, note))
    }

    /// Returns whether later batches still wait.
    private func refuse(first count: Int, of key: Key, _ refusal: RequestError) -> Bool {
        let (leaving, hasMore) = state.withLock { state in
            let queue = state.queues[key] ?? []
            state.queues[key] = queue.count > count ? Array(queue[count...]) : nil
            state.bytes -= queue.prefix(count).reduce(0) { $0 + $1.bytes }
            assert(state.queues.isEmpty ? state.bytes == 0 : state.bytes >= 0, "only waiting batches count")
            return (queue.prefix(count), queue.count > count)
        }
        release(leaving, refusal)
        return hasMore
    }

    private func release(_ leaving: ArraySlice<(bytes: Int, pass: Passage)>, _ refusal: RequestError?) {
        for batch in leaving {
            inbox.memory.change(.requests, by: -batch.bytes)
            batch.pass(refusal)
        }
    }

    /// The queue stays until it is empty, so that no batch overtakes those that are leaving.
    private func open(_ key: Key, _ refusal: RequestError?) {
        while true {
            let leaving: [(bytes: Int, pass: Passage)] = state.withLock { state in
                let leaving = state.queues[key] ?? []
                state.queues[key] = leaving.isEmpty ? nil : []
                state.bytes -= leaving.reduce(0) { $0 + $1.bytes }
                assert(state.queues.isEmpty ? state.bytes == 0 : state.bytes >= 0, "only waiting batches count")
                return leaving
            }
            if leaving.isEmpty { return }
            release(leaving[...], refusal)
        }
    }
}
