// Clients that send the operations of a trace. The operations of one key keep their order: a write waits for all
// earlier ones, and a read for the earlier writes. Other keys go on meanwhile, and the wait counts as response time.
import LoadCore

struct TraceClients: LoopWorkload {
    typealias Source = () throws(LoadGenError) -> TraceOperation?

    /// A key with operations that have begun, or that may begin.
    private struct BusyKey {
        var reads: Int = 0
        var writes: Int = 0
        /// A write has overlapped another operation, so the order of their effects is unknown.
        var isContended: Bool = false
        /// Operations that are due, and wait for the key's earlier operations.
        var held: ArraySlice<TraceOperation> = []

        func admits(_ kind: OperationKind) -> Bool { writes == 0 && (kind == .read || reads == 0) }

        mutating func enter(_ kind: OperationKind) {
            isContended = isContended || !admits(kind)
            if kind == .read { reads += 1 } else { writes += 1 }
        }
    }

    /// When this many operations wait for their keys, the whole trace waits.
    static let heldMax: Int = 16_384

    private(set) var ledger: TraceLedger
    private(set) var failure: LoadGenError?
    /// Operations that were taken from the source, and those of them that waited for their key.
    private(set) var taken: UInt64 = 0
    private(set) var delayed: UInt64 = 0
    /// The totals of the successful operations, by the raw value of their kind.
    private(set) var payloads: [(operations: Int, bytes: Int)] = OperationKind.allCases.map { _ in (0, 0) }
    private let isPaced: Bool
    private let keepsOrder: Bool
    /// Nil after the source has ended.
    private var source: Source?
    /// The next operation of the source.
    private var head: TraceOperation?
    private var keys: [UInt64: BusyKey] = [:]
    private var heldCount: Int = 0
    /// Operations whose wait is over. Their keys count them as begun.
    private var released: ArraySlice<TraceOperation> = []
    private var current: [(operation: TraceOperation, version: UInt32, due: UInt64)?]
    /// Operations up to this time are due.
    private var horizon: UInt64

    /// - Parameters:
    ///   - isPaced: whether operations are due at their `nanoseconds`, or at once.
    ///   - source: gives the operations. Their expiries must be whole seconds.
    init(_ ledger: TraceLedger, clients: Int, isPaced: Bool, keepsOrder: Bool = true, source: @escaping Source) {
        (self.ledger, self.isPaced, self.keepsOrder, self.source) = (ledger, isPaced, keepsOrder, source)
        current = Array(repeating: nil, count: clients)
        horizon = isPaced ? 0 : .max
        settle()
    }

    var scratchBytes: Int { ledger.scratchBytes }
    var kinds: Int { OperationKind.allCases.count }
    var isExhausted: Bool { head == nil && heldCount == 0 && released.isEmpty }
    var isReady: Bool { isPaced || arrival != nil }

    private var arrival: RecordedArrival? {
        if let first = released.first { return RecordedArrival(nanoseconds: first.nanoseconds, wasHeld: true) }
        guard let head, !mustWait(head) else { return nil }
        return RecordedArrival(nanoseconds: head.nanoseconds, wasHeld: false)
    }

    mutating func nextArrival(after nanoseconds: UInt64) -> RecordedArrival? {
        horizon = nanoseconds
        settle()
        return arrival
    }

    mutating func dropArrivals(_ count: Int) -> [Int] {
        let operation = take()
        leave(operation)
        return OperationKind.allCases.map { $0 == operation.kind ? 1 : 0 }
    }

    private func mustWait(_ operation: TraceOperation) -> Bool {
        guard keepsOrder, operation.nanoseconds <= horizon, let key = keys[operation.hash] else { return false }
        return !key.held.isEmpty || !key.admits(operation.kind)
    }

    /// Reads on until an operation need not wait for its key.
    private mutating func settle() {
        while true {
            if head == nil, let source {
                do throws(LoadGenError) { head = try source() } catch { failure = error }
                if head == nil { self.source = nil } else { taken += 1 }
            }
            guard let operation = head, heldCount < Self.heldMax, mustWait(operation) else { return }
            keys[operation.hash]?.held.append(operation)
            (head, heldCount, delayed) = (nil, heldCount + 1, delayed + 1)
        }
    }

    private mutating func take() -> TraceOperation {
        if let operation = released.popFirst() { return operation }
        guard let operation = head.take() else { preconditionFailure("a loop begins only what has arrived") }
        keys[operation.hash, default: BusyKey()].enter(operation.kind)
        settle()
        return operation
    }

    /// Ends an operation, and releases those that waited for it.
    private mutating func leave(_ operation: TraceOperation) {
        guard var key = keys.removeValue(forKey: operation.hash) else { preconditionFailure("its key is busy") }
        if operation.kind == .read { key.reads -= 1 } else { key.writes -= 1 }
        while let next = key.held.first, key.admits(next.kind) {
            key.enter(next.kind)
            released.append(key.held.removeFirst())
            heldCount -= 1
        }
        if key.reads + key.writes > 0 { keys[operation.hash] = consume key }
        settle()
    }

    mutating func begin(_ client: Int, due: UInt64) -> Int {
        let operation = take()
        current[client] = (operation, operation.kind == .read ? 0 : ledger.issue(operation), due)
        return operation.kind.rawValue
    }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        guard let own = current[client] else { preconditionFailure("the client has begun an operation") }
        return ledger.request(own.operation, version: own.version, in: scratch)
    }

    mutating func complete(_ client: Int, _ reply: Reply) -> Completion {
        guard let (operation, version, due) = current[client] else { return .mismatch }
        let isAlone = keys[operation.hash]?.isContended == false
        var bytes = ledger.payloadBytes(of: operation)
        switch (operation.kind == .read, reply) {
        case (true, .value(let value)):
            ledger.judge(operation, found: value, isAlone: isAlone)
            bytes += value.count
        case (true, .missing): ledger.judge(operation, found: nil, isAlone: isAlone)
        case (false, .stored): if isAlone { ledger.acknowledge(operation, version: version, begun: due) }
        default: return .mismatch
        }
        payloads[operation.kind.rawValue].operations += 1
        payloads[operation.kind.rawValue].bytes += bytes
        current[client] = nil
        leave(operation)
        return .done
    }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        guard let operation = current[client].take()?.operation else { return }
        if mayBeApplied, operation.kind != .read { ledger.markUnknown(operation) }
        leave(operation)
    }
}
