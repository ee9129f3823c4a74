// Carries the calls of etcd's API on one gRPC connection, as whole messages to and from ``EtcdCalls``.
//
// A client may stop reading one stream and go on with the others. So each stream has its own limit of unsent bytes,
// streams and unary calls are counted separately, and no single call can use up the connection's capacity. Answers that
// stay unread for a long time are dropped, with their stream.
import Cluster
import EtcdFrontEnd
import FrontEndKit
import GRPCCore
import NIOCore

/// A gRPC connection as the transport of etcd's calls.
final class EtcdStreams {
    /// The most unsent bytes of one stream, or of a Range of several pages. Beyond it, that stream pauses. Unsent bytes
    /// wait for the client's window or for the socket, and each bound can be exceeded by one message.
    static let streamBytesMax: Int = 256 * 1024
    /// The most unsent bytes of all streams, each counted up to `streamBytesMax`. Beyond it, all streams pause.
    static let allStreamsBytesMax: Int = 32 * 1024 * 1024
    /// The most unsent bytes of unary calls. Beyond it, reads wait. One answer of at least half this size is not
    /// counted.
    static let unaryBytesMax: Int = 4 * 1024 * 1024
    /// The most bytes of unsent answers to Put, DeleteRange and Txn, or `unaryBytesMax` while the memory for answers is
    /// full. Writes don't wait: further ones get "too many requests". At twice this size, or at the memory ceiling for
    /// answers, writes that are under way are carried out but get INTERNAL instead of their answers.
    static let writeBytesMax: Int = 64 * 1024 * 1024
    /// An answer to a write of at most this size is never dropped.
    static let smallAnswerBytesMax: Int = 4096
    /// How long a client may make no progress in reading a call (see `CallState.progressBytesMin`). The stream is then
    /// reset with INTERNAL_ERROR. A watch ends earlier, so that its client can still read the status.
    static let stallSecondsMax: Int = 70

    private static let answerDropped: RPCError = RPCError(
        code: .internalError,
        message: "the request was carried out, but its answer is dropped: the connection has too many unread answers")

    private let connection: GRPCConnection
    private let session: HTTP2Session
    private let service: EtcdService
    /// Nil once the connection is closed.
    private var calls: EtcdCalls?

    /// A stream counts with at most `streamBytesMax` in the first, and whole in the second.
    private var allStreamsBytes: Int = 0
    private var wholeStreamsBytes: Int = 0
    /// The unsent answers to Put, DeleteRange and Txn. They count in `unaryBytes` too.
    private var writeBytes: Int = 0
    private var unaryBytes: Int = 0
    /// The unary call that is left out of `unaryBytes`.
    private var longAnswer: EtcdCallID?
    /// The unary calls whose answers come in parts. They count as streams, so that no other read waits for them.
    private var answersInParts: Set<EtcdCallID> = []
    /// The streams that were told `.full` for their own bytes, and whether any call was told so for the connection's
    /// bytes.
    private var fullStreams: Set<EtcdCallID> = []
    private var streamsAreFull: Bool = false
    private var unaryIsFull: Bool = false
    private var cancelledCalls: Int = 0
    private var isResumeDue: Bool = false

    init(_ connection: GRPCConnection, _ service: EtcdService) {
        self.connection = connection
        self.service = service
        session = connection.session
        calls = EtcdCalls(service, connection: connection.accepted, transport: self, on: connection.loop)
    }

    func drain() { calls?.drain() }

    func close() {
        calls.take()?.close()
        assert((allStreamsBytes, wholeStreamsBytes, writeBytes, unaryBytes) == (0, 0, 0, 0), "all streams are closed")
    }
}

// MARK: - Requests

extension EtcdStreams {
    func begin(_ method: EtcdMethod, _ headers: EtcdHeaders, on stream: HTTP2Stream) {
        stream.call.begin(.etcd(method), nil, messages: MessageReader(bytesMax: service.requestBytesMax(of: method)))
        stream.call.startReading()
        calls?.begin(stream.id, method, headers)
    }

    /// Keeps a part of a request. etcd's clients recognise a message that is too long by etcd's own words.
    func receive(_ bytes: UnsafeRawBufferPointer, of method: EtcdMethod, on stream: HTTP2Stream) throws(RPCError) {
        do throws(RPCError) { try stream.call.receive(bytes) } catch {
            guard error.code == .resourceExhausted else { throw error }
            throw EtcdMethod.tooLarge(bytesMax: service.requestBytesMax(of: method))
        }
    }

    /// Hands over the messages that the call wants. The others stay within the stream's window.
    func advance(_ stream: HTTP2Stream) throws(RPCError) {
        guard let calls else { return }
        while stream.call.hasMessage, calls.wantsMessage(on: stream.id), let message = stream.call.nextMessage() {
            if stream.carriesWrite, refusesWrites { throw EtcdMethod.tooManyRequests }
            calls.receive(message, on: stream.id)
        }
        guard stream.call.stage == .reading, !stream.isInputOpen, !stream.call.hasMessage else { return }
        try stream.call.endInput()
        calls.endInput(of: stream.id)
    }

    /// Whether the stream carries a call of etcd's API that takes no message at present.
    func isPaused(_ stream: HTTP2Stream) -> Bool { calls?.wantsMessage(on: stream.id) == false }

    /// Tells ``EtcdCalls`` of an end that it has not asked for.
    func endCall(of stream: HTTP2Stream) {
        calls?.cancel(stream.id)
        // Reads wait for capacity also after their call has ended. Resuming them drops those.
        guard unaryIsFull || streamsAreFull else { return }
        cancelledCalls += 1
        if cancelledCalls.isMultiple(of: KeyStreams.cancelledCallsMax) { resumeLater() }
    }
}

// MARK: - Capacity

extension EtcdStreams {
    /// A tick calls it too, because other connections may have freed memory in the node's budget.
    func resumeStreamsIfPossible() {
        guard streamsAreFull, streamsHaveCapacity else { return }
        streamsAreFull = false
        resumeLater()
    }

    private var streamsHaveCapacity: Bool {
        wholeStreamsBytes < Self.streamBytesMax
            || (allStreamsBytes < Self.allStreamsBytesMax && !connection.unsent.isOverBudget)
    }

    private var unaryHasCapacity: Bool {
        unaryBytes < Self.unaryBytesMax && !connection.holdsScarceMemory(unaryBytes: unaryBytes)
    }

    private var refusesWrites: Bool {
        writeBytes >= Self.writeBytesMax
            || writeBytes >= Self.unaryBytesMax && service.output.memory.availableBytes(for: .answers) <= 0
    }

    private var dropsAnswersOfWrites: Bool {
        writeBytes >= min(2 * Self.writeBytesMax, service.output.memory.ceilingBytes(of: .answers))
    }

    private func countsAsStream(_ stream: HTTP2Stream) -> Bool {
        stream.carriesEtcdStream || !answersInParts.isEmpty && answersInParts.contains(stream.id)
    }

    /// Counts a change that has been made to a stream's unsent bytes.
    private func count(_ change: Int, of stream: HTTP2Stream) {
        if stream.carriesWrite { writeBytes += change }
        guard countsAsStream(stream) else { return }
        let left = stream.unsentBytes
        wholeStreamsBytes += change
        allStreamsBytes += min(left, Self.streamBytesMax) - min(left - change, Self.streamBytesMax)
    }

    /// A full stream resumes at half of its limit, so that a slow client does not wake it for each frame.
    func release(_ bytes: Int, of stream: HTTP2Stream) {
        count(-bytes, of: stream)
        if countsAsStream(stream) {
            if stream.unsentBytes == 0, stream.call.stage == .ended { answersInParts.remove(stream.id) }
            if stream.unsentBytes <= Self.streamBytesMax / 2, fullStreams.remove(stream.id) != nil { resumeLater() }
            resumeStreamsIfPossible()
        } else if longAnswer == stream.id {
            if stream.unsentBytes == 0 { longAnswer = nil }
        } else {
            unaryBytes -= bytes
            guard unaryIsFull, unaryHasCapacity else { return }
            unaryIsFull = false
            resumeLater()
        }
    }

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
        if !countsAsStream(stream) {
            if unaryHasCapacity { return .free }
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
        if head.count + body.count > Self.smallAnswerBytesMax, stream.carriesWrite, dropsAnswersOfWrites {
            return finish(call, with: Self.answerDropped)
        }
        let bytes = connection.send(head, body, on: stream)
        count(bytes, of: stream)
        guard !stream.carriesEtcdStream else { return }
        if bytes > UnaryAnswers.scarceBytesMax { connection.limitHold(of: stream) }
        if longAnswer == nil, bytes >= Self.unaryBytesMax / 2 {
            longAnswer = call
        } else {
            unaryBytes += bytes
        }
    }

    func send(_ bytes: [UInt8], as part: AnswerPart, on call: EtcdCallID) {
        guard let stream = openStream(call), !bytes.isEmpty else { return }
        var framing = Outbox.Part.further
        if case .first(let messageBytes) = part {
            framing = .first(messageBytes: UInt32(messageBytes))
            answersInParts.insert(call)
        }
        count(connection.send(bytes, as: framing, on: stream), of: stream)
    }

    func finish(_ call: EtcdCallID, with failure: RPCError?) {
        guard let stream = openStream(call) else { return }
        // The connection would otherwise report this end back to ``EtcdCalls``.
        stream.call.end()
        guard let failure else { return connection.succeed(stream) }
        if stream.unsentBytes > Self.streamBytesMax / 2 {
            connection.release(session.dropMessages(of: stream), of: stream)
        }
        connection.finish(stream, with: failure)
    }

    func resumeInput(of call: EtcdCallID) {
        connection.later { [self] in if let stream = openStream(call) { connection.advance(stream) } }
    }

    /// Writing can close streams, of which ``EtcdCalls`` must not be told inside its own call. So it follows that call.
    func flush() { connection.flushLater() }

    private func openStream(_ call: EtcdCallID) -> HTTP2Stream? {
        guard let stream = session.streams[call], stream.call.stage != .ended else { return nil }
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
