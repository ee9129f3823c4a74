// Gives each HTTP request to whoever serves it: the key routes or etcd's gateway, which both answer on the event loop,
// or else Hummingbird. The first two serve one request at a time, and none while Hummingbird has one. So answers keep
// their order.
import FrontEndKit
import HTTPTypes
import NIOCore
import NIOHTTPTypes

/// One input of an HTTP connection: a part of a request, the end of the input, or a failure.
enum HTTPInput {
    case part(HTTPRequestPart)
    case end
    case failure(any Error)
}

/// The handler in front of Hummingbird's task. It lives on its connection's event loop.
final class RouteDispatcher: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPRequestPart
    typealias InboundOut = HTTPRequestPart
    typealias OutboundIn = HTTPResponsePart
    typealias OutboundOut = HTTPResponsePart

    /// While a connection has this many bytes unsent, its next request waits and a stream of etcd's gateway pauses.
    static let unsentBytesMax: Int = 64 * 1024
    /// A queue of input that has grown beyond this is given back when it is empty.
    static let idlePlacesMax: Int = 64

    /// Who serves the connection. A request for anybody else waits until the state is `idle` again.
    private enum State: Equatable {
        case idle
        /// The key routes collect a request, and may still give it back for Hummingbird.
        case keysReading
        case keysAnswering
        /// The gateway gets a request's body, and may answer meanwhile.
        case gatewayReading
        case gatewayAnswering
        /// Only Hummingbird takes pipelined requests, because it answers them in their order.
        case hummingbird(unanswered: Int)
    }

    let flow: ConnectionFlow
    let gateway: GatewayRoutes?
    /// Nil if no Hummingbird follows, so that every request is the gateway's.
    private let keys: DirectKeyRoutes?

    private var context: ChannelHandlerContext?
    private var lent: LentChannel?
    /// The socket is not read while any input waits here.
    private var waiting: CircularBuffer<HTTPInput> = CircularBuffer(initialCapacity: 4)
    private var state: State = .idle
    /// Whether Hummingbird has been given input for which its task is not woken yet.
    private var hasPassed: Bool = false

    init(_ flow: ConnectionFlow, keys: DirectKeyRoutes?, gateway: GatewayRoutes?) {
        self.flow = flow
        self.keys = keys
        self.gateway = gateway
    }

    var isFull: Bool { flow.unsentBytes >= Self.unsentBytesMax }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        flow.drive(self)
        keys?.open(in: self)
        gateway?.open(in: self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        flow.drive(nil)
        waiting.removeAll()
        keys?.close()
        gateway?.close()
    }

    /// Makes the channel on which Hummingbird's task runs.
    func lend(_ socket: any Channel) -> LentChannel {
        let channel = LentChannel(socket)
        lent = channel
        return channel
    }

    /// Takes the socket back for a watch. Hummingbird's task ends as it does after a client has closed.
    func takeSocketBack() {
        lent.take()?.takeBack()
        context?.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    }

    // MARK: In

    /// Input waits for the end of the read. An answer that precedes the end of its request would close the connection.
    func channelRead(context: ChannelHandlerContext, data: NIOAny) { waiting.append(.part(unwrapInboundIn(data))) }

    func channelReadComplete(context: ChannelHandlerContext) { flow.proceed() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The flow does not advance after the close, and Hummingbird would take the end of its input for the end of a
        // body.
        if case .hummingbird = state, !context.channel.isActive { return context.fireErrorCaught(error) }
        waiting.append(.failure(error))
        flow.proceedLater()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case ChannelEvent.inputClosed: waiting.append(.end)
        case is ConnectionDrain: break
        default: return context.fireUserInboundEventTriggered(event)
        }
        flow.proceedLater()
    }

    /// Handles an input, and returns the part of it that has to wait.
    private func handle(_ input: HTTPInput, _ context: ChannelHandlerContext) -> HTTPInput? {
        switch state {
        case .gatewayReading:
            // The gateway would cut the connection, with the answers that are unsent.
            if case .failure(let error) = input, error is HTTPProblem {
                flow.end()
                return nil
            }
            let rest = gateway?.feed(input)
            if case (.part(.end), nil) = (input, rest) { state = .gatewayAnswering }
            return rest
        case .keysReading:
            if let keys, keys.take(input) {
                if keys.isBusy { state = .keysAnswering }
                return nil
            }
            state = .idle
            for part in keys?.giveBack() ?? [] { pass(part, context) }
        case .keysAnswering, .gatewayAnswering:
            guard isAnswered else { return input }
            state = .idle
        case .idle, .hummingbird: break
        }
        assert(keys?.isBusy != true && gateway?.isBusy != true, "input waits for the key routes and the gateway")
        switch input {
        case .part(.head(let head)): return begin(head, context) ? nil : input
        case .part(let part): pass(part, context)
        case .end:
            // Hummingbird may close at once, which discards what is unsent.
            guard flow.isFlushed else { return input }
            if keys == nil { flow.cut() } else { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
        case .failure(let error): if keys == nil { flow.cut() } else { context.fireErrorCaught(error) }
        }
        return nil
    }

    /// Chooses who serves a request. Returns false if the request has to wait.
    private func begin(_ head: HTTPRequest, _ context: ChannelHandlerContext) -> Bool {
        if state == .idle, isFull { return false }
        if let gateway, keys == nil || gateway.serves(head) {
            guard state == .idle else { return false }
            state = .gatewayReading
            gateway.begin(head, on: context.eventLoop)
        } else if state == .idle, keys?.begin(head) == true {
            state = .keysReading
        } else {
            pass(.head(head), context)
        }
        return true
    }

    private var passedCount: Int { if case .hummingbird(let unanswered) = state { unanswered } else { 0 } }

    private func pass(_ part: HTTPRequestPart, _ context: ChannelHandlerContext) {
        assert(state == .idle || passedCount > 0, "Hummingbird gets no input while another serves the connection")
        if case .head = part { state = .hummingbird(unanswered: passedCount + 1) }
        hasPassed = true
        context.fireChannelRead(wrapInboundOut(part))
    }

    // MARK: Out

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .end = unwrapOutboundIn(data) {
            // Hummingbird also answers a parse error, for which it has no request.
            if case .hummingbird(let count) = state { state = count > 1 ? .hummingbird(unanswered: count - 1) : .idle }
            if !waiting.isEmpty { flow.proceedLater() }
        }
        context.write(data, promise: promise)
    }

    /// Writes for the key routes or the gateway. A write can make the decoder pass on more input.
    func send(_ part: HTTPResponsePart) {
        assert(passedCount == 0, "no answer overtakes those of Hummingbird")
        flow.withoutProceeding { context?.write(wrapOutboundOut(part), promise: nil) }
    }

    func flush() { flow.withoutProceeding { context?.flush() } }

    func askForBody() { context?.triggerUserOutboundEvent(HTTPBodyWanted(), promise: nil) }
}

extension RouteDispatcher: FlowOwner {
    var takesInput: Bool { waiting.isEmpty }
    var isAnswered: Bool { passedCount == 0 && gateway?.isBusy != true && keys?.isBusy != true }
    /// ``HTTPConnectionHandler`` and Hummingbird time requests themselves.
    var nextRequest: (number: UInt64, isUnfinished: Bool) { (0, false) }

    var parsingHandler: (any ChannelHandler)? {
        try? context?.pipeline.syncOperations.handler(type: ByteToMessageHandler<RequestDecoder>.self)
    }

    func flowChanged(to stage: ConnectionFlow.Stage) {}

    func advance() {
        while let context {
            keys?.sendAnswer()
            guard let input = waiting.popFirst() else { break }
            guard let rest = handle(input, context) else { continue }
            waiting.prepend(rest)
            break
        }
        if waiting.isEmpty, waiting.capacity > Self.idlePlacesMax { waiting = CircularBuffer(initialCapacity: 4) }
        gateway?.finishPass()
        // Hummingbird's task is woken at the end of a read.
        if exchange(&hasPassed, with: false) { context?.fireChannelReadComplete() }
    }

    func didSend(_ bytes: Int) {
        guard !isFull else { return }
        let wasFull = flow.unsentBytes + bytes >= Self.unsentBytesMax
        if wasFull, let gateway, let loop = context?.eventLoop { gateway.resume(on: loop) }
        guard let next = waiting.first else { return }
        if case .end = next { flow.proceedLater() } else if wasFull { flow.proceedLater() }
    }
}
