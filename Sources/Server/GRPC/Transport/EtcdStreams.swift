// Carries the calls of etcd's API on one gRPC connection, as whole messages to and from ``EtcdCalls``.
//
// A client may stop reading one stream and go on with the others. So each stream has room of its own, streams and
// unary calls are counted apart, and no single call can use up the connection's room. What a client does not
// read for long is dropped, with its stream.
import EtcdFrontEnd
import FrontEndKit
import GRPCCore
import NIOCore

/// The request messages of one call that ``EtcdCalls`` has not taken yet.
struct EtcdInput {
    fileprivate var messages: MessageReader
    fileprivate var hasEnded: Bool = false
    private let bytesMax: Int

    fileprivate init(bytesMax: Int) { (messages, self.bytesMax) = (MessageReader(bytesMax: bytesMax), bytesMax) }

    fileprivate mutating func end() { hasEnded = true }

    mutating func receive(_ bytes: UnsafeRawBufferPointer) throws(RPCError) {
        do throws(RPCError) {
            try messages.append(bytes)
        } catch {
            throw error.code == .resourceExhausted ? EtcdMethod.tooLarge(bytesMax: bytesMax) : error
        }
    }
}

/// A gRPC connection as the transport of etcd's calls.
final class EtcdStreams {
    /// Bytes that may wait for the client's window or the socket, before nothing more is produced: of one stream, of
    /// all streams, and of all unary calls but one whose answer alone takes half of that.
    static let streamBytesMax: Int = 256 * 1024
    static let allStreamsBytesMax: Int = 32 * 1024 * 1024
    static let unaryBytesMax: Int = 4 * 1024 * 1024
    /// Writes don't wait for room. With this much of their answers unsent, further ones are refused; with twice as
    /// much, those under way lose their answers, unless these are small.
    static let writeBytesMax: Int = 64 * 1024 * 1024
    static let smallAnswerBytesMax: Int = 4096
    /// How long a client may not read a call. A watch ends earlier, and its client may still take the status.
    static let stallSecondsMax: Int = 70

    private static let answerDropped: RPCError = RPCError(
        code: .internalError,
        message: "the request was carried out, but its answer is dropped: the connection has too many unread answers")

    private let connection: GRPCConnection
    private let session: HTTP2Session
    private let service: EtcdService
    /// Nil once the connection is closed.
    private var calls: EtcdCalls?

    private let unsent: UnsentBytes
    /// A stream counts with at most `streamBytesMax` in the first, and whole in the second.
    private var allStreamsBytes: Int = 0
    private var wholeStreamsBytes: Int = 0
    /// Of Put, DeleteRange and Txn. They count as unary too.
    private var writeBytes: Int = 0
    private var unaryBytes: Int = 0
    /// The unary call that is left out of `unaryBytes`.
    private var longAnswer: EtcdCallID?
    /// The streams that were told `.full` for their own bytes, and whether any call was for the connection's.
    private var fullStreams: Set<EtcdCallID> = []
    private var streamsAreFull: Bool = false
    private var unaryIsFull: Bool = false
    private var cancelledCalls: Int = 0
    private var isResumeDue: Bool = false

    init(_ connection: GRPCConnection, _ service: EtcdService) {
        self.connection = connection
        self.service = service
        session = connection.session
        unsent = UnsentBytes(in: service.authenticator.connections.output)
        calls = EtcdCalls(service, connection: connection.accepted, transport: self, on: connection.loop)
    }

    func drain() { calls?.drain() }

    func close() {
        calls.take()?.close()
        unsent.change(by: -unsent.count)
    }
}

// MARK: - Requests

extension EtcdStreams {
    func begin(_ method: EtcdMethod, _ headers: EtcdHeaders, on stream: HTTP2Stream) {
        stream.call.begin(method, EtcdInput(bytesMax: service.requestBytesMax(of: method)))
        calls?.begin(stream.id, method, headers)
    }

    /// Hands over the messages that the call wants. The others stay within the stream's window.
    func deliver(on stream: HTTP2Stream) {
        guard let calls else { return }
        while stream.call.etcd?.messages.hasMessage == true, calls.wantsMessage(on: stream.id),
            let message: [UInt8] = stream.call.etcd?.messages.next()
        {
            if writeBytes >= Self.writeBytesMax, stream.carriesWrite {
                return connection.fail(stream, EtcdMethod.tooManyRequests)
            }
            calls.receive(message, on: stream.id)
        }
        guard let buffered = stream.call.etcd?.messages.bufferedBytes else { return }
        connection.hold(buffered, for: stream)
        if stream.isInputOpen {
            guard calls.wantsMessage(on: stream.id) else { return }
            if let credit = stream.call.etcd?.messages.drainCredit(isAwaited: true) {
                session.credit(credit, to: stream)
            }
        } else if stream.call.etcd?.messages.hasMessage == false, stream.call.etcd?.hasEnded == false {
            if stream.call.etcd?.messages.isInMessage == true { return connection.fail(stream, MessageReader.cutShort) }
            stream.call.etcd?.end()
            calls.endInput(of: stream.id)
        }
    }

    /// The number of the message for which the call waits. A stream may be silent between two messages.
    func awaitedMessage(on stream: HTTP2Stream) -> UInt64? {
        guard let messages = stream.call.etcd?.messages, calls?.wantsMessage(on: stream.id) == true
        else { return nil }
        if case .etcd(let method) = stream.call.route, method.isStream, !messages.isInMessage { return nil }
        return messages.messageCount
    }

    /// Tells ``EtcdCalls`` of an end that it has not asked for.
    func endCall(of stream: HTTP2Stream) {
        guard stream.call.etcd.take() != nil else { return }
        calls?.cancel(stream.id)
        // Reads wait for room also after their call has ended. Resuming them drops those.
        guard unaryIsFull || streamsAreFull else { return }
        cancelledCalls += 1
        if cancelledCalls.isMultiple(of: KeyStreams.cancelledCallsMax) { resumeLater() }
    }
}

// MARK: - Room

extension EtcdStreams {
    func noteSent(_ bytes: Int, on stream: HTTP2Stream) {
        stream.call.noteSent(bytes, left: stream.unsentBytes)
        release(bytes, of: stream, left: stream.unsentBytes)
    }

    /// Resets the streams that are not read. Go's clients resume a watch after INTERNAL_ERROR, but not after CANCEL.
    func tick() {
        guard unsent.count > 0 else { return }
        let secondsMax = unsent.isOverBudget ? OutputBudget.holdSecondsMax : Self.stallSecondsMax
        for stream in session.streams.values where stream.unsentBytes > 0 {
            guard case .etcd = stream.call.route,
                stream.call.noteStall(tickSeconds: ConnectionControl.tickSeconds) >= secondsMax
            else { continue }
            connection.reset(stream, .internalError)
            noteSent(session.dropOutbox(of: stream), on: stream)
        }
        // Other connections may have made room in the node's budget.
        if streamsAreFull, streamsHaveCapacity {
            streamsAreFull = false
            resumeLater()
        }
    }

    private var streamsHaveCapacity: Bool {
        wholeStreamsBytes < Self.streamBytesMax || (allStreamsBytes < Self.allStreamsBytesMax && !unsent.isOverBudget)
    }

    /// Counts a change of a stream's unsent bytes, of which it now has `left`.
    private func count(_ change: Int, of stream: HTTP2Stream, left: Int) {
        unsent.change(by: change)
        if stream.carriesWrite { writeBytes += change }
        guard stream.carriesEtcdStream else { return }
        wholeStreamsBytes += change
        allStreamsBytes += min(left, Self.streamBytesMax) - min(left - change, Self.streamBytesMax)
    }

    /// A full stream resumes at half of its limit, so that a slow client does not wake it for each frame.
    private func release(_ bytes: Int, of stream: HTTP2Stream, left: Int) {
        count(-bytes, of: stream, left: left)
        if stream.carriesEtcdStream {
            if left <= Self.streamBytesMax / 2, fullStreams.remove(stream.id) != nil { resumeLater() }
            guard streamsAreFull, streamsHaveCapacity else { return }
            streamsAreFull = false
        } else if longAnswer == stream.id {
            if left == 0 { longAnswer = nil }
            return
        } else {
            unaryBytes -= bytes
            guard unaryIsFull, unaryBytes < Self.unaryBytesMax else { return }
            unaryIsFull = false
        }
        resumeLater()
    }

    func noteClosed(_ stream: HTTP2Stream) { release(stream.unsentBytes, of: stream, left: 0) }

    private func resumeLater() {
        guard !exchange(&isResumeDue, with: true) else { return }
        connection.later { [self] in
            isResumeDue = false
            calls?.resume()
        }
    }
}

// MARK: - Answers

extension EtcdStreams: EtcdTransport {
    func capacity(forCall call: EtcdCallID) -> AnswerCapacity {
        guard let stream = openStream(call) else { return .gone }
        if !stream.carriesEtcdStream {
            guard unaryBytes >= Self.unaryBytesMax else { return .free }
            unaryIsFull = true
        } else if stream.unsentBytes >= Self.streamBytesMax {
            fullStreams.insert(call)
        } else {
            if streamsHaveCapacity { return .free }
            streamsAreFull = true
        }
        return .full
    }

    func send(_ head: [UInt8], _ body: [UInt8], on call: EtcdCallID) {
        guard let stream = openStream(call) else { return }
        if writeBytes >= 2 * Self.writeBytesMax, stream.carriesWrite, head.count + body.count > Self.smallAnswerBytesMax
        {
            return finish(call, with: Self.answerDropped)
        }
        let bytes = session.send(head, body, on: stream)
        count(bytes, of: stream, left: stream.unsentBytes)
        guard !stream.carriesEtcdStream else { return }
        if longAnswer == nil, bytes >= Self.unaryBytesMax / 2 {
            longAnswer = call
        } else {
            unaryBytes += bytes
        }
    }

    func keep(_ share: AnyObject, untilSent call: EtcdCallID) { openStream(call)?.call.keep(share) }

    func finish(_ call: EtcdCallID, with failure: RPCError?) {
        guard let stream = openStream(call) else { return }
        _ = stream.call.etcd.take()
        guard let failure else { return connection.succeed(stream) }
        if stream.unsentBytes > Self.streamBytesMax / 2 {
            let dropped = session.dropMessages(of: stream)
            release(dropped, of: stream, left: stream.unsentBytes)
        }
        connection.finish(stream, with: failure)
    }

    func resumeInput(of call: EtcdCallID) {
        connection.later { [self] in if let stream = openStream(call) { deliver(on: stream) } }
    }

    /// Writing can close streams, of which ``EtcdCalls`` must not be told inside its own call. So it follows that call.
    func flush() { connection.flushLater() }

    private func openStream(_ call: EtcdCallID) -> HTTP2Stream? {
        guard let stream = session.streams[call], stream.call.etcd?.hasEnded != nil else { return nil }
        return stream
    }
}

extension HTTP2Stream {
    fileprivate var carriesEtcdStream: Bool {
        if case .etcd(let method) = call.route { method.answersWithStream } else { false }
    }

    /// Whether the call can write and return records.
    fileprivate var carriesWrite: Bool {
        switch call.route {
        case .etcd(.put), .etcd(.deleteRange), .etcd(.txn): true
        default: false
        }
    }
}
