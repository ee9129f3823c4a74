// Gives each HTTP request to whoever serves it: the key routes or etcd's gateway, which both answer on the event loop,
// or else Hummingbird. The first two serve one request at a time, and none while Hummingbird has one. So answers keep
// their order.
import FrontEndKit
import HTTPTypes
import NIOCore
import NIOHTTPTypes

/// What arrives on an HTTP connection.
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

    /// With this many bytes unsent, no request and no message of a stream follows.
    static let unsentBytesMax: Int = 64 * 1024

    let flow: ConnectionFlow
    let gateway: GatewayRoutes?
    /// Nil if no Hummingbird follows, so that every request is the gateway's.
    private let keys: DirectKeyRoutes?

    private var context: ChannelHandlerContext?
    private var lent: LentChannel?
    /// The socket is not read while there is any.
    private var waiting: CircularBuffer<HTTPInput> = CircularBuffer(initialCapacity: 4)
    /// Requests that Hummingbird has not answered yet.
    private var passedCount: Int = 0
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
        // No turn follows the close, and Hummingbird would take the end of its input for the end of a body.
        if passedCount > 0, !context.channel.isActive { return context.fireErrorCaught(error) }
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

    /// Returns what has to wait of the input.
    private func handle(_ input: HTTPInput, _ context: ChannelHandlerContext) -> HTTPInput? {
        if let gateway, gateway.isReading { return gateway.feed(input) }
        guard gateway?.isBusy != true, keys?.isBusy != true else { return input }
        if case .part(.head(let head)) = input {
            guard passedCount > 0 || !isFull else { return input }
            if let gateway, keys == nil || gateway.serves(head) {
                guard passedCount == 0 else { return input }
                gateway.begin(head, on: context.eventLoop)
                return nil
            }
            if passedCount == 0, keys?.begin(head) == true { return nil }
        } else if keys?.take(input) == true {
            return nil
        }
        for part in keys?.giveBack() ?? [] { pass(part, context) }
        switch input {
        case .part(let part): pass(part, context)
        case .end:
            // Hummingbird may close at once, which discards what is unsent.
            guard flow.isFlushed else { return input }
            if keys == nil { flow.cut() } else { context.fireUserInboundEventTriggered(ChannelEvent.inputClosed) }
        case .failure(let error): if keys == nil { flow.cut() } else { context.fireErrorCaught(error) }
        }
        return nil
    }

    private func pass(_ part: HTTPRequestPart, _ context: ChannelHandlerContext) {
        if case .head = part { passedCount += 1 }
        hasPassed = true
        context.fireChannelRead(wrapInboundOut(part))
    }

    // MARK: Out

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .end = unwrapOutboundIn(data) {
            passedCount = max(0, passedCount - 1)
            if !waiting.isEmpty { flow.proceedLater() }
        }
        context.write(data, promise: promise)
    }

    /// Writes for the key routes or the gateway. A write can make the decoder pass on more input.
    func send(_ part: HTTPResponsePart) {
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

    func flowChanged(to stage: ConnectionFlow.Stage) {}

    func advance() {
        while let context {
            keys?.sendAnswer()
            guard let input = waiting.popFirst() else { break }
            guard let rest = handle(input, context) else { continue }
            waiting.prepend(rest)
            break
        }
        gateway?.endTurn()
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
