// One call of `Produce` or `ProduceStream`, on its connection's event loop. Answers carry their request's ID and come
// in any order. Unless it breaks, a call ends after its last answer, because the batches before a refused message may
// be stored.
import Broker
import Cluster
import FrontEndKit
import GRPCCore
import NIOCore
import Tracing

/// Lives until its last batch has an answer, also if its stream has ended.
final class ProduceCall: ProduceClient {
    /// The most batches in flight. Beyond it, the stream is not read, and further messages wait in its window.
    static let requestsMax: Int = 1024
    /// The most bytes of batches in flight. Beyond it, the stream is not read either.
    static let bytesMax: Int = 64 * 1024 * 1024

    /// The bytes of answers that the client has not read: an eighth of the share for answers, and at most this. Further
    /// messages wait.
    static let unreadBytesMax: Int = 64 * 1024 * 1024

    private let method: ProduceMethod
    private let connection: GRPCConnection
    /// It refers to this call until the call ends.
    private let stream: HTTP2Stream
    private let requests: ServiceAdmission<Void>
    private let batches: ProduceRequests
    private let trace: InstrumentationContext?
    /// The status that follows the last answer; nil for OK.
    private var failure: RPCError?
    private var inFlight: (count: Int, bytes: Int) = (0, 0)
    /// Answers with their prefixes, joined while the client does not read. Alone, each would take four times its size.
    private var joinedAnswers: [UInt8] = []
    private var isAdvanceDue: Bool = false

    init(
        _ method: ProduceMethod, on stream: HTTP2Stream, of connection: GRPCConnection,
        requests: ServiceAdmission<Void>, batches: ProduceRequests, trace: InstrumentationContext?
    ) {
        (self.method, self.stream, self.connection) = (method, stream, connection)
        (self.requests, self.batches, self.trace) = (requests, batches, trace)
    }

    /// Starts reading once the client is identified or its permissions are confirmed. A refusal stops the call.
    /// - Parameter isConfirmed: the caller's permissions were up to date just now.
    func resume(_ found: Result<Caller, AccessRefusal>, isConfirmed: Bool = false) {
        guard stream.call.stage == .waiting else { return }
        do throws(AccessRefusal) {
            let caller = try found.get()
            // No unauthenticated caller's message is decoded.
            if case .unauthenticated = caller.identity { try caller.requireAuthenticated() }
            stream.call.startReading(from: caller)
            // A client may wait for the headers before it sends.
            if method == .stream { connection.session.respond(on: stream) }
        } catch {
            stop(with: RPCError(error))
        }
        advance(isConfirmed: isConfirmed)
    }

    /// Ends a stream whose client still sends, after the batches in flight. A single batch has its own time limit.
    func interrupt(with failure: RPCError) {
        guard method == .stream else { return }
        if stream.call.stage != .answering { stop(with: failure) }
        advance()
    }

    private func stop(with failure: RPCError) {
        self.failure = failure
        stream.call.stopReading()
    }

    /// Starts the messages that may start, and ends the call if it is done.
    func advance(isConfirmed: Bool = false) {
        if stream.call.stage == .reading, let caller = stream.call.caller {
            do throws(RPCError) { try start(from: caller, isConfirmed: isConfirmed) } catch { stop(with: error) }
        }
        guard stream.call.stage != .ended else { return }
        if !isUnread || stream.call.stage == .answering { sendJoinedAnswers() }
        guard stream.call.stage == .answering, inFlight.count == 0 else { return connection.intake.settle(stream) }
        if let failure { connection.finish(stream, with: failure) } else { connection.succeed(stream) }
    }

    private var hasCapacity: Bool {
        inFlight.count < Self.requestsMax && inFlight.bytes < Self.bytesMax
            && (!isUnread || connection.gate.memory.mayQueue(unread: stream.unsentBytes, atMost: Self.unreadBytesMax))
    }

    private var isUnread: Bool { stream.unsentBytes >= ServiceCall.unsentBytesMax }

    private func start(from caller: Caller, isConfirmed: Bool) throws(RPCError) {
        guard method == .stream || !stream.isInputOpen else { return }
        if stream.call.hasMessage, hasCapacity, !isConfirmed, !caller.isConfirmed { return confirm(caller) }
        while hasCapacity, let message = stream.call.nextMessage() { try start(message, from: caller) }
        if !stream.isInputOpen, !stream.call.hasMessage { try stream.call.endInput() }
    }

    private func confirm(_ caller: Caller) {
        stream.call.pauseReading()
        let bound = NIOLoopBound(self, eventLoop: connection.loop)
        caller.whenConfirmed { refusal in
            bound.eventLoop.execute {
                bound.value.resume(refusal.map { .failure($0) } ?? .success(caller), isConfirmed: true)
                bound.value.connection.flush()
            }
        }
    }

    private func start(_ bytes: [UInt8], from caller: Caller) throws(RPCError) {
        let message = try ProduceMessage(bytes)
        do throws(AccessRefusal) {
            try requests.admit(.produce(message.topic), from: caller, rates: .request(bytes: bytes.count))
        } catch {
            if method == .single || error.reason != .limited { throw RPCError(error) }
            // A batch over a rate is refused alone, and its stream goes on.
            return try send(.failure(.unavailable(error.message)), to: message.requestID)
        }
        do throws(RequestError) {
            if batches.isFull { throw .unavailable("too many batches of this connection are under way; slow down") }
            let batch = try message.request(clock: batches.clock)
            inFlight = (inFlight.count + 1, inFlight.bytes + batch.bytes.count)
            batches.submit(batch, from: self, tag: message.requestID, trace: trace)
        } catch {
            try send(.failure(error), to: message.requestID)
        }
    }

    // MARK: Answers

    func accept(_ answer: BatchAnswer, to tag: UInt64) {
        inFlight = (inFlight.count - 1, inFlight.bytes - answer.byteCount)
        assert(inFlight.count >= 0 && inFlight.bytes >= 0, "each batch has one answer")
        guard stream.call.stage != .ended else { return }
        do throws(RPCError) { try send(answer.result, id: answer.id, to: tag) } catch { stop(with: error) }
        advance()
        connection.flushLater()
    }

    /// Answers have left for the socket, so waiting messages may start.
    func noteSent() {
        let mayGoOn = stream.call.hasMessage && hasCapacity || !joinedAnswers.isEmpty && !isUnread
        guard mayGoOn, !exchange(&isAdvanceDue, with: true) else { return }
        connection.later { [self] in
            isAdvanceDue = false
            advance()
        }
    }

    private func send(
        _ result: Result<ProduceReceipt, RequestError>, id: String? = nil, to requestID: UInt64
    ) throws(RPCError) {
        let answer = try ProduceMessage.response(to: requestID, result, id: id)
        guard isUnread || !joinedAnswers.isEmpty else { return _ = connection.send(answer, on: stream) }
        if joinedAnswers.count + MessageReader.prefixBytes + answer.count > joinedAnswers.capacity {
            sendJoinedAnswers()
            joinedAnswers.reserveCapacity(MemoryBudget.smallBytesMax - 64)
        }
        // The closure copies the flag for compression, which is 0, and the length.
        withUnsafeBytes(of: (UInt64(answer.count) << 24).bigEndian) {
            joinedAnswers += $0[..<MessageReader.prefixBytes]
        }
        joinedAnswers += answer
    }

    private func sendJoinedAnswers() {
        if !joinedAnswers.isEmpty { connection.send(exchange(&joinedAnswers, with: []), as: .further, on: stream) }
    }
}
