// Joins a socket to its ``HTTP2Session``, and gives each stream to what serves it. A stream is an entry in a table, not
// a channel. ``KeyStreams``, ``EtcdStreams`` and ``ProduceCall`` answer on this event loop; all other calls become
// a ``ServiceCall``.
//
// The session reports from inside a read or a write. Frames can be queued there, but are written only afterwards.
import EtcdFrontEnd
import FrontEndKit
import GRPCCore
import NIOCore
import ServerConfig

/// The last handler of a connection. It lives on the connection's event loop.
final class GRPCConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    let accepted: AcceptedConnection
    let session: HTTP2Session = HTTP2Session()
    let loop: any EventLoop
    private let gate: ConnectionGate
    private let keyMethods: KeyMethods
    private let etcdService: EtcdService?
    private let produceMethods: ProduceMethods?
    private let start: (ServiceCall) -> Void

    private var context: ChannelHandlerContext?
    /// Each is made for its first call. They refer to this object until the channel is closed.
    private var keys: KeyStreams?
    private(set) var etcd: EtcdStreams?
    /// Shared by the calls of `Produce`. Each `ProduceStream` has its own, so that it waits for no other.
    private var singleBatches: ProduceRequests?
    private var control = ConnectionControl()
    private var timer: RepeatedTask?
    private var isFlushing: Bool = false
    private var isFlushDue: Bool = false
    private var isClosing: Bool = false
    private var isDraining: Bool = false
    private var lastRead: NIODeadline = .distantPast
    private var streamingCalls: Int = 0

    /// - Parameter start: gives a call to its service.
    init(
        _ accepted: AcceptedConnection, gate: ConnectionGate, keys: KeyMethods, etcd: EtcdService? = nil,
        produce: ProduceMethods? = nil, on loop: any EventLoop, start: @escaping (ServiceCall) -> Void
    ) {
        self.accepted = accepted
        self.gate = gate
        (keyMethods, etcdService, produceMethods) = (keys, etcd, produce)
        self.loop = loop
        self.start = start
    }
}

// MARK: - Channel events

extension GRPCConnection {
    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let (period, bound) = (
            TimeAmount.seconds(Int64(ConnectionControl.tickSeconds)), NIOLoopBound(self, eventLoop: loop)
        )
        timer = loop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in bound.value.tick() }
        if context.channel.isActive { flush() }
    }

    func channelActive(context: ChannelHandlerContext) { flush() }

    func channelInactive(context: ChannelHandlerContext) { release() }

    func handlerRemoved(context: ChannelHandlerContext) { release() }

    private func release() {
        context = nil
        timer.take()?.cancel()
        for stream in session.close() { streamClosed(stream) }
        keys.take()?.close()
        etcd.take()?.close()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        lastRead = loop.now
        session.receive(unwrapInboundIn(data), for: self)
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        control.noteRead()
        flush()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) { flush() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event is ConnectionDrain else { return }
        isDraining = true
        for stream in session.streams.values {
            stream.call.service?.cancel()
            stream.call.produce?.drain()
        }
        perform(control.beginEnding())
        etcd?.drain()
        flush()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    /// Writes what is queued, for as long as the socket takes it. Inside a read or a write it does nothing, as a flush
    /// follows each.
    func flush() {
        guard let context, !session.isRunning, !isFlushing else { return }
        isFlushing = true
        keys?.queueResults()
        while context.channel.isWritable || session.isRefused, let frames = session.drainFrames(for: self) {
            context.writeAndFlush(wrapOutboundOut(frames), promise: nil)
        }
        isFlushing = false
        guard self.context != nil else { return }
        if session.isRefused { return context.close(promise: nil) }
        guard session.isOver, !exchange(&isClosing, with: true) else { return }
        // Closing would discard what the socket has not accepted yet.
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenComplete { _ in channel.close(promise: nil) }
    }

    /// Runs `body` when nothing of this connection is in the middle of something, and sends what it has queued.
    func later(_ body: @escaping () -> Void) {
        // Only the event loop calls this.
        loop.assumeIsolatedUnsafeUnchecked().execute {
            body()
            self.flush()
        }
    }

    /// Lets what is queued until the loop's next task share one write.
    func flushLater() {
        guard !session.isRunning, !exchange(&isFlushDue, with: true) else { return }
        later { self.isFlushDue = false }
    }

    /// Runs the keepalive, and resets calls whose client takes too long to send one message, or to read.
    private func tick() {
        session.advance(seconds: ConnectionControl.tickSeconds)
        perform(control.tick())
        for stream in session.streams.values where stream.isInputOpen {
            let awaited: UInt64? =
                switch stream.call.route {
                case .key: stream.call.key?.caller == nil ? nil : 0
                case .etcd: etcd?.awaitedMessage(on: stream)
                case .produce: stream.call.produce?.awaitedMessage
                case .service: stream.call.service?.awaitedMessage
                }
            if stream.call.isOverdue(awaited, now: loop.now) { reset(stream, .cancel) }
        }
        keys?.tick()
        etcd?.tick()
        flush()
    }

    private func perform(_ step: ConnectionControl.Step?) {
        switch step {
        case .ping(let data): session.ping(data)
        case .announceEnd(let data): session.announceEnd(thenPing: data)
        case .goAway: session.goAway()
        case .refuseForPings: session.refuse(.enhanceYourCalm, "too_many_pings")
        case .close: context?.close(promise: nil)
        case nil: break
        }
    }
}

// MARK: - Events of the session

extension GRPCConnection: HTTP2SessionDelegate {
    func streamOpened(_ stream: HTTP2Stream, with headers: HeaderBlock) {
        let call = CallHeaders(headers)
        stream.call.noteOpened(at: lastRead)
        if gate.beginStream(on: accepted) { stream.call.noteUnauthenticated() }
        if let rejection = call.rejection {
            guard call.needsExplanation else { return finish(stream, with: rejection) }
            return session.answer(stream, with: rejection, text: CallHeaders.notGRPC)
        }
        switch (call.route, etcdService) {
        case (.key(let method), _):
            let bytesMax =
                method == .pipeline ? KeyPipeline.requestBytesMax : requestBytesMax(isBulk: method == .put)
            if keys == nil { keys = KeyStreams(self, keyMethods, output: gate.output) }
            keys?.begin(KeyCall(method, call, trace: keyMethods.trace(in: headers), bytesMax: bytesMax), on: stream)
        case (.etcd(let method), let service?):
            guard !method.isLasting || admitStreamingCall(on: stream) else { return }
            if etcd == nil {
                etcd = EtcdStreams(self, service)
                if isDraining { etcd?.drain() }
            }
            etcd?.begin(method, EtcdHeaders(headers, call), on: stream)
        case (.produce(let method), _): beginProduceCall(method, headers, call, on: stream)
        default:
            beginServiceCall(headers, on: stream)
            if let timeout = call.timeout { stream.call.cancelService(afterNanoseconds: timeout, on: loop) }
        }
    }

    func streamReceived(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2Stream) {
        do throws(RPCError) {
            try admit(bytes.count, on: stream)
            switch stream.call.route {
            case .key: try stream.call.key?.receive(bytes)
            case .etcd: try stream.call.etcd?.receive(bytes)
            case .produce: try stream.call.produce?.receive(bytes)
            case .service: hold(try stream.call.service?.receive(bytes) ?? 0, for: stream)
            }
        } catch {
            fail(stream, error)
        }
    }

    /// Counts a part of a large message, or refuses its call if the node has no memory for it.
    private func admit(_ bytes: Int, on stream: HTTP2Stream) throws(RPCError) {
        let held = stream.call.unfinishedBytes
        guard held + bytes > InputBudget.uncountedBytesMax, stream.call.servesClient else { return }
        if gate.input.admitsMessage(holding: held) { return hold(held + bytes, for: stream) }
        let reason = "too many large requests are arriving for this node's memory"
        // The earlier messages of a stream may be stored.
        if stream.call.isStreaming { throw RPCError(code: .unavailable, message: reason + "; open a new stream") }
        if case .etcd = stream.call.route { throw EtcdMethod.tooManyRequests }
        throw RPCError(AccessRefusal(.limited, reason + "; nothing was stored; try again"))
    }

    func frameEnded(on stream: HTTP2Stream) {
        switch stream.call.route {
        case .key: keys?.advance(stream)
        case .etcd: etcd?.deliver(on: stream)
        case .produce: stream.call.produce?.advance()
        case .service:
            guard !stream.isInputOpen else { return }
            do throws(RPCError) { try stream.call.service?.endInput() } catch { fail(stream, error) }
        }
    }

    func streamSent(bytes: Int, on stream: HTTP2Stream) {
        control.noteAnswer()
        switch stream.call.route {
        case .key: keys?.noteSent(bytes, on: stream)
        case .etcd: etcd?.noteSent(bytes, on: stream)
        case .produce: stream.call.produce?.noteSent()
        case .service: stream.call.service?.noteSent(bytes: bytes)
        }
    }

    /// A client resets each call whose deadline passes, and each stream that it no longer needs. That is no flood.
    func streamCancelled(_ stream: HTTP2Stream) {
        if accepted.isUnauthenticated { return session.countCancel(isCheap: false) }
        if !stream.hasSentData, !stream.call.isUnderWay(now: lastRead) { session.countCancel(isCheap: true) }
    }

    func streamClosed(_ stream: HTTP2Stream) {
        switch stream.call.route {
        case .key: keys?.noteClosed(stream)
        case .etcd: etcd?.noteClosed(stream)
        case .produce, .service: break
        }
        endCall(of: stream)
        if stream.call.isStreaming { streamingCalls -= 1 }
        if stream.call.isUnauthenticated { gate.endStream(on: accepted) }
    }

    func pingReceived(_ data: UInt64, isAnswer: Bool) {
        perform(control.notePing(data, isAnswer: isAnswer, now: loop.now))
    }

    private func beginProduceCall(
        _ method: ProduceMethod, _ headers: HeaderBlock, _ fields: CallHeaders, on stream: HTTP2Stream
    ) {
        guard let produceMethods else { return beginServiceCall(headers, on: stream) }
        guard method == .single || admitStreamingCall(on: stream) else { return }
        let batches =
            (method == .single ? singleBatches : nil)
            ?? ProduceRequests(produceMethods.batches, on: loop, isOrdered: method == .stream)
        if method == .single { singleBatches = batches }
        let call = ProduceCall(
            method, on: stream, of: self, requests: produceMethods.requests, batches: batches,
            trace: keyMethods.trace(in: headers))
        stream.call.begin(method, call)
        if let timeout = fields.timeout { call.end(afterNanoseconds: timeout) }
        if isDraining { call.drain() }
        if let caller = keyMethods.authenticator.knownCaller(fields.authorization, on: accepted) {
            return call.resume(.success(caller))
        }
        identify(fields.authorization) { call.resume($0) }
    }

    /// Keeps streaming calls from taking the places of the others. Returns false if it has refused the call.
    private func admitStreamingCall(on stream: HTTP2Stream) -> Bool {
        let limit = GRPCServerSettings.streamingCallsMax
        guard streamingCalls < limit else {
            let message = "a connection has at most \(limit) streaming calls; end some, or open another connection"
            finish(stream, with: RPCError(code: .resourceExhausted, message: message))
            return false
        }
        stream.call.noteStreaming()
        streamingCalls += 1
        return true
    }

    private func requestBytesMax(isBulk: Bool) -> Int {
        isBulk || !gate.limitsMessages(of: accepted)
            ? GRPCServerSettings.requestBytesMax : GRPCServerSettings.controlBytesMax
    }
}

// MARK: - For all kinds of calls

extension GRPCConnection {
    /// Checks credentials that are new on this connection, which needs a task. `then` runs on the event loop.
    func identify(_ authorization: String?, then: @escaping (Result<Caller, AccessRefusal>) -> Void) {
        let bound = NIOLoopBound((connection: self, then: then), eventLoop: loop)
        Task { [authenticator = keyMethods.authenticator, accepted] in
            let result = await authenticator.identify(authorization, on: accepted)
            bound.eventLoop.execute {
                bound.value.then(result)
                bound.value.connection.flush()
            }
        }
    }

    /// Sets a stream's part of the budget for unfinished messages. A small message in one frame takes no lock.
    func hold(_ bytes: Int, for stream: HTTP2Stream) {
        let change = stream.call.setUnfinishedBytes(bytes)
        guard change != 0 else { return }
        gate.input.changeCallBytes(by: change)
        gate.changeUnfinishedBytes(by: change, of: accepted)
    }

    /// Ends a call with the status OK, after its messages.
    func succeed(_ stream: HTTP2Stream) {
        endCall(of: stream)
        control.noteAnswer()
        session.succeed(stream)
    }

    /// Ends a call with a failure, after its messages.
    func finish(_ stream: HTTP2Stream, with error: RPCError) {
        finish(stream, with: .beforeStatus(on: stream).adding(error), stopsInput: error.code == .resourceExhausted)
    }

    /// Ends a call that has not reached the request layer, or whose messages can't be read.
    func fail(_ stream: HTTP2Stream, _ error: RPCError) {
        var error = error
        if let call = stream.call.key, let operation = call.method.metrics(in: keyMethods.operations) {
            operation.record(since: call.begun, RequestOutcome(error))
            error = operation.named(error, given: call.requestID)
        }
        finish(stream, with: error)
    }

    private func finish(_ stream: HTTP2Stream, with fields: ResponseFields, stopsInput: Bool = false) {
        endCall(of: stream)
        control.noteAnswer()
        session.finish(stream, with: fields, stopsInput: stopsInput)
    }

    func reset(_ stream: HTTP2Stream, _ code: HTTP2Code) {
        endCall(of: stream)
        session.reset(stream, code)
    }

    private func endCall(of stream: HTTP2Stream) {
        hold(0, for: stream)
        switch stream.call.route {
        case .key: keys?.endCall(of: stream)
        case .etcd: etcd?.endCall(of: stream)
        case .produce: stream.call.produce.take()?.close()
        case .service: stream.call.closeService()
        }
    }
}

// MARK: - Calls of grpc-swift's services

extension GRPCConnection {
    private func beginServiceCall(_ headers: HeaderBlock, on stream: HTTP2Stream) {
        let (path, id): (String, Int32) = (headers.path, stream.id)
        if let failure = UnservedCall.failure(ofGRPCPath: path) { return finish(stream, with: failure) }
        guard !GRPCRules.streamingPaths.contains(path) || admitStreamingCall(on: stream) else { return }
        let bytesMax =
            path == GRPCServerSettings.peerPath && !gate.limitsMessages(of: accepted)
            ? GRPCServerSettings.peerBytesMax : requestBytesMax(isBulk: false)
        let bound = NIOLoopBound(self, eventLoop: loop)
        let service = ServiceCall(path: path, metadata: Metadata(headers), bytesMax: bytesMax, on: accepted) {
            bound.eventLoop.execute { bound.value.sendOutput(of: id) }
        }
        stream.call.begin(service)
        start(service)
    }

    private func sendOutput(of id: Int32) {
        guard let stream = session.streams[id], let service = stream.call.service else { return }
        for output in service.drainOutput() where stream.call.service != nil {
            switch output {
            case .headers(let metadata):
                control.noteAnswer()
                session.respond(on: stream, with: metadata.isEmpty ? nil : .response.adding(metadata))
            case .message(let message): session.send(message, on: stream)
            case .status(let status, let metadata):
                finish(stream, with: .beforeStatus(on: stream).adding(status).adding(metadata))
            case .credit(let bytes): session.credit(bytes, to: stream)
            case .end: reset(stream, .internalError)
            }
        }
        flush()
    }
}
