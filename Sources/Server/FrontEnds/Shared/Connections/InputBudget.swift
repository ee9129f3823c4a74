// Decides who may fill the memory budget's part for requests, over every protocol.
//
// While they use half of it, connections of RESP, HTTP and Kafka take turns: the others are not read, and TCP slows
// their clients down. Unfinished requests alone could fill the budget for ever, so one connection at a time may
// overdraw it to finish its request.
//
// gRPC's calls share a socket, so they are slowed down by their windows instead; see `MessageIntake`.
import Cluster
import NIOCore
import Synchronization

/// Gives connections their quotas of input. Any thread may use it.
package final class InputBudget: Sendable {
    /// The most memory for requests, however large the node is: more requests at once would make it no faster. Once
    /// connections hold half of their limit, they are read one after another, oldest first. If the waiting connections
    /// alone fill the limit, a further one is closed.
    package static let defaultBytesMax: Int = 512 << 20
    /// A connection or a call that holds at most this much is never delayed or refused, and takes no lock.
    package static let uncountedBytesMax: Int = MemoryBudget.smallBytesMax
    /// The bytes that a connection may read under one quota, or as many as it holds already if that is more.
    static let quotaBytes: Int = 1 << 20

    enum Verdict {
        case read, wait
        /// So many connections wait that their first bytes exceed the budget.
        case close
    }

    private struct Share {
        var heldBytes: Int = 0
        /// The bytes that the connection may hold once it has used up its quota.
        var allowedBytes: Int = 0
        /// Set while it is in the queue.
        var wake: (@Sendable () -> Void)?

        var countedBytes: Int { max(heldBytes, allowedBytes) }
        var waitingBytes: Int { wake == nil ? 0 : heldBytes }
    }

    private struct Ledger {
        private var shares: [UInt64: Share] = [:]
        private(set) var usedBytes: Int = 0
        private(set) var waitingBytes: Int = 0
        var queue: CircularBuffer<UInt64> = CircularBuffer()
        /// Never nil while a connection is in the queue.
        var overdrawer: UInt64?

        subscript(id: UInt64) -> Share {
            get { shares[id] ?? Share() }
            set {
                let old = self[id]
                usedBytes += newValue.countedBytes - old.countedBytes
                waitingBytes += newValue.waitingBytes - old.waitingBytes
                shares[id] = newValue.heldBytes == 0 ? nil : newValue
            }
        }

        mutating func endQuota(of id: UInt64) {
            self[id].allowedBytes = 0
            if overdrawer == id { overdrawer = nil }
        }

        /// Returns the shares to wake.
        mutating func grantQuotas(within bytesMax: Int) -> [Share] {
            var woken: [Share] = []
            while let id = queue.first {
                let share = self[id]
                let more = max(share.heldBytes, InputBudget.quotaBytes)
                let fits = usedBytes + more <= bytesMax
                guard fits || overdrawer == nil else { break }
                if !fits { overdrawer = id }
                self[id] = Share(heldBytes: share.heldBytes, allowedBytes: fits ? share.heldBytes + more : 0)
                queue.removeFirst()
                woken.append(share)
            }
            assert(queue.isEmpty || overdrawer != nil, "one connection reads, so the others don't wait for ever")
            assert(!queue.isEmpty || waitingBytes == 0, "a waiting connection is in the queue")
            return woken
        }
    }

    let memory: MemoryBudget
    package let writeSlots: WriteSlots
    /// One ``ReadAhead`` at a time may keep more than its part of the shared bytes.
    let aheadSlots: WriteSlots = WriteSlots(bytesMax: 0)
    /// Grows while the connection with that slot is served.
    let aheadProgress: Atomic<UInt64> = Atomic(0)
    private let ledger: Mutex<Ledger> = Mutex(Ledger())
    private let aheadBytes: Atomic<Int> = Atomic(0)

    init(memory: MemoryBudget) {
        self.memory = memory
        // Record batches may take the other half.
        writeSlots = WriteSlots(bytesMax: memory.shareBytes(of: .writes) / 2)
    }

    /// The memory that requests may hold while the node's other uses are within their shares.
    package var bytesMax: Int { min(memory.ceilingBytes(of: .requests), Self.defaultBytesMax) }
    package var usedBytes: Int { memory.usedBytes(of: .requests) }
    /// The bytes that the connections hold, or may still read under their quotas.
    var reservedBytes: Int { ledger.withLock { $0.usedBytes } }
    /// The current limit of ``reservedBytes``.
    private var reservedBytesMax: Int { min(memory.limitBytes(of: .requests), Self.defaultBytesMax) / 2 }
    package var waitingCount: Int { ledger.withLock { $0.queue.count } }

    // MARK: Connections

    private static let newestID: Atomic<UInt64> = Atomic(0)

    static func makeID() -> UInt64 { newestID.wrappingAdd(1, ordering: .relaxed).newValue }

    /// Sets the bytes that a connection holds. Its quota ends once it has released half of them.
    func hold(_ bytes: Int, for id: UInt64) {
        update { ledger in
            if bytes <= ledger[id].heldBytes / 2 { ledger.endQuota(of: id) }
            if bytes == 0, ledger[id].wake != nil { ledger.queue.removeAll { $0 == id } }
            ledger[id].heldBytes = bytes
        }
    }

    func endQuota(of id: UInt64) { update { $0.endQuota(of: id) } }

    /// Whether the end of this connection would let a waiting one go on.
    func isInTheWay(_ id: UInt64) -> Bool {
        ledger.withLock { !$0.queue.isEmpty && ($0.overdrawer == id || $0[id].countedBytes >= Self.quotaBytes) }
    }

    /// Decides whether a connection that holds some bytes may read more.
    /// - Parameters:
    ///   - awaitsAnswer: it asks again after its next answer, and so takes no place in the queue.
    ///   - wake: called once, on any thread, when the connection gets its quota.
    func ask(for id: UInt64, awaitsAnswer: Bool, wake: @escaping @Sendable () -> Void) -> Verdict {
        ledger.withLock { ledger in
            let share = ledger[id]
            assert(share.heldBytes > 0, "a connection without a share needs no permission")
            if ledger.queue.isEmpty, ledger.usedBytes < reservedBytesMax { return .read }
            if awaitsAnswer || share.wake != nil { return .wait }
            if share.heldBytes < share.allowedBytes { return .read }
            ledger.overdrawer = ledger.overdrawer ?? id
            if ledger.overdrawer == id { return .read }
            guard ledger.waitingBytes + share.heldBytes <= bytesMax else { return .close }
            ledger[id].wake = wake
            ledger.queue.append(id)
            return .wait
        }
    }

    private func update(_ change: (inout Ledger) -> Void) {
        let woken = ledger.withLock { ledger in
            change(&ledger)
            return ledger.grantQuotas(within: reservedBytesMax)
        }
        for share in woken { share.wake?() }
    }

    // MARK: Input that is read ahead

    /// Counts the chunks of a ``ReadAhead``. They are not in the ledger, because only their own client can make them
    /// leave.
    func changeAheadBytes(by bytes: Int) {
        aheadBytes.add(bytes, ordering: .relaxed)
        memory.change(.requests, by: bytes)
    }

    /// Whether a ``ReadAhead`` without the slot may keep more input. Clients that do not read share a quarter of the
    /// memory for requests, so that they delay nobody else.
    var admitsReadAhead: Bool {
        let limit = memory.limitBytes(of: .requests)
        return aheadBytes.load(ordering: .relaxed) < limit / 4 && usedBytes < limit
    }

    /// The input that the one ``ReadAhead`` with the slot may keep. It is constant, so a pipeline that fits alone also
    /// fits beside others.
    var aheadBytesMax: Int { memory.ceilingBytes(of: .requests) / 2 }
}

/// One connection's part of the ``InputBudget``. It lives on the connection's event loop.
struct InputShare {
    /// While others wait, a client in the middle of a large request or `MULTI` must send this much in each ``period``.
    /// Otherwise its connection is closed, if it is the one that may overdraw the budget or holds at least
    /// ``InputBudget/quotaBytes``.
    static let progressBytesMin: Int = 64 << 10
    static let period: TimeAmount = .seconds(5)

    private let budget: InputBudget
    private let id: UInt64 = InputBudget.makeID()
    private var heldBytes: Int = 0
    /// The bytes that count in the memory budget.
    private var memoryBytes: Int = 0
    private var awaitsAnswer: Bool = false
    private var isWaiting: Bool = false
    /// Since the last check: by how much the share has changed, and whether the node has held the client up.
    private var movedBytes: Int = 0
    private var wasDelayed: Bool = false

    init(in budget: InputBudget) { self.budget = budget }

    var isCounted: Bool { heldBytes > 0 }
    var holdsMemory: Bool { memoryBytes > 0 }

    /// See ``ConnectionFlow/holdInput(bytes:awaitsAnswer:memoryBytes:)``.
    mutating func hold(_ bytes: Int, awaitsAnswer: Bool, memoryBytes: Int? = nil) {
        var kept = memoryBytes ?? bytes
        if kept <= InputBudget.uncountedBytesMax { kept = 0 }
        if kept != self.memoryBytes {
            budget.memory.change(.requests, by: kept - exchange(&self.memoryBytes, with: kept))
        }
        let counted = bytes > InputBudget.uncountedBytesMax ? bytes : 0
        self.awaitsAnswer = awaitsAnswer
        wasDelayed = wasDelayed || awaitsAnswer || counted == 0
        guard counted != heldBytes else { return }
        movedBytes += abs(counted - exchange(&heldBytes, with: counted))
        budget.hold(counted, for: id)
    }

    mutating func ask(wake: @escaping @Sendable () -> Void) -> InputBudget.Verdict {
        let verdict = budget.ask(for: id, awaitsAnswer: awaitsAnswer, wake: wake)
        isWaiting = verdict == .wait
        wasDelayed = wasDelayed || isWaiting
        return verdict
    }

    /// Lets others read while this connection waits for an answer, or for its client to read one.
    func releaseQuota() {
        if isCounted, awaitsAnswer { budget.endQuota(of: id) }
    }

    /// Call it once in each period. Returns whether the client keeps others waiting by its own fault.
    mutating func isBlockingOthers() -> Bool {
        defer { (movedBytes, wasDelayed) = (0, isWaiting || awaitsAnswer) }
        guard isCounted, movedBytes < Self.progressBytesMin, budget.waitingCount > 0 else { return false }
        // An answer may take minutes, as that of a lock does.
        releaseQuota()
        return !wasDelayed && budget.isInTheWay(id)
    }
}
