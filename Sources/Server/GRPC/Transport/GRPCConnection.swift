// Turns the HTTP/2 frames of one connection into gRPC calls. A stream is an entry in a table, not a channel. Calls of
// `KeyValue` go to the request layer and are answered on this event loop; all others become a ``ServiceCall``.
//
// NIOHTTP2 checks the frames, limits floods of them, and holds answers back until the client's window has room. It
// reports a closed stream from inside a flush, so that report must not write or flush. Nothing may be written to a
// stream that has left the table.
import Base
import FrontEndKit
import GRPCCore
import NIOCore
import NIOHPACK
import NIOHTTP2
import ServerConfig

/// The last handler of a connection. It lives on the connection's event loop.
final class GRPCConnection: ChannelInboundHandler {
    typealias InboundIn = HTTP2Frame
    typealias OutboundOut = HTTP2Frame

    /// Bytes of the answers of `KeyValue` that may wait for the client's window or the socket. Further reads wait.
    static let unsentBytesMax = 4 * 1024 * 1024
    /// Frames for streams that do not exist. After each, NIOHTTP2 leaves the rest of the read in its buffer.
    static let strayFramesMax = 16
    /// Cancelled calls whose reads may still wait for room.
    static let cancelledCallsMax: Int = 16

    private final class Stream {
        /// At most one of the two is set; none after the call's last frame.
        var keyCall: KeyCall?
        var serviceCall: ServiceCall?
        /// Beside `keyCall`, once a pipeline's operations are submitted.
        var pipeline: KeyPipeline?
        var isInputOpen = true
        var hasSentHeaders = false
        /// What the stream holds of the node's budgets, and of `unsentBytes`.
        var isStrangers = false
        var unfinishedBytes = 0
        var unsentBytes = 0
        var unfinished = UnfinishedRequest()
    }

    private let connection: AcceptedConnection
    private let gate: ConnectionGate
    private let keys: KeyMethods
    private let requests: KeyRequests
    private let start: (ServiceCall) -> Void

    private var context: ChannelHandlerContext?
    private var streams: [HTTP2StreamID: Stream] = [:]
    private var control = ConnectionControl()
    private var timer: RepeatedTask?
    private var isFlushDue = false
    private var unsentBytes = 0
    private var lacksRoom = false
    private var cancelledCalls = 0
    private var strayFrames = 0
    /// The operations of all pipelines that have no result yet, and the pipelines with results to send.
    private var pipelined = 0
    private var answeredPipelines: [HTTP2StreamID] = []

    /// - Parameter start: gives a call to its service.
    init(
        _ connection: AcceptedConnection, gate: ConnectionGate, keys: KeyMethods, on loop: any EventLoop,
        start: @escaping (ServiceCall) -> Void
    ) {
        self.connection = connection
        self.gate = gate
        self.keys = keys
        requests = keys.layer.requests(on: loop)
        self.start = start
    }
}

// MARK: - Channel events

extension GRPCConnection {
    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let (period, bound) = (
            TimeAmount.seconds(Int64(ConnectionControl.tickSeconds)), NIOLoopBound(self, eventLoop: context.eventLoop)
        )
        timer = context.eventLoop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in bound.value.tick() }
        if context.channel.isActive { channelActive(context: context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        if let update = control.noteWindow(ConnectionControl.firstWindowBytes) { write(update) }
        sendAnswers()
    }

    func channelInactive(context: ChannelHandlerContext) { release() }

    func handlerRemoved(context: ChannelHandlerContext) { release() }

    private func release() {
        context = nil
        timer.take()?.cancel()
        for id in Array(streams.keys) { remove(id) }
        if lacksRoom { requests.resume(self) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        switch frame.payload {
        case .headers(let head):
            if streams[frame.streamID] == nil { begin(frame.streamID, head.headers, context) }
            if head.endStream { receive(ByteBuffer(), padding: 0, isLast: true, on: frame.streamID) }
        case .data(let data):
            guard case .byteBuffer(let bytes) = data.data else { return }
            // The length of the padding takes a byte too.
            receive(bytes, padding: data.paddingBytes.map { $0 + 1 } ?? 0, isLast: data.endStream, on: frame.streamID)
        case .ping(let data, let isAnswer):
            if let frame = control.notePing(data, isAnswer: isAnswer, now: context.eventLoop.now) { write(frame) }
            closeIfDone()
        default: break
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        control.noteRead()
        sendAnswers()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // Each call causes several events, and a cast that fails is slow.
        let kind = type(of: event)
        if kind == NIOHTTP2WindowUpdatedEvent.self, let change = event as? NIOHTTP2WindowUpdatedEvent {
            guard change.streamID == .rootStream else { return }
            if let bytes = change.outboundWindowSize { control.noteClientsWindow(bytes) }
            if let bytes = change.inboundWindowSize, let update = control.noteWindow(bytes) {
                later { $0.write(update) }
            }
        } else if kind == StreamClosedEvent.self, let closed = event as? StreamClosedEvent {
            remove(closed.streamID)
            if control.isEnding { later { $0.closeIfDone() } }
        } else if kind == ConnectionDrain.self {
            for stream in streams.values { stream.serviceCall?.cancel() }
            beginEnding()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch error {
        case is NIOHTTP2Errors.StreamError: break
        // Also what a call causes that was on its way when the client was told to go away.
        case is NIOHTTP2Errors.NoSuchStream where strayFrames < Self.strayFramesMax:
            strayFrames += 1
            later { $0.beginEnding() }
        default: context.close(promise: nil)
        }
    }

    /// Runs `body` when NIOHTTP2 is not in the middle of something, and sends what it has written.
    private func later(_ body: @escaping (GRPCConnection) -> Void) {
        context?.eventLoop.assumeIsolated().execute {
            body(self)
            self.sendAnswers()
        }
    }

    /// Runs the keepalive, and resets calls whose client takes too long to send one message.
    private func tick() {
        guard let context else { return }
        for frame in control.tick() { write(frame) }
        for (id, stream) in streams where stream.isInputOpen {
            let awaited = stream.keyCall?.caller != nil ? 0 : stream.serviceCall?.awaitedMessage
            if stream.unfinished.isOverdue(awaited, now: context.eventLoop.now) { reset(id, .cancel) }
        }
        sendAnswers()
        closeIfDone()
    }

    private func beginEnding() {
        for frame in control.beginEnding() { write(frame) }
        sendAnswers()
    }

    private func closeIfDone() {
        guard let context else { return }
        if control.mustClose {
            sendAnswers()
            return context.close(promise: nil)
        }
        guard streams.isEmpty, let last = control.lastFrame else { return }
        // Closing would discard what the socket has not accepted yet.
        write(last) { $0.context?.close(promise: nil) }
        sendAnswers()
    }
}

// MARK: - Requests

extension GRPCConnection {
    private func begin(_ id: HTTP2StreamID, _ headers: HPACKHeaders, _ context: ChannelHandlerContext) {
        guard self.context != nil else { return }
        let (stream, call) = (Stream(), CallHeaders(headers))
        streams[id] = stream
        control.noteStream(id)
        stream.isStrangers = gate.beginStream(on: connection)
        if let rejection = call.rejection { return finish(id, stream, rejection) }
        let isLimited = gate.limitsMessages(of: connection) && !GRPCServerSettings.bulkPaths.contains(call.path)
        let bulkBytesMax: Int =
            call.path == GRPCServerSettings.peerPath
            ? GRPCServerSettings.peerBytesMax : GRPCServerSettings.requestBytesMax
        let bytesMax = isLimited ? GRPCServerSettings.controlBytesMax : bulkBytesMax
        if let method = KeyMethod.byPath[call.path] {
            let bytesMax = method == .pipeline ? KeyPipeline.requestBytesMax : bytesMax
            stream.keyCall = KeyCall(method, call, trace: keys.trace(in: headers), bytesMax: bytesMax)
            return identify(id, stream, call.authorization, context.eventLoop)
        }
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        let service = ServiceCall(path: call.path, metadata: Metadata(headers), bytesMax: bytesMax, on: connection) {
            bound.eventLoop.execute { bound.value.sendOutput(of: id) }
        }
        stream.serviceCall = service
        start(service)
    }

    /// Only credentials that are new on this connection need a task.
    private func identify(_ id: HTTP2StreamID, _ stream: Stream, _ authorization: String?, _ loop: any EventLoop) {
        stream.keyCall?.caller = keys.authenticator.knownCaller(authorization, on: connection)
        guard stream.keyCall?.caller == nil else { return }
        Task { [authenticator = keys.authenticator, connection, bound = NIOLoopBound(self, eventLoop: loop)] in
            let result = await authenticator.identify(authorization, on: connection)
            loop.execute { bound.value.identified(id, result) }
        }
    }

    private func identified(_ id: HTTP2StreamID, _ result: Result<Caller, AccessRefusal>) {
        guard let stream = streams[id], stream.keyCall != nil else { return }
        switch result {
        case .success(let caller):
            stream.keyCall?.caller = caller
            continueKeyCall(id, stream)
        case .failure(let refusal): fail(id, stream, RPCError(refusal))
        }
        sendAnswers()
    }

    private func receive(_ bytes: ByteBuffer, padding: Int, isLast: Bool, on id: HTTP2StreamID) {
        guard let stream = streams[id] else { return }
        stream.isInputOpen = !isLast
        do throws(RPCError) {
            if let service = stream.serviceCall {
                hold(try service.receive(bytes, padding: padding, isLast: isLast), for: stream)
            } else if stream.keyCall != nil {
                try stream.keyCall?.receive(bytes, padding: padding)
                continueKeyCall(id, stream)
            }
        } catch {
            fail(id, stream, error)
        }
    }

    /// Submits the call once its caller is known and its request has ended.
    private func continueKeyCall(_ id: HTTP2StreamID, _ stream: Stream) {
        guard let caller = stream.keyCall?.caller, !stream.isInputOpen else {
            hold(stream.keyCall?.bufferedBytes ?? 0, for: stream)
            if let credit = stream.keyCall?.drainCredit() { write(.windowUpdate(windowSizeIncrement: credit), to: id) }
            return
        }
        hold(0, for: stream)
        do throws(RPCError) {
            guard let request = try stream.keyCall?.drainRequest(), let call = stream.keyCall else { return }
            switch request {
            case .one(let operation): submit(operation, of: call, from: caller, Tag(id))
            case .pipeline(let operations):
                stream.pipeline = try KeyPipeline(operations, beside: pipelined)
                pipelined += operations.count
                if operations.isEmpty { answeredPipelines.append(id) }
                for (position, operation) in operations.enumerated() {
                    do throws(RPCError) {
                        submit(try KeyOperation(operation), of: call, from: caller, Tag(id, position: position))
                    } catch {
                        noteResult(bytes: stream.pipeline?.refuse(error, at: position) ?? 0, of: id)
                    }
                }
            }
        } catch {
            fail(id, stream, error)
        }
    }

    private func submit(_ operation: KeyOperation, of call: KeyCall, from caller: Caller, _ tag: Tag) {
        var request = KeyRequest(
            from: self, tag: tag.number, caller: caller, operation: keys.operations.of(operation),
            receivedBytes: operation.byteCount, begun: call.begun)
        (request.id, request.trace) = (call.requestID, call.trace)
        request.timeout = call.timeout(atMost: request.timeout)
        requests.submit(operation, request)
    }

    /// Sets a stream's part of the budget for unfinished messages. A message that arrives in one frame takes no lock.
    private func hold(_ bytes: Int, for stream: Stream) {
        guard bytes != stream.unfinishedBytes else { return }
        gate.changeUnfinishedBytes(by: bytes - stream.unfinishedBytes, of: connection)
        stream.unfinishedBytes = bytes
    }

    private func remove(_ id: HTTP2StreamID) {
        guard let stream = streams.removeValue(forKey: id) else { return }
        if lacksRoom, stream.keyCall != nil { noteCancelledCall() }
        endCall(of: stream)
        if stream.isStrangers { gate.endStream(on: connection) }
        noteSent(stream.unsentBytes)
    }

    /// Reads wait for room without a deadline, also after their call has ended. Resuming them drops those.
    private func noteCancelledCall() {
        cancelledCalls += 1
        if cancelledCalls.isMultiple(of: Self.cancelledCallsMax) { later { $0.requests.resume($0) } }
    }

    private func noteSent(_ bytes: Int) {
        unsentBytes -= bytes
        guard lacksRoom, context != nil, unsentBytes < Self.unsentBytesMax else { return }
        lacksRoom = false
        // The connection may be closed by then; its reads end in either case.
        later { $0.requests.resume($0) }
    }

    private func endCall(of stream: Stream) {
        hold(0, for: stream)
        stream.keyCall = nil
        if let pipeline = stream.pipeline.take() {
            pipelined -= pipeline.openCount
            noteSent(pipeline.heldBytes)
        }
        stream.serviceCall.take()?.close()
    }
}

// MARK: - Answers

extension GRPCConnection: KeyClient {
    /// Names a call, and an operation of it if it is a pipeline.
    private struct Tag {
        let number: UInt64

        init(_ number: UInt64) { self.number = number }
        init(_ id: HTTP2StreamID, position: Int = 0) { number = UInt64(position) << 32 | UInt64(Int32(id)) }

        var id: HTTP2StreamID { HTTP2StreamID(Int(number & 0xffff_ffff)) }
        var position: Int { Int(number >> 32) }
    }

    func room(for tag: UInt64) -> AnswerRoom {
        guard streams[Tag(tag).id]?.keyCall != nil else { return .gone }
        guard unsentBytes >= Self.unsentBytesMax else { return .free }
        lacksRoom = true
        return .full
    }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        let id = Tag(tag).id
        guard let stream = streams[id], let method = stream.keyCall?.method else { return 0 }
        let sent = if case .value(let value?) = answer { value.count } else { 0 }
        if let bytes = stream.pipeline?.accept(answer, at: Tag(tag).position) {
            noteResult(bytes: bytes, of: id)
            return sent
        }
        do throws(RPCError) {
            let message = ByteBuffer(message: try method.response(answer))
            stream.unsentBytes = message.readableBytes
            unsentBytes += message.readableBytes
            write(.headers(.init(headers: .response)), to: id)
            write(.data(.init(data: .byteBuffer(message))), to: id)
            finish(id, stream, .success)
        } catch {
            finish(id, stream, .only(error))
        }
        return sent
    }

    private func noteResult(bytes: Int, of id: HTTP2StreamID) {
        pipelined -= 1
        unsentBytes += bytes
        if answeredPipelines.last != id { answeredPipelines.append(id) }
    }

    /// Writes the results that a pipeline has so far, and ends its call after the last.
    private func writeResults(of id: HTTP2StreamID) {
        guard let stream = streams[id], let messages = stream.pipeline?.drainMessages() else { return }
        if !exchange(&stream.hasSentHeaders, with: true) { write(.headers(.init(headers: .response)), to: id) }
        for (message, bytes) in messages {
            control.noteAnswer()
            write(.data(.init(data: .byteBuffer(ByteBuffer(message: message)))), to: id) { $0.noteSent(bytes) }
        }
        if stream.pipeline?.openCount == 0 { finish(id, stream, .success) }
    }

    func sendAnswers() {
        while let id = answeredPipelines.popLast() { writeResults(of: id) }
        guard isFlushDue else { return }
        isFlushDue = false
        context?.flush()
    }

    private func sendOutput(of id: HTTP2StreamID) {
        guard let stream = streams[id], let service = stream.serviceCall else { return }
        for output in service.drainOutput() where stream.serviceCall != nil {
            switch output {
            case .headers(let metadata):
                stream.hasSentHeaders = true
                control.noteAnswer()
                write(.headers(.init(headers: .response.adding(metadata))), to: id)
            case .message(let bytes):
                let count = bytes.readableBytes
                write(.data(.init(data: .byteBuffer(bytes))), to: id) { _ in service.noteSent(bytes: count) }
            case .status(let status, let metadata):
                let start: HPACKHeaders = stream.hasSentHeaders ? [:] : .response
                finish(id, stream, start.adding(status).adding(metadata))
            case .credit(let bytes):
                if stream.isInputOpen { write(.windowUpdate(windowSizeIncrement: bytes), to: id) }
            case .end: reset(id, .internalError)
            }
        }
        sendAnswers()
    }

    /// Ends a call that has not reached the request layer, or whose messages can't be read.
    private func fail(_ id: HTTP2StreamID, _ stream: Stream, _ error: RPCError) {
        var error = error
        if let call = stream.keyCall, let operation = call.method.metrics(in: keys.operations) {
            operation.record(since: call.begun, RequestOutcome(error))
            error = operation.named(error, given: call.requestID)
        }
        let start: HPACKHeaders = stream.hasSentHeaders ? [:] : .response
        let trailers = start.adding(Status(code: Status.Code(error.code), message: error.message)).adding(
            error.metadata)
        guard error.code == .resourceExhausted, stream.isInputOpen else { return finish(id, stream, trailers) }
        endCall(of: stream)
        // RST_STREAM asks the client to stop sending (RFC 9113 §8.1). It would overtake answers that wait.
        write(.headers(.init(headers: trailers, endStream: true)), to: id) { connection in
            connection.later { $0.reset(id, .noError) }
        }
    }

    private func finish(_ id: HTTP2StreamID, _ stream: Stream, _ trailers: HPACKHeaders) {
        endCall(of: stream)
        control.noteAnswer()
        write(.headers(.init(headers: trailers, endStream: true)), to: id)
    }

    private func reset(_ id: HTTP2StreamID, _ code: HTTP2ErrorCode) {
        guard let stream = streams[id] else { return }
        endCall(of: stream)
        write(.rstStream(code), to: id)
    }

    private func write(_ payload: HTTP2Frame.FramePayload, to id: HTTP2StreamID = .rootStream) {
        isFlushDue = true
        context?.write(wrapOutboundOut(HTTP2Frame(streamID: id, payload: payload)), promise: nil)
    }

    /// - Parameter done: runs when the socket has accepted the frame, or when it never will.
    private func write(
        _ payload: HTTP2Frame.FramePayload, to id: HTTP2StreamID = .rootStream,
        done: @escaping (GRPCConnection) -> Void
    ) {
        guard let context else { return }
        isFlushDue = true
        context.write(wrapOutboundOut(HTTP2Frame(streamID: id, payload: payload))).assumeIsolated()
            .whenComplete { _ in done(self) }
    }
}
