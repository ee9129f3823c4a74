// The server's side of one HTTP/2 connection, on libnghttp2: bytes in, events of streams out, and the reverse. It knows
// no socket and no clock. Every pointer that crosses into the library, or out of it, is used during that call only,
// unless a comment says otherwise.
//
// The library may be given frames to send inside its callbacks, but must not be asked to read or to write there.
import CNghttp2
import NIOCore

/// One request and its answer.
final class HTTP2Stream {
    /// How far the answer has come. It has ended when the server has sent its last frame, or has reset the stream.
    fileprivate enum Progress { case nothing, headers, data, ended }

    fileprivate(set) var id: Int32 = 0
    /// The session never reads these two; they belong to the delegate.
    var call: CallState = CallState()
    /// Small memory for a request or an answer. It stays when the object serves another stream.
    var buffer: [UInt8] = []
    fileprivate(set) var isInputOpen: Bool = true

    fileprivate var progress: Progress = .nothing
    fileprivate var outbox: Outbox = Outbox()
    /// They wait until the outbox is empty.
    fileprivate var trailers: HTTP2Session.Trailers?
    /// The library has found the outbox empty, and does not check it again by itself.
    fileprivate var isDeferred: Bool = false
    fileprivate var stopsInputAtEnd: Bool = false

    /// Leaves the memory of a request to its answer, and then to a later stream.
    func keepIfSmall(_ used: consuming [UInt8]) { if used.capacity <= 512 { buffer = used } }

    /// Prepares the object of a closed stream for another one.
    fileprivate func clear() {
        (call, outbox, trailers) = (CallState(), Outbox(), nil)
        (isInputOpen, progress, isDeferred, stopsInputAtEnd) = (true, .nothing, false, false)
    }

    var unsentBytes: Int { outbox.byteCount }
    var hasSentHeaders: Bool { progress != .nothing }
    var isSendingData: Bool { progress == .data }
}

/// A connection's frames, header tables and windows. It lives on the connection's event loop.
final class HTTP2Session {
    /// More unsent frames other than DATA end the connection. The bound is four for each open call if that is more.
    static let waitingFramesMax: Int = 8192
    /// ``drainFrames(for:)`` returns once it has this much.
    private static let batchBytes: Int = 128 * 1024
    /// The frame size that every client takes, and for which the library has a buffer from the start.
    private static let usualFrameBytes: Int = 16 * 1024

    fileprivate enum Trailers {
        case success
        case fields(ResponseFields)
        /// The last DATA frame ends the stream.
        case omitted
    }

    private enum Stage {
        case open
        /// A GOAWAY is queued or sent, and new streams are refused.
        case goingAway
        /// The library must not run any more, so the session writes this last GOAWAY itself.
        case refusing(HTTP2Code, reason: StaticString)
        case closed
    }

    let limits: HTTP2Limits
    /// The size of the library's buffer for frames.
    private(set) var frameBufferBytes: Int = HTTP2Session.usualFrameBytes
    private(set) var streams: [Int32: HTTP2Stream] = [:]
    /// The last stream that the delegate was given.
    private var newestStream: Int32 = 0
    private var stage: Stage = .open
    private var session: OpaquePointer?
    /// Set while the library runs. Unsafe: it is an argument of the call that runs the library, so it needs no retain.
    private var delegate: Unmanaged<GRPCConnection>?
    let spares: HTTP2Spares
    private let headers: HeaderBlock = HeaderBlock()
    private var floods: FloodGuard = FloodGuard()
    private var output: ByteBuffer = ByteBuffer()
    /// The sum of all outboxes.
    private var unsentBytes: Int = 0
    private var pingAfterGoAway: UInt64?

    /// Queues the server's settings and the connection's window.
    init(_ limits: HTTP2Limits, spares: HTTP2Spares) {
        (self.limits, self.spares) = (limits, spares)
        // The library calls back only inside this object's methods, and is deleted with it.
        let this = Unmanaged.passUnretained(self).toOpaque()
        var allocator = Self.makeAllocator(for: this)
        let result = nghttp2_session_server_new3(&session, Self.callbacks, this, Self.options, &allocator)
        precondition(result == 0, "no memory for an HTTP/2 session")
        let settings = Self.settings(within: limits)
        check(nghttp2_submit_settings(session, 0, settings, settings.count))
        check(nghttp2_session_set_local_window_size(session, 0, 0, Int32(GRPCServerSettings.windowBytes)))
    }

    deinit {
        stage = .closed
        nghttp2_session_del(session)
    }

    /// Whether the caller is inside `receive` or `drainFrames`. Neither may be called then.
    var isRunning: Bool { delegate != nil }

    /// Whether the connection must be closed at once, after one more ``drainFrames(for:)``.
    var isRefused: Bool {
        switch stage {
        case .open, .goingAway: false
        case .refusing, .closed: true
        }
    }

    /// Whether the last frame is written: after a GOAWAY and the last stream, or after an error of the protocol.
    var isOver: Bool {
        !isRefused && nghttp2_session_want_read(session) == 0 && nghttp2_session_want_write(session) == 0
    }

    func receive(_ bytes: ByteBuffer, for delegate: GRPCConnection) {
        guard !isRefused else { return }
        let result = runLibrary(for: delegate) {
            bytes.withUnsafeReadableBytes {
                nghttp2_session_mem_recv(session, $0.baseAddress?.assumingMemoryBound(to: UInt8.self), $0.count)
            }
        }
        if result < 0 {
            refuse(result == Int(NGHTTP2_ERR_BAD_CLIENT_MAGIC.rawValue) ? .protocolError : .enhanceYourCalm)
        } else if nghttp2_session_get_outbound_queue_size(session) > max(Self.waitingFramesMax, 4 * streams.count) {
            refuse(.enhanceYourCalm, "too_many_unread_frames")
        }
    }

    /// The next bytes for the socket; nil if there are none, or if the client's windows are used up.
    func drainFrames(for delegate: GRPCConnection) -> ByteBuffer? {
        guard !isRefused else { return drainRefusal() }
        guard nghttp2_session_want_write(session) != 0 else { return nil }
        output = ByteBufferAllocator().buffer(capacity: min(unsentBytes, Self.batchBytes) + 512)
        while output.readableBytes < Self.batchBytes, !isRefused {
            var frame: UnsafePointer<UInt8>?
            let count = runLibrary(for: delegate) { nghttp2_session_mem_send(session, &frame) }
            if count < 0 { refuse(.internalError) }
            guard count > 0 else { break }
            output.writeBytes(UnsafeRawBufferPointer(start: frame, count: count))
        }
        let frames = exchange(&output, with: ByteBuffer())
        return frames.readableBytes > 0 ? frames : drainRefusal()
    }

    private func runLibrary(for delegate: GRPCConnection, _ body: () -> Int) -> Int {
        assert(!isRunning, "the library is not re-entered")
        self.delegate = .passUnretained(delegate)
        defer { self.delegate = nil }
        return withExtendedLifetime(delegate, body)
    }

    func advance(seconds: Int) {
        spares.removeAll()
        floods.advance(seconds: seconds)
        if streams.capacity > 4 * streams.count + 16 { streams = streams.filter { _ in true } }
    }

    func countCancel(isCheap: Bool) {
        if !floods.allowsCancel(isCheap: isCheap) { refuse(.enhanceYourCalm, "too_many_resets") }
    }

    /// Ends the session without a frame, because its socket is closed.
    /// - Returns: the streams that were open.
    func close() -> [HTTP2Stream] {
        stage = .closed
        spares.removeAll()
        return Array(exchange(&streams, with: [:]).values)
    }

    /// The library refuses a frame only if it has no memory, or if the frame's stream has ended.
    private func check(_ result: Int32) {
        if result < NGHTTP2_ERR_FATAL.rawValue { refuse(.internalError) }
    }
}

// MARK: - Frames of the connection

extension HTTP2Session {
    func ping(_ data: UInt64) {
        withUnsafeBytes(of: data.bigEndian) {
            check(nghttp2_submit_ping(session, 0, $0.baseAddress?.assumingMemoryBound(to: UInt8.self)))
        }
    }

    /// Tells the client to start no more calls, and then pings it. The library would send the ping first.
    func announceEnd(thenPing data: UInt64) {
        pingAfterGoAway = data
        check(nghttp2_submit_shutdown_notice(session))
    }

    /// Tells the client which streams are served. The session is over when they have ended.
    func goAway() {
        if !isRefused { stage = .goingAway }
        check(nghttp2_submit_goaway(session, 0, newestStream, HTTP2Code.noError.rawValue, nil, 0))
    }

    /// Reads nothing more, and sends only a GOAWAY.
    func refuse(_ code: HTTP2Code, _ reason: StaticString = "") {
        if !isRefused { stage = .refusing(code, reason: reason) }
    }

    private func drainRefusal() -> ByteBuffer? {
        guard case .refusing(let code, let reason) = stage else { return nil }
        stage = .closed
        var frame = ByteBuffer()
        let lengthAndType = UInt32(8 + reason.utf8CodeUnitCount) << 8 | NGHTTP2_GOAWAY.rawValue
        frame.writeMultipleIntegers(lengthAndType, UInt8(0), UInt32(0), newestStream, code.rawValue)
        frame.writeStaticString(reason)
        return frame
    }
}

// MARK: - Frames of a stream

extension HTTP2Session {
    /// Begins the answer, unless that is done.
    /// - Parameter fields: nil for ``ResponseFields/response``.
    func respond(on stream: HTTP2Stream, with fields: ResponseFields? = nil) {
        guard !stream.hasSentHeaders else { return }
        stream.progress = .headers
        var provider = nghttp2_data_provider()
        provider.read_callback = { _, id, _, length, flags, _, this in
            HTTP2Session.withOwner(this) { session in
                session.withStream(id) { session.measureData(of: $0, atMost: length, flags: flags) }
                    ?? Int(NGHTTP2_ERR_DEFERRED.rawValue)
            }
        }
        if let fields {
            fields.withPairs { check(nghttp2_submit_response(session, stream.id, $0, $1, &provider)) }
        } else {
            let pairs = ResponseFields.responsePairs
            check(nghttp2_submit_response(session, stream.id, pairs.baseAddress, pairs.count, &provider))
        }
    }

    /// Queues one message or a part of one, which is `head` followed by `body`.
    /// - Returns: the bytes that were queued.
    func send(_ head: consuming [UInt8], _ body: [UInt8], as part: Outbox.Part = .whole, on stream: HTTP2Stream) -> Int
    {
        assert(stream.trailers == nil, "no message follows the status")
        respond(on: stream)
        let bytes = stream.outbox.append(head, body, as: part)
        unsentBytes += bytes
        if exchange(&stream.isDeferred, with: false) { check(nghttp2_session_resume_data(session, stream.id)) }
        return bytes
    }

    /// Ends the answer with the status OK, after its messages.
    func succeed(_ stream: HTTP2Stream) {
        respond(on: stream)
        submitWhenSent(.success, on: stream)
    }

    /// Ends the answer after its messages. The fields are all of it if it has not begun.
    /// - Parameter stopsInput: a client that still sends is then asked to stop (RFC 9113 §8.1).
    func finish(_ stream: HTTP2Stream, with fields: ResponseFields, stopsInput: Bool = false) {
        stream.stopsInputAtEnd = stopsInput
        guard !stream.hasSentHeaders else { return submitWhenSent(.fields(fields), on: stream) }
        stream.progress = .headers
        fields.withPairs { check(nghttp2_submit_response(session, stream.id, $0, $1, nil)) }
    }

    /// Gives the whole answer to a request that is no gRPC call. The text must not be empty.
    func answer(_ stream: HTTP2Stream, with fields: ResponseFields, text: String) {
        (stream.outbox, stream.trailers) = (.plain(Array(text.utf8)), .omitted)
        unsentBytes += stream.unsentBytes
        respond(on: stream, with: fields)
    }

    /// Drops the queued messages of which the client has seen nothing.
    /// - Returns: their bytes.
    func dropMessages(of stream: HTTP2Stream) -> Int {
        let bytes = stream.outbox.dropWholeMessages()
        unsentBytes -= bytes
        return bytes
    }

    /// Drops all that a stream has queued, after it was reset or closed.
    /// - Returns: the bytes.
    func dropOutbox(of stream: HTTP2Stream) -> Int {
        guard stream.unsentBytes > 0 else { return 0 }
        let bytes = exchange(&stream.outbox, with: Outbox()).byteCount
        unsentBytes -= bytes
        return bytes
    }

    func reset(_ stream: HTTP2Stream, _ code: HTTP2Code) {
        stream.progress = .ended
        check(nghttp2_submit_rst_stream(session, 0, stream.id, code.rawValue))
    }

    /// Lets the client send more on a stream.
    func widenWindow(of stream: HTTP2Stream, by bytes: Int) {
        guard streams[stream.id] != nil else { return }
        check(nghttp2_submit_window_update(session, 0, stream.id, Int32(bytes)))
    }

    /// What the client lets the server send on a stream. Inside `streamSent`, it still includes those bytes.
    func sendWindow(of stream: HTTP2Stream) -> Int {
        Int(nghttp2_session_get_stream_remote_window_size(session, stream.id))
    }

    var initialSendWindow: Int {
        Int(nghttp2_session_get_remote_settings(session, NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE))
    }

    /// Whether the window of the connection lets the server send.
    var isSendWindowOpen: Bool { nghttp2_session_get_remote_window_size(session) > 0 }

    /// Whether a stream has messages that the client does not let it send.
    func waitsForWindow(_ stream: HTTP2Stream) -> Bool {
        stream.unsentBytes > 0 && (sendWindow(of: stream) <= 0 || !isSendWindowOpen)
    }

    /// The library sends header fields ahead of all DATA that waits.
    private func submitWhenSent(_ trailers: Trailers, on stream: HTTP2Stream) {
        if stream.outbox.byteCount == 0 { submit(trailers, on: stream) } else { stream.trailers = trailers }
    }

    private func submit(_ trailers: Trailers, on stream: HTTP2Stream) {
        switch trailers {
        case .omitted: stream.progress = .ended
        case .success:
            let pairs = ResponseFields.successPairs
            check(nghttp2_submit_trailer(session, stream.id, pairs.baseAddress, pairs.count))
        case .fields(let fields): fields.withPairs { check(nghttp2_submit_trailer(session, stream.id, $0, $1)) }
        }
    }
}

// MARK: - The library's callbacks

extension HTTP2Session {
    // The library copies both into each session. They are never changed and never freed.
    nonisolated(unsafe) private static let options: OpaquePointer? = makeOptions()
    nonisolated(unsafe) private static let callbacks: OpaquePointer? = makeCallbacks()

    private static func makeCallbacks() -> OpaquePointer? {
        var table: OpaquePointer?
        let result = nghttp2_session_callbacks_new(&table)
        precondition(result == 0, "no memory for HTTP/2's callbacks")
        nghttp2_session_callbacks_set_on_begin_frame_callback(table) { _, head, this in
            HTTP2Session.handleEvent(this) { if let head { $0.beginFrame(head.pointee) } }
        }
        nghttp2_session_callbacks_set_on_begin_headers_callback(table) { _, _, this in
            HTTP2Session.handleEvent(this) { $0.headers.clear() }
        }
        nghttp2_session_callbacks_set_on_header_callback(table) { _, _, name, nameBytes, value, valueBytes, _, this in
            HTTP2Session.handleEvent(this) {
                $0.addField(
                    UnsafeBufferPointer(start: name, count: nameBytes),
                    UnsafeBufferPointer(start: value, count: valueBytes))
            }
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(table) { _, _, id, bytes, count, this in
            HTTP2Session.handleEvent(this) { $0.receiveData(.init(start: bytes, count: count), on: id) }
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(table) { _, frame, this in
            HTTP2Session.handleEvent(this) { if let frame { $0.endFrame(frame) } }
        }
        // Without it, a DATA frame has at most 16 KiB. The library lowers the result to what the client allows.
        nghttp2_session_callbacks_set_data_source_read_length_callback(table) { _, _, _, _, _, allowed, this in
            HTTP2Session.withOwner(this) { $0.chooseFrameBytes(atMost: Int(allowed)) }
        }
        nghttp2_session_callbacks_set_send_data_callback(table) { _, frame, head, count, _, this in
            HTTP2Session.withOwner(this) { $0.writeData(count, of: frame?.pointee.hd.stream_id ?? 0, after: head) }
        }
        nghttp2_session_callbacks_set_on_frame_send_callback(table) { _, frame, this in
            HTTP2Session.handleEvent(this) { if let frame { $0.noteSent(frame.pointee.hd) } }
        }
        nghttp2_session_callbacks_set_on_frame_not_send_callback(table) { _, frame, error, this in
            HTTP2Session.handleEvent(this) { if let frame { $0.noteUnsent(frame.pointee.hd, because: error) } }
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(table) { _, id, _, this in
            HTTP2Session.handleEvent(this) { $0.closeStream(id) }
        }
        return table
    }

    @inline(__always)
    private func tell(_ body: (GRPCConnection) -> Void) { delegate?._withUnsafeGuaranteedRef(body) }

    private func beginFrame(_ head: nghttp2_frame_hd) {
        if !floods.allowsFrame(head) { refuse(.enhanceYourCalm, "too_many_empty_frames") }
    }

    private func addField(_ name: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>) {
        if !headers.append(name: name, value: value) { refuse(.enhanceYourCalm, "header_list_too_large") }
    }

    /// The connection's window is refilled as bytes arrive. The windows of the streams bound what is buffered.
    private func receiveData(_ bytes: UnsafeRawBufferPointer, on id: Int32) {
        check(nghttp2_session_consume_connection(session, bytes.count))
        if let stream = streams[id] { tell { $0.streamReceived(bytes, on: stream) } }
    }

    private func endFrame(_ frame: UnsafePointer<nghttp2_frame>) {
        let head = frame.pointee.hd
        switch UInt32(head.type) {
        case NGHTTP2_HEADERS.rawValue:
            if frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST { openStream(head.stream_id) }
            if head.endsStream { fallthrough }
        case NGHTTP2_DATA.rawValue:
            guard let stream = streams[head.stream_id] else { return }
            stream.isInputOpen = !head.endsStream
            tell { $0.frameEnded(on: stream) }
        case NGHTTP2_WINDOW_UPDATE.rawValue:
            if let stream = streams[head.stream_id] { tell { $0.windowChanged(of: stream) } }
        case NGHTTP2_SETTINGS.rawValue: tell { $0.windowChanged(of: nil) }
        case NGHTTP2_PING.rawValue:
            let data = withUnsafeBytes(of: frame.pointee.ping.opaque_data) { $0.loadUnaligned(as: UInt64.self) }
            tell { $0.pingReceived(data.bigEndian, isAnswer: UInt32(head.flags) & NGHTTP2_FLAG_ACK.rawValue != 0) }
        default: break
        }
    }

    private func openStream(_ id: Int32) {
        let acceptsStreams = if case .open = stage { true } else { false }
        // The library accepts streams until the GOAWAY has left, and then tells the client that they were not served.
        guard acceptsStreams, !headers.isMalformed else {
            let code: HTTP2Code = acceptsStreams ? .protocolError : .refusedStream
            return check(nghttp2_submit_rst_stream(session, 0, id, code.rawValue))
        }
        if Self.needsIncrementalStreams { check(strata_nghttp2_make_incremental(session, id)) }
        let stream = spares.popStream() ?? HTTP2Stream()
        (stream.id, streams[id], newestStream) = (id, stream, id)
        tell { $0.streamOpened(stream, with: headers) }
    }

    /// The library grows its buffer to this size, so a connection with small answers keeps the usual one.
    private func chooseFrameBytes(atMost allowed: Int) -> Int {
        if unsentBytes > frameBufferBytes {
            frameBufferBytes = max(frameBufferBytes, min(allowed, limits.sentFrameBytesMax))
        }
        return frameBufferBytes
    }

    /// Lends an open stream. Unmanaged: `body` must not call the delegate, so that the table keeps the stream.
    @inline(__always)
    private func withStream<Value>(_ id: Int32, _ body: (HTTP2Stream) -> Value) -> Value? {
        streams[id].map(Unmanaged.passUnretained)?._withUnsafeGuaranteedRef(body)
    }

    /// Says how long the stream's next DATA frame is. ``writeData(_:of:after:)`` follows at once.
    private func measureData(of stream: HTTP2Stream, atMost length: Int, flags: UnsafeMutablePointer<UInt32>?) -> Int {
        guard stream.outbox.byteCount > 0 else {
            stream.isDeferred = true
            return Int(NGHTTP2_ERR_DEFERRED.rawValue)
        }
        flags?.pointee |= NGHTTP2_DATA_FLAG_NO_COPY.rawValue
        if stream.outbox.byteCount <= length, let trailers = stream.trailers.take() {
            flags?.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue | NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue
            if case .omitted = trailers { flags?.pointee &= ~NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue }
            submit(trailers, on: stream)
        }
        return min(length, stream.outbox.byteCount)
    }

    /// - Parameter head: the nine bytes with which a frame begins.
    private func writeData(_ count: Int, of id: Int32, after head: UnsafePointer<UInt8>?) -> Int32 {
        guard let stream = streams[id] else { return NGHTTP2_ERR_CALLBACK_FAILURE.rawValue }
        output.writeBytes(UnsafeRawBufferPointer(start: head, count: 9))
        stream.outbox.move(count, to: &output)
        if stream.progress == .headers { stream.progress = .data }
        unsentBytes -= count
        tell { $0.streamSent(bytes: count, on: stream) }
        return output.readableBytes < Self.batchBytes ? 0 : NGHTTP2_ERR_PAUSE.rawValue
    }

    private func noteSent(_ head: nghttp2_frame_hd) {
        if UInt32(head.type) == NGHTTP2_GOAWAY.rawValue, let data = pingAfterGoAway.take() { ping(data) }
        guard UInt32(head.type) == NGHTTP2_HEADERS.rawValue, head.endsStream else { return }
        withStream(head.stream_id) { stream in
            stream.progress = .ended
            if stream.stopsInputAtEnd, stream.isInputOpen { reset(stream, .noError) }
        }
    }

    /// The library drops header fields of more than 64 KiB. The client would wait for them for ever.
    private func noteUnsent(_ head: nghttp2_frame_hd, because error: Int32) {
        guard error == NGHTTP2_ERR_FRAME_SIZE_ERROR.rawValue, let stream = streams[head.stream_id] else { return }
        reset(stream, .internalError)
    }

    private func closeStream(_ id: Int32) {
        guard var stream = streams.removeValue(forKey: id) else { return }
        if stream.progress != .ended { tell { $0.streamCancelled(stream) } }
        tell { $0.streamClosed(stream) }
        assert(!streams.isEmpty || unsentBytes == 0, "only open streams have unsent bytes")
        // A timer or a call may still refer to it.
        guard isKnownUniquelyReferenced(&stream) else { return }
        stream.clear()
        spares.keep(stream)
    }
}
