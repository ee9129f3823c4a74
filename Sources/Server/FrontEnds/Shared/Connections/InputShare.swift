// Decides whether a connection of RESP, HTTP or Kafka may read more of its large requests. They count in the budget's
// reservation `intake` until they are answered. While that is full, the connection claims a quota and is not read, so
// TCP slows its client down.
//
// gRPC's calls share a socket, so they are slowed down by their windows instead; see `MessageIntake`.
import Cluster
import NIOCore

/// One connection's requests in the node's budget. It lives on the connection's event loop.
struct InputShare {
    /// The bytes that a connection may read under one quota, or as many as it holds already if that is more.
    static let quotaBytes: Int = 1 << 20
    /// The most input that the waiting connections hold, or the memory ceiling for requests if that is less. A further
    /// connection that must wait is closed.
    static let waitingBytesMax: Int = 512 << 20
    /// While others wait, a client in the middle of a large request or `MULTI` must send this much in each ``period``.
    /// Otherwise its connection is closed, if it has a quota or holds at least as much.
    static let progressBytesMin: Int = 64 << 10
    static let period: TimeAmount = .seconds(5)

    enum Verdict {
        case read, wait
        /// So many connections wait that their first bytes exceed the budget.
        case close
    }

    private let memory: MemoryBudget
    /// The bytes that count in `intake`, and those that count as memory.
    private var heldBytes: Int = 0
    private var memoryBytes: Int = 0
    /// `allowedBytes` is what the connection may hold once it has used up the quota.
    private var quota: (claim: PendingGrant, allowedBytes: Int)?
    private var awaitsAnswer: Bool = false
    private var isWaiting: Bool = false
    /// Since the last check: by how much the share has changed, and whether the node has held the client up.
    private var movedBytes: Int = 0
    private var wasDelayed: Bool = false

    init(in memory: MemoryBudget) { self.memory = memory }

    var isCounted: Bool { heldBytes > 0 }
    var holdsMemory: Bool { memoryBytes > 0 }

    /// See ``ConnectionFlow/holdInput(bytes:awaitsAnswer:memoryBytes:)``. A small amount is not counted.
    mutating func hold(_ bytes: Int, awaitsAnswer: Bool, memoryBytes: Int? = nil) {
        var kept = memoryBytes ?? bytes
        if kept <= MemoryBudget.smallBytesMax { kept = 0 }
        if kept != self.memoryBytes { memory.change(.requests, by: kept - exchange(&self.memoryBytes, with: kept)) }
        let counted = bytes > MemoryBudget.smallBytesMax ? bytes : 0
        self.awaitsAnswer = awaitsAnswer
        wasDelayed = wasDelayed || awaitsAnswer || counted == 0
        guard counted != heldBytes else { return }
        let before = exchange(&heldBytes, with: counted)
        movedBytes += abs(counted - before)
        memory.change(.intake, by: counted - before)
        // The quota ends once the connection has released half of its bytes.
        if counted == 0 { quota = nil } else if counted <= before / 2 { endQuota() }
        if let (claim, allowedBytes) = quota, let grant = claim.grant, !grant.isOverdraft {
            grant.resize(to: max(0, allowedBytes - counted))
        }
    }

    /// Decides whether a connection that holds some bytes may read more.
    /// - Parameter wake: called once, on any thread, when the connection gets a quota.
    mutating func ask(wake: @escaping @Sendable () -> Void) -> Verdict {
        let verdict = verdict(wake: wake)
        isWaiting = verdict == .wait
        wasDelayed = wasDelayed || isWaiting
        return verdict
    }

    private mutating func verdict(wake: @escaping @Sendable () -> Void) -> Verdict {
        if memory.admits(1, for: .intake) { return .read }
        // It asks again after its next answer, and so takes no place in the queue.
        if awaitsAnswer { return .wait }
        if let (claim, allowedBytes) = quota {
            guard let grant = claim.grant else { return .wait }
            if grant.isOverdraft || heldBytes < allowedBytes { return .read }
        }
        let bytes = max(heldBytes, Self.quotaBytes)
        let claim = PendingGrant(bytes, of: .intake, by: Claimant(heldBytes: heldBytes), in: memory, wake: wake)
        quota = (claim, heldBytes + bytes)
        if claim.grant != nil { return .read }
        let bytesMax = min(memory.ceilingBytes(of: .requests), Self.waitingBytesMax)
        return memory.waitingBytes(for: .intake) > bytesMax ? .close : .wait
    }

    private mutating func endQuota() { if quota?.claim.grant != nil { quota = nil } }

    /// Lets others read while this connection waits for an answer, or for its client to read one.
    mutating func releaseQuota() { if awaitsAnswer { endQuota() } }

    /// Call it once in each period. Returns whether the client keeps others waiting by its own fault.
    mutating func isBlockingOthers() -> Bool {
        defer { (movedBytes, wasDelayed) = (0, isWaiting || awaitsAnswer) }
        guard isCounted, movedBytes < Self.progressBytesMin, memory.waitingCount(for: .intake) > 0 else { return false }
        // An answer may take minutes, as that of a lock does.
        releaseQuota()
        return !wasDelayed && (quota?.claim.grant != nil || heldBytes >= Self.progressBytesMin)
    }
}
