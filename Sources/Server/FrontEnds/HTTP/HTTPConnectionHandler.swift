// Enforces the HTTP/1.1 rules that apply to every route: exactly one Host, `100 Continue` only when the body is needed,
// no body in an answer to HEAD, and which answer is the last (RFC 9112 §9.6). All reads and writes of the connection
// pass through here, so its ``ConnectionFlow`` is here too. It never reorders answers: its own wait for all earlier
// ones.
import FrontEndKit
import HTTPTypes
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

    /// The size limit of the path with its query, and of each header field. A request that exceeds this or one of the
    /// next two limits gets 431.
    static let headFieldBytesMax: Int = 200 * 1024
    static let headBytesMax: Int = ConnectionLimits.httpHeadBytesMax
    static let headFieldsMax: Int = 200
    /// The most unanswered requests of a connection that has not authenticated to a secured node. One more gets 429,
    /// and the connection is closed. A client should wait for its first answer before it pipelines requests.
    static let unauthenticatedRequestsMax: Int = 8
    /// How long a closing connection waits before it is cut. A client may take as long to read the last answer as on a
    /// connection that stays open. The linger is long, because the client may still be sending a large body.
    static let timeouts: ConnectionFlow.Timeouts = ConnectionFlow.Timeouts(
        closing: ConnectionFlow.unreadTimeMax, silence: .seconds(2), linger: .seconds(30))
    /// The unsent bytes that are counted for an answer besides its body.
    private static let frameBytes: Int = 128
    /// The approximate memory that a parsed request takes besides its body.
    private static let requestBytes: Int = 512

    /// A request that was passed on and whose answer has not ended.
    private struct Exchange {
        var isHead: Bool
        var keepsAlive: Bool
        var isOld: Bool
        var expectsContinue: Bool
        var answer: Answer = .awaited(bodyBytes: 0)
    }

    private enum Answer {
        /// The request's body counts against the node's budget only until the answer begins, because the body of a
        /// stream has no end.
        case awaited(bodyBytes: Int)
        /// Its head is written, and has told the client whether the connection ends with it.
        case begun(isLast: Bool)
    }

    private enum Input {
        /// Hummingbird times out slow heads and idle connections.
        case awaitingHead
        /// The newest request has not ended. Its deadline is set by the first part of its body.
        case readingBody(deadline: NIODeadline?)
        /// No further request is accepted. The refusal follows the earlier answers, unless one ends the connection.
        case refused(HTTPResponseStatus, message: String)
    }

    let flow: ConnectionFlow
    private var input: Input = .awaitingHead
    /// The oldest exchange comes first.
    private var exchanges: CircularBuffer<Exchange> = CircularBuffer(initialCapacity: 2)
    /// What the decoder has to do once the newest request has ended.
    private var decoderStep: RequestDecoder.NextStep = .proceed
    /// The size of the bodies of all requests whose answer is awaited.
    private var bodyBytes: Int = 0
    private let connection: AcceptedConnection?

    init(connection: AcceptedConnection? = nil, gate: ConnectionGate = ConnectionGate()) {
        self.connection = connection
        flow = ConnectionFlow(Self.timeouts, gate: gate)
    }

    func handlerAdded(context: ChannelHandlerContext) { flow.attach(to: context) }

    func handlerRemoved(context: ChannelHandlerContext) { flow.detach() }

    func channelInactive(context: ChannelHandlerContext) {
        flow.detach()
        context.fireChannelInactive()
    }

    private var takesRequests: Bool { if case .refused = input { false } else { flow.stage == .open } }
    private var isReading: Bool { if case .readingBody = input { true } else { false } }

    // MARK: In

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let part = unwrapInboundIn(data)
        if case .head = part { decoderStep = .proceed }
        guard takesRequests else { return drop(part) }
        switch part {
        case .head(let head):
            if let problem = Self.problem(of: head) { return refuse(problem.0, problem.1, context) }
            if exchanges.count >= Self.unauthenticatedRequestsMax, connection?.isUnauthenticated == true {
                return refuse(
                    .tooManyRequests, "too many requests before authentication; wait for the first answer", context)
            }
            if exchanges.isEmpty { flow.noteNewRound() }
            input = .readingBody(deadline: nil)
            decoderStep = RequestDecoder.NextStep(after: head)
            let isOld = Self.isOld(head.version)
            exchanges.append(
                Exchange(
                    isHead: head.method == .HEAD, keepsAlive: head.isKeepAlive && decoderStep != .discard, isOld: isOld,
                    expectsContinue: !isOld && head.headers.contains(name: "Expect")))
        case .body(let bytes):
            let now = context.eventLoop.now
            if case .readingBody(let deadline) = input {
                if let deadline, now > deadline { return context.close(promise: nil) }
                input = .readingBody(deadline: deadline ?? now + ConnectionLimits.requestTimeMax)
            }
            if case .awaited(let count)? = exchanges.last?.answer {
                exchanges[offset: exchanges.count - 1].answer = .awaited(bodyBytes: count + bytes.readableBytes)
                bodyBytes += bytes.readableBytes
            }
        case .end: input = .awaitingHead
        }
        context.fireChannelRead(data)
    }

    private func countBodies() {
        assert(exchanges.isEmpty ? bodyBytes == 0 : bodyBytes >= 0, "only unanswered requests hold input")
        flow.holdInput(
            bytes: bodyBytes + exchanges.count * Self.requestBytes, awaitsAnswer: !isReading || exchanges.count > 1)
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

    private func drop(_ part: HTTPServerRequestPart) {
        if case .body(let bytes) = part { flow.discard(bytes: bytes.readableBytes) } else { flow.discard(bytes: 0) }
    }

    func read(context: ChannelHandlerContext) { flow.read() }

    func channelReadComplete(context: ChannelHandlerContext) {
        countBodies()
        // The route may have stopped reading.
        if !flow.takesAnswers { flow.read() }
        context.fireChannelReadComplete()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent || event is ConnectionDrain {
            flow.noteStop()
            // Hummingbird's handler closes after the last answer and keeps its event. The second event ends a stream.
            context.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            return context.fireUserInboundEventTriggered(ConnectionDrain())
        }
        if event is InputOverflow { return refuseInput(context) }
        if case ChannelEvent.inputClosed = event {
            flow.noteInputClosed()
            guard flow.takesAnswers else { return }
        }
        context.fireUserInboundEventTriggered(event)
    }

    /// Answers a parse error in a head. An error in a body goes to the route, which is waiting for that body.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // After a parse error, the decoder hands all further input on as errors.
        if case ByteToMessageDecoderError.dataReceivedInErrorState(_, let bytes) = error {
            return drop(.body(bytes))
        }
        guard let error = error as? HTTPParserError else { return context.fireErrorCaught(error) }
        guard takesRequests else { return }
        guard !isReading else { return context.fireErrorCaught(error) }
        if error == .headerOverflow {
            refuse(
                .requestHeaderFieldsTooLarge,
                "the path or a header field is longer than \(Self.headFieldBytesMax) bytes, or together they exceed "
                    + "\(Self.headBytesMax) bytes, or there are more than \(Self.headFieldsMax) fields; "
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
            if case .awaited(let count) = exchange.answer { bodyBytes -= count }
            exchanges[offset: 0].answer = .begun(isLast: isLast)
            if isLast {
                head.headers.replaceOrAdd(name: "Connection", value: "close")
            } else if exchange.isOld {
                head.headers.replaceOrAdd(name: "Connection", value: "keep-alive")
            }
            context.write(wrapOutboundOut(.head(head)), promise: promise)
            countBodies()
        case .body(let body):
            if exchange.isHead {
                promise?.succeed()
            } else if case .byteBuffer(let bytes) = body {
                flow.write(data, bytes: bytes.unsentBytes, promise: promise)
            } else {
                flow.write(data, bytes: body.readableBytes, promise: promise)
            }
        case .end:
            exchanges.removeFirst()
            if exchanges.isEmpty, exchanges.capacity > RouteDispatcher.idlePlacesMax {
                exchanges = CircularBuffer(initialCapacity: 2)
            }
            flow.holdAnswers(bytes: 0)
            flow.write(data, bytes: Self.frameBytes, isAwaited: true, promise: promise)
            if case .begun(isLast: true) = exchange.answer { flow.end() } else { answerRefused(context) }
            countBodies()
        }
    }

    func flush(context: ChannelHandlerContext) { flow.flush() }

    func triggerUserOutboundEvent(context: ChannelHandlerContext, event: Any, promise: EventLoopPromise<Void>?) {
        guard event is HTTPBodyWanted else { return context.triggerUserOutboundEvent(event, promise: promise) }
        promise?.succeed()
        guard exchanges.count == 1, isReading, exchanges[offset: 0].expectsContinue else { return }
        exchanges[offset: 0].expectsContinue = false
        context.writeAndFlush(
            wrapOutboundOut(.head(HTTPResponseHead(version: .http1_1, status: .continue))), promise: nil)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        guard mode == .output else { return context.close(mode: mode, promise: promise) }
        flow.end()
        promise?.succeed()
    }

    // MARK: The end of a connection

    private func refuse(_ status: HTTPResponseStatus, _ message: String, _ context: ChannelHandlerContext) {
        assert(takesRequests && !isReading, "a connection is refused once, between two requests")
        input = .refused(status, message: message)
        answerRefused(context)
    }

    /// If the input ends inside a body, the route that waits for it gives the refusal.
    private func refuseInput(_ context: ChannelHandlerContext) {
        guard takesRequests else { return }
        guard isReading else { return refuse(.tooManyRequests, InputOverflow.message, context) }
        context.fireErrorCaught(HTTPProblem(status: .tooManyRequests, message: InputOverflow.message))
    }

    private func answerRefused(_ context: ChannelHandlerContext) {
        guard case .refused(let status, let message) = input, flow.takesAnswers, exchanges.isEmpty else { return }
        var text = JSONText()
        text.write("success", false)
        text.write("error", message)
        let body = text.finished()
        let headers: HTTPHeaders = [
            "Content-Type": "application/json", "Content-Length": "\(body.readableBytes)", "Connection": "close",
        ]
        context.write(
            wrapOutboundOut(.head(HTTPResponseHead(version: .http1_1, status: status, headers: headers))),
            promise: nil)
        context.write(wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        flow.write(wrapOutboundOut(.end(nil)), bytes: Self.frameBytes, isAwaited: true)
        flow.end()
    }
}
