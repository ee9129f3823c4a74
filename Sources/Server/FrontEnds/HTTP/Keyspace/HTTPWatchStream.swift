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

/// The last handler of a connection that carries a watch.
final class HTTPWatchStream: ChannelDuplexHandler, WatchEncoder {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = NIOAny
    typealias OutboundOut = IOData

    /// The watches that a node streams over HTTP; one more gets 429. The rest of ``HTTPServer/connectionsMax`` is left
    /// for requests.
    static let streamsMax: Int = 20_000
    /// The period in which the stream sends its position.
    static let progressSeconds: Int = 15
    /// How long a client may take to read the last event when the node stops. Then its connection is cut.
    static let stopTimeMax: TimeAmount = .seconds(1)
    /// How long a watch that is not stale goes on without a leader. Then it ends as `unavailable`. An ordinary election
    /// is shorter.
    static let leaderlessSecondsMax: Int = 3

    private enum State {
        /// The socket has taken all events so far, and the feed may send more.
        case idle
        /// A small batch waits for the pump's quota.
        case queued(WatchBatch)
        /// The socket has not taken all of a batch yet.
        case writing
        /// The last event waits for the pump's quota, because many streams may end for one reason.
        indirect case ending(HTTPProblem)
        /// The last event is written, or the connection is closed.
        case ended
    }

    /// `X-Accel-Buffering` keeps nginx from holding events back.
    private static let head: ByteBuffer = ByteBuffer(
        string: "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nCache-Control: no-store\r\n"
            + "X-Content-Type-Options: nosniff\r\nX-Accel-Buffering: no\r\nConnection: close\r\n\r\n")
    private static let noLeader: HTTPProblem = HTTPProblem(
        status: .serviceUnavailable, message: "this node knows no leader; use another")
    private static let stopping: HTTPProblem = HTTPProblem(
        status: .serviceUnavailable, message: "this node is shutting down; use another")

    private let watch: KeyWatch
    private let needsLeader: Bool
    private let watches: HTTPWatches
    private let shared: HTTPWatches.Part
    private let feed: WatchFeed
    private var text: WatchText
    private var state: State = .idle
    private var context: ChannelHandlerContext?
    private var hasTaskEnded: Bool = false

    init(
        _ watch: KeyWatch, from start: WatchText.Start, needsLeader: Bool, in watches: HTTPWatches,
        on loop: any EventLoop
    ) {
        (self.watch, self.needsLeader, self.watches) = (watch, needsLeader, watches)
        shared = watches.loops.part(on: loop)
        feed = WatchFeed(in: shared.pump)
        text = WatchText(from: start)
    }

    /// Begins the stream, or closes the watch. The response counts in the route's metrics, and is never sent.
    /// - Parameter needsLeader: the stream ends when the node knows no leader, so that the client can use another.
    static func takeOver(
        _ channel: any Channel, for watch: KeyWatch, from start: WatchText.Start, needsLeader: Bool,
        in watches: HTTPWatches
    ) async throws -> Response {
        let installed: EventLoopFuture<Void> = channel.eventLoop.submit {
            do {
                try HTTPWatchStream(watch, from: start, needsLeader: needsLeader, in: watches, on: channel.eventLoop)
                    .install(on: channel)
            } catch {
                watch.close()
                throw error
            }
        }
        try await installed.get()
        return Response(status: .ok)
    }

    private func install(on channel: any Channel) throws {
        guard watches.count < Self.streamsMax else {
            throw HTTPProblem(
                KeyspaceRefusal.exhausted(
                    "this node has its limit of \(Self.streamsMax) watches; close one or use another node")
            )
        }
        let pipeline = channel.pipeline.syncOperations
        let connection = try pipeline.handler(type: HTTPConnectionHandler.self)
        guard !connection.flow.isStopping else { throw Self.stopping }
        let dispatcher = try pipeline.handler(type: RouteDispatcher.self)
        let handlers: [any RemovableChannelHandler] = try [
            pipeline.handler(type: HTTPResponseEncoder.self),
            pipeline.handler(type: ByteToMessageHandler<RequestDecoder>.self), connection,
            pipeline.handler(type: HTTP1ToHTTPServerCodec.self),
            pipeline.handler(type: HTTPConnectionStateHandler.self), dispatcher,
            pipeline.handler(type: WriteCoalescer.self),
        ]
        // This frees all receive buffers but the first.
        try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
        try pipeline.addHandler(self, position: .before(handlers[0]))
        dispatcher.takeSocketBack()
        for handler in handlers { pipeline.removeHandler(handler, promise: nil) }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        watches.changeCount(by: 1)
        feed.open(for: self)
        feed.add(watch, notices: .always)
        if needsLeader {
            shared.pump.leaderless.add(feed, seconds: Self.leaderlessSecondsMax) { self.end(Self.noLeader) }
        }
        for bytes in [Self.head, text.position(named: "ready")] {
            context.writeAndFlush(wrapOutboundOut(.byteBuffer(bytes)), promise: nil)
        }
        context.read()
        feed.pull()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        (self.context, state) = (nil, .ended)
        watches.changeCount(by: -1)
        feed.close()
    }

    // MARK: The connection

    /// Further requests are discarded.
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {}

    func channelReadComplete(context: ChannelHandlerContext) { context.read() }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event { context.close(promise: nil) }
        guard event is ChannelShouldQuiesceEvent else { return }
        writeLastEvent(Self.stopping)
        guard context.channel.isActive else { return }
        context.eventLoop.assumeIsolated().scheduleTask(in: Self.stopTimeMax) { self.cut() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard context.channel.isWritable else { return }
        // Hummingbird's task may still wait to write the response.
        context.fireChannelWritabilityChanged()
    }

    /// The route's response is discarded, because the stream has sent its own head.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) { promise?.succeed() }

    /// When Hummingbird's task ends, it closes the output, and then the connection, once. The stream ignores both.
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .input || mode == .all && hasTaskEnded { return context.close(promise: promise) }
        if mode == .all { hasTaskEnded = true }
        promise?.succeed()
    }

    // MARK: Events

    func hasCapacity() -> Bool { if case .idle = state { true } else { false } }

    /// The client can send no requests.
    var hasAnswerReady: Bool { false }

    func send(_ batch: WatchBatch, of watch: WatchCursor, isLarge: Bool) -> Bool {
        assert(hasCapacity(), "a batch is fetched after the socket has taken the one before")
        if isLarge {
            let (bytes, isNew) = shared.largeText.encode(batch, as: &text)
            feed.beginLargeWrite(
                bytes: bytes.readableBytes, memoryBytes: bytes.capacity, encodedEvents: isNew ? batch.events.count : 0)
            write(events: bytes)
        } else {
            state = .queued(batch)
            feed.requestPass()
        }
        return true
    }

    func sendProgress(_ revision: UInt64, of watch: WatchCursor) {
        if needsLeader, watches.node.status().leader == nil { return end(Self.noLeader) }
        _ = send(WatchBatch(events: [], revision: revision), of: watch, isLarge: false)
    }

    func write() {
        switch state {
        case .queued(let batch): write(events: shared.smallText.encode(batch, as: &text).bytes)
        case .ending(let problem): writeLastEvent(problem)
        case .idle, .writing, .ended: break
        }
    }

    /// Each write is flushed at once, because no other stream shares the socket.
    func flush() {}

    /// Writes events, or else the position, and asks for more once the socket has taken all of it.
    private func write(events: ByteBuffer) {
        let bytes = events.readableBytes > 0 ? events : text.position(named: "progress")
        (state, feed.isStalled) = (.writing, true)
        context?.writeAndFlush(wrapOutboundOut(.byteBuffer(bytes))).assumeIsolated().whenComplete { [self] result in
            feed.endWrite()
            guard case .writing = state else { return }
            guard case .success = result else { return cut() }
            (state, feed.isStalled) = (.idle, false)
            feed.pull()
        }
    }

    // MARK: The end

    func watchDidEnd(_ watch: WatchCursor, with error: any Error) {
        switch error {
        case let reason as WatchEnd: end(reason == .closed ? Self.stopping : HTTPProblem(reason))
        case let refusal as AccessRefusal: end(HTTPProblem(refusal))
        default: end(HTTPProblem(RequestError.unavailable("\(error)")))
        }
    }

    func streamDidStall() { cut() }

    private func end(_ problem: HTTPProblem) {
        switch state {
        case .idle, .queued, .writing: state = .ending(problem)
        case .ending, .ended: return
        }
        feed.remove()
        feed.requestPass()
    }

    /// The feed stays open without its watch, so that the pump cuts a client that does not read this event.
    private func writeLastEvent(_ problem: HTTPProblem) {
        if case .ended = exchange(&state, with: .ended) { return }
        feed.remove()
        feed.isStalled = true
        let written = context?.writeAndFlush(wrapOutboundOut(.byteBuffer(WatchText.end(problem))))
        written?.assumeIsolated().whenComplete { _ in self.cut() }
    }

    /// Closes the connection with its unsent bytes. The client resumes from the last event that it has read.
    private func cut() { context?.close(promise: nil) }
}

/// Removing the coalescer loses no bytes: it is empty after a flush, and a watch stream begins with a flush.
extension WriteCoalescer: RemovableChannelHandler {}
