// Answers ordinary requests for keys on the event loop, without a task. It passes everything else on to Hummingbird,
// unchanged and in order, also every request with a mistake: so an error's wording exists once.
//
// It serves one request at a time, and none while Hummingbird has one. So answers keep their order.
import FrontEndKit
import Glibc
import HTTPTypes
import KeyValue
import NIOCore
import NIOHTTPTypes
import ServerConfig
import Tracing

/// The handler in front of Hummingbird's task. It lives on its connection's event loop.
final class KeyRouteHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    /// The largest body that is parsed on the event loop.
    static let bodyBytesMax = 64 * 1024

    private enum Input {
        case part(HTTPRequestPart)
        case end
        case failure(any Error)
    }

    /// A request whose head is that of an ordinary request for keys.
    private struct Arrival {
        let head: HTTPRequest
        let route: KeyRoute
        let query: String?
        let caller: Caller
        var body = ByteBuffer()
    }

    private let requests: KeyRequests
    private let operations: KeyOperations
    private let authenticator: Authenticator
    private let connection: AcceptedConnection

    private var context: ChannelHandlerContext?
    /// What came behind the running request. The socket is not read while there is any.
    private var waiting = CircularBuffer<Input>()
    private var isReadWanted = false
    private var arrival: Arrival?
    /// The operation that the request layer has, and its answer until that is written.
    private var running: KeyOperation?
    private var answer: JSONAnswer?
    /// Completes when the socket has accepted the newest answer of this handler.
    private var answerWritten: EventLoopFuture<Void>?
    /// Requests that Hummingbird has not answered yet.
    private var passedCount = 0
    private var isProceeding = false
    private var date = DateField()

    init(requests: KeyRequests, operations: KeyOperations, authenticator: Authenticator, connection: AcceptedConnection)
    {
        self.requests = requests
        self.operations = operations
        self.authenticator = authenticator
        self.connection = connection
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        waiting.removeAll()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { enqueue(.part(unwrapInboundIn(data))) }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { enqueue(.failure(error)) }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event { enqueue(.end) } else { context.fireUserInboundEventTriggered(event) }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        context.fireChannelWritabilityChanged()
        sendAnswers()
    }

    func read(context: ChannelHandlerContext) {
        if waiting.isEmpty { context.read() } else { isReadWanted = true }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .end = unwrapOutboundIn(data) { passedCount = max(0, passedCount - 1) }
        context.write(data, promise: promise)
    }

    private func enqueue(_ input: Input) {
        waiting.append(input)
        _ = proceed()
    }

    /// Handles input until a request has to wait. Returns whether some was passed on.
    private func proceed() -> Bool {
        guard !isProceeding else { return false }
        isProceeding = true
        defer { isProceeding = false }
        var hasPassed = false
        while let context {
            if let answer = answer.take() { send(answer, context) }
            guard running == nil, let input = waiting.first else { break }
            // A client that does not read its answers gets no further ones.
            if case .part(.head) = input, passedCount == 0, !context.channel.isWritable { break }
            waiting.removeFirst()
            guard !take(input) else { continue }
            pass(input, context)
            hasPassed = true
        }
        return hasPassed
    }

    /// False if the input is for Hummingbird.
    private func take(_ input: Input) -> Bool {
        switch input {
        case .part(.head(let head)):
            arrival = passedCount == 0 ? admit(head) : nil
            return arrival != nil
        case .part(.body(let bytes)) where arrival != nil:
            if arrival?.body.readableBytes == 0 {
                arrival?.body = bytes
            } else {
                arrival?.body.writeImmutableBuffer(bytes)
            }
            return true
        case .part(.end): return arrival.map(submit) ?? false
        case .part(.body), .end, .failure: return false
        }
    }

    private func pass(_ input: Input, _ context: ChannelHandlerContext) {
        if let begun = arrival.take() {
            pass(.part(.head(begun.head)), context)
            if begun.body.readableBytes > 0 { pass(.part(.body(begun.body)), context) }
        }
        switch input {
        case .part(let part):
            if case .head = part { passedCount += 1 }
            context.fireChannelRead(wrapInboundOut(part))
        case .end:
            // If Hummingbird has seen no request, it closes the connection at once, which discards pending writes.
            (answerWritten ?? context.eventLoop.makeSucceededVoidFuture()).assumeIsolated().whenComplete { _ in
                self.context?.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
            }
        case .failure(let error): context.fireErrorCaught(error)
        }
    }
}

// MARK: - Requests

extension KeyRouteHandler {
    private static let routes: [(path: [UInt8], methods: [HTTPRequest.Method], route: KeyRoute)] =
        KeyRoute.allCases.map { (Array($0.path.utf8), $0.methods, $0) }

    /// Nil unless the request is for keys, has a small body, and comes from a caller who is known already.
    private func admit(_ head: HTTPRequest) -> Arrival? {
        let fields = head.headerFields
        guard let target = head.path?.utf8, fields[.expect] == nil, fields[.transferEncoding] == nil,
            fields[.contentLength].map({ Int($0) ?? .max }) ?? 0 <= Self.bodyBytesMax,
            !target.contains(UInt8(ascii: "#"))
        else { return nil }
        let mark = target.firstIndex(of: UInt8(ascii: "?"))
        let (path, method) = (target[..<(mark ?? target.endIndex)], head.method)
        guard let found = Self.routes.first(where: { $0.path.elementsEqual(path) && $0.methods.contains(method) }),
            found.route.headerRules.problem(of: head) == nil,
            CrossSite.refusal(of: head, hostNames: authenticator.settings.hostNames) == nil,
            let caller = authenticator.knownCaller(fields[.authorization], on: connection)
        else { return nil }
        let query = mark.flatMap { String(target[target.index(after: $0)...]) }
        return Arrival(head: head, route: found.route, query: query, caller: caller)
    }

    /// False if the request has a mistake.
    private func submit(_ whole: Arrival) -> Bool {
        let (head, route) = (whole.head, whole.route)
        let body = route.readsBody(by: head.method) ? whole.body : nil
        guard let operation = try? route.operation(route.parameters(whole.query), body) else { return false }
        (arrival, running) = (nil, operation)
        let metrics = route.metrics(in: operations)
        var request = KeyRequest(
            from: self, tag: 0, caller: whole.caller, operation: metrics, receivedBytes: body?.readableBytes ?? 0)
        request.id = head.headerFields[HTTPProblem.requestID]
        request.trace = metrics.tracer?.caller(head.headerFields, HTTPTraceExtractor())
        requests.submit(operation, request)
        return true
    }
}

// MARK: - Answers

extension KeyRouteHandler: KeyClient {
    func room(for tag: UInt64) -> AnswerRoom { context == nil ? .gone : .free }

    func accept(_ result: KeyAnswer, to tag: UInt64) -> Int {
        guard let running else { return 0 }
        do throws(HTTPProblem) {
            answer = try JSONAnswer(result, to: running)
            return answer?.body.readableBytes ?? 0
        } catch {
            answer = error.answer
            return 0
        }
    }

    func sendAnswers() {
        // Hummingbird's task is woken at the end of a read.
        if proceed() { context?.fireChannelReadComplete() }
        guard waiting.isEmpty, isReadWanted else { return }
        isReadWanted = false
        context?.read()
    }

    private func send(_ answer: JSONAnswer, _ context: ChannelHandlerContext) {
        running = nil
        var head = HTTPResponse(status: answer.status, headerFields: answer.headers)
        head.headerFields.reserveCapacity(answer.headers.count + 3)
        head.headerFields.append(Self.contentType)
        head.headerFields.append(HTTPField(name: .contentLength, value: String(answer.body.readableBytes)))
        head.headerFields.append(date.current())
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        context.write(wrapOutboundOut(.body(answer.body)), promise: nil)
        answerWritten = context.writeAndFlush(wrapOutboundOut(.end(nil)))
    }

    private static let contentType = HTTPField(name: .contentType, value: "application/json")
}

/// The `Date` field of answers (RFC 9110 §5.6.7), formatted once a second.
private struct DateField {
    private var second: time_t = 0
    private var field = HTTPField(name: .date, value: "")

    mutating func current() -> HTTPField {
        var now = time(nil)
        guard now != second else { return field }
        var parts = tm()
        var text = [CChar](repeating: 0, count: 40)
        gmtime_r(&now, &parts)
        // The process never leaves the C locale, so the names are English.
        let count = strftime(&text, text.count, "%a, %d %b %Y %H:%M:%S GMT", &parts)
        (second, field.value) = (now, String(decoding: text[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self))
        return field
    }
}
