// The way into a host from other threads. Events queue here until the host's next turn; control traffic is kept apart
// so that a turn can handle it first. Proposals beyond their bound are refused at once. Messages of peers are never
// refused: the transports stop reading them instead.
package import Raft
import SegmentedLog
package import Synchronization

/// Something that happened outside the host's thread.
package enum HostEvent: Sendable {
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
    package static func received(from peer: NodeID, messages: [UInt8]) -> HostEvent {
        var decoder = PeerDecoder()
        return .received(from: peer, decoder.decode(messages))
    }

    /// Runs `body` on the host's thread, or fails `completion` if the host is closed.
    package static func ask<Value>(
        orFail completion: @escaping @Sendable (Result<Value, RequestError>) -> Void,
        _ body: @escaping @Sendable (ClusterHost) -> Void
    ) -> HostEvent {
        .request(refused: { completion(.failure($0)) }, body: body)
    }

    /// Fails the event if it is a proposal, a read or a request.
    fileprivate func refuse(_ error: RequestError) {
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

    /// The bytes that the event counts against the inbox's limits.
    fileprivate var size: Size {
        switch self {
        case .received(_, let messages): Size(bytes: messages.byteCount, receivedBytes: messages.byteCount)
        case .propose(_, let proposal):
            Size(
                bytes: proposal.payload.count, chargedBytes: proposal.countedBytes,
                isBehindRefusal: proposal.isBehindRefusal)
        case .fetched(let result): Size(bytes: result.frames.byteCount)
        default: Size()
        }
    }

    fileprivate struct Size {
        /// The bytes that count against the turn's limit.
        var bytes: Int = 0
        /// The part of `bytes` that is messages from peers.
        var receivedBytes: Int = 0
        /// The bytes that count against the bound of unanswered proposals.
        var chargedBytes: Int = 0
        var isBehindRefusal: Bool = false

        mutating func add(_ other: Size, times sign: Int = 1) {
            bytes += sign * other.bytes
            receivedBytes += sign * other.receivedBytes
            chargedBytes += sign * other.chargedBytes
        }
    }
}

/// The bytes from peers that wait for a turn or for the disk. Any thread may use it.
final class ReceivedBytes: Sendable {
    private let count: Atomic<Int> = Atomic(0)

    var value: Int { count.load(ordering: .relaxed) }

    func change(by bytes: Int) { count.add(bytes, ordering: .relaxed) }
}

/// How a thread outside the host waits for the log writers, or does their work.
package protocol WriteWait: Sendable {
    /// Whether a write is under way, and recent writes were fast.
    var endsSoon: Bool { get }

    /// Returns when a log writer has brought its receipts to the inbox, or else after a few milliseconds at most.
    func wait()

    /// Calls `turn`. If that gives a short write of keys to an idle log writer, and recent writes were fast, this
    /// thread performs the write and delivers its receipt. That has no deadline.
    /// - Returns: whether it did.
    func perform(after turn: () -> Void) -> Bool
}

/// Thread-safe queue in front of a ``ClusterHost``.
package final class HostInbox: Sendable {
    /// A turn takes no further bulk events once it has this many bytes, so that control traffic does not wait long.
    static let turnBytesMax = 4 * 1024 * 1024
    /// Larger events are left to the host's own thread, so that the thread that brings them can fetch the next.
    static let deliveredBytesMax: Int = 64 * 1024

    /// The events of one turn.
    struct Events {
        var control: [HostEvent] = []
        var bulk: [HostEvent] = []
        /// False if more bulk events wait.
        var isAll: Bool = true
    }

    /// The queued events. A queued proposal is charged to `writeAccount` at once, but records that charge only when it
    /// leaves the queue. Changing a proposal inside its event would copy it.
    private struct Content {
        var control: [HostEvent] = []
        var bulk: [HostEvent] = []
        var bulkSize: HostEvent.Size = HostEvent.Size()
        var closed = false
        /// True while the host is known to be awake, which saves a wake-up call.
        var awake = false
    }

    /// The host's metrics.
    package let counters = HostCounters()
    /// The cluster's feature level; see ``FeatureLevel``.
    package let featureLevel = Atomic<UInt32>(0)
    /// Returns whether the cluster has reached a ``FeatureLevel``. Only then may the level's features appear in
    /// commands, or in files that an older version would open after a downgrade.
    package func allows(_ level: UInt32) -> Bool { featureLevel.load(ordering: .relaxed) >= level }
    /// Whether the cluster runs at a level below `level`, so that a command needs the form of the release before. False
    /// until the cluster has ``FeatureLevel/oldest``: a command then takes the newest form, and waits for its level.
    package func isKnownToLack(_ level: UInt32) -> Bool {
        let current = featureLevel.load(ordering: .relaxed)
        return current >= FeatureLevel.oldest && current < level
    }
    /// The disk of the node is nearly full: as a leader it takes no command that makes its state grow.
    package let isDiskLow = Atomic<Bool>(false)
    /// Bytes that the node may still accept as a follower. At 0 it drops entries that grow its state, unless it may use
    /// `followerReserve`. The value is `.max` until the first disk check.
    package let followerRoom = Atomic<UInt64>(.max)
    /// Extra bytes for groups that have no majority without this node. The host counts them down between disk checks.
    package let followerReserve = Atomic<UInt64>(0)
    /// The bytes that the logs may write until the next check of the disk.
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
    /// The state of the disk: low below the reserve, and full below half of it. A node with a full disk refuses entries
    /// from leaders, and new topics, partitions, groups and offsets.
    package var diskRoom: DiskRoom {
        if followerRoom.load(ordering: .relaxed) == 0 { return .full }
        return isDiskLow.load(ordering: .relaxed) ? .low : .enough
    }
    /// Receives the diagnostics of the host and of the rest of its node.
    package let diagnostics: Diagnostics
    /// Nil if the stages of writes are not timed.
    package let timer: (any WriteTimer)?
    package let memory: MemoryBudget
    /// For the proposals of this node and its clients, and for those that its peers forward.
    let writeAccount, forwardAccount: WriteAccount
    let clockVerdict: PublishedVerdict = PublishedVerdict()
    let received: ReceivedBytes = ReceivedBytes()
    /// Whether so many received entries wait for the host or the disk that the transports must stop reading the bulk
    /// lanes. Leaders with as much memory as this node stay below this bound by themselves, unless the disk stalls.
    package var isBacklogged: Bool { received.value > 2 * memory.shareBytes(of: .peers) }
    private let content = Mutex(Content())
    private let writes: (any WriteWait)?
    private let wake: @Sendable () -> Void
    private let takeTurn: @Sendable () -> Void

    /// Creates an empty inbox.
    /// - Parameters:
    ///   - diagnostics: receives the node's diagnostics.
    ///   - wake: wakes the host's thread; called from any thread, at most once between two turns.
    ///   - takeTurn: called in place of `wake` on a thread that may run the host's turn.
    package init(
        diagnostics: Diagnostics = Diagnostics(), timer: (any WriteTimer)? = nil, writes: (any WriteWait)? = nil,
        memory: MemoryBudget = .unlimited, wake: @escaping @Sendable () -> Void,
        takeTurn: @escaping @Sendable () -> Void
    ) {
        self.memory = memory
        let bytesMax = WriteAccount.clientBytes(in: memory)
        writeAccount = WriteAccount(bytesMax: bytesMax, counters: counters, memory: memory)
        forwardAccount = WriteAccount(bytesMax: bytesMax / 3 * 2, counters: counters, memory: memory)
        self.writes = writes
        self.timer = timer
        self.diagnostics = diagnostics
        self.wake = wake
        self.takeTurn = takeTurn
    }

    /// Queues an event. Proposals, reads and requests fail at once if the host is closed; proposals also fail if too
    /// many are waiting.
    package func post(_ event: HostEvent, lane: PeerLane = .bulk) { post(moving: event, lane: lane) }

    /// Like ``post(_:lane:)``, but does not copy the event.
    package func post(moving event: consuming HostEvent, lane: PeerLane = .bulk) {
        enqueue(event, lane: lane, mayTakeTurn: false)
    }

    /// Queues proposals of one group together, so that one turn, within its byte limit, can join them in one entry.
    package func post(_ proposals: [Proposal], to group: GroupID) {
        var events = proposals.map { HostEvent.propose(group, $0) }
        enqueue(&events, lane: .bulk, mayTakeTurn: false)
    }

    /// Queues an event, and runs the turn on this thread if the host is idle.
    ///
    /// Any completion may run inside the call. So the caller must hold no lock, and must not run at low priority.
    package func deliver(_ event: consuming HostEvent, lane: PeerLane = .bulk) {
        enqueue(event, lane: lane, mayTakeTurn: true)
    }

    /// Delivers events together, and leaves the array empty for its next use. No completion may touch that array.
    package func deliver(draining events: inout [HostEvent], lane: PeerLane = .bulk) {
        enqueue(&events, lane: lane, mayTakeTurn: true)
    }

    /// Delivers events together.
    package func deliver(_ events: consuming [HostEvent], lane: PeerLane = .bulk) {
        deliver(draining: &events, lane: lane)
    }

    /// Lets an idle host sleep on while the caller posts several events.
    /// - Returns: true if the caller must call ``releaseTurn()`` soon; false if a turn is coming anyway.
    package func holdTurn() -> Bool { content.withLock { !exchange(&$0.awake, with: true) } }

    /// Runs the turn that was held, under the rules of ``deliver(_:lane:)``.
    package func releaseTurn() {
        if content.withLock({ $0.bulkSize.bytes }) > Self.deliveredBytesMax { wake() } else { takeTurn() }
    }

    /// Calls `propose`, waits for the log write if it is short, and runs the turn that follows it on this thread. The
    /// rules of ``deliver(_:lane:)`` apply.
    /// - Parameter maySync: whether this thread may perform the write itself. A stalled disk then holds it.
    package func finishShortWrite(maySync: Bool, after propose: () -> Void) {
        guard let writes else { return propose() }
        if !maySync { propose() } else if writes.perform(after: propose) { return }
        guard writes.endsSoon, holdTurn() else { return }
        writes.wait()
        // Proposals that have lingered behind that write are submitted in the next turn.
        if maySync { _ = writes.perform(after: releaseTurn) } else { releaseTurn() }
    }

    /// Charges a proposal to the budget. Returns false if it must be refused.
    private func admits(_ size: HostEvent.Size) -> Bool {
        size.chargedBytes == 0 || !size.isBehindRefusal && writeAccount.admit(size.chargedBytes)
    }

    private func enqueue(_ event: consuming HostEvent, lane: PeerLane, mayTakeTurn: Bool) {
        let size = event.size
        guard admits(size) else { return event.refuse(.noRoom(.tooManyWrites)) }
        // A closure can't consume what it captures, so it leaves an event without references behind.
        enqueue(size, lane: lane, mayTakeTurn: mayTakeTurn) { $0.append(exchange(&event, with: .connected(NodeID(0)))) }
    }

    private func enqueue(_ events: inout [HostEvent], lane: PeerLane, mayTakeTurn: Bool) {
        var (sum, place) = (HostEvent.Size(), 0)
        while place < events.count {
            let size = events[place].size
            if admits(size) {
                sum.add(size)
                place += 1
            } else {
                events.remove(at: place).refuse(.noRoom(.tooManyWrites))
            }
        }
        enqueue(sum, lane: lane, mayTakeTurn: mayTakeTurn) { queue in events.moveEach { queue.append($0) } }
    }

    /// - Parameter move: appends the admitted events to a queue.
    @inline(__always)
    private func enqueue(_ size: HostEvent.Size, lane: PeerLane, mayTakeTurn: Bool, move: (inout [HostEvent]) -> Void) {
        let receivedBytes = lane == .control ? 0 : size.receivedBytes
        countReceived(receivedBytes)
        let mustWake: Bool? = content.withLock { content in
            if content.closed { return nil }
            if lane != .control { content.bulkSize.add(size) }
            // Decide under the lock: a host going to sleep either sees the event or has already said whether to wake
            // it.
            let isAsleep = !content.awake
            func add(to queue: inout [HostEvent]) -> Bool {
                let first = queue.count
                move(&queue)
                return isAsleep && (first..<queue.count).contains { queue[$0].rousesHost }
            }
            guard lane == .control ? add(to: &content.control) : add(to: &content.bulk) else { return false }
            content.awake = true
            return true
        }
        switch mustWake {
        case true?: if mayTakeTurn, size.bytes <= Self.deliveredBytesMax { takeTurn() } else { wake() }
        case false?: break
        case nil:
            countReceived(-receivedBytes)
            var events: [HostEvent] = []
            move(&events)
            for event in events { refuseAtShutdown(event) }
        }
    }

    /// Refuses an event that this inbox has admitted.
    func refuseAtShutdown(_ event: HostEvent) {
        let error = RequestError.unavailable("the node is shutting down")
        guard case .propose(_, var proposal) = event else { return event.refuse(error) }
        proposal.noteCharged(to: writeAccount)
        proposal.answer(.failure(error))
    }

    /// Call it outside the lock, because bytes that return may be granted to a waiter, which may post an event.
    private func countReceived(_ bytes: Int) {
        guard bytes != 0 else { return }
        received.change(by: bytes)
        memory.change(.peers, by: bytes)
    }

    /// Removes all control events, and bulk events in order up to the turn's limit.
    /// - Parameter events: must be empty. The inbox queues the next events in its arrays.
    func drain(into events: inout Events) {
        assert(events.control.isEmpty && events.bulk.isEmpty, "a turn handles all its events")
        var size = HostEvent.Size()
        content.withLock { content in
            swap(&events.control, &content.control)
            if content.bulkSize.bytes < Self.turnBytesMax {
                swap(&events.bulk, &content.bulk)
                size = content.bulkSize
            } else {
                while size.bytes < Self.turnBytesMax {
                    events.bulk.append(content.bulk[events.bulk.count])
                    size.add(events.bulk[events.bulk.count - 1].size)
                }
                content.bulk.removeFirst(events.bulk.count)
            }
            content.bulkSize.add(size, times: -1)
            events.isAll = content.bulk.isEmpty
        }
        countReceived(-size.receivedBytes)
    }

    /// Like ``drain(into:)``, with new arrays.
    func drain() -> Events {
        var events = Events()
        drain(into: &events)
        return events
    }

    /// Says that the host is about to sleep. Returns false when something arrived meanwhile: take another turn.
    package func prepareToSleep() -> Bool {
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
            return (left, exchange(&content.bulkSize, with: HostEvent.Size()).receivedBytes)
        }
        countReceived(-bytes)
        for event in left { refuseAtShutdown(event) }
    }
}
