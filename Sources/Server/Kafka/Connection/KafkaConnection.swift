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

    private struct Violation: Error, CustomStringConvertible {
        let description: String
    }

    private let session: KafkaSession
    private let server: KafkaServer
    private let executor: EventLoopExecutor
    private let rules: APIRules
    let flow: ConnectionFlow

    /// Timers and other threads reach the connection through these two. Both refer to it, so they are dropped when it
    /// closes, the mailbox only after the last answer.
    private var handle: NIOLoopBound<KafkaConnection>?
    private var mailbox: KafkaMailbox?
    private var clearance: Clearance = .unchecked
    private var throttle: KafkaThrottle = KafkaThrottle()
    /// Whether the first request in `input` can't start yet.
    private var isStalled: Bool = false

    private var input: ByteBuffer = ByteBuffer()
    private var answers: AnswerQueue<StartedRequest, KafkaAnswer> = AnswerQueue()
    /// Reads the next request while it arrives, if that is a large Produce. Once it is whole, the reader keeps its
    /// batches, and `input` begins with a frame of the rest.
    private var large: (reader: LargeProduceReader, isWhole: Bool)?
    /// Made for the first large answer.
    private var sender: AnswerSender?

    init(_ session: KafkaSession, executor: EventLoopExecutor) {
        self.session = session
        self.executor = executor
        server = session.server
        rules = APIRules(session)
        flow = ConnectionFlow(KafkaLimits.timeouts, gate: server.authenticator.connections)
    }
}

// MARK: - The flow

extension KafkaConnection {
    func receive(_ bytes: ByteBuffer) {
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

    func releaseBuffers() { answers.releaseCapacity() }

    func flowChanged(to stage: ConnectionFlow.Stage) {
        if stage == .open, let loop = flow.context?.eventLoop {
            let handle = NIOLoopBound(self, eventLoop: loop)
            self.handle = handle
            mailbox = KafkaMailbox { handle.eventLoop.execute { handle.value.collectAnswers() } }
            return flow.sendDirectly()
        }
        (isStalled, input, large) = (false, ByteBuffer(), nil)
        answers.exclusive?.end.reach()
        rules.stopWatching()
        guard stage == .closed else { return }
        handle = nil
        sender.take()?.abandon()
        if isAnswered { mailbox = nil }
    }

    func advance() {
        writeAnswers()
        do {
            isStalled = try startRequests()
        } catch {
            server.refused.record(since: MonotonicClock.now(), .rejected)
            finish(because: (error as? AccessRefusal)?.message ?? "\(error)")
        }
        if flow.isInputClosed {
            answers.exclusive?.end.reach()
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
            let hasCapacity = !isSending && answers.allowsRequest(isPipelined: true)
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
        guard length <= limit else { throw Violation(description: "a request has \(length) bytes; \(limit) may come") }
        return length
    }

    /// Returns false if the request must wait.
    private func start(_ frame: ByteBuffer) throws -> Bool {
        guard let mailbox else { return false }
        let bytes = frame.readableBytes + (large?.reader.heldBytes ?? 0)
        // After version 0 of SaslHandshake, the credentials come without a request header.
        if session.exchange == .inBareFrame {
            let slot = KafkaAnswerSlot(number: answers.expect(StartedRequest(), bytes: bytes), mailbox: mailbox)
            Task(executorPreference: executor) { [session, message = Array(buffer: frame)] in
                let answer = await SessionHandlers.authenticate(bare: message, session)
                slot.fill { answer }
            }
            return true
        }
        var rest = frame
        let header = try KafkaRequestHeader(reading: &rest)
        guard let entry = server.entries[header.key], entry.api.versions.contains(header.version)
        else { return try refuse(header, mailbox) }
        guard answers.allowsRequest(isPipelined: entry.api.isPipelined),
            var admission: KafkaSession.Admission = try admit(entry.api, bytes: bytes, body: rest)
        else { return false }
        if let batches = large?.reader.batches { admission.batches = batches }
        let request = KafkaContext(header, session, admission)
        let started = StartedRequest(isPipelined: entry.api.isPipelined, handling: (request, entry))
        let slot = KafkaAnswerSlot(number: answers.expect(started, bytes: bytes), mailbox: mailbox)
        rules.noteStart(of: entry.api.key, on: self)
        if flow.isInputClosed { request.end.reach() }
        do {
            try entry.api.start(rest, request, slot, executor)
        } catch {
            request.note(RequestOutcome.rejected)
            slot.fill { KafkaAnswer() }
            finish(because: "version \(header.version) of \(entry.api.key.name) can't be read: \(error)")
        }
        return true
    }

    /// Refuses an API or a version that is not served. Only ApiVersions has an answer for that, with which clients
    /// negotiate. Returns false if the request must wait.
    private func refuse(_ header: KafkaRequestHeader, _ mailbox: KafkaMailbox) throws -> Bool {
        guard header.key == KafkaAPIKey.apiVersions.rawValue else {
            throw Violation(description: "version \(header.version) of API \(header.key) is not supported")
        }
        guard isAnswered else { return false }
        KafkaAnswerSlot(number: answers.expect(StartedRequest(), bytes: 0), mailbox: mailbox).fill { [server] in
            KafkaAnswer(frame: try SessionHandlers.refuseVersion(header, server))
        }
        return true
    }

    /// Identifies the caller, and counts the request against the rates. Returns nil while the request must wait; the
    /// connection then proceeds by itself.
    private func admit(_ api: KafkaAPI, bytes: Int, body: ByteBuffer) throws -> KafkaSession.Admission? {
        if api.isPublic { return KafkaSession.Admission(caller: session.anonymous) }
        var admission = KafkaSession.Admission(caller: try session.identify())
        guard let handle else { return nil }
        switch clearance {
        case .waiting: return nil
        case .permissionsChecked(let refusal): admission.refusal = refusal
        case .unchecked:
            if api.showsOwnView || admission.caller.isConfirmed { break }
            clearance = .waiting
            admission.caller.whenConfirmed { refusal in
                handle.eventLoop.execute { handle.value.resume(.permissionsChecked(refusal: refusal)) }
            }
            return nil
        }
        let loop = handle.eventLoop
        switch throttle.decide(api, bytes: bytes, body: body, from: admission.caller, input: input, on: loop) {
        case .wait(let pause):
            clearance = .waiting
            loop.scheduleTask(in: pause) { handle.value.resume(.unchecked) }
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
        server.logger.debug(
            "closing a Kafka connection", metadata: ["client": "\(session.connection.address)", "why": "\(reason)"])
        flow.finish()
    }
}

// MARK: - Answers

extension KafkaConnection {
    /// Queues the handlers' answers. It also runs after the connection has closed, so that every request is counted.
    private func collectAnswers() {
        for (number, make) in mailbox?.drain() ?? [] {
            var answer: KafkaAnswer
            do { answer = try make() } catch {
                answer = KafkaAnswer(closesBecause: "an answer can't be written: \(error)")
            }
            guard let started = answers.openRequest(number) else { continue }
            let bytes = answer.frame?.readableBytes ?? answer.chunks?.byteCount ?? 0
            answers.hold(answer, bytes: bytes, for: number)
            guard let (request, entry) = started.handling else { continue }
            if request.terms.countsBytes, !request.terms.isDeclined { request.caller.count(bytes: bytes) }
            if !entry.api.isPipelined { request.record(in: entry.metrics) }
            rules.noteAnswer(of: entry, bytes: bytes)
        }
        guard flow.stage == .closed else { return flow.proceed() }
        while answers.popDue() != nil {}
        if isAnswered { mailbox = nil }
    }

    /// Sends the due answers in one write. Only the small ones to Produce come together, so no large one is copied.
    private func writeAnswers() {
        var frames: ByteBuffer?
        while let answer = answers.popDue() {
            if let frame = answer.frame { frames.setOrWriteImmutableBuffer(frame) }
            if let chunks = answer.chunks { beginSending(chunks) }
            if let reason = answer.closesBecause { finish(because: reason) }
        }
        if let frames { flow.send(frames, isAwaited: true) }
        if isSending { sender?.advance() }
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
