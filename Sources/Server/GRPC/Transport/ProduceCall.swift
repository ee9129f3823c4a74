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
    /// The batches in flight, and their bytes. Further messages wait within the stream's window.
    static let requestsMax: Int = 1024
    static let bytesMax: Int = 64 * 1024 * 1024

    private enum Stage {
        /// The caller is not known yet, or its permissions are being brought up to date.
        case waiting(isKnown: Bool)
        case open(Caller)
        /// No more messages start. Without a failure the call ends with OK.
        case ending(RPCError?)
        case closed
    }

    private let method: ProduceMethod
    private let connection: GRPCConnection
    /// It refers to this call until ``close()``.
    private let stream: HTTP2Stream
    private let requests: ServiceAdmission<Void>
    private let batches: ProduceRequests
    private let trace: InstrumentationContext?
    private var stage: Stage = .waiting(isKnown: false)
    private var messages: MessageReader = MessageReader(bytesMax: GRPCServerSettings.requestBytesMax)
    private var inFlight: (count: Int, bytes: Int) = (0, 0)
    private var isAdvanceDue: Bool = false
    private var deadline: Scheduled<Void>?

    init(
        _ method: ProduceMethod, on stream: HTTP2Stream, of connection: GRPCConnection,
        requests: ServiceAdmission<Void>,
        batches: ProduceRequests, trace: InstrumentationContext?
    ) {
        (self.method, self.stream, self.connection) = (method, stream, connection)
        (self.requests, self.batches, self.trace) = (requests, batches, trace)
    }

    /// The number of the message for which the call waits. A stream may be silent between two messages.
    var awaitedMessage: UInt64? {
        guard case .open = stage else { return nil }
        return method == .single || !messages.hasMessage && messages.isInMessage ? messages.messageCount : nil
    }

    /// Ends the wait for the caller.
    /// - Parameter isConfirmed: the caller's permissions were up to date just now.
    func resume(_ found: Result<Caller, AccessRefusal>, isConfirmed: Bool = false) {
        guard case .waiting = stage else { return }
        do throws(AccessRefusal) {
            let caller = try found.get()
            // No unauthenticated caller's message is decoded.
            if case .unauthenticated = caller.identity { try caller.requireAuthenticated() }
            stage = .open(caller)
            // A client may wait for the headers before it sends.
            if method == .stream { connection.session.respond(on: stream) }
        } catch {
            stage = .ending(RPCError(error))
        }
        advance(isConfirmed: isConfirmed)
    }

    func receive(_ bytes: UnsafeRawBufferPointer) throws(RPCError) {
        try messages.append(bytes)
        if method == .single { try messages.requireAtMostOne() }
    }

    /// The node stops. A stream whose client still sends ends as UNAVAILABLE.
    func drain() {
        if method == .stream { end(with: BrokerGRPCService.shuttingDown(nil, "go on")) }
    }

    /// Keeps the client's deadline for a stream. A single batch needs no timer, because it has its own time limit.
    func end(afterNanoseconds timeout: UInt64) {
        guard method == .stream, timeout < UInt64(Int64.max / 2) else { return }
        deadline = connection.loop.assumeIsolated().scheduleTask(in: .nanoseconds(Int64(timeout))) { [self] in
            end(with: RPCError(code: .deadlineExceeded, message: "the stream's deadline has passed; open a new one"))
            connection.flush()
        }
    }

    private func end(with failure: RPCError) {
        switch stage {
        case .waiting, .open: stage = .ending(failure)
        case .ending, .closed: break
        }
        advance()
    }

    func close() {
        deadline.take()?.cancel()
        (stage, messages) = (.closed, MessageReader(bytesMax: 0))
    }

    /// Starts the messages that may start, and ends the call if it is done.
    func advance(isConfirmed: Bool = false) {
        if case .open(let caller) = stage {
            do throws(RPCError) { try start(from: caller, isConfirmed: isConfirmed) } catch { stage = .ending(error) }
        }
        switch stage {
        case .waiting(let isKnown):
            connection.hold(
                isKnown && method == .stream ? messages.unfinishedBytes : messages.bufferedBytes, for: stream)
        case .open:
            connection.hold(method == .single ? messages.bufferedBytes : messages.unfinishedBytes, for: stream)
            if stream.isInputOpen, let credit = messages.drainCredit(isAwaited: !messages.hasMessage) {
                connection.session.credit(credit, to: stream)
            }
        case .ending(let failure):
            guard inFlight.count == 0 else { return connection.hold(messages.unfinishedBytes, for: stream) }
            if let failure { connection.finish(stream, with: failure) } else { connection.succeed(stream) }
        case .closed: break
        }
    }

    private var hasCapacity: Bool {
        inFlight.count < Self.requestsMax && inFlight.bytes < Self.bytesMax
            && stream.unsentBytes < ServiceCall.unsentBytesMax
    }

    private func start(from caller: Caller, isConfirmed: Bool) throws(RPCError) {
        guard method == .stream || !stream.isInputOpen else { return }
        if messages.hasMessage, hasCapacity, !isConfirmed, !caller.isConfirmed { return confirm(caller) }
        while hasCapacity, let message = messages.next() { try start(message, from: caller) }
        guard !stream.isInputOpen, !messages.hasMessage else { return }
        if messages.isInMessage { throw MessageReader.cutShort }
        if method == .single, messages.messageCount == 0 { throw MessageReader.notOneMessage }
        stage = .ending(nil)
    }

    private func confirm(_ caller: Caller) {
        stage = .waiting(isKnown: true)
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
            let batch = try message.request()
            inFlight = (inFlight.count + 1, inFlight.bytes + batch.bytes.count)
            batches.submit(batch, from: self, tag: message.requestID, trace: trace)
        } catch {
            try send(.failure(error), to: message.requestID)
        }
    }

    // MARK: Answers

    func accept(_ answer: BatchAnswer, to tag: UInt64) {
        inFlight = (inFlight.count - 1, inFlight.bytes - answer.byteCount)
        if case .closed = stage { return }
        do throws(RPCError) { try send(answer.result, id: answer.id, to: tag) } catch { stage = .ending(error) }
        advance()
        connection.flushLater()
    }

    /// Answers have left for the socket, so waiting messages may start.
    func noteSent() {
        guard messages.hasMessage, hasCapacity, !exchange(&isAdvanceDue, with: true) else { return }
        connection.later { [self] in
            isAdvanceDue = false
            advance()
        }
    }

    private func send(
        _ result: Result<ProduceReceipt, RequestError>, id: String? = nil, to requestID: UInt64
    ) throws(RPCError) {
        _ = connection.session.send(try ProduceMessage.response(to: requestID, result, id: id), on: stream)
    }
}
