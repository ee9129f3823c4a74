// Enforces the HTTP/1.1 rules that apply to every route: exactly one Host, `100 Continue` only when the body is needed,
// no body in an answer to HEAD, and a graceful close.
//
// If a socket is closed while the client still sends, the kernel resets it and the answer is lost. If it is neither
// closed nor read, the client hangs. So after the last answer the handler half-closes the connection and discards
// further input, within limits (RFC 9112 §9.6). It never reorders answers: its own wait for all earlier ones.
import FrontEndKit
import NIOCore
import NIOHTTP1
import ServerConfig

/// A route is about to read its request's body; fired from the channel's tail.
struct HTTPBodyWanted: Sendable {}

/// Sits between the HTTP/1 decoder and whatever handles requests. Lives on its connection's event loop.
final class HTTPConnectionHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// The size limit of the path with its query, and of each header field.
    static let headFieldBytesMax = 200 * 1024
    static let headBytesMax = ConnectionLimits.httpHeadBytesMax
    static let headFieldsMax = 200
    /// Unanswered requests of a connection that has not authenticated to a secured node.
    static let strangerRequestsMax = 8
    /// How long a client may take to read the last answer: as long as on a connection that stays open.
    static let flushTimeMax = TimeAmount.seconds(HTTPServer.idleSecondsMax)
    /// How much, and for how long, a client may keep sending after the last answer before it is disconnected.
    static let drainedBytesMax = 64 * 1024 * 1024
    static let drainTimeMax = TimeAmount.seconds(30)
    static let drainSilenceMax = TimeAmount.seconds(2)

    /// A request that was passed on and whose answer has not ended.
    private struct Exchange {
        var isHead: Bool
        var keepsAlive: Bool
        var isOld: Bool
        var expectsContinue: Bool
        /// Its answer says that it is the last.
        var isLast = false
    }

    private enum Phase {
        case open
        /// No further request is accepted. The refusal follows the earlier answers, unless one ends the connection.
        case refusing(HTTPResponseStatus, String)
        /// The last answer is written, but the socket has not accepted all of it.
        case flushing
        /// The last answer is out.
        case draining

        var isEnding: Bool {
            switch self {
            case .open, .refusing: false
            case .flushing, .draining: true
            }
        }
    }

    private var phase = Phase.open
    /// Oldest first.
    private var exchanges: [Exchange] = []
    /// The newest request's body has not ended.
    private var isReading = false
    /// What the decoder has to do once that body has ended.
    private var decoderStep: RequestDecoder.NextStep = .proceed
    /// The deadline of that body; nil before its first part. Hummingbird times out slow heads and idle connections.
    private var bodyDeadline: NIODeadline?
    /// Completes when the socket has accepted the newest answer that kept the connection open.
    private var answerWritten: EventLoopFuture<Void>?
    private var isInputClosed = false
    /// Whether the server has begun to shut down.
    private(set) var isQuiescing: Bool = false
    private var drainedBytes = 0
    private var drainUntil = NIODeadline.distantFuture
    private var lastRead = NIODeadline.now()
    private var timer: Scheduled<Void>?
    private let connection: AcceptedConnection?

    init(connection: AcceptedConnection? = nil) { self.connection = connection }

    func handlerRemoved(context: ChannelHandlerContext) {
        timer?.cancel()
    }

    // MARK: In

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = unwrapInboundIn(data)
        if case .head = part { decoderStep = .proceed }
        guard case .open = phase else { return drop(part, context) }
        switch part {
        case .head(let head):
            if let problem = Self.problem(of: head) { return refuse(problem.0, problem.1, context) }
            if exchanges.count >= Self.strangerRequestsMax, connection?.isUnauthenticated == true {
                return refuse(
                    .tooManyRequests, "too many requests before authentication; wait for the first answer", context)
            }
            isReading = true
            decoderStep = RequestDecoder.NextStep(after: head)
            let isOld = Self.isOld(head.version)
            exchanges.append(
                Exchange(
                    isHead: head.method == .HEAD, keepsAlive: head.isKeepAlive && decoderStep != .discard, isOld: isOld,
                    expectsContinue: !isOld && head.headers.contains(name: "Expect")))
        case .body:
            let now = context.eventLoop.now
            if let bodyDeadline, now > bodyDeadline { return context.close(promise: nil) }
            bodyDeadline = bodyDeadline ?? now + ConnectionLimits.requestTimeMax
        case .end: (isReading, bodyDeadline) = (false, nil)
        }
        context.fireChannelRead(data)
    }

    /// Tells the decoder how to go on after the parts that it has passed on. A restart is asked for once.
    func nextDecoderStep() -> RequestDecoder.NextStep {
        guard !isReading else { return .proceed }
        defer { if decoderStep == .restart { decoderStep = .proceed } }
        return decoderStep
    }

    /// HTTP/1.0 and before.
    private static func isOld(_ version: HTTPVersion) -> Bool { (version.major, version.minor) < (1, 1) }

    private static func problem(of head: HTTPRequestHead) -> (HTTPResponseStatus, String)? {
        let hosts = head.headers["Host"]
        if hosts.count > 1 { return (.badRequest, "the request has \(hosts.count) Host fields; send one") }
        if hosts.isEmpty, !isOld(head.version) {
            return (.badRequest, "the request has no Host field, which HTTP/1.1 asks for; send Host: <host>:<port>")
        }
        // The decoder takes any list that ends in `chunked`, and removes only that coding (RFC 9112 §6.1).
        if head.headers.contains(name: "Transfer-Encoding"), head.headers[canonicalForm: "Transfer-Encoding"].count > 1
        {
            return (.notImplemented, "this server decodes only Transfer-Encoding: chunked; send no other coding")
        }
        let expectations = head.headers["Expect"]
        if let other = expectations.first(where: { $0.lowercased() != "100-continue" }) {
            return (.expectationFailed, "the expectation '\(other)' is not known; send Expect: 100-continue or none")
        }
        return nil
    }

    private func drop(_ part: HTTPServerRequestPart, _ context: ChannelHandlerContext) {
        lastRead = context.eventLoop.now
        guard case .body(let bytes) = part else { return }
        drainedBytes += bytes.readableBytes
        if drainedBytes > Self.drainedBytesMax { context.close(promise: nil) }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if phase.isEnding { context.read() }
        context.fireChannelReadComplete()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent || event is ConnectionDrain {
            isQuiescing = true
            // Hummingbird's handler closes after the last answer and keeps its event. The second event ends a stream.
            context.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            return context.fireUserInboundEventTriggered(ConnectionDrain())
        }
        if case ChannelEvent.inputClosed = event {
            isInputClosed = true
            if case .flushing = phase { return }
            if case .draining = phase { return context.close(promise: nil) }
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// Answers a parse error in a head. An error in a body goes to the route, which is waiting for that body.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // After a parse error, the decoder hands all further input on as errors.
        if case ByteToMessageDecoderError.dataReceivedInErrorState(_, let bytes) = error {
            return drop(.body(bytes), context)
        }
        guard let error = error as? HTTPParserError else { return context.fireErrorCaught(error) }
        guard case .open = phase else { return }
        guard !isReading else { return context.fireErrorCaught(error) }
        if error == .headerOverflow {
            refuse(
                .requestHeaderFieldsTooLarge,
                "the path or a field of the head is longer than \(Self.headFieldBytesMax) bytes, or all of them than "
                    + "\(Self.headBytesMax), or the head has more than \(Self.headFieldsMax) fields; "
                    + "send a long key in the body", context)
        } else {
            refuse(.badRequest, "this is not HTTP/1.1 (\(error))", context)
        }
    }

    // MARK: Out

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard let exchange = exchanges.first else { return context.write(data, promise: promise) }
        switch unwrapOutboundIn(data) {
        case .head(let head) where (100..<200).contains(head.status.code):
            context.write(data, promise: promise)
        case .head(var head):
            // If the request's body is left unread, the connection can't serve another request.
            let isCutShort = exchanges.count == 1 && isReading
            // HTTP/1.0 has no chunks, so the end of the connection ends a body of unknown length (RFC 9112 §6.1).
            let endsByClose =
                exchange.isOld && head.status.mayHaveResponseBody && !head.headers.contains(name: "Content-Length")
            if endsByClose {
                head.version = .http1_0
                head.headers.remove(name: "Transfer-Encoding")
            }
            let isLast = isCutShort || endsByClose || !exchange.keepsAlive || !head.isKeepAlive
            exchanges[0].isLast = isLast
            if isLast {
                head.headers.replaceOrAdd(name: "Connection", value: "close")
            } else if exchange.isOld {
                head.headers.replaceOrAdd(name: "Connection", value: "keep-alive")
            }
            context.write(wrapOutboundOut(.head(head)), promise: promise)
        case .body:
            if exchange.isHead { promise?.succeed() } else { context.write(data, promise: promise) }
        case .end:
            exchanges.removeFirst()
            if exchange.isLast {
                drain(afterWriting: data, promise, context)
            } else {
                let written = promise ?? context.eventLoop.makePromise(of: Void.self)
                answerWritten = written.futureResult
                context.write(data, promise: written)
                answerRefused(context)
            }
        }
    }

    func triggerUserOutboundEvent(context: ChannelHandlerContext, event: Any, promise: EventLoopPromise<Void>?) {
        guard event is HTTPBodyWanted else { return context.triggerUserOutboundEvent(event, promise: promise) }
        promise?.succeed()
        guard exchanges.count == 1, isReading, exchanges[0].expectsContinue else { return }
        exchanges[0].expectsContinue = false
        context.writeAndFlush(
            wrapOutboundOut(.head(HTTPResponseHead(version: .http1_1, status: .continue))), promise: nil)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .output, !phase.isEnding, let answerWritten {
            drain(after: answerWritten, context)
            context.flush()
        }
        // Its output is closed already, or will be as soon as the answer is out.
        if phase.isEnding, mode == .output { return promise?.succeed() ?? () }
        context.close(mode: mode, promise: promise)
    }

    // MARK: The end of a connection

    private func refuse(_ status: HTTPResponseStatus, _ sentence: String, _ context: ChannelHandlerContext) {
        phase = .refusing(status, sentence)
        answerRefused(context)
    }

    private func answerRefused(_ context: ChannelHandlerContext) {
        guard case .refusing(let status, let sentence) = phase, exchanges.isEmpty else { return }
        var text = JSONText()
        text.write("success", false)
        text.write("error", sentence)
        let body = text.finished()
        let headers: HTTPHeaders = [
            "Content-Type": "application/json", "Content-Length": "\(body.readableBytes)", "Connection": "close",
        ]
        context.write(
            wrapOutboundOut(.head(HTTPResponseHead(version: .http1_1, status: status, headers: headers))),
            promise: nil)
        context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        drain(afterWriting: wrapOutboundOut(.end(nil)), nil, context)
    }

    private func drain(
        afterWriting end: NIOAny, _ promise: EventLoopPromise<Void>?, _ context: ChannelHandlerContext
    ) {
        let written = promise ?? context.eventLoop.makePromise(of: Void.self)
        drain(after: written.futureResult, context)
        context.writeAndFlush(end, promise: written)
    }

    /// Closing a socket or its output discards pending writes, so both wait for `written`.
    private func drain(after written: EventLoopFuture<Void>, _ context: ChannelHandlerContext) {
        phase = .flushing
        timer?.cancel()
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.flushTimeMax) { context.close(promise: nil) }
        written.assumeIsolated().whenComplete { _ in self.startDraining(context) }
    }

    private func startDraining(_ context: ChannelHandlerContext) {
        phase = .draining
        timer?.cancel()
        guard context.channel.isActive else { return }
        guard !isInputClosed else { return context.close(promise: nil) }
        lastRead = context.eventLoop.now
        drainUntil = lastRead + Self.drainTimeMax
        watch(context)
        context.close(mode: .output, promise: nil)
        // The route may have stopped reading, so request more input here.
        context.read()
    }

    private func watch(_ context: ChannelHandlerContext) {
        let due = min(drainUntil, lastRead + Self.drainSilenceMax)
        guard context.eventLoop.now < due else { return context.close(promise: nil) }
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        timer = context.eventLoop.scheduleTask(deadline: due) {
            let (handler, context) = bound.value
            if context.channel.isActive { handler.watch(context) }
        }
    }
}
