// Sends one watch as server-sent events, on its connection's event loop. A node holds thousands of idle watches, so the
// stream takes the connection over: it removes the HTTP handlers and ends Hummingbird's task, which together need more
// memory than all the rest. The answer is the last of its connection, and its end is the end of the connection.
//
// A client that does not read gets no further events, and must never delay the node's shutdown.
import Cluster
import FrontEndKit
import HTTPTypes
import Hummingbird
import HummingbirdCore
import KeyValue
import NIOCore
import NIOHTTP1
import NIOHTTPTypesHTTP1
import StrataNode
import Synchronization

/// The last handler of a connection that carries a watch.
final class WatchStream: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = NIOAny
    typealias OutboundOut = IOData

    /// The rest of ``HTTPServer/connectionsMax`` is left for requests.
    static let streamsMax: Int = 20_000
    /// After each such period without events, the stream sends its position.
    static let heartbeat: TimeAmount = .seconds(15)
    /// How long a client may take to read the last event when the node stops.
    static let stopTimeMax: TimeAmount = .seconds(1)

    /// The open streams of a listener.
    final class Count: Sendable {
        fileprivate let value: Atomic<Int> = Atomic(0)
    }

    /// Thrown into Hummingbird's task to end it.
    private struct TakenOver: Error {}

    /// `X-Accel-Buffering` keeps nginx from holding events back.
    private static let head: ByteBuffer = ByteBuffer(
        string: "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nCache-Control: no-store\r\n"
            + "X-Content-Type-Options: nosniff\r\nX-Accel-Buffering: no\r\nConnection: close\r\n\r\n")
    private static let stopping: HTTPProblem = HTTPProblem(RequestError.unavailable("the node stops; use another"))

    private let watch: KeyWatch
    private let node: (any NodeStatusService)?
    private let count: Count
    private var text: WatchText
    private var context: ChannelHandlerContext?
    private var isWaiting: Bool = false
    private var isPulling: Bool = false
    private var isEnded: Bool = false
    private var hasTaskEnded: Bool = false
    /// Set while the client has to read.
    private var deadline: Scheduled<Void>?

    private init(_ watch: KeyWatch, from start: WatchText.Start, node: (any NodeStatusService)?, count: Count) {
        self.watch = watch
        self.node = node
        self.count = count
        text = WatchText(from: start)
    }

    /// Begins the stream, or closes the watch. Returns the response that the route must give to Hummingbird.
    /// - Parameter node: if given, the stream ends when the node knows no leader, so that the client can use another.
    static func takeOver(
        _ channel: any Channel, for watch: KeyWatch, from start: WatchText.Start,
        following node: (any NodeStatusService)?, countedIn count: Count
    ) async throws -> Response {
        let installed: EventLoopFuture<Void> = channel.eventLoop.submit {
            do {
                try WatchStream(watch, from: start, node: node, count: count).install(on: channel)
            } catch {
                watch.close()
                throw error
            }
        }
        try await installed.get()
        return Response(status: .ok, body: ResponseBody { _ in throw TakenOver() })
    }

    private func install(on channel: any Channel) throws {
        guard count.value.load(ordering: .relaxed) < Self.streamsMax else {
            throw HTTPProblem(
                KeyspaceRefusal.exhausted("this node streams \(Self.streamsMax) watches; close one or use another node")
            )
        }
        let pipeline: ChannelPipeline.SynchronousOperations = channel.pipeline.syncOperations
        let connection: HTTPConnectionHandler = try pipeline.handler(type: HTTPConnectionHandler.self)
        guard !connection.isQuiescing else { throw Self.stopping }
        let handlers: [any RemovableChannelHandler] = try [
            pipeline.handler(type: HTTPResponseEncoder.self),
            pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self), connection,
            pipeline.handler(type: HTTP1ToHTTPServerCodec.self),
            pipeline.handler(type: HTTPConnectionStateHandler.self), pipeline.handler(type: KeyRouteHandler.self),
        ]
        try pipeline.addHandler(self, position: .before(handlers[0]))
        for handler in handlers { pipeline.removeHandler(handler, promise: nil) }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        count.value.add(1, ordering: .relaxed)
        send(Self.head)
        send(text.position(named: "ready"))
        context.read()
        pull()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        count.value.subtract(1, ordering: .relaxed)
        deadline?.cancel()
        watch.close()
    }

    // MARK: The connection

    /// Further requests are discarded.
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {}

    func channelReadComplete(context: ChannelHandlerContext) { context.read() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event { context.close(promise: nil) }
        if event is ChannelShouldQuiesceEvent { end(Self.stopping, within: Self.stopTimeMax) }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard context.channel.isWritable, !isEnded else { return }
        // Hummingbird's task may still wait to write its head.
        context.fireChannelWritabilityChanged()
        deadline.take()?.cancel()
        pull()
    }

    /// Hummingbird's head is discarded.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) { promise?.succeed() }

    /// Hummingbird's task closes the output, and then the connection, once.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .input || mode == .all && hasTaskEnded { return context.close(promise: promise) }
        if mode == .all { hasTaskEnded = true }
        promise?.succeed()
    }

    // MARK: Events

    /// Asks for events while the socket takes them. A loop, because an answer may come inside the call.
    private func pull() {
        guard !isPulling else { return }
        isPulling = true
        defer { isPulling = false }
        while let context, !isWaiting, !isEnded {
            guard context.channel.isWritable else { return close(after: HTTPConnectionHandler.flushTimeMax) }
            isWaiting = true
            watch.next { self.receive($0) }
        }
    }

    private func receive(_ result: Result<WatchBatch?, any Error>) {
        isWaiting = false
        guard !isEnded else { return }
        switch result {
        case .success(let batch?):
            let events: ByteBuffer = text.events(of: batch)
            if batch.events.isEmpty, let node, node.status().leader == nil {
                return end(HTTPProblem(RequestError.unavailable("this node knows no leader; use another")))
            }
            send(events.readableBytes > 0 ? events : text.position(named: "progress"))
            pull()
        case .success(nil): end(Self.stopping)
        case .failure(let reason as WatchEnd): end(HTTPProblem(reason))
        case .failure(let refusal as AccessRefusal): end(HTTPProblem(refusal))
        case .failure(let error): end(HTTPProblem(RequestError.unavailable("\(error)")))
        }
    }

    private func send(_ bytes: ByteBuffer) { context?.writeAndFlush(wrapOutboundOut(.byteBuffer(bytes)), promise: nil) }

    private func end(_ problem: HTTPProblem, within time: TimeAmount = HTTPConnectionHandler.flushTimeMax) {
        close(after: time)
        guard let context, !isEnded else { return }
        isEnded = true
        watch.close()
        context.writeAndFlush(wrapOutboundOut(.byteBuffer(WatchText.end(problem)))).assumeIsolated().whenComplete { _ in
            self.context?.close(promise: nil)
        }
    }

    private func close(after time: TimeAmount) {
        deadline?.cancel()
        deadline = context?.eventLoop.assumeIsolated().scheduleTask(in: time) { () -> Void in
            self.context?.close(promise: nil)
        }
    }
}
