// One gRPC connection. It joins a socket to an ``HTTP2Session``, and takes the call on each stream through the stages
// of ``CallState``. A stream is an entry in a table, not a channel.
//
// Four kinds of call differ in what they do with a message. ``KeyStreams``, ``EtcdStreams`` and ``ProduceCall`` answer
// on this event loop, and a ``ServiceCall`` runs in a task. Budgets, timeouts and the ways to end are here, for all.
//
// The session calls back from inside a read or a write. Frames can be queued there, but are written only afterwards.
import Cluster
import EtcdFrontEnd
import FrontEndKit
import GRPCCore
import NIOCore
import ServerConfig

/// The last handler of a connection. It lives on the connection's event loop.
final class GRPCConnection: ChannelInboundHandler, SocketReader {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Stage: Comparable {
        case serving
        /// The node stops, so streaming calls end, also those that are still to arrive.
        case draining
        /// The last frame is written, and the socket closes when it has taken that.
        case closing
    }

    let accepted: AcceptedConnection
    let gate: ConnectionGate
    let session: HTTP2Session
    let loop: any EventLoop
    /// The answers of all calls but those of peers, as the node's ``OutputBudget`` counts them.
    let unsent: UnsentBytes
    private(set) lazy var intake: MessageIntake = MessageIntake(of: self)
    private var footprint: ConnectionFootprint
    private let keyMethods: KeyMethods
    private let etcdService: EtcdService?
    private let produceMethods: ProduceMethods?
    private let start: (ServiceCall) -> Void

    private var context: ChannelHandlerContext?
    /// Each is made for its first call. They refer to this object until the channel is closed.
    private(set) var keys: KeyStreams?
    private(set) var etcd: EtcdStreams?
    private var slots: ReadSlots?
    /// Shared by the calls of `Produce`. Each `ProduceStream` has its own, so that it waits for no other.
    private var singleBatches: ProduceRequests?
    private var control = ConnectionControl()
    private var timer: RepeatedTask?
    private var isFlushing: Bool = false
    private var isFlushDue: Bool = false
    private var stage: Stage = .serving
    private var lastRead: NIODeadline = .distantPast
    private var streamingCalls: Int = 0

    /// - Parameter start: gives a call to its service.
    init(
        _ accepted: AcceptedConnection, gate: ConnectionGate, keys: KeyMethods, etcd: EtcdService? = nil,
        produce: ProduceMethods? = nil, on loop: any EventLoop, start: @escaping (ServiceCall) -> Void
    ) {
        (self.accepted, self.gate) = (accepted, gate)
        session = HTTP2Session(GRPCServerSettings.limits(within: gate.memory), spares: keys.spares.part(on: loop))
        unsent = UnsentBytes(in: gate.output)
        footprint = ConnectionFootprint(in: gate.memory)
        (keyMethods, etcdService, produceMethods) = (keys, etcd, produce)
        (self.loop, self.start) = (loop, start)
    }
}

// MARK: - Channel events

extension GRPCConnection {
    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        gate.bypassPipeline(of: context.channel, to: self)
        let (period, bound) = (
            TimeAmount.seconds(Int64(ConnectionControl.tickSeconds)), NIOLoopBound(self, eventLoop: loop)
        )
        timer = loop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in bound.value.tick() }
        if context.channel.isActive { flush() }
    }

    func channelActive(context: ChannelHandlerContext) { flush() }
    func channelInactive(context: ChannelHandlerContext) { detach() }
    func handlerRemoved(context: ChannelHandlerContext) { detach() }

    private func detach() {
        context = nil
        timer.take()?.cancel()
        for stream in session.close() { streamClosed(stream) }
        keys.take()?.close()
        etcd.take()?.close()
        footprint.close()
        assert(intake.connectionBytes == 0 && streamingCalls == 0 && unsent.count == 0, "closed streams hold nothing")
    }

    func take(_ bytes: ByteBuffer) {
        lastRead = loop.now
        session.receive(bytes, for: self)
    }

    func completeReads() -> Bool {
        control.noteRead()
        flush()
        return true
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { take(unwrapInboundIn(data)) }
    func channelReadComplete(context: ChannelHandlerContext) { _ = completeReads() }

    func channelWritabilityChanged(context: ChannelHandlerContext) { flush() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event is ConnectionDrain else { return }
        stage = max(stage, .draining)
        for stream in session.streams.values { interrupt(stream, with: Self.shuttingDown) }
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
            footprint.noteWritten(frames)
        }
        isFlushing = false
        guard self.context != nil else { return }
        footprint.count(session, bufferedBytes: intake.connectionBytes, isWritable: context.channel.isWritable)
        if session.isRefused { return context.close(promise: nil) }
        guard session.isOver, exchange(&stage, with: .closing) != .closing else { return }
        // Closing would discard what the socket has not accepted yet.
        let channel = context.channel
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).whenComplete { _ in channel.close(promise: nil) }
    }

    /// Runs `body` in a later task of the loop, where it re-enters nothing, and sends what it has queued.
    func later(_ body: @escaping () -> Void) {
        // Only the event loop calls this.
        loop.assumeIsolatedUnsafeUnchecked().execute {
            body()
            self.flush()
        }
    }

    /// Flushes in a later task of the loop, so that all answers until then share one write.
    func flushLater() {
        guard !session.isRunning, !exchange(&isFlushDue, with: true) else { return }
        later { self.isFlushDue = false }
    }

    /// Runs the keepalive, and resets calls whose client takes too long to send one message, or to read.
    private func tick() {
        session.advance(seconds: ConnectionControl.tickSeconds)
        perform(control.tick())
        let limits = StallLimits(
            isShortOfMemory: unsent.isOverBudget,
            isRead: context?.channel.isWritable == true && session.isSendWindowOpen,
            hasBlockedReader: slots?.checkBlocked() == true, hasBlockedKeyCall: keys?.hasBlockedCall == true)
        for stream in session.streams.values {
            if stream.isInputOpen { intake.tick(stream) }
            let isPaused = etcd?.isPaused(stream) == true || intake.isWaiting(stream)
            if stream.isInputOpen, stream.call.isOverdue(isPaused: isPaused, now: loop.now) { reset(stream, .cancel) }
            guard stream.unsentBytes > 0, let secondsMax = limits.secondsMax(of: stream, in: session) else { continue }
            // Go's clients resume a watch after INTERNAL_ERROR, but not after CANCEL.
            if stream.call.noteStall() >= secondsMax { abandon(stream, .internalError) }
        }
        etcd?.resumeStreamsIfPossible()
        flush()
    }

    func pingReceived(_ data: UInt64, isAnswer: Bool) {
        perform(control.notePing(data, isAnswer: isAnswer, now: loop.now))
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

// MARK: - A call begins

extension GRPCConnection: HTTP2SessionDelegate {
    func streamOpened(_ stream: HTTP2Stream, with headers: HeaderBlock) {
        let fields = CallHeaders(headers)
        stream.call.noteOpened(at: lastRead, isUnauthenticated: gate.beginStream(on: accepted))
        stream.call.input.setWindow(to: session.limits.streamWindowBytes)
        if let rejection = fields.rejection {
            guard fields.needsExplanation else { return finish(stream, with: rejection) }
            endCall(of: stream)
            session.answer(stream, with: rejection, text: CallHeaders.notGRPC)
            return unsent.change(by: stream.unsentBytes)
        }
        switch (fields.route, etcdService) {
        case (.key(let method), _):
            let bytesMax = method == .pipeline ? KeyPipeline.requestBytesMax : requestBytesMax(isBulk: method == .put)
            if keys == nil { keys = KeyStreams(self, keyMethods) }
            let trace = keyMethods.trace(in: headers)
            let call = KeyCall(method: method, requestID: fields.requestID, trace: trace, timeout: fields.timeout)
            let messages = MessageReader(bytesMax: bytesMax, isSingle: true, buffer: exchange(&stream.buffer, with: []))
            stream.call.begin(fields.route, .key(call), messages: messages)
            if let caller = identify(fields.authorization, for: stream.id) { stream.call.startReading(from: caller) }
        case (.etcd(let method), let service?):
            guard !method.isLasting || admitStreamingCall(on: stream) else { return }
            if etcd == nil {
                etcd = EtcdStreams(self, service)
                if stage == .draining { etcd?.drain() }
            }
            etcd?.begin(method, EtcdHeaders(headers, fields), on: stream)
        case (.produce(let method), _): beginProduceCall(method, headers, fields, on: stream)
        default: beginServiceCall(headers, fields, on: stream)
        }
    }

    private func beginProduceCall(
        _ method: ProduceMethod, _ headers: HeaderBlock, _ fields: CallHeaders, on stream: HTTP2Stream
    ) {
        guard let produceMethods else { return beginServiceCall(headers, fields, on: stream) }
        guard method == .single || admitStreamingCall(on: stream) else { return }
        let batches =
            (method == .single ? singleBatches : nil)
            ?? ProduceRequests(produceMethods.batches, on: loop, isOrdered: method == .stream)
        if method == .single { singleBatches = batches }
        let call = ProduceCall(
            method, on: stream, of: self, requests: produceMethods.requests, batches: batches,
            trace: keyMethods.trace(in: headers))
        let messages = MessageReader(bytesMax: GRPCServerSettings.requestBytesMax, isSingle: method == .single)
        stream.call.begin(fields.route, .produce(call), messages: messages)
        if method == .stream { interrupt(stream, afterNanoseconds: fields.timeout) }
        if stage == .draining { interrupt(stream, with: Self.shuttingDown) }
        if let caller = identify(fields.authorization, for: stream.id) { call.resume(.success(caller)) }
    }

    private func beginServiceCall(_ headers: HeaderBlock, _ fields: CallHeaders, on stream: HTTP2Stream) {
        let (path, id): (String, Int32) = (headers.path, stream.id)
        if let failure = UnservedCall.failure(ofGRPCPath: path) { return finish(stream, with: failure) }
        guard !GRPCRules.streamingPaths.contains(path) || admitStreamingCall(on: stream) else { return }
        let bytesMax =
            path == GRPCServerSettings.peerPath && !gate.limitsMessages(of: accepted)
            ? GRPCServerSettings.peerBytesMax : requestBytesMax(isBulk: false)
        let bound = NIOLoopBound(self, eventLoop: loop)
        let slot = ReadSlot.Writes(path: path).flatMap { writes in
            slots = slots ?? ReadSlots(in: gate.memory)
            return slots?.add(id, window: ReadSchedule.Window(of: stream, in: session), writes: writes)
        }
        let service = ServiceCall(
            path: path, metadata: Metadata(headers), bytesMax: bytesMax, on: accepted, slot: slot,
            timeoutNanoseconds: fields.timeout
        ) {
            bound.eventLoop.execute { bound.value.sendOutput(of: id) }
        }
        stream.call.begin(path.hasPrefix("/strata.v1.Peer/") ? .peer : .service, .service(service), messages: nil)
        stream.call.startReading()
        footprint.tasks += 1
        start(service)
        interrupt(stream, afterNanoseconds: fields.timeout)
    }

    /// Returns the caller if the connection knows these credentials. Otherwise the call waits while a task checks them.
    private func identify(_ authorization: String?, for id: Int32) -> Caller? {
        if let caller = keyMethods.authenticator.knownCaller(authorization, on: accepted) { return caller }
        let bound = NIOLoopBound(self, eventLoop: loop)
        Task { [authenticator = keyMethods.authenticator, accepted] in
            let result = await authenticator.identify(authorization, on: accepted)
            bound.eventLoop.execute { bound.value.resume(id, with: result) }
        }
        return nil
    }

    private func resume(_ id: Int32, with result: Result<Caller, AccessRefusal>) {
        guard let stream = session.streams[id], stream.call.stage == .waiting else { return }
        switch (stream.call.produce, result) {
        case (let produce?, _): produce.resume(result)
        case (nil, .failure(let refusal)): fail(stream, RPCError(refusal))
        case (nil, .success(let caller)):
            stream.call.startReading(from: caller)
            advance(stream)
        }
        flush()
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

// MARK: - Its answer

extension GRPCConnection {
    /// Queues one message or a part of one, which is `head` followed by `body`, and returns the bytes that it takes.
    @discardableResult
    func send(_ head: consuming [UInt8], _ body: [UInt8] = [], as part: Outbox.Part = .whole, on stream: HTTP2Stream)
        -> Int
    {
        assert(stream.call.stage != .ended, "an ended call sends nothing")
        let bytes = session.send(head, body, as: part, on: stream)
        if !stream.call.route.isPeer { unsent.change(by: bytes) }
        return bytes
    }

    func streamSent(bytes: Int, on stream: HTTP2Stream) {
        control.noteAnswer()
        stream.call.noteSent(bytes, left: stream.unsentBytes)
        slots?.noteWindow(of: stream, in: session, sending: bytes)
        // Both sides may wait for each other now.
        if stream.isInputOpen, stream.call.input.windowBytes <= 0 { later { self.intake.settle(stream) } }
        release(bytes, of: stream)
    }

    func windowChanged(of stream: HTTP2Stream?) {
        if let stream { slots?.noteWindow(of: stream, in: session) } else { slots?.noteWindows(in: session) }
    }

    /// Counts bytes that have left a stream's outbox, sent or dropped, and resumes what has waited for that.
    func release(_ bytes: Int, of stream: HTTP2Stream) {
        if !stream.call.route.isPeer { unsent.change(by: -bytes) }
        switch stream.call.route {
        case .key(let method):
            // Unmanaged: the call only counts, and leaves all else to a later task.
            keys.map(Unmanaged.passUnretained)?._withUnsafeGuaranteedRef {
                $0.release(bytes, isOfPipeline: method == .pipeline)
            }
        case .etcd: etcd?.release(bytes, of: stream)
        case .produce: stream.call.produce?.noteSent()
        case .service, .peer: stream.call.service?.noteSent(bytes: bytes)
        }
    }

    /// Sends what the task of a ``ServiceCall`` has written.
    private func sendOutput(of id: Int32) {
        guard let stream = session.streams[id], let service = stream.call.service else { return }
        for output in service.drainOutput() where stream.call.stage != .ended {
            switch output {
            case .headers(let metadata):
                control.noteAnswer()
                session.respond(on: stream, with: metadata.isEmpty ? nil : .response.adding(metadata))
            case .message(let message): send(message, on: stream)
            case .status(let status, let metadata):
                finish(stream, with: .beforeStatus(on: stream).adding(status).adding(metadata))
            case .messagesTaken: intake.settle(stream)
            case .end: reset(stream, .internalError)
            }
        }
        flush()
    }
}

// MARK: - Its end

extension GRPCConnection {
    private static let shuttingDown: RPCError = BrokerGRPCService.shuttingDown(nil, "go on")
    private static let deadlinePassed: RPCError = RPCError(
        code: .deadlineExceeded, message: "the stream's deadline has passed; open a new one")

    /// Asks a producer's stream or a service to end. Both may still answer, and a service chooses its own status.
    private func interrupt(_ stream: HTTP2Stream, with failure: RPCError) {
        stream.call.produce?.interrupt(with: failure)
        stream.call.service?.cancel()
    }

    /// Keeps a client's deadline that the request layer does not keep. grpc-swift's timer would be a sleeping task,
    /// which stays in memory until its time is over, even if it is cancelled.
    private func interrupt(_ stream: HTTP2Stream, afterNanoseconds timeout: UInt64?) {
        guard let timeout, timeout < UInt64(Int64.max / 2) else { return }
        let deadline = loop.assumeIsolated().scheduleTask(in: .nanoseconds(Int64(timeout))) { [self] in
            interrupt(stream, with: Self.deadlinePassed)
            flush()
        }
        stream.call.keep(deadline: deadline)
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

    private func reset(_ stream: HTTP2Stream, _ code: HTTP2Code) {
        endCall(of: stream)
        session.reset(stream, code)
    }

    /// Resets a stream whose client does not read. It closes only when the socket takes the reset, which may be never.
    func abandon(_ stream: HTTP2Stream, _ code: HTTP2Code) {
        reset(stream, code)
        if stream.call.usesReadSlots { slots?.remove(stream.id) }
        release(session.dropOutbox(of: stream), of: stream)
    }

    private func endCall(of stream: HTTP2Stream) {
        defer { if !stream.isSettled { intake.settle(stream) } }
        guard stream.call.stage != .ended else { return }
        let service = stream.call.hasTask ? stream.call.service : nil
        stream.call.end()
        switch stream.call.route {
        case .key(.pipeline): keys?.endPipeline(on: stream)
        case .etcd: etcd?.endCall(of: stream)
        case .key, .produce: break
        case .service, .peer: service?.close()
        }
    }

    /// A client resets each call whose deadline passes, and each stream that it no longer needs. That is no flood.
    func streamCancelled(_ stream: HTTP2Stream) {
        if accepted.isUnauthenticated { return session.countCancel(isCheap: false) }
        if !stream.isSendingData, !stream.call.isUnderWay(now: lastRead) { session.countCancel(isCheap: true) }
    }

    func streamClosed(_ stream: HTTP2Stream) {
        if case .key = stream.call.route, stream.call.stage != .ended { keys?.noteCancelled() }
        endCall(of: stream)
        release(session.dropOutbox(of: stream), of: stream)
        if stream.call.usesReadSlots { slots?.remove(stream.id) }
        if stream.call.hasTask { footprint.tasks -= 1 }
        if stream.call.isStreaming { streamingCalls -= 1 }
        if stream.call.isUnauthenticated { gate.endStream(on: accepted) }
    }
}
