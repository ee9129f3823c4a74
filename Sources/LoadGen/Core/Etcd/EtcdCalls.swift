// The operations of a load on etcd's API, and the check of every answer and event.
import Base

struct EtcdCalls: LoopWorkload {
    /// A client's current operation.
    private struct Call {
        var operation: EtcdPhase.Operation = .get
        /// The key. For a page, this is its first key.
        var key: Int = 0
        var write: UInt32 = 0
        /// The ledger's revision when the operation began.
        var revisionMin: UInt64 = 0
        /// For a list: the revision of its first page.
        var revision: UInt64 = 0
        var isRepeated: Bool = false
    }

    static let rangePath: String = "/etcdserverpb.KV/Range"
    /// Writers wait while the watchers are more than this many writes behind. A measured rate is therefore one that the
    /// watchers can follow.
    private static let writesAheadMax: Int = 1000
    /// The start times of this many recent writes are kept, to measure the delays of their events.
    private static let writesTimed: Int = 1 << 20

    private let shape: EtcdShape
    private(set) var ledger: EtcdLedger
    private(set) var watchers: EtcdWatchers?
    /// The events of this phase: one for each watcher of each write, timed from the start of the write.
    private(set) var events: LoopTally?
    private(set) var created: Int = 0
    private(set) var failure: LoadGenError?
    /// One call for each client. The last element belongs to the extra client that runs the lists.
    private var calls: [Call]
    private var operation: EtcdPhase.Operation = .get
    private var operationsLeft: Int = 0
    private var random: SeededRandom
    private var writes: UInt32 = 0
    private var writeTimes: [UInt64] = []
    private var listed: Int = 0

    init(_ shape: EtcdShape) {
        self.shape = shape
        ledger = EtcdLedger(shape)
        calls = Array(repeating: Call(), count: shape.clients + 1)
        random = SeededRandom(seed: shape.codec.seed)
    }

    mutating func follow(with watchers: EtcdWatchers?) {
        self.watchers = watchers
        writeTimes = watchers == nil ? [] : Array(repeating: 0, count: Self.writesTimed)
    }

    mutating func beginPhase(_ operation: EtcdPhase.Operation, count: Int) {
        (self.operation, operationsLeft, events) = (operation, count, nil)
    }

    mutating func auditWatchers() { watchers?.audit() }

    var scratchBytes: Int { 0 }
    var isExhausted: Bool { operationsLeft == 0 }
    var isReady: Bool { watchers?.undelivered ?? 0 <= Self.writesAheadMax * shape.watchers(of: 0) }
    var awaitsEvents: Bool { watchers?.undelivered ?? 0 > 0 }

    mutating func begin(_ client: Int, due: UInt64) -> Int {
        var call = Call(operation: client == shape.clients ? .list : operation, revisionMin: ledger.revision)
        if client < shape.clients { operationsLeft -= 1 }
        switch call.operation {
        case .get: call.key = random.below(shape.keys)
        case .page, .list:
            call.key = shape.key(of: listed % shape.kinds, at: 0)
            listed += 1
        case .create, .put, .compareAndSet:
            call.key = ledger.reserve(from: operation == .create ? created : random.below(shape.keys))
            if operation == .create { created += 1 }
            writes &+= 1
            call.write = writes
            if !writeTimes.isEmpty { writeTimes[Int(writes) % Self.writesTimed] = due }
        }
        calls[client] = call
        return 0
    }

    func request(_ client: Int, in scratch: UnsafeMutableRawBufferPointer) -> Request {
        let call = calls[client]
        return switch call.operation {
        case .put: .call(path: "/etcdserverpb.KV/Put", message: shape.put(call.key, write: call.write))
        case .create, .compareAndSet:
            .call(
                path: "/etcdserverpb.KV/Txn",
                message: shape.compareAndSet(call.key, write: call.write, revision: ledger.modRevision(of: call.key)))
        case .get: .call(path: Self.rangePath, message: shape.get(call.key))
        case .page, .list: .call(path: Self.rangePath, message: shape.page(from: call.key, revision: call.revision))
        }
    }

    mutating func complete(_ client: Int, _ reply: Reply) throws -> Completion {
        guard case .value(let message) = reply else { return .mismatch }
        let call = calls[client]
        switch call.operation {
        case .create, .put, .compareAndSet:
            let result = try EtcdWriteResult(message, isTransaction: call.operation != .put)
            let revision = ledger.complete(
                call.key, write: call.write, revisionMin: call.revisionMin, isRepeated: call.isRepeated, result)
            if let revision { watchers?.expect(call.key, at: revision) }
        case .get, .page, .list:
            let page = try EtcdPage(message)
            let next = ledger.check(
                page, from: call.key, isSingle: call.operation == .get, asked: call.revision,
                revisionMin: call.revision > 0 ? 0 : call.revisionMin)
            if call.operation == .list, let next {
                calls[client].key = next
                if call.revision == 0 { calls[client].revision = page.revision }
                return .continues
            }
        }
        return .done
    }

    /// A compare-and-set is safe to repeat: at most one attempt passes the compare, and the answer shows which.
    mutating func mayRepeat(_ client: Int) -> Bool {
        calls[client].isRepeated = calls[client].operation != .put
        return calls[client].isRepeated
    }

    mutating func abandon(_ client: Int, mayBeApplied: Bool) {
        if mayBeApplied { failure = .cluster("a write has an unknown outcome, so no later answer can be checked") }
    }

    mutating func observe(_ stream: Int, _ reply: Reply, at time: UInt64, window: Range<UInt64>) throws {
        guard case .value(let message) = reply else { return }
        var tally = events.take() ?? LoopTally(window: window, isPaced: false)
        defer { events = tally }
        let (writes, writeTimes) = (writes, writeTimes)
        try watchers?.receive(message, on: stream) { write in
            tally.succeed(
                from: writes &- write < Self.writesTimed ? writeTimes[Int(write) % Self.writesTimed] : 0, at: time)
        }
    }
}
