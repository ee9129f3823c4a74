// One Kafka connection: cuts the input into frames, starts their handlers, and writes the answers in the order of the
// requests. Everything here runs on the connection's event loop.
//
// Produce requests overlap with each other; any other request runs alone. While a request must wait (for earlier
// ones, for a rate, or for the client to read), the node stops reading, unless ``KafkaThrottle`` looks for heartbeats.
// A request that can't be understood ends the connection, as in Kafka: the protocol has no answer for it.
import Base
import FrontEndKit
import KafkaProtocol
import Logging
import NIOCore
import ServerConfig
import Synchronization

/// The channel handler of one connection.
final class KafkaConnection: StreamHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// Whether the next request may start, as far as the users' lease and the rates go.
    private enum Clearance {
        case unasked, waiting
        /// The lease was asked for. `doubt` says why it was not given.
        case confirmed(doubt: AccessRefusal?)
    }

    private struct Violation: Error, CustomStringConvertible {
        let description: String
    }

    private let session: KafkaSession
    private let server: KafkaServer
    private let executor: EventLoopExecutor
    let flow: ConnectionFlow

    /// This connection, for timers and other threads to carry. Both are nil once closed, which breaks the cycle.
    private var handle: NIOLoopBound<KafkaConnection>?
    private var mailbox: KafkaMailbox?
    private var clearance: Clearance = .unasked
    private var throttle: KafkaThrottle = KafkaThrottle()
    private var offsetsWatch: OffsetsWatch = OffsetsWatch()
    /// A request waits.
    private var isStalled: Bool = false

    private var input: ByteBuffer = ByteBuffer()
    private var answers: AnswerQueue<StartedRequest, KafkaAnswer> = AnswerQueue()

    init(_ session: KafkaSession, executor: EventLoopExecutor) {
        self.session = session
        self.executor = executor
        server = session.server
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
    var isAnswered: Bool { answers.count == 0 }

    var nextRequest: (number: UInt64, isUnfinished: Bool) { (answers.next, !isStalled && input.readableBytes > 0) }

    func flowChanged(to stage: ConnectionFlow.Stage) {
        if stage == .open, let loop = flow.context?.eventLoop {
            let handle = NIOLoopBound(self, eventLoop: loop)
            self.handle = handle
            mailbox = KafkaMailbox { handle.eventLoop.execute { handle.value.collectAnswers() } }
            return flow.sendDirectly()
        }
        (isStalled, input) = (false, ByteBuffer())
        answers.exclusive?.end.reach()
        offsetsWatch.stop()
        guard stage == .closed else { return }
        handle = nil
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
        flow.holdInput(bytes: input.readableBytes + answers.openBytes, awaitsAnswer: isStalled || !isAnswered)
    }
}

// MARK: - Requests

extension KafkaConnection {
    /// Starts the requests that have arrived. Returns whether one is left that must wait.
    private func startRequests() throws -> Bool {
        while flow.stage == .open, let length = try nextLength() {
            let hasCapacity = answers.allowsRequest(isPipelined: true)
            if length > KafkaLimits.unauthenticatedRequestBytesMax {
                // The rest of a large request is read only when it can start, and only from a client that may send it.
                guard hasCapacity else { return true }
                _ = try session.identify()
            }
            let first = input.readerIndex + KafkaFrame.lengthBytes
            guard let frame = input.getSlice(at: first, length: length) else { break }
            guard hasCapacity, flow.isWritable, try start(frame) else { return true }
            guard flow.stage == .open else { break }
            input.moveReaderIndex(to: first + length)
            if input.readableBytes == 0 { input = ByteBuffer() } else { input.dropReadStorage() }
        }
        return false
    }

    /// The length of the next request, once it has arrived.
    private func nextLength() throws -> Int? {
        guard let length: Int = input.peekInteger(as: UInt32.self).map({ Int($0) }) else { return nil }
        let key: Int16? = input.getInteger(at: input.readerIndex + KafkaFrame.lengthBytes)
        let mayBeProduce: Bool = key == nil || key == KafkaAPIKey.produce.rawValue
        let limit: Int = mayBeProduce ? server.produceBytesMax : KafkaLimits.requestBytesMax
        guard length <= limit else { throw Violation(description: "a request has \(length) bytes; \(limit) may come") }
        return length
    }

    /// Returns false if the request must wait.
    private func start(_ frame: ByteBuffer) throws -> Bool {
        guard let mailbox else { return false }
        let bytes = frame.readableBytes
        if session.exchange == .inBareFrame {
            let slot = KafkaAnswerSlot(
                number: answers.expect(StartedRequest(), bytes: bytes), mailbox: mailbox)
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
            let admission: KafkaSession.Admission = try admit(entry.api, bytes: bytes, body: rest)
        else { return false }
        let request = KafkaContext(header, session, admission)
        let started = StartedRequest(isPipelined: entry.api.isPipelined, handling: (request, entry))
        let slot = KafkaAnswerSlot(number: answers.expect(started, bytes: bytes), mailbox: mailbox)
        switch entry.api.key {
        case .fetch: server.fetches.add(1, ordering: .relaxed)
        case .addOffsetsToTxn: watchOffsets()
        case .endTxn, .initProducerID: offsetsWatch.stop()
        default: break
        }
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

    private func watchOffsets() {
        guard let handle else { return }
        offsetsWatch.schedule(on: handle.eventLoop) { handle.value.checkOffsets() }
    }

    private func checkOffsets() {
        let (producer, now) = (offsetsWatch.hasSeenEnd ? nil : session.librdkafkaProducer, MonotonicClock.now())
        let isNew = producer.map { !server.wokenProducers.contains($0, now: now) } ?? false
        guard offsetsWatch.check(mayHaveLostCoordinator: isNew || server.services.isAnyMemberAway) else {
            return watchOffsets()
        }
        if let producer { server.wokenProducers.insert(producer, now: now) }
        finish(because: "its producer may be waiting for a group's lost coordinator")
        flow.proceed()
    }

    /// Deals with an API or a version that is not served. Returns false if the request must wait.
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
        case .confirmed(let doubt): admission.doubt = doubt
        case .unasked:
            if api.showsOwnView || admission.caller.isConfirmed { break }
            clearance = .waiting
            admission.caller.whenConfirmed { doubt in
                handle.eventLoop.execute { handle.value.resume(.confirmed(doubt: doubt)) }
            }
            return nil
        }
        let loop = handle.eventLoop
        switch throttle.decide(api, bytes: bytes, body: body, from: admission.caller, input: input, on: loop) {
        case .wait(let pause):
            clearance = .waiting
            loop.scheduleTask(in: pause) { handle.value.resume(.unasked) }
            return nil
        case .start(let terms):
            clearance = .unasked
            admission.terms = terms
            return admission
        }
    }

    private func resume(_ clearance: Clearance) {
        self.clearance = clearance
        flow.proceed()
    }

    /// Starts no more requests, and ends the waits of those that run.
    private func finish(because reason: String) {
        server.logger.debug(
            "closing a Kafka connection", metadata: ["client": "\(session.connection.address)", "why": "\(reason)"])
        flow.finish()
    }
}

// MARK: - Answers

extension KafkaConnection {
    /// Also runs after the connection has closed, so that every request is counted.
    private func collectAnswers() {
        for (number, make) in mailbox?.drain() ?? [] {
            var answer: KafkaAnswer
            do { answer = try make() } catch {
                answer = KafkaAnswer(closesBecause: "an answer can't be written: \(error)")
            }
            guard let started = answers.openRequest(number) else { continue }
            let bytes = answer.frame?.readableBytes ?? 0
            answers.hold(answer, bytes: bytes, for: number)
            guard let (request, entry) = started.handling else { continue }
            if request.terms.countsBytes, !request.terms.isDeclined { request.caller.count(bytes: bytes) }
            if !entry.api.isPipelined { request.record(in: entry.metrics) }
            if entry.api.key == .fetch {
                server.fetches.subtract(1, ordering: .relaxed)
                entry.metrics.count(received: 0, sent: bytes)
            }
        }
        guard flow.stage == .closed else { return flow.proceed() }
        while answers.popDue() != nil {}
        if isAnswered { mailbox = nil }
    }

    /// Only the small answers to Produce come together, so a large one is never copied.
    private func writeAnswers() {
        var frames: ByteBuffer?
        while let answer = answers.popDue() {
            if let frame = answer.frame { frames.setOrWriteImmutableBuffer(frame) }
            if let reason = answer.closesBecause { finish(because: reason) }
        }
        if let frames { flow.send(frames, isAwaited: true) }
    }
}
