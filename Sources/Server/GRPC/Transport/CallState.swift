// What a connection keeps for the call on one stream: who serves it, and what it holds of the node's budgets.
import EtcdFrontEnd
import FrontEndKit
import NIOCore

/// The gRPC side of an ``HTTP2Stream``.
struct CallState {
    /// A client reads if it takes all that waits, or else at least this much and a 64th of the rest.
    static let progressBytesMin: Int = 16 * 1024

    /// It stays when the call has ended, and says whose count the stream's unsent bytes are in.
    private(set) var route: CallRoute = .service
    /// At most one of the four is set. Each is taken when its call ends.
    var key: KeyCall?
    var etcd: EtcdInput?
    var produce: ProduceCall?
    var service: ServiceCall?
    private var serviceDeadline: Scheduled<Void>?

    /// What the stream holds of the node's budgets.
    private var answerShare: AnyObject?
    private(set) var isUnauthenticated: Bool = false
    private(set) var isStreaming: Bool = false
    private(set) var unfinishedBytes: Int = 0
    private var unfinished: UnfinishedRequest = UnfinishedRequest()
    /// Since the client last made progress with the answer.
    private var stalledSeconds: Int = 0
    private var sentBytes: Int = 0

    private var opened: NIODeadline = .distantPast

    mutating func noteOpened(at time: NIODeadline) { opened = time }

    /// Whether the client has waited for the call, and the server has kept up with starting calls.
    func isUnderWay(now: NIODeadline) -> Bool {
        now - opened >= .milliseconds(FloodGuard.earlyCancelMilliseconds) && service?.hasStarted != false
    }

    /// Whether a client's call is under way. The calls of peers have bounds of their own.
    var servesClient: Bool {
        key != nil || etcd != nil || produce != nil || service?.path.hasPrefix(Self.peerService) == false
    }

    private static let peerService: String = "/strata.v1.Peer/"

    mutating func noteUnauthenticated() { isUnauthenticated = true }

    mutating func noteStreaming() { isStreaming = true }

    mutating func begin(_ call: KeyCall) { (route, key) = (.key(call.method), call) }

    mutating func begin(_ method: EtcdMethod, _ input: EtcdInput) { (route, etcd) = (.etcd(method), input) }

    mutating func begin(_ method: ProduceMethod, _ call: ProduceCall) { (route, produce) = (.produce(method), call) }

    mutating func begin(_ call: ServiceCall) { service = call }

    /// Keeps the client's deadline in place of grpc-swift, whose timer is a sleeping task. Such a task stays in memory
    /// until its time is over, even if it is cancelled.
    mutating func cancelService(afterNanoseconds timeout: UInt64, on loop: any EventLoop) {
        guard let service, timeout < UInt64(Int64.max / 2) else { return }
        serviceDeadline = loop.scheduleTask(in: .nanoseconds(Int64(timeout))) { service.cancel() }
    }

    mutating func closeService() {
        serviceDeadline.take()?.cancel()
        service.take()?.close()
    }

    mutating func noteKeyCaller(_ caller: Caller) { key?.caller = caller }

    /// Keeps a share of a budget until the answer is sent or dropped.
    mutating func keep(_ share: AnyObject) { answerShare = share }

    mutating func noteSent(_ bytes: Int, left: Int) {
        sentBytes += bytes
        if left == 0 { answerShare = nil }
        if left == 0 || sentBytes >= max(Self.progressBytesMin, left / 64) { (stalledSeconds, sentBytes) = (0, 0) }
    }

    /// Notes that bytes are unsent at a tick.
    /// - Returns: for how many seconds, at least, the client has made no progress.
    mutating func noteStall(tickSeconds: Int) -> Int { exchange(&stalledSeconds, with: stalledSeconds + tickSeconds) }

    /// - Returns: by how much the count has changed.
    mutating func setUnfinishedBytes(_ bytes: Int) -> Int { bytes - exchange(&unfinishedBytes, with: bytes) }

    /// - Parameter message: the number of the message for whose rest the call waits, if any.
    mutating func isOverdue(_ message: UInt64?, now: NIODeadline) -> Bool { unfinished.isOverdue(message, now: now) }
}
