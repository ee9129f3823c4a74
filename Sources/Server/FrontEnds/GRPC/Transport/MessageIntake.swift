// Counts the requests of one gRPC connection, and opens the windows of its streams.
//
// Calls share a socket, so a client is slowed down by the window of one stream. On a node with little memory that
// window holds one small message. The first five bytes of a larger message give its length. The stream claims that much
// from the budget, and gets the window for the rest once the claim is granted. Other calls go on. A write of keys
// claims `intake`, as it would on any protocol, and keeps it until its answer. Other messages claim `requests`.
//
// The bytes that a stream holds while it waits count for `.connections`. In `.requests` they could fill the share, and
// then no claim would ever be granted.
import Cluster
import EtcdFrontEnd
import FrontEndKit
import GRPCCore
import NIOCore

/// The bytes that one stream has received and may receive. Only ``MessageIntake`` changes it.
struct CallInput {
    /// The bytes that the client may still send. The number is negative if the client has sent before it knew the
    /// server's settings.
    private(set) var windowBytes: Int = 0
    /// The bytes for `.requests` besides a claim on it, and those for `.connections`, or for `.peers` if it is a
    /// peer's.
    fileprivate var requestBytes: Int = 0
    fileprivate var otherBytes: Int = 0
    fileprivate var claim: MessageIntake.Claim?
    /// The reservation of a whole write of keys. It is held until the call ends.
    fileprivate var reservation: MemoryGrant?
    fileprivate var hasDeadlockTimer: Bool = false
    /// For a message that is whole or granted: the bytes that have arrived, and the seconds, since the last progress.
    fileprivate var arrivedBytes: Int = 0
    fileprivate var stalledSeconds: Int = 0

    fileprivate var isNegligible: Bool {
        requestBytes == 0 && otherBytes == 0 && claim == nil && reservation == nil
            && arrivedBytes <= MemoryBudget.smallBytesMax
    }

    mutating func noteReceived(_ bytes: Int) {
        (windowBytes, arrivedBytes) = (windowBytes - bytes, arrivedBytes + bytes)
    }

    mutating func setWindow(to bytes: Int) { windowBytes = bytes }

    fileprivate mutating func begin(_ new: MessageIntake.Claim) { (claim, stalledSeconds) = (new, 0) }

    fileprivate mutating func endClaim() {
        if let ended = claim.take(), ended.use == .intake { reservation = ended.grant }
    }

    fileprivate mutating func endReservation() { reservation = nil }
    fileprivate mutating func endDeadlockTimer() { hasDeadlockTimer = false }
    fileprivate mutating func noteProgress() { (arrivedBytes, stalledSeconds) = (0, 0) }
    fileprivate mutating func noteStall() { stalledSeconds += ConnectionControl.tickSeconds }
}

extension HTTP2Stream {
    /// Whether ``MessageIntake`` has nothing to do. The usual call is small, comes in one frame and is taken at once.
    var isSettled: Bool { !isInputOpen && call.input.isNegligible && !call.hasMessage }
}

/// A connection's part of the budget for requests. It lives on the connection's event loop.
final class MessageIntake {
    /// How long a large message may wait for memory. Then its call fails with RESOURCE_EXHAUSTED, or with UNAVAILABLE
    /// if it is a stream. It fails at once while connections hold twice the share of requests.
    static let waitSecondsMax: Int = 30
    /// While others wait, a client must send this much of a granted message between two ticks. Otherwise its call fails
    /// as after ``waitSecondsMax``.
    static let progressBytesMin: Int = 64 * 1024
    /// The window of a producer's stream, or of a client that writes before it reads, while memory is plentiful.
    static let aheadBytesMax: Int = 256 * 1024
    /// How long a stream may be blocked in both directions: its client reads no answers, and its waiting requests have
    /// closed its window. Then it is reset with ENHANCE_YOUR_CALM. Its earlier batches may be stored.
    static let deadlockSecondsMax: Int64 = 1

    /// The memory for one large message that is arriving.
    fileprivate final class Claim {
        let streamID: Int32
        let message: UInt64
        let bytes: Int
        let use: MemoryBudget.Use
        /// Set once the claim is the first of its connection.
        var pending: PendingGrant?
        var grant: MemoryGrant?

        init(for buffer: MessageReader.Buffer, of stream: HTTP2Stream) {
            (streamID, message, bytes) = (stream.id, buffer.messageCount, buffer.announcedBytes)
            use = stream.call.route.writesKeys ? .intake : .requests
        }
    }

    /// The bytes of small and of waiting messages.
    private(set) var connectionBytes: Int = 0

    /// It owns this object. Timers and waits keep it alive.
    private unowned let connection: GRPCConnection
    private let memory: MemoryBudget
    private let windowBytes: Int
    /// Only the first waits in the node's queue, so connections take turns. The limit of open calls bounds them.
    private var waiting: [Claim] = []
    /// The sum of the granted claims.
    private var arrivingBytes: Int = 0

    init(of connection: GRPCConnection) {
        (self.connection, self.memory) = (connection, connection.gate.memory)
        windowBytes = connection.session.limits.streamWindowBytes
    }

    private var shareBytes: Int { memory.shareBytes(of: .requests) }
    private var isPlentiful: Bool { memory.usedBytes(of: .requests) < shareBytes / 2 }

    /// Counts what a stream holds now, and opens its window as far as it may be open.
    func settle(_ stream: HTTP2Stream) {
        if stream.isSettled { return }
        let isPeer = stream.call.route.isPeer
        // A service takes its messages in a task. It reports that only if the window or the budget waits for it.
        let isWindowLow = stream.call.input.windowBytes < (isPeer ? GRPCServerSettings.windowBytes : windowBytes) / 2
        let buffer = stream.call.buffer(watchedFrom: isWindowLow ? 1 : isPeer ? .max : MemoryBudget.smallBytesMax)
        let isLarge = buffer.announcedBytes > MemoryBudget.smallBytesMax && !isPeer
        if let claim = stream.call.input.claim, claim.message != buffer.messageCount || !isLarge {
            // The whole message is counted before its claim returns.
            stream.call.input.endClaim()
            count(buffer, of: stream)
            drop(claim)
        }
        if stream.call.stage == .ended { stream.call.input.endReservation() }
        if isLarge, stream.call.input.claim == nil, buffer.wholeBytes == 0, stream.call.stage == .reading {
            let claim = Claim(for: buffer, of: stream)
            stream.call.input.begin(claim)
            waiting.append(claim)
            // A grant settles the stream again.
            serve()
            if claim.grant != nil { return }
        }
        count(buffer, of: stream)
        guard stream.isInputOpen else { return }
        guard isLarge, buffer.wholeBytes == 0, stream.call.input.claim?.grant == nil else {
            return openWindow(of: stream, for: buffer)
        }
        if memory.usedBytes(of: .connections) / 2 > shareBytes { refuse(stream) }
    }

    private func count(_ buffer: MessageReader.Buffer, of stream: HTTP2Stream) {
        let isPeer = stream.call.route.isPeer
        let whole = isPeer ? 0 : stream.call.requestBytes(in: buffer)
        let (large, claim) = (whole > MemoryBudget.smallBytesMax ? whole : 0, stream.call.input.claim)
        let requests = large + (claim?.use == .intake && claim?.grant != nil ? claim?.bytes ?? 0 : 0)
        let others = whole - large + (claim?.grant == nil ? buffer.partialBytes : 0)
        let moreRequests = requests - exchange(&stream.call.input.requestBytes, with: requests)
        let moreOthers = others - exchange(&stream.call.input.otherBytes, with: others)
        if moreRequests != 0 { memory.change(.requests, by: moreRequests) }
        if !isPeer { connectionBytes += moreOthers } else if moreOthers != 0 { memory.change(.peers, by: moreOthers) }
        let moreUnfinished = stream.call.setUnfinishedBytes(stream.call.unfinishedBytes(in: buffer))
        if moreUnfinished != 0 { connection.gate.changeUnfinishedBytes(by: moreUnfinished, of: connection.accepted) }
    }

    // MARK: Windows

    /// An ended call discards its input. Its window opens too, because the client may read only after it has written.
    private func openWindow(of stream: HTTP2Stream, for buffer: MessageReader.Buffer) {
        var window = stream.call.route.isPeer ? GRPCServerSettings.windowBytes : windowBytes
        var (target, isUnread) = (window, false)
        if buffer.wholeBytes > 0 {
            isUnread = connection.session.waitsForWindow(stream)
            let backlog = isUnread && isPlentiful ? min(shareBytes / 8, GRPCServerSettings.windowBytes) : 0
            target = min(
                max(window, Self.aheadBytesMax), max(window, backlog) - buffer.wholeBytes - buffer.partialBytes)
        } else if case .produce(.stream) = stream.call.route, window < Self.aheadBytesMax, isPlentiful {
            (window, target) = (Self.aheadBytesMax, Self.aheadBytesMax)
        }
        let left = stream.call.input.windowBytes
        let awaited = stream.call.input.claim == nil ? 0 : buffer.announcedBytes - buffer.partialBytes
        if window < GRPCServerSettings.windowBytes {
            target += awaited
        } else if awaited > 0, awaited <= left {
            // A large window is refilled for a message only if the rest does not fit.
            target -= buffer.partialBytes
        }
        if target - left >= window / 2 {
            stream.call.input.setWindow(to: target)
            connection.session.widenWindow(of: stream, by: target - left)
        } else if isUnread, left <= 0 {
            resetIfDeadlocked(stream)
        }
    }

    /// The client can write no more, and does not read. A status would wait behind the answers, so it gets a reset,
    /// which gRPC's clients report as RESOURCE_EXHAUSTED.
    private func resetIfDeadlocked(_ stream: HTTP2Stream) {
        guard !exchange(&stream.call.input.hasDeadlockTimer, with: true) else { return }
        let sentBytes = stream.call.sentBytes
        connection.loop.assumeIsolated().scheduleTask(in: .seconds(Self.deadlockSecondsMax)) { [connection] in
            stream.call.input.endDeadlockTimer()
            guard stream.call.stage != .ended, stream.isInputOpen, stream.call.input.windowBytes <= 0 else { return }
            if stream.call.sentBytes == sentBytes {
                connection.abandon(stream, .enhanceYourCalm)
            } else {
                self.settle(stream)
            }
            connection.flush()
        }
    }

    // MARK: Claims

    /// A connection's unfinished messages take a quarter at most, so one client can't block the others.
    private var arrivingBytesMax: Int { min(shareBytes, MemoryBudget.intakeBytesMax) / 4 }

    private func serve() {
        while let claim = waiting.first {
            if claim.pending == nil {
                guard arrivingBytes == 0 || arrivingBytes + claim.bytes <= arrivingBytesMax else { return }
                let bound = NIOLoopBound(connection, eventLoop: connection.loop)
                claim.pending = PendingGrant(claim.bytes, of: claim.use, in: memory) {
                    bound.eventLoop.execute {
                        bound.value.intake.serve()
                        bound.value.flush()
                    }
                }
            }
            guard let grant = claim.pending?.grant else { return }
            accept(grant, for: claim)
        }
    }

    private func accept(_ grant: MemoryGrant, for claim: Claim) {
        waiting.removeFirst()
        (claim.grant, claim.pending) = (grant, nil)
        arrivingBytes += claim.bytes
        guard let stream = connection.session.streams[claim.streamID] else { return }
        stream.call.input.noteProgress()
        settle(stream)
    }

    private func drop(_ claim: Claim) {
        if claim.grant.take() != nil {
            arrivingBytes -= claim.bytes
        } else if let place = waiting.firstIndex(where: { $0 === claim }) {
            waiting.remove(at: place)
        }
        claim.pending = nil
        serve()
    }

    // MARK: Deadlines

    private var isAwaited: Bool {
        !waiting.isEmpty || memory.waitingCount(for: .requests) > 0 || memory.waitingCount(for: .intake) > 0
    }

    /// Whether the node holds the client up.
    func isWaiting(_ stream: HTTP2Stream) -> Bool { stream.call.input.claim.map { $0.grant == nil } ?? false }

    /// Call it at each tick, for each stream whose client still sends.
    func tick(_ stream: HTTP2Stream) {
        if stream.call.input.windowBytes <= 0 { settle(stream) }
        let input = stream.call.input
        let holdsMemory = input.claim != nil || input.requestBytes > 0 && !stream.call.isStreaming
        guard holdsMemory, isWaiting(stream) || input.arrivedBytes < Self.progressBytesMin else {
            return stream.call.input.noteProgress()
        }
        // The first tick may come at once.
        stream.call.input.noteStall()
        if isWaiting(stream) {
            if input.stalledSeconds >= Self.waitSecondsMax { refuse(stream) }
        } else if input.stalledSeconds > 0, isAwaited {
            refuse(stream, because: "the message arrives too slowly, and other requests wait for its memory")
        }
    }

    private func refuse(
        _ stream: HTTP2Stream, because reason: String = "too many large requests are arriving for this node's memory"
    ) {
        // The earlier messages of a stream may be stored.
        if stream.call.isStreaming {
            return connection.fail(stream, RPCError(code: .unavailable, message: reason + "; open a new stream"))
        }
        if case .etcd = stream.call.route { return connection.fail(stream, EtcdMethod.tooManyRequests) }
        connection.fail(stream, RPCError(AccessRefusal(.limited, reason + "; nothing was stored; try again")))
    }
}
