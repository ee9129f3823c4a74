// Applies the rates to the requests of one connection. Kafka's clients expect to be slowed down, so a request waits for
// its rate. But answers keep their order, so all later requests wait too. That must never cost a member its session.
import FrontEndKit
import KafkaProtocol
import NIOCore

/// Decides when a connection's next request starts.
struct KafkaThrottle {
    /// The longest wait for a rate, for a request that a client needs to find its brokers or to stay in its group. The
    /// request is then served.
    static let vitalWaitMax: TimeAmount = .milliseconds(50)
    /// The longest wait for a rate, for a Fetch or for a request in front of a member's request. The request is then
    /// declined, and the client asks again. The value is below the shortest session, which lasts a second.
    static let waitMax: TimeAmount = .milliseconds(400)
    /// A larger request counts against the rates of bytes and waits like Produce, whatever its API.
    static let smallRequestBytesMax: Int = 256 * 1024
    /// How much input a member's connection reads while a request waits for a rate, to find a heartbeat behind that
    /// request. At most `KafkaLimits.pipelinedRequestsMax` requests are searched. Later heartbeats wait.
    static let readAheadBytesMax: Int = 16 * 1024 * 1024

    /// How the rates apply to a request that starts.
    struct Terms {
        /// Whether a rate limit is used up. The handler must do nothing, and answer so that the client asks again.
        var isDeclined: Bool = false
        var countsBytes: Bool = false
        /// The pause that the rates asked for when the request began.
        var pauseNanoseconds: UInt64 = 0
        /// The longest throttle time of the answer. Many clients send nothing on the connection for that time.
        var pauseNanosecondsMax: UInt64 = 0
    }

    enum Decision {
        case start(Terms)
        case wait(TimeAmount)
    }

    /// Whether a member of a group has used the connection.
    private var servesMember: Bool = false
    /// Since when the next request has waited.
    private var waitingSince: NIODeadline?
    /// Since when a member's request has been queued behind the next one.
    private var blockingSince: NIODeadline?

    /// Whether the connection should read although its next request waits.
    func readsAhead(of input: ByteBuffer) -> Bool {
        servesMember && waitingSince != nil && input.readableBytes < Self.readAheadBytesMax
    }

    /// Counts the next request against the rates, or says when to ask again.
    /// - Parameters:
    ///   - body: what follows the request's header.
    ///   - input: all that has arrived, from this request's length on.
    mutating func decide(
        _ api: KafkaAPI, bytes: Int, body: ByteBuffer, from caller: Caller, input: ByteBuffer, on loop: any EventLoop
    ) -> Decision {
        if api.key.isFromMember { servesMember = true }
        if blockingSince != nil, !Self.hasQueuedMember(input) { blockingSince = nil }
        var terms = Terms(countsBytes: api.key == .produce || api.key == .fetch || bytes > Self.smallRequestBytesMax)
        let isVital = api.key.isVital && !terms.countsBytes
        if isVital, api.key == .heartbeat || api.key == .consumerGroupHeartbeat { return .start(terms) }
        let hasCapacity = caller.admitIfWithinRates(
            bytes: terms.countsBytes ? .limited(bytes) : .exempt, isUrgent: api.isUrgent)
        terms.pauseNanoseconds = caller.pauseNanoseconds(withBytes: terms.countsBytes)
        if !hasCapacity {
            terms.pauseNanoseconds = max(terms.pauseNanoseconds, 1_000_000)
            // A producer that gets no answers would not send a declined batch again.
            let mustWait = api.key == .produce && ProduceRequest.peekAcks(in: body) == 0
            let limit = isVital ? Self.vitalWaitMax : api.key == .fetch ? Self.waitMax : nil
            let left = mustWait ? Self.waitMax : timeLeft(of: limit, input: input, now: loop.now)
            if left > .zero { return .wait(min(left, .nanoseconds(Int64(clamping: terms.pauseNanoseconds)))) }
            terms.isDeclined = !isVital
        }
        waitingSince = nil
        if !isVital {
            terms.pauseNanosecondsMax = api.key == .produce && !servesMember ? .max : UInt64(Self.waitMax.nanoseconds)
        }
        return .start(terms)
    }

    /// How long the next request may wait before it is checked again; not positive once its wait is over.
    private mutating func timeLeft(of limit: TimeAmount?, input: ByteBuffer, now: NIODeadline) -> TimeAmount {
        let since = waitingSince ?? now
        waitingSince = since
        if blockingSince == nil, Self.hasQueuedMember(input) { blockingSince = now }
        var end = now + (servesMember ? Self.vitalWaitMax : Self.waitMax)
        if let limit { end = min(end, since + limit) }
        if let blockingSince { end = min(end, blockingSince + Self.waitMax) }
        return end - now
    }

    /// Whether a member's request follows the first request of the input.
    private static func hasQueuedMember(_ input: ByteBuffer) -> Bool {
        var start = input.readerIndex
        for _ in 0..<KafkaLimits.pipelinedRequestsMax {
            guard let length = input.getInteger(at: start, as: UInt32.self) else { break }
            start += KafkaFrame.lengthBytes + Int(length)
            guard let key = input.getInteger(at: start + KafkaFrame.lengthBytes, as: Int16.self) else { break }
            if KafkaAPIKey(rawValue: key)?.isFromMember == true { return true }
        }
        return false
    }
}

extension KafkaAPIKey {
    fileprivate var isFromMember: Bool {
        self == .heartbeat || self == .offsetCommit || self == .joinGroup || self == .syncGroup || self == .leaveGroup
            || self == .consumerGroupHeartbeat
    }

    /// Whether a client needs this API to find its brokers or to stay in its group.
    fileprivate var isVital: Bool {
        isFromMember || self == .metadata || self == .describeCluster || self == .findCoordinator
            || self == .offsetFetch
    }
}
