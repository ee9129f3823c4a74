// One Kafka connection: cuts the input into frames, starts their handlers, and writes the answers in the order of the
// requests. Everything here runs on the connection's event loop.
//
// Produce requests overlap with each other; any other request runs alone. While a request must wait (for earlier
// ones, for a rate, or for the client to read), the node stops reading, unless ``KafkaThrottle`` looks for heartbeats.
// A request that can't be understood ends the connection, as in Kafka: the protocol has no answer for it.
import Base
import Broker
import FrontEndKit
import KafkaProtocol
import Logging
import NIOCore
import ServerConfig

/// The channel handler of one connection.
final class KafkaConnection: StreamHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// A request starts only after two checks: that the caller's permissions are up to date, and that its rates allow
    /// it. This is how far the next request has come.
    private enum Clearance {
        case unchecked
        /// A callback or a timer calls ``resume(_:)``.
        case waiting
        /// A request starts even with a refusal, because only its handler can encode the error.
        case permissionsChecked(refusal: AccessRefusal?)
    }

    /// A larger buffer for output is not kept.
    private static let keptOutputBytesMax: Int = 4096

    private struct Violation: Error, CustomStringConvertible {
        let description: String
    }

    private let session: KafkaSession
    private let server: KafkaServer
    private let loop: any EventLoop
    private let executor: EventLoopExecutor
    private let rules: APIRules
    let flow: ConnectionFlow
    let produceQueue: ProduceQueue

    private var clearance: Clearance = .unchecked
    private var throttle: KafkaThrottle = KafkaThrottle()
    /// Whether the first request in `input` can't start yet.
    private var isStalled: Bool = false

    private var input: ByteBuffer = ByteBuffer()
    private var answers: AnswerQueue<Void, KafkaAnswer> = AnswerQueue()
    /// Whether the request that started last may overlap with others. If not, it is the only one in `answers`.
    private var isPipelining: Bool = false
    /// Joins the answers that leave in one write.
    private var output: ByteBuffer = ByteBuffer()
    /// Reads the next request while it arrives, if that is a large Produce. Once it is whole, the reader keeps its
    /// batches, and `input` begins with a frame of the rest.
    private var large: (reader: LargeProduceReader, isWhole: Bool)?
    /// Made for the first large answer.
    private var sender: AnswerSender?

    init(_ session: KafkaSession, on loop: any EventLoop, executor: EventLoopExecutor) {
        (self.session, self.loop, self.executor) = (session, loop, executor)
        server = session.server
        rules = APIRules(session)
        flow = ConnectionFlow(KafkaLimits.timeouts, gate: server.authenticator.connections)
        produceQueue = ProduceQueue(server.services, on: loop, flow: flow)
    }

    /// The records of the large Produce request that is starting, whose frame has none; nil for any other request.
    var largeBatches: [LargeProduceReader.Batch]? { large?.reader.batches }
}

// MARK: - The flow

extension KafkaConnection {
    func take(_ bytes: ByteBuffer) {
        guard flow.admit(bytes) else { return }
        if input.readableBytes == 0 {
            input = bytes
        } else {
            input.discardReadBytes()
            input.writeImmutableBuffer(bytes)
        }
    }

    var takesInput: Bool { !isStalled || throttle.readsAhead(of: input) }
    var isAnswered: Bool { answers.count == 0 && !isSending }
    private var isSending: Bool { sender?.isSending == true }

    var nextRequest: (number: UInt64, isUnfinished: Bool) {
        (answers.next, !isStalled && (input.readableBytes > 0 || large != nil))
    }

    func didSend(_ bytes: Int) { if isSending { flow.proceed() } }

    func releaseBuffers() {
        answers.releaseCapacity()
        produceQueue.releaseCapacity()
        output = ByteBuffer()
    }

    func flowChanged(to stage: ConnectionFlow.Stage) {
        if stage == .open { return flow.bypassPipeline(to: self) }
        (isStalled, input, large) = (false, ByteBuffer(), nil)
        endWait()
        rules.stopWatching()
        guard stage == .closed else { return }
        sender.take()?.abandon()
        while answers.popDue() != nil {}
    }

    /// Lets a request that runs alone stop waiting.
    private func endWait() { if !isPipelining, answers.openCount > 0 { session.end.reach() } }

    func advance() {
        writeAnswers()
        do {
            isStalled = try startRequests()
        } catch {
            server.refused.record(since: MonotonicClock.now(), .rejected)
            finish(because: (error as? AccessRefusal)?.message ?? "\(error)")
        }
        if flow.isInputClosed {
            endWait()
            if !isStalled { flow.finish() }
        }
        // The engine counts the batches of the requests that have started.
        let batchBytes = large?.reader.heldBytes ?? 0
        flow.holdInput(
            bytes: input.readableBytes + batchBytes + answers.openBytes, awaitsAnswer: isStalled || !isAnswered,
            memoryBytes: batchBytes + (input.writerIndex > 64 << 10 ? input.capacity : input.readableBytes))
    }
}

// MARK: - Requests

extension KafkaConnection {
    /// Starts the requests that have arrived. Returns whether one is left that must wait.
    private func startRequests() throws -> Bool {
        while flow.stage == .open, try readLarge(), let length = try nextLength() {
            let hasCapacity = !isSending && allowsRequest(isPipelined: true)
            if length > KafkaLimits.unauthenticatedRequestBytesMax {
                // The rest of a large request is read only when it can start, and only from a client that may send it.
                guard hasCapacity else { return true }
                _ = try session.identify()
            }
            let first = input.readerIndex + KafkaFrame.lengthBytes
            if length > KafkaLimits.requestBytesMax {
                guard input.getInteger(at: first, as: Int16.self) != nil else { break }
                input.moveReaderIndex(to: first)
                let reader = LargeProduceReader(
                    length: length, keptBytesMax: server.produceBytesMax,
                    batchBytesMax: BrokerLimits.raisedBatchBytesMax)
                large = (reader, isWhole: false)
                continue
            }
            guard let frame = input.getSlice(at: first, length: length) else { break }
            guard hasCapacity, flow.isWritable, try start(frame) else { return true }
            guard flow.stage == .open else { break }
            large = nil
            input.moveReaderIndex(to: first + length)
            if input.readableBytes == 0 { input = ByteBuffer() } else { input.dropReadStorage() }
        }
        return false
    }

    private func allowsRequest(isPipelined: Bool) -> Bool {
        guard answers.count > 0 else { return true }
        return isPipelined && isPipelining && answers.count < KafkaLimits.pipelinedRequestsMax
            && answers.openBytes + answers.heldBytes < KafkaLimits.pipelinedBytesMax
    }

    /// Reserves the place of a request's answer, and returns its number.
    private func expectAnswer(bytes: Int, isPipelined: Bool = false) -> UInt64 {
        isPipelining = isPipelined
        return answers.expect((), bytes: bytes)
    }

    /// Goes on with a large Produce request. Returns false while more of it must arrive.
    private func readLarge() throws -> Bool {
        guard large?.isWhole == false else { return true }
        guard var frame = try large?.reader.read(from: &input) else {
            if input.readableBytes == 0 { input = ByteBuffer() }
            return false
        }
        frame.writeBuffer(&input)
        input = frame
        large?.isWhole = true
        return true
    }

    /// The length of the next request, once it has arrived.
    private func nextLength() throws -> Int? {
        guard let length: Int = input.peekInteger(as: UInt32.self).map({ Int($0) }) else { return nil }
        let limit = rules.requestBytesMax(key: input.getInteger(at: input.readerIndex + KafkaFrame.lengthBytes))
        guard length <= limit else {
            throw Violation(description: "a request has \(length) bytes; the limit is \(limit)")
        }
        return length
    }

    /// Returns false if the request must wait.
    private func start(_ frame: ByteBuffer) throws -> Bool {
        let bytes = frame.readableBytes + (large?.reader.heldBytes ?? 0)
        // After version 0 of SaslHandshake, the credentials come without a request header.
        if session.exchange == .inBareFrame {
            let (number, handle) = (expectAnswer(bytes: bytes), NIOLoopBound(self, eventLoop: loop))
            runTask { [session, message = Array(buffer: frame)] in
                let answer = await SessionHandlers.authenticate(bare: message, session)
                return { handle.value.hold(answer, for: number) }
            }
            return true
        }
        var rest = frame
        let header = try KafkaRequestHeader(reading: &rest)
        guard let entry = server.entries[header.key], entry.api.versions.contains(header.version)
        else { return try refuse(header) }
        guard allowsRequest(isPipelined: entry.api.isPipelined),
            let admission = try admit(entry.api, bytes: bytes, body: rest)
        else { return false }
        let number = expectAnswer(bytes: bytes, isPipelined: entry.api.isPipelined)
        let request = KafkaContext(header, entry, number: number, session, admission)
        rules.noteStart(of: entry.api.key, on: self)
        if flow.isInputClosed { endWait() }
        do {
            try entry.api.start(rest, request, self)
        } catch {
            request.note(RequestOutcome.rejected)
            accept(KafkaAnswer(), to: request)
            finish(because: "version \(request.version) of \(entry.api.key.name) can't be read: \(error)")
        }
        return true
    }

    /// Runs a handler in a task. The closure that it returns answers the request, on the event loop.
    func runTask(_ handler: @escaping @Sendable () async -> @Sendable () -> Void) {
        let flow = NIOLoopBound(flow, eventLoop: loop)
        Task(executorPreference: executor) {
            let answer = await handler()
            flow.eventLoop.execute { flow.value.proceed(after: answer) }
        }
    }

    /// Refuses an API or a version that is not served. Only ApiVersions has an answer for that, with which clients
    /// negotiate. Returns false if the request must wait.
    private func refuse(_ header: KafkaRequestHeader) throws -> Bool {
        guard header.key == KafkaAPIKey.apiVersions.rawValue else {
            throw Violation(description: "version \(header.version) of API \(header.key) is not supported")
        }
        guard isAnswered else { return false }
        let answer = KafkaAnswer.encoded { KafkaAnswer(frame: try SessionHandlers.refuseVersion(header, server)) }
        hold(answer, for: expectAnswer(bytes: 0))
        return true
    }

    /// Identifies the caller, and counts the request against the rates. Returns nil while the request must wait; the
    /// connection then proceeds by itself.
    private func admit(_ api: KafkaAPI, bytes: Int, body: ByteBuffer) throws -> KafkaSession.Admission? {
        if api.isPublic { return KafkaSession.Admission(caller: session.anonymous) }
        var admission = KafkaSession.Admission(caller: try session.identify())
        switch clearance {
        case .waiting: return nil
        case .permissionsChecked(let refusal): admission.refusal = refusal
        case .unchecked:
            if api.showsOwnView || admission.caller.isConfirmed { break }
            clearance = .waiting
            let handle = NIOLoopBound(self, eventLoop: loop)
            admission.caller.whenConfirmed { refusal in
                handle.eventLoop.execute { handle.value.resume(.permissionsChecked(refusal: refusal)) }
            }
            return nil
        }
        switch throttle.decide(api, bytes: bytes, body: body, from: admission.caller, input: input, on: loop) {
        case .wait(let pause):
            clearance = .waiting
            loop.assumeIsolated().scheduleTask(in: pause) { self.resume(.unchecked) }
            return nil
        case .start(let terms):
            clearance = .unchecked
            admission.terms = terms
            return admission
        }
    }

    private func resume(_ clearance: Clearance) {
        if case .waiting = self.clearance {} else { assertionFailure("each wait ends once") }
        self.clearance = clearance
        flow.proceed()
    }

    /// Starts no more requests, and ends the waits of those that run.
    func finish(because reason: String) {
        server.logClosing(of: session.connection, because: reason)
        flow.finish()
    }
}

// MARK: - Answers

extension KafkaConnection {
    /// Accepts a handler's answer. It is also called after the connection has closed, so that every request is counted.
    func accept(_ answer: consuming KafkaAnswer, to request: KafkaContext) {
        let bytes = hold(answer, for: request.number)
        if request.terms.countsBytes, !request.terms.isDeclined { request.caller.count(bytes: bytes) }
        if !request.entry.api.isPipelined { request.record(in: request.entry.metrics) }
        rules.noteAnswer(of: request.entry, bytes: bytes)
    }

    /// Queues an answer, and returns its size. The connection advances later, so no request starts inside the call.
    @discardableResult
    private func hold(_ answer: consuming KafkaAnswer, for number: UInt64) -> Int {
        loop.assertInEventLoop()
        let bytes = answer.frame?.readableBytes ?? answer.chunks?.byteCount ?? 0
        answers.hold(answer, bytes: bytes, for: number)
        while flow.stage == .closed, answers.popDue() != nil {}
        flow.withoutProceeding { flow.proceed() }
        return bytes
    }

    /// Sends the due answers in one write. Only Produce has several answers due at once, and those are small, so no
    /// large answer is copied.
    private func writeAnswers() {
        var last: ByteBuffer?
        while var answer = answers.popDue() {
            if let frame = answer.frame.take(), let earlier = exchange(&last, with: frame) {
                output.writeImmutableBuffer(earlier)
            }
            if let chunks = answer.chunks { beginSending(chunks) }
            if let reason = answer.closesBecause { finish(because: reason) }
        }
        if let last { send(last) }
        guard isSending else { return }
        if flow.isClientGone { sender?.abandon() } else { sender?.advance() }
    }

    /// Sends a frame behind those in `output`.
    private func send(_ frame: ByteBuffer) {
        guard output.readableBytes > 0 else { return flow.send(frame, isAwaited: true) }
        output.writeImmutableBuffer(frame)
        flow.send(output, isAwaited: true)
        if flow.isFlushed, output.capacity <= Self.keptOutputBytesMax { output.clear() } else { output = ByteBuffer() }
    }

    private func beginSending(_ chunks: any ChunkedAnswer) {
        sender =
            sender
            ?? AnswerSender(flow, output: server.authenticator.connections.output) { [self] reason in
                finish(because: reason)
                flow.cut()
            }
        sender?.begin(chunks)
    }
}
