// Puts etcd's JSON gateway on an HTTP connection. It keeps the order of requests, reads no faster than a call takes its
// body, and cuts a client that does not read. Other requests go on to Hummingbird, if the connection has it.
import EtcdFrontEnd
import FrontEndKit
import HTTPTypes
import NIOCore
import NIOHTTPTypes
import ServerConfig

/// Serves one request at a time, and none while Hummingbird has one. It lives on its connection's event loop.
final class GatewayHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    /// With this many bytes unsent, no message and no request follows.
    static let unsentBytesMax: Int = 64 * 1024

    private enum Input {
        case part(HTTPRequestPart)
        case end
        case failure(any Error)
    }

    private let service: EtcdService
    private let connection: AcceptedConnection
    /// Whether no handler follows, so that every request is the gateway's.
    private let isLast: Bool

    private var context: ChannelHandlerContext?
    /// Made at the gateway's first request.
    private var calls: GatewayCalls?
    /// The socket is not read while there is any.
    private var waiting: CircularBuffer<Input> = CircularBuffer(initialCapacity: 1)
    private var isReadWanted: Bool = false
    private var isInputClosed: Bool = false
    private var isDraining: Bool = false
    /// Whether the parts that come next belong to a request of the gateway.
    private var isReading: Bool = false
    private var expectsContinue: Bool = false
    /// Requests that Hummingbird has not answered yet.
    private var passedCount: Int = 0
    private var isTurnDue: Bool = false
    /// Set while this handler runs: a write can make the handler before it pass on more input.
    private var isOccupied: Bool = false
    /// Made at the gateway's first request.
    private var unsent: UnsentBytes?
    private var answerShare: AnyObject?
    private var needsFlush: Bool = false
    private var readerDeadline: Scheduled<Void>?

    init(_ service: EtcdService, connection: AcceptedConnection, isLast: Bool) {
        self.service = service
        self.connection = connection
        self.isLast = isLast
    }

    private var unsentBytes: Int { unsent?.count ?? 0 }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        waiting.removeAll()
        (unsent, answerShare) = (nil, nil)
        readerDeadline.take()?.cancel()
        calls.take()?.close()
    }

    // MARK: In

    /// Input waits for the end of the read. An answer that precedes the end of its request would close the connection.
    func channelRead(context: ChannelHandlerContext, data: NIOAny) { waiting.append(.part(unwrapInboundIn(data))) }

    func channelReadComplete(context: ChannelHandlerContext) { proceed() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        waiting.append(.failure(error))
        resumeInput()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event {
            isInputClosed = true
            waiting.append(.end)
            resumeInput()
        } else if event is ConnectionDrain {
            isDraining = true
            resumeInput()
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func read(context: ChannelHandlerContext) {
        if waiting.isEmpty { context.read() } else { isReadWanted = true }
    }

    private func proceed() {
        guard !isOccupied else { return resumeInput() }
        isOccupied = true
        defer { isOccupied = false }
        while let context, let input: Input = waiting.popFirst() {
            guard let rest: Input = handle(input, context) else { continue }
            waiting.prepend(rest)
            break
        }
        if isDraining { calls?.drain() }
        askForBody()
        flush()
        guard let context else { return }
        // A client that has closed its side has left its watch, as in etcd.
        if isInputClosed, calls?.isWatching == true { return context.close(promise: nil) }
        context.fireChannelReadComplete()
        guard waiting.isEmpty, isReadWanted else { return }
        isReadWanted = false
        context.read()
    }

    /// Returns what has to wait of the input.
    private func handle(_ input: Input, _ context: ChannelHandlerContext) -> Input? {
        if isReading, let calls { return feed(input, to: calls, context) }
        guard calls?.isBusy != true else { return input }
        switch input {
        case .part(.head(let head)) where isLast || isForGateway(head):
            guard passedCount == 0, !isFull else { return input }
            begin(head, context)
        case .part(let part):
            if case .head = part { passedCount += 1 }
            context.fireChannelRead(wrapInboundOut(part))
        case .end:
            // Closing discards what is unsent.
            guard unsentBytes == 0 else { return input }
            if isLast { context.close(promise: nil) }
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        case .failure(let error):
            if isLast { context.close(promise: nil) } else { context.fireErrorCaught(error) }
        }
        return nil
    }

    /// Only reads of `/version` are public. On a secured node the router gets the others, and asks for credentials.
    private func isForGateway(_ head: HTTPRequest) -> Bool {
        let target: String = head.path ?? ""
        guard GatewayCalls.serves(target) else { return false }
        let isRead: Bool = head.method == .get || head.method == .head
        return isRead || !target.hasPrefix("/version") || !service.authenticator.isActive
    }

    private func begin(_ head: HTTPRequest, _ context: ChannelHandlerContext) {
        let calls: GatewayCalls =
            self.calls ?? GatewayCalls(service, connection: self, accepted: connection, on: context.eventLoop)
        self.calls = calls
        if unsent == nil { unsent = UnsentBytes(in: service.authenticator.connections.output) }
        isReading = true
        expectsContinue = head.headerFields[.expect] != nil
        let authenticator: Authenticator = service.authenticator
        guard let refusal: AccessRefusal = CrossSite.refusal(of: head, hostNames: authenticator.settings.hostNames)
        else {
            guard let problem = HeaderRules().problem(of: head) else { return calls.begin(head) }
            return calls.reject(problem.sentence, as: problem.status)
        }
        let origin: RequestOrigin = RequestOrigin(connection, on: connection.listener)
        let path: String = String((head.path ?? "").prefix { $0 != "?" })
        calls.deny(authenticator.refuse(refusal, origin, action: "cross-site", resource: path).sentence)
    }

    /// Gives a request's body to its call. The body of a request that has its answer is discarded.
    private func feed(_ input: Input, to calls: GatewayCalls, _ context: ChannelHandlerContext) -> Input? {
        switch input {
        case .part(.body(var bytes)):
            expectsContinue = false
            calls.receive(&bytes)
            return calls.isBusy && bytes.readableBytes > 0 ? .part(.body(bytes)) : nil
        case .part(.end):
            guard calls.wantsBody || !calls.isBusy else { return input }
            (isReading, expectsContinue) = (false, false)
            calls.endBody()
        case .part(.head), .end, .failure: context.close(promise: nil)
        }
        return nil
    }

    private func askForBody() {
        guard expectsContinue, calls?.wantsBody == true else { return }
        expectsContinue = false
        context?.triggerUserOutboundEvent(HTTPBodyWanted(), promise: nil)
    }

    // MARK: Out

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .end = unwrapOutboundIn(data) {
            passedCount = max(0, passedCount - 1)
            if !waiting.isEmpty { resumeInput() }
        }
        context.write(data, promise: promise)
    }

    private func didSend(_ bytes: Int) {
        let wasFull: Bool = isFull
        unsent?.change(by: -bytes)
        if !isFull { answerShare = nil }
        if readerDeadline != nil {
            readerDeadline.take()?.cancel()
            watchReader()
        }
        if wasFull, !isFull { context?.eventLoop.assumeIsolated().execute { self.calls?.resume() } }
        if wasFull || !waiting.isEmpty { resumeInput() }
    }

    /// - Parameter waited: the time since a write was last completed.
    private func watchReader(waited: TimeAmount = .zero) {
        guard unsentBytes > 0, readerDeadline == nil, let context else { return }
        let pause: TimeAmount = .seconds(Int64(OutputBudget.holdSecondsMax))
        readerDeadline = context.eventLoop.assumeIsolated().scheduleTask(in: pause) { () -> Void in
            if waited + pause >= HTTPConnectionHandler.flushTimeMax || self.unsent?.isOverBudget == true {
                self.context?.close(promise: nil)
            } else {
                self.readerDeadline = nil
                self.watchReader(waited: waited + pause)
            }
        }
    }
}

extension GatewayHandler: GatewayConnection {
    var isFull: Bool { unsentBytes >= Self.unsentBytesMax }

    func write(_ part: HTTPResponsePart) {
        guard let context else { return }
        let wasOccupied: Bool = exchange(&isOccupied, with: true)
        defer { isOccupied = wasOccupied }
        needsFlush = true
        let bytes: Int
        switch part {
        case .head: return context.write(wrapOutboundOut(part), promise: nil)
        case .body(let body): bytes = body.readableBytes
        // This stands for the head and the last chunk, so that an answer without a body counts too.
        case .end: bytes = 128
        }
        unsent?.change(by: bytes)
        context.write(wrapOutboundOut(part)).assumeIsolated().whenComplete { _ in self.didSend(bytes) }
    }

    func keep(_ share: AnyObject) {
        if isFull { answerShare = share }
    }

    func flush() {
        guard needsFlush else { return }
        let wasOccupied: Bool = exchange(&isOccupied, with: true)
        defer { isOccupied = wasOccupied }
        needsFlush = false
        context?.flush()
        watchReader()
    }

    func resumeInput() {
        guard !isTurnDue, let context else { return }
        isTurnDue = true
        context.eventLoop.assumeIsolated().execute {
            self.isTurnDue = false
            self.proceed()
        }
    }
}
