// A log entry may change only so many bytes of the store, and how many a transaction changes shows only when it is
// applied. A write for which its entry has no capacity left is *deferred*: it changes nothing, and is proposed again.
// Later writes of its connection must not overtake it, so they are proposed in the same *chain*, and the store defers
// the rest of a chain that is broken. Decision 21 has the details.
import Base
import Cluster
import KeyValue

/// Gives the writes of one event loop their chains.
struct WriteChains {
    /// Whether and why an entry may defer a write.
    enum Kind {
        /// It is deferred only behind another write of its chain.
        case plain
        /// It may be deferred, because the history must keep the values that it deletes.
        case deleteWithHistory
        /// A plain write that was deferred. It keeps the form that it had in its chain, so it needs a chain again.
        case plainAgain
        /// It may be deferred, and is answered by a ``KeyspaceAnswer``.
        case keyspace, keyspaceInSession

        init(_ write: PendingWrite, in order: WriteOrder?, _ store: any KeyValueBatchService) {
            switch write {
            case .new(let operation): self.init(operation, in: order, store)
            case .deferred(_, let kind, _): self = kind == .plain ? .plainAgain : kind
            }
        }

        private init(_ operation: KeyOperation, in order: WriteOrder?, _ store: any KeyValueBatchService) {
            if case .keyspace(_, let session, _) = operation {
                self = session == nil ? .keyspace : .keyspaceInSession
            } else if operation.mayBeDeferred(guardsHistory: order != nil && store.keepsHistory) {
                self = .deleteWithHistory
            } else {
                self = .plain
            }
        }
    }

    /// How a write goes into the log.
    struct Placement {
        let kind: Kind
        let chain: ChainID?
    }

    /// Loops and nodes begin at different slots, so that their chains rarely share one.
    private var slot: UInt8
    /// The newest break that an answer has reported. A new chain names it, so that older breaks don't stop the chain.
    private var knownBreak: UInt64 = 0

    /// - Parameter seed: differs between loops and nodes.
    init(seed: UInt64) { slot = UInt8(truncatingIfNeeded: SeededRandom.mix(seed)) }

    /// Places a write behind those that its connection has in flight, or begins a chain if it may be deferred.
    mutating func place(_ kind: Kind, in order: WriteOrder?) -> Placement {
        if let order, order.isBusy { return Placement(kind: kind, chain: order.chain) }
        guard kind != .plain, order != nil else { return Placement(kind: kind, chain: nil) }
        slot &+= 1
        return Placement(kind: kind, chain: ChainID(slot: slot, knownBreak: knownBreak))
    }

    /// Notes that a write has joined the pass. Returns nil if no entry can defer it.
    func add(_ write: Placement, in order: WriteOrder?, mayWaitForMemory: Bool = false) -> DeferrableWrite? {
        let isBehind = order?.isBusy == true
        guard isBehind || write.kind != .plain else { return nil }
        let number = order?.begin(in: write.chain, isPlain: write.kind == .plain) ?? 0
        return DeferrableWrite(order: order, number: number, kind: write.kind, mayWaitForMemory: mayWaitForMemory)
    }

    mutating func noteBreak(_ number: UInt64) { knownBreak = max(knownBreak, number) }
}

/// A write that is admitted, but not in the log.
enum PendingWrite {
    case new(KeyOperation)
    case deferred(EncodedWrite, WriteChains.Kind, mayWaitForMemory: Bool)

    var byteCount: Int {
        switch self {
        case .new(let operation): operation.byteCount
        case .deferred(let encoded, _, _): encoded.byteCount
        }
    }
}

/// A write in flight that an entry may defer. Its keys and values are not kept, because that would cost each write a
/// copy: a deferral is rare, and the proposal has the same bytes.
struct DeferrableWrite {
    let order: WriteOrder?
    /// Its place in `order`.
    let number: UInt64
    fileprivate let kind: WriteChains.Kind
    fileprivate let mayWaitForMemory: Bool

    /// The write for its next proposal, given its bytes in the last one.
    func again(_ encoded: EncodedWrite) -> PendingWrite { .deferred(encoded, kind, mayWaitForMemory: mayWaitForMemory) }

    /// Whether it is answered by a ``KeyspaceAnswer``.
    var isKeyspace: Bool { kind == .keyspace || kind == .keyspaceInSession }
}

extension KeyAnswer {
    /// The answer to a write that gives a number.
    init(_ result: Result<UInt64, RequestError>) {
        switch result {
        case .success(let number): self = .number(number)
        case .failure(let error): self = .failed(error)
        }
    }
}
