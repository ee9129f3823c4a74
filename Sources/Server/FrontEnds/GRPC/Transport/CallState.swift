// The state of one gRPC call, whoever serves it. ``GRPCConnection`` takes every call through the same stages:
//
//   waiting - reading - answering - ended
//
// A stream outlives its call for as long as the answer waits for the client's window or for the socket.
import EtcdFrontEnd
import FrontEndKit
import GRPCCore
import NIOCore

/// The gRPC side of an ``HTTP2Stream``.
struct CallState {
    /// A client makes progress if it reads all of a call's unsent bytes, or else at least this much and a 64th of the
    /// rest. While memory for answers is short, a call without progress is reset; see ``StallLimits``.
    static let progressBytesMin: Int = 16 * 1024

    enum Stage {
        /// The caller's credentials or permissions are being checked. Messages wait, and the window is not refilled.
        case waiting
        case reading
        /// The call takes no more messages, but has no status yet.
        case answering
        /// The status is queued, or the stream is reset or closed.
        case ended
    }

    /// The state that one kind of call needs beyond the common state. ``EtcdCalls`` keeps that in a table of its own.
    enum Handler {
        case key(KeyCall)
        case produce(ProduceCall)
        case service(ServiceCall)
    }

    var input: CallInput = CallInput()
    private(set) var stage: Stage = .waiting
    /// It stays after the call's end, because it says whose limits the unsent bytes count against.
    private(set) var route: CallRoute = .service
    /// Nil for etcd's calls and for services, which identify their callers themselves.
    private(set) var caller: Caller?
    private var handler: Handler?
    /// Nil for a ``ServiceCall``, which keeps its messages under a lock because its task reads them.
    private var messages: MessageReader?
    private var deadline: Scheduled<Void>?
    private var opened: NIODeadline = .distantPast
    private var unfinished: UnfinishedRequest = UnfinishedRequest()

    /// These say which limits of its connection and of the node the stream counts against.
    private(set) var isUnauthenticated: Bool = false
    private(set) var isStreaming: Bool = false
    private(set) var usesReadSlots: Bool = false
    private(set) var hasTask: Bool = false
    private var unfinishedBytes: Int = 0
    private(set) var sentBytes: Int = 0
    /// Both count from the client's last progress with the answer.
    private var stalledSeconds: Int = 0
    private var progressBytes: Int = 0

    var key: KeyCall? { if case .key(let call) = handler { call } else { nil } }
    var produce: ProduceCall? { if case .produce(let call) = handler { call } else { nil } }
    var service: ServiceCall? { if case .service(let call) = handler { call } else { nil } }

    // MARK: Stages

    mutating func noteOpened(at time: NIODeadline, isUnauthenticated: Bool) {
        (opened, self.isUnauthenticated) = (time, isUnauthenticated)
    }

    mutating func noteStreaming() { isStreaming = true }

    mutating func begin(_ route: CallRoute, _ handler: consuming Handler?, messages: consuming MessageReader?) {
        assert(stage == .waiting && self.handler == nil, "a stream carries one call")
        (self.route, self.handler, self.messages) = (route, handler, messages)
        if let service { (hasTask, usesReadSlots) = (true, service.slot != nil) }
    }

    /// The timer is cancelled when the call ends.
    mutating func keep(deadline: Scheduled<Void>) { self.deadline = deadline }

    mutating func startReading(from caller: Caller? = nil) {
        assert(stage == .waiting, "only a waiting call starts to read")
        (stage, self.caller) = (.reading, caller)
    }

    mutating func pauseReading() {
        assert(stage == .reading, "only a reading call goes back to waiting")
        stage = .waiting
    }

    mutating func stopReading() { if stage != .ended { stage = .answering } }

    mutating func end() {
        deadline.take()?.cancel()
        (stage, caller, handler, messages) = (.ended, nil, nil, nil)
    }

    /// Whether the client has waited for the call, and the server has kept up with starting calls.
    func isUnderWay(now: NIODeadline) -> Bool {
        now - opened >= .milliseconds(FloodGuard.earlyCancelMilliseconds) && service?.hasStarted != false
    }

    // MARK: The request

    var hasMessage: Bool { messages?.hasMessage == true }

    /// - Parameter watchedFrom: see ``ServiceCall/buffer(watchedFrom:)``.
    func buffer(watchedFrom: Int) -> MessageReader.Buffer {
        messages?.buffer ?? service?.buffer(watchedFrom: watchedFrom) ?? MessageReader.Buffer()
    }

    /// The bytes of whole messages that wait or have no answer yet. The broker and ``EtcdCalls`` count what they take.
    func requestBytes(in buffer: MessageReader.Buffer) -> Int {
        switch route {
        case .produce, .etcd: buffer.wholeBytes
        case .key, .service, .peer: isStreaming ? buffer.wholeBytes : max(buffer.wholeBytes, buffer.longestBytes)
        }
    }

    /// The received bytes that count against the limit of a secured node. The whole messages of a service and of a
    /// known producer's stream are left out: they wait there in normal operation, and the stream's window bounds them.
    func unfinishedBytes(in buffer: MessageReader.Buffer) -> Int {
        if case .produce(.stream) = route, caller != nil { return buffer.partialBytes }
        return buffer.partialBytes + (hasTask ? 0 : buffer.wholeBytes)
    }

    mutating func receive(_ bytes: UnsafeRawBufferPointer) throws(RPCError) { try messages?.append(bytes) }

    mutating func nextMessage() -> [UInt8]? { messages?.next() }

    /// Call it when the client has closed its side, and the last whole message is taken.
    mutating func endInput() throws(RPCError) {
        assert(!hasMessage, "a message would be lost")
        try messages?.checkEnd()
        stopReading()
    }

    /// - Returns: by how much the count has changed.
    mutating func setUnfinishedBytes(_ bytes: Int) -> Int {
        assert(bytes == 0 || stage != .ended, "an ended call holds no input")
        return bytes - exchange(&unfinishedBytes, with: bytes)
    }

    /// Whether the client takes too long to send one message. Time in which the node does not read is not its fault.
    mutating func isOverdue(isPaused: Bool, now: NIODeadline) -> Bool {
        unfinished.isOverdue(stage == .reading && !isPaused ? awaitedMessage : nil, now: now)
    }

    /// The number of the message for which the call waits. A stream may be silent between two messages.
    private var awaitedMessage: UInt64? {
        switch route {
        case .key: 0
        case .produce(let method): method == .stream ? messages?.unfinishedMessage : messages?.messageCount
        case .etcd(let method): method.isStream ? messages?.unfinishedMessage : messages?.messageCount
        case .service, .peer: service?.awaitedMessage
        }
    }

    // MARK: The answer

    mutating func noteSent(_ bytes: Int, left: Int) {
        (sentBytes, progressBytes) = (sentBytes + bytes, progressBytes + bytes)
        if left == 0 || progressBytes >= max(Self.progressBytesMin, left / 64) {
            (stalledSeconds, progressBytes) = (0, 0)
        }
    }

    /// Notes that bytes are unsent at a tick.
    /// - Returns: for how many seconds, at least, the client has made no progress.
    mutating func noteStall() -> Int { exchange(&stalledSeconds, with: stalledSeconds + ConnectionControl.tickSeconds) }
}
