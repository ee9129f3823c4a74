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
import Synchronization

/// The last handler of a connection that carries a watch.
final class WatchStream: ChannelDuplexHandler, NIOScheduledCallbackHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = NIOAny
    typealias OutboundOut = IOData

    /// The rest of ``HTTPServer/connectionsMax`` is left for requests.
    static let streamsMax: Int = 20_000
    /// The period in which the stream sends its position.
    static let heartbeat: TimeAmount = .seconds(15)
    /// How long a client may take to read the last event when the node stops.
    static let stopTimeMax: TimeAmount = .seconds(1)
    /// An ordinary election is shorter.
    static let leaderlessSecondsMax: Int = 3
    static let noLeader: HTTPProblem = HTTPProblem(
        status: .serviceUnavailable, message: "this node knows no leader; use another")

    /// The open streams of a listener.
    final class Count: Sendable {
        fileprivate let value: Atomic<Int> = Atomic(0)
        let budget: OutputBudget
        private let outputs: Mutex<[ObjectIdentifier: NIOLoopBound<WatchOutput>]> = Mutex([:])

        init(budget: OutputBudget) { self.budget = budget }

        /// Call it on that loop.
        fileprivate func output(on loop: any EventLoop) -> WatchOutput {
            let id = ObjectIdentifier(loop)
            if let known = outputs.withLock({ $0[id] }) { return known.value }
            let new = NIOLoopBound(WatchOutput(budget: budget, on: loop), eventLoop: loop)
            outputs.withLock { $0[id] = new }
            return new.value
        }

        /// Gives the streams time for their last event. Hummingbird does not wait for them when it shuts down.
        func waitForEnds() async {
            let deadline: NIODeadline = .now() + WatchStream.stopTimeMax * 2
            while value.load(ordering: .relaxed) > 0, NIODeadline.now() < deadline, !Task.isCancelled {
                try? await Task.sleep(for: .milliseconds(5))
            }
        }
    }

    /// Thrown into Hummingbird's task to end it.
    private struct TakenOver: Error {}

    /// `X-Accel-Buffering` keeps nginx from holding events back.
    private static let head: ByteBuffer = ByteBuffer(
        string: "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nCache-Control: no-store\r\n"
            + "X-Content-Type-Options: nosniff\r\nX-Accel-Buffering: no\r\nConnection: close\r\n\r\n")
    private static let stopping: HTTPProblem = HTTPProblem(
        status: .serviceUnavailable, message: "the node stops; use another")

    private let watch: KeyWatch
    private let node: (any NodeStatusService)?
    private let count: Count
    private var text: WatchText
    private var context: ChannelHandlerContext?
    private var output: WatchOutput?
    private var isSending: Bool = false
    /// The stream has come to the head of the line for room.
    private var wasCalled: Bool = false
    private var isEnded: Bool = false
    private var hasTaskEnded: Bool = false
    /// Set while the client has to read.
    private var deadline: Scheduled<Void>?

    init(_ watch: KeyWatch, from start: WatchText.Start, node: (any NodeStatusService)?, count: Count) {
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
        let pipeline = channel.pipeline.syncOperations
        let connection = try pipeline.handler(type: HTTPConnectionHandler.self)
        guard !connection.flow.isStopping else { throw Self.stopping }
        let handlers: [any RemovableChannelHandler] = try [
            pipeline.handler(type: HTTPResponseEncoder.self),
            pipeline.handler(type: ByteToMessageHandler<RequestDecoder>.self), connection,
            pipeline.handler(type: HTTP1ToHTTPServerCodec.self),
            pipeline.handler(type: HTTPConnectionStateHandler.self), pipeline.handler(type: RouteDispatcher.self),
            pipeline.handler(type: WriteCoalescer.self),
        ]
        // This frees all receive buffers but the first.
        try channel.syncOptions?.setOption(.maxMessagesPerRead, value: 1)
        try pipeline.addHandler(self, position: .before(handlers[0]))
        for handler in handlers { pipeline.removeHandler(handler, promise: nil) }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        output = count.output(on: context.eventLoop)
        if let node { output?.followLeader(of: node, for: self) }
        count.value.add(1, ordering: .relaxed)
        send(Self.head)
        send(text.position(named: "ready"))
        context.read()
        scheduleHeartbeat()
        pull()
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        output?.forget(self)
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
        if event is ChannelShouldQuiesceEvent { endNow(Self.stopping, within: Self.stopTimeMax) }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        guard context.channel.isWritable, !isEnded else { return }
        // Hummingbird's task may still wait to write its head.
        context.fireChannelWritabilityChanged()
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

    /// A callback needs less memory than a task. It is never cancelled, because that searches all timers of the loop.
    private func scheduleHeartbeat() {
        _ = try? context?.eventLoop.assumeIsolated().scheduleCallback(in: Self.heartbeat, handler: self)
    }

    func handleScheduledCallback(eventLoop: some EventLoop) {
        guard context != nil, !isEnded else { return }
        watch.requestProgress()
        scheduleHeartbeat()
    }

    /// Asks for events. The answer comes in a later task of the loop, and leads to a write, a wait in line or the end.
    private func pull() { watch.next { self.receive($0) } }

    /// Ends the wait in line. Returns false if the stream is over.
    func resume() -> Bool {
        guard context != nil, !isEnded else { return false }
        wasCalled = true
        pull()
        return true
    }

    /// Closes the connection with its unsent bytes. The client resumes from the last event that it has read.
    func cut() { context?.close(promise: nil) }

    private func receive(_ result: Result<WatchBatch?, any Error>) {
        guard context != nil, !isEnded else { return }
        switch result {
        case .success(let batch?):
            if batch.events.isEmpty, let node, node.status().leader == nil { return end(Self.noLeader) }
            deliver(batch)
        case .success(nil): end(Self.stopping)
        case .failure(let reason as WatchEnd): end(HTTPProblem(reason))
        case .failure(let refusal as AccessRefusal): end(HTTPProblem(refusal))
        case .failure(let error): end(HTTPProblem(RequestError.unavailable("\(error)")))
        }
    }

    /// Writes a batch. Without room, it writes the small events at its start, if any, and gives the others back.
    private func deliver(_ batch: WatchBatch) {
        let isFirst = exchange(&wasCalled, with: false)
        output?.noteBatch(wasCalled: isFirst)
        let small = WatchOutput.smallCount(of: batch.events)
        if small == batch.events.count { return sendInTurn(batch) }
        if let events = output?.beginWrite(of: batch, as: &text, by: self, wasCalled: isFirst) {
            return sendAndPull(events)
        }
        let rest = batch.events[small].record.modRevision
        watch.rewind(to: rest)
        if small > 0 {
            sendInTurn(WatchBatch(events: Array(batch.events[..<small]), revision: rest - 1))
        } else {
            output?.enqueue(self, for: batch.events, wasCalled: isFirst)
        }
    }

    private func sendInTurn(_ small: WatchBatch) {
        output?.inTurn { [self] in
            guard context != nil, !isEnded, let output else { return }
            sendAndPull(output.encodeSmall(small, as: &text))
        }
    }

    /// Writes events, or else the position, and asks for more once the socket has taken all of it.
    private func sendAndPull(_ events: ByteBuffer) {
        guard let context else { return }
        let bytes = events.readableBytes > 0 ? events : text.position(named: "progress")
        isSending = true
        context.writeAndFlush(wrapOutboundOut(.byteBuffer(bytes))).assumeIsolated().whenComplete { self.didSend($0) }
        if isSending, !isEnded { close(after: ConnectionFlow.unreadTimeMax) }
    }

    private func didSend(_ result: Result<Void, any Error>) {
        isSending = false
        output?.finishWrite(of: self)
        guard context != nil, !isEnded else { return }
        deadline.take()?.cancel()
        if case .success = result { pull() } else { cut() }
    }

    private func send(_ bytes: ByteBuffer) { context?.writeAndFlush(wrapOutboundOut(.byteBuffer(bytes)), promise: nil) }

    /// Many streams may end for one reason, so the last event waits for its turn too.
    func end(_ problem: HTTPProblem) {
        output?.inTurn { [self] in
            if !isEnded { endNow(problem, within: ConnectionFlow.unreadTimeMax) }
        }
    }

    private func endNow(_ problem: HTTPProblem, within time: TimeAmount) {
        // Most streams close at once. They get no timer, because cancelling one searches all timers of the loop.
        defer { if self.context?.channel.isActive == true { close(after: time) } }
        guard let context = self.context, !isEnded else { return }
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

/// It holds nothing after a flush, and a stream begins with one.
extension WriteCoalescer: RemovableChannelHandler {}
