// The way into a host from other threads. Events queue here until the host's next turn; control traffic is kept apart
// so that a turn can look at it first. Proposals beyond their bound are refused at once. Messages of peers are never
// refused: the transports stop reading them instead.
public import Raft
import SegmentedLog
public import Synchronization

/// Something that happened outside the host's thread.
public enum HostEvent: Sendable {
    /// Messages from one peer, decoded by the receiving thread.
    case received(from: NodeID, ReceivedMessages)
    /// A chunk of a snapshot file, received directly into its write buffer.
    case receivedChunk(from: NodeID, ReceivedChunk)
    /// The connection to a peer came up.
    case connected(NodeID)
    /// The connection to a peer broke, which hints that the peer may be dead.
    case disconnected(NodeID)
    /// A command should be replicated in a group.
    case propose(GroupID, Proposal)
    /// A client wants to read a group's state.
    case read(GroupID, ReadRequest)
    /// A log writer finished a storage request.
    case stored(StorageReceipt)
    /// A read of old entries finished.
    case fetched(LogFetchResult)
    /// A worker finished an apply task.
    case applied(ApplyOutcome)
    /// A snapshot task finished.
    case snapshot(GroupID, SnapshotOutcome)
    /// The answer to a proposal that `to` forwarded to this node.
    case answer(to: NodeID, request: UInt64, result: Result<UInt64, RequestError>)
    /// Runs `body` on the host's thread for a caller that waits. A closed host calls `refused` instead, on any thread.
    case request(refused: @Sendable (RequestError) -> Void, body: @Sendable (ClusterHost) -> Void)
    /// Anything else that must run on the host's thread. A closed host drops it.
    case run(@Sendable (ClusterHost) -> Void)
}

extension HostEvent {
    /// Decodes a peer's batch into an event. Call it on the receiving thread.
    public static func received(from peer: NodeID, messages: [UInt8]) -> HostEvent {
        .received(from: peer, ReceivedMessages(decoding: messages))
    }

    /// Runs `body` on the host's thread, or fails `completion` if the host is closed.
    public static func ask<Value>(
        orFail completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable (ClusterHost) -> Void
    ) -> HostEvent {
        .request(refused: { completion(.failure($0)) }, body: body)
    }

    /// Fails the event if it is a proposal, a read or a request.
    func refuse(_ error: RequestError) {
        switch self {
        case .propose(_, let proposal): proposal.answer(.failure(error))
        case .read(_, let request): request.completion(.failure(error))
        case .request(let refused, _): refused(error)
        default: break
        }
    }

    /// Whether the event must wake a sleeping host.
    package var rousesHost: Bool {
        switch self {
        case .stored(let receipt): receipt.isExpected
        // Heartbeats can wait: the host wakes for its own at least as often as it checks for silent peers.
        case .received(_, let received): !received.isOnlySignOfLife
        default: true
        }
    }

    /// The size of the messages that the event holds.
    fileprivate var receivedBytes: Int {
        if case .received(_, let messages) = self { messages.byteCount } else { 0 }
    }

    /// The event's size in bytes, which counts against the turn's limit.
    var byteCount: Int {
        switch self {
        case .received(_, let messages): messages.byteCount
        case .propose(_, let proposal): proposal.payload.count
        case .fetched(let result): result.frames.byteCount
        default: 0
        }
    }
}

/// A batch of a peer's messages, checked.
public struct ReceivedMessages: Sendable {
    /// Nil when anything in the batch is malformed.
    let messages: [PeerMessage]?
    let byteCount: Int

    init(decoding bytes: [UInt8]) {
        messages = PeerCodec.decode(bytes)
        byteCount = bytes.count
    }

    /// Says that the peer is alive, and nothing else.
    fileprivate var isOnlySignOfLife: Bool {
        messages?.allSatisfy { if case .heartbeat = $0 { true } else { false } } ?? false
    }
}

/// The bytes from peers that wait for a turn or for the disk. Any thread may use it.
final class ReceivedBytes: Sendable {
    private let count: Atomic<Int> = Atomic(0)

    var value: Int { count.load(ordering: .relaxed) }

    func change(by bytes: Int) { count.add(bytes, ordering: .relaxed) }
}

/// How a thread outside the host waits for the log writers.
package protocol WriteWait: Sendable {
    /// Whether a write is under way, and recent writes were fast.
    var endsSoon: Bool { get }

    /// Returns when a log writer has brought its receipts to the inbox, or else after a few milliseconds at most.
    func wait()
}

/// Thread-safe queue in front of a ``ClusterHost``.
public final class HostInbox: Sendable {
    /// The maximum bytes of unanswered proposals, from clients and peers together.
    static let clientBytesMax: UInt64 = 128 * 1024 * 1024
    /// A turn takes no further bulk events once it has this many bytes, so that control traffic does not wait long.
    static let turnBytesMax = 4 * 1024 * 1024
    /// Larger events are left to the host's own thread, so that the thread that brings them can fetch the next.
    static let deliveredBytesMax: Int = 64 * 1024

    struct Content {
        var control: [HostEvent] = []
        var bulk: [HostEvent] = []
        /// The bytes of the peers' messages in `bulk`.
        var receivedBytes: Int = 0
        var closed = false
        /// True while the host is known to be awake, which saves a wake-up call.
        var awake = false
    }

    /// The host's metrics.
    public let counters = HostCounters()
    /// The cluster's feature level; see ``FeatureLevel``.
    public let featureLevel = Atomic<UInt32>(0)
    /// Returns whether the cluster has reached a ``FeatureLevel``. Only then may the level's features appear in
    /// commands, or in files that an older version would open after a downgrade.
    public func allows(_ level: UInt32) -> Bool { featureLevel.load(ordering: .relaxed) >= level }
    /// The disk of the node is nearly full: as a leader it takes no command that makes its state grow.
    public let isDiskLow = Atomic<Bool>(false)
    /// Bytes that the node may still accept as a follower. At 0 it drops entries that grow its state, unless it may use
    /// `followerReserve`. The value is `.max` until the first disk check.
    public let followerRoom = Atomic<UInt64>(.max)
    /// Extra bytes for groups that have no majority without this node. The host counts them down between disk checks.
    public let followerReserve = Atomic<UInt64>(0)
    /// What the logs may write until the next check of the disk.
    package let diskBudget: DiskBudget = DiskBudget()
    /// This node is the key-value group's only member, and has applied every write that any client has seen. A read
    /// that finds this true after it has arrived needs no confirmation.
    package let holdsKeysAlone = Atomic<Bool>(false)
    /// The store may lack a write of keys that this node has shown or acknowledged. A stale read that finds this true
    /// must ask the host, with ``ReadRequest/Mode/local``.
    package let lagsAnswers: Atomic<Bool> = Atomic(false)
    /// Until this time on the host's clock, the node's threads count as waiting for processors. The host then saves
    /// work at the cost of its followers' freshness.
    package let shortOfProcessorsUntil: Atomic<UInt64> = Atomic(0)
    /// The state of the disk, as reported to operators.
    public var diskRoom: DiskRoom {
        if followerRoom.load(ordering: .relaxed) == 0 { return .full }
        return isDiskLow.load(ordering: .relaxed) ? .low : .enough
    }
    /// Where the host and all that belongs to its node report trouble.
    public let diagnostics: Diagnostics
    /// Nil if the stages of writes are not timed.
    package let timer: (any WriteTimer)?
    package let memory: MemoryBudget
    let writeAccount: WriteAccount
    let received: ReceivedBytes = ReceivedBytes()
    /// Whether the transports must stop reading the bulk lanes for the moment. Leaders with as much memory as this node
    /// stay below this bound by themselves, unless the disk stalls.
    package var isBacklogged: Bool { received.value > 2 * memory.shareBytes(of: .peers) }
    private let content = Mutex(Content())
    private let writes: (any WriteWait)?
    private let wake: @Sendable () -> Void
    private let takeTurn: @Sendable () -> Void

    /// Creates an empty inbox.
    /// - Parameters:
    ///   - diagnostics: receives the node's diagnostics.
    ///   - wake: wakes the host's thread; called from any thread, at most once between two turns.
    public convenience init(diagnostics: Diagnostics = Diagnostics(), wake: @escaping @Sendable () -> Void) {
        self.init(diagnostics: diagnostics, wake: wake, takeTurn: wake)
    }

    /// - Parameter takeTurn: called in place of `wake` on a thread that may run the host's turn.
    package init(
        diagnostics: Diagnostics, timer: (any WriteTimer)? = nil, writes: (any WriteWait)? = nil,
        memory: MemoryBudget = .unlimited, wake: @escaping @Sendable () -> Void,
        takeTurn: @escaping @Sendable () -> Void
    ) {
        self.memory = memory
        writeAccount = WriteAccount(counters: counters, memory: memory)
        self.writes = writes
        self.timer = timer
        self.diagnostics = diagnostics
        self.wake = wake
        self.takeTurn = takeTurn
    }

    /// Queues an event. Proposals, reads and requests fail at once if the host is closed; proposals also fail if too
    /// many are waiting.
    public func post(_ event: HostEvent, lane: PeerLane = .bulk) {
        if let event = admit(event) { enqueue([event], lane: lane, rouse: wake) }
    }

    /// Queues proposals of one group together, so that one turn, within its byte limit, can join them in one entry.
    public func post(_ proposals: [Proposal], to group: GroupID) {
        enqueue(proposals.compactMap { admit(.propose(group, $0)) }, lane: .bulk, rouse: wake)
    }

    /// Queues events, and runs the turn on this thread if the host is idle.
    ///
    /// Any completion may run inside the call. So the caller must hold no lock, and must not run at low priority.
    package func deliver(_ events: [HostEvent], lane: PeerLane = .bulk) {
        // These loops use indexes, because copying an event would retain several references.
        let isLarge = events.indices.reduce(0) { $0 + events[$1].byteCount } > Self.deliveredBytesMax
        let hasProposals = events.indices.contains { if case .propose = events[$0] { true } else { false } }
        enqueue(hasProposals ? events.compactMap(admit) : events, lane: lane, rouse: isLarge ? wake : takeTurn)
    }

    /// Lets an idle host sleep on while the caller posts several events.
    /// - Returns: true if the caller must call ``releaseTurn()`` soon; false if a turn is coming anyway.
    package func holdTurn() -> Bool { content.withLock { !exchange(&$0.awake, with: true) } }

    /// Runs the turn that was held, under the rules of ``deliver(_:lane:)``.
    package func releaseTurn() {
        let bytes = content.withLock { content in content.bulk.indices.reduce(0) { $0 + content.bulk[$1].byteCount } }
        if bytes > Self.deliveredBytesMax { wake() } else { takeTurn() }
    }

    /// Waits for a short log write that is under way, and runs the turn that follows it on this thread. The rules of
    /// ``deliver(_:lane:)`` apply.
    package func finishShortWrite() {
        guard let writes, writes.endsSoon, holdTurn() else { return }
        writes.wait()
        releaseTurn()
    }

    /// Charges a proposal to the budget, or refuses it.
    private func admit(_ event: HostEvent) -> HostEvent? {
        guard case .propose(let group, let proposal) = event else { return event }
        if let admitted = proposal.admitted(by: writeAccount) { return .propose(group, admitted) }
        event.refuse(Self.tooManyWrites)
        return nil
    }

    private static let tooManyWrites = RequestError.unavailable("too many writes are waiting on this node; slow down")

    private func enqueue(_ events: [HostEvent], lane: PeerLane, rouse: () -> Void) {
        let bytes = lane == .control ? 0 : events.indices.reduce(0) { $0 + events[$1].receivedBytes }
        countReceived(bytes)
        let mustWake: Bool? = content.withLock { content in
            if content.closed { return nil }
            if lane == .control {
                if content.control.isEmpty { content.control = events } else { content.control += events }
            } else {
                if content.bulk.isEmpty { content.bulk = events } else { content.bulk += events }
                content.receivedBytes += bytes
            }
            // Decide under the lock: a host going to sleep either sees the event or has already said whether to wake
            // it.
            guard !content.awake, events.indices.contains(where: { events[$0].rousesHost }) else { return false }
            content.awake = true
            return true
        }
        switch mustWake {
        case true?: rouse()
        case false?: break
        case nil:
            countReceived(-bytes)
            for event in events { event.refuse(.unavailable("the node is shutting down")) }
        }
    }

    /// Call it outside the lock, because bytes that return may be granted to a waiter, which may post an event.
    private func countReceived(_ bytes: Int) {
        guard bytes != 0 else { return }
        received.change(by: bytes)
        memory.change(.peers, by: bytes)
    }

    /// Removes and returns all control events, and bulk events in order up to the turn's limit.
    func drain() -> (control: [HostEvent], bulk: [HostEvent], isAll: Bool) {
        var drainedBytes = 0
        defer { countReceived(-drainedBytes) }
        return content.withLock { content in
            let control = content.control
            content.control = []
            var (bytes, count) = (0, 0)
            while count < content.bulk.count, bytes < Self.turnBytesMax {
                bytes += content.bulk[count].byteCount
                count += 1
            }
            guard count < content.bulk.count else {
                let bulk = content.bulk
                content.bulk = []
                drainedBytes = exchange(&content.receivedBytes, with: 0)
                return (control, bulk, true)
            }
            let bulk = Array(content.bulk[..<count])
            content.bulk.removeFirst(count)
            drainedBytes = bulk.reduce(0) { $0 + $1.receivedBytes }
            content.receivedBytes -= drainedBytes
            return (control, bulk, false)
        }
    }

    /// Says that the host is about to sleep. Returns false when something arrived meanwhile: take another turn.
    public func prepareToSleep() -> Bool {
        content.withLock { content in
            guard content.control.isEmpty, content.bulk.isEmpty else { return false }
            content.awake = false
            return true
        }
    }

    /// Fails all queued and future proposals, reads and requests, and drops other events.
    func close() {
        let (left, bytes) = content.withLock { content in
            content.closed = true
            let left = content.control + content.bulk
            content.control = []
            content.bulk = []
            return (left, exchange(&content.receivedBytes, with: 0))
        }
        countReceived(-bytes)
        for event in left { event.refuse(.unavailable("the node is shutting down")) }
    }
}
