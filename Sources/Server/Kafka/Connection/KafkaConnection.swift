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
final class KafkaConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Stage {
        case open
        /// No more requests start; those that have started are still answered.
        case finishing
        /// The last answer is written.
        case ending
        case closed
    }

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

    private var context: ChannelHandlerContext?
    /// This connection, for timers and other threads to carry. Both are nil once closed, which breaks the cycle.
    private var handle: NIOLoopBound<KafkaConnection>?
    private var mailbox: KafkaMailbox?
    private var stage: Stage = .open
    private var clearance: Clearance = .unasked
    private var throttle: KafkaThrottle = KafkaThrottle()
    private var isInputClosed: Bool = false
    /// A request waits.
    private var isStalled: Bool = false
    private var isReadWanted: Bool = false
    private var isProceeding: Bool = false
    private var isProceedWanted: Bool = false

    private var input: ByteBuffer = ByteBuffer()
    private var answers: KafkaAnswers = KafkaAnswers()
    /// Bytes that the socket has not accepted yet, and the number of writes that it has.
    private var unsentBytes: Int = 0
    private var sentWrites: UInt64 = 0
    /// What the connection holds of the node's budget.
    private var budgetedBytes: Int = 0

    private var watchdog: RepeatedTask?
    private var deadline: Scheduled<Void>?
    private var unfinished: UnfinishedRequest = UnfinishedRequest()
    private var unread: UnfinishedRequest = UnfinishedRequest()
    /// Since when no request has started or run.
    private var idle: (next: UInt64, since: NIODeadline)?

    init(_ session: KafkaSession, executor: EventLoopExecutor) {
        self.session = session
        self.executor = executor
        server = session.server
    }
}

// MARK: - Channel events

extension KafkaConnection {
    func handlerAdded(context: ChannelHandlerContext) {
        let handle: NIOLoopBound<KafkaConnection> = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.context = context
        self.handle = handle
        mailbox = KafkaMailbox { handle.eventLoop.execute { handle.value.collectAnswers() } }
        let period: TimeAmount = KafkaLimits.watchPeriod
        watchdog = context.eventLoop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in
            handle.value.checkProgress()
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { release() }

    func channelInactive(context: ChannelHandlerContext) {
        release()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard stage == .open else { return }
        if input.readableBytes == 0 {
            input = unwrapInboundIn(data)
        } else {
            input.discardReadBytes()
            input.writeImmutableBuffer(unwrapInboundIn(data))
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        proceed()
        context.fireChannelReadComplete()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        proceed()
        context.fireChannelWritabilityChanged()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        switch event {
        case ChannelEvent.inputClosed:
            isInputClosed = true
            answers.exclusive?.end.reach()
            if stage == .ending, unsentBytes == 0 { context.close(promise: nil) }
        case is ConnectionDrain: finish()
        default: return context.fireUserInboundEventTriggered(event)
        }
        proceed()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func read(context: ChannelHandlerContext) {
        if mayRead { context.read() } else { isReadWanted = true }
    }

    private var mayRead: Bool { !isStalled || throttle.readsAhead(of: input) && !server.isShortOfMemory }

    private func release() {
        stage = .closed
        watchdog.take()?.cancel()
        deadline.take()?.cancel()
        context = nil
        handle = nil
        input = ByteBuffer()
        answers.exclusive?.end.reach()
        if answers.isEmpty { mailbox = nil }
        server.budget.release(exchange(&budgetedBytes, with: 0), of: session.connection)
    }

    /// Closes the connection of a client that sends or reads too slowly, or that has been silent for long.
    private func checkProgress() {
        guard let context else { return }
        let now: NIODeadline = context.eventLoop.now
        let isQuiet: Bool = answers.isEmpty && unsentBytes == 0
        if !isQuiet || idle?.next != answers.next { idle = isQuiet ? (answers.next, now) : nil }
        if unread.isOverdue(unsentBytes > 0 ? sentWrites : nil, now: now) {
            server.authenticator.connections.count(.slowReader)
            context.close(promise: nil)
        } else if unfinished.isOverdue(isQuiet && !isStalled && input.readableBytes > 0 ? answers.next : nil, now: now)
        {
            context.close(promise: nil)
        } else if let idle, now - idle.since >= KafkaLimits.idleTimeMax {
            context.close(promise: nil)
        }
    }
}

// MARK: - Requests

extension KafkaConnection {
    /// Makes as much progress as possible. A flush may re-enter this handler; such a call waits for the step's end.
    private func proceed() {
        isProceedWanted = true
        guard !isProceeding else { return }
        isProceeding = true
        while exchange(&isProceedWanted, with: false) { step() }
        isProceeding = false
    }

    private func step() {
        writeAnswers()
        do {
            isStalled = try startRequests()
        } catch {
            server.refused.record(since: MonotonicClock.now(), .rejected)
            finish(because: (error as? AccessRefusal)?.sentence ?? "\(error)")
        }
        if isInputClosed, !isStalled { finish() }
        if stage == .finishing, answers.isEmpty { end() }
        if mayRead, exchange(&isReadWanted, with: false) { context?.read() }
        settleBudget()
    }

    /// Starts the requests that have arrived. Returns whether one is left that must wait.
    private func startRequests() throws -> Bool {
        while stage == .open, let channel: any Channel = context?.channel, let length: Int = try nextLength() {
            let hasRoom: Bool =
                answers.allowsRequest(isPipelined: true) && (answers.isEmpty || !server.isShortOfMemory)
            if length > KafkaLimits.strangerRequestBytesMax {
                // The rest of a large request is read only when it can start, and only from a client that may send it.
                guard hasRoom else { return true }
                _ = try session.identify()
            }
            let first: Int = input.readerIndex + KafkaFrame.lengthBytes
            guard let frame: ByteBuffer = input.getSlice(at: first, length: length) else { break }
            guard hasRoom, channel.isWritable, try start(frame) else { return true }
            guard stage == .open else { break }
            input.moveReaderIndex(to: first + length)
            if input.readableBytes == 0 { input = ByteBuffer() }
        }
        return false
    }

    /// The length of the next request, once it has arrived.
    private func nextLength() throws -> Int? {
        guard let length: Int = input.peekInteger(as: UInt32.self).map({ Int($0) }) else { return nil }
        let key: Int16? = input.getInteger(at: input.readerIndex + KafkaFrame.lengthBytes)
        let mayBeProduce: Bool = key == nil || key == KafkaAPIKey.produce.rawValue
        let limit: Int = mayBeProduce ? KafkaLimits.produceBytesMax : KafkaLimits.requestBytesMax
        guard length <= limit else { throw Violation(description: "a request has \(length) bytes; \(limit) may come") }
        return length
    }

    /// Returns false if the request must wait.
    private func start(_ frame: ByteBuffer) throws -> Bool {
        guard let mailbox else { return false }
        let bytes: Int = frame.readableBytes
        if session.exchange == .inBareFrame {
            let slot: KafkaAnswerSlot = KafkaAnswerSlot(number: answers.expect(.init(bytes: bytes)), mailbox: mailbox)
            Task(executorPreference: executor) { [session, message = Array(buffer: frame)] in
                let answer: KafkaAnswer = await SessionHandlers.authenticate(bare: message, session)
                slot.fill { answer }
            }
            return true
        }
        var rest: ByteBuffer = frame
        let header: KafkaRequestHeader = try KafkaRequestHeader(reading: &rest)
        guard let entry: KafkaServer.Entry = server.entries[header.key], entry.api.versions.contains(header.version)
        else { return try refuse(header, mailbox) }
        guard answers.allowsRequest(isPipelined: entry.api.isPipelined),
            let admission: KafkaSession.Admission = try admit(entry.api, bytes: bytes, body: rest)
        else { return false }
        let request: KafkaContext = KafkaContext(header, session, admission)
        let slot: KafkaAnswerSlot = KafkaAnswerSlot(
            number: answers.expect(.init(bytes: bytes, isPipelined: entry.api.isPipelined, handling: (request, entry))),
            mailbox: mailbox)
        if entry.api.key == .fetch { server.fetches.add(1, ordering: .relaxed) }
        if isInputClosed { request.end.reach() }
        do {
            try entry.api.start(rest, request, slot, executor)
        } catch {
            request.note(RequestOutcome.rejected)
            slot.fill { KafkaAnswer() }
            finish(because: "version \(header.version) of \(entry.api.key.name) can't be read: \(error)")
        }
        return true
    }

    /// Deals with an API or a version that is not served. Returns false if the request must wait.
    private func refuse(_ header: KafkaRequestHeader, _ mailbox: KafkaMailbox) throws -> Bool {
        guard header.key == KafkaAPIKey.apiVersions.rawValue else {
            throw Violation(description: "version \(header.version) of API \(header.key) is not supported")
        }
        guard answers.isEmpty else { return false }
        KafkaAnswerSlot(number: answers.expect(.init(bytes: 0)), mailbox: mailbox).fill { [server] in
            KafkaAnswer(frame: try SessionHandlers.refuseVersion(header, server))
        }
        return true
    }

    /// Identifies the caller, and counts the request against the rates. Returns nil while the request must wait; the
    /// connection then proceeds by itself.
    private func admit(_ api: KafkaAPI, bytes: Int, body: ByteBuffer) throws -> KafkaSession.Admission? {
        if api.isPublic { return KafkaSession.Admission(caller: session.anonymous) }
        var admission: KafkaSession.Admission = KafkaSession.Admission(caller: try session.identify())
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
        proceed()
    }

    /// Starts no more requests, and ends the waits of those that run.
    private func finish(because reason: String? = nil) {
        if let reason {
            server.logger.debug(
                "closing a Kafka connection", metadata: ["client": "\(session.connection.address)", "why": "\(reason)"])
        }
        guard stage == .open else { return }
        (stage, isStalled, input) = (.finishing, false, ByteBuffer())
        answers.exclusive?.end.reach()
        close(within: KafkaLimits.closingTimeMax)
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
            guard let (request, entry) = answers.accept(answer, to: number)?.handling else { continue }
            let bytes: Int = answer.frame?.readableBytes ?? 0
            if request.terms.countsBytes, !request.terms.isDeclined { request.caller.count(bytes: bytes) }
            if !entry.api.isPipelined { request.record(in: entry.metrics) }
            if entry.api.key == .fetch {
                server.fetches.subtract(1, ordering: .relaxed)
                entry.metrics.count(received: 0, sent: bytes)
            }
        }
        proceed()
        if stage == .closed, answers.isEmpty { mailbox = nil }
    }

    private func writeAnswers() {
        var frames: [ByteBuffer] = []
        while let answer: KafkaAnswer = answers.popDue() {
            if let frame: ByteBuffer = answer.frame { frames.append(frame) }
            if let reason: String = answer.closesBecause { finish(because: reason) }
        }
        guard let context, let handle, let last: ByteBuffer = frames.popLast() else { return }
        let bytes: Int = frames.reduce(last.readableBytes) { $0 + $1.readableBytes }
        let sent: EventLoopPromise<Void> = context.eventLoop.makePromise()
        unsentBytes += bytes
        sent.futureResult.whenComplete { _ in handle.value.noteSent(bytes) }
        for frame in frames { context.write(wrapOutboundOut(frame), promise: nil) }
        context.writeAndFlush(wrapOutboundOut(last), promise: sent)
    }

    private func noteSent(_ bytes: Int) {
        unsentBytes -= bytes
        sentWrites += 1
        if stage == .ending, unsentBytes == 0 { closeOutput() }
        if !isProceeding { settleBudget() }
    }

    /// Counts what the connection holds. If the node's budget is exceeded, the connection that holds most is closed.
    private func settleBudget() {
        guard stage != .closed else { return }
        let held: Int = input.readableBytes + answers.requestBytes + answers.heldBytes + unsentBytes
        let counted: Int = held > KafkaLimits.uncountedBytesMax ? held : 0
        let change: Int = counted - exchange(&budgetedBytes, with: counted)
        if change < 0 { server.budget.release(-change, of: session.connection) }
        guard change > 0, let largest: AcceptedConnection = server.budget.acquire(change, for: session.connection)
        else { return }
        server.authenticator.connections.count(.evicted)
        largest.close()
    }

    private func end() {
        stage = .ending
        if unsentBytes == 0 { closeOutput() }
    }

    /// Lets the client close first. Closing a socket with unread input resets it, which can discard answers in transit.
    private func closeOutput() {
        guard let context else { return }
        if isInputClosed { return context.close(promise: nil) }
        close(within: KafkaLimits.lingerTimeMax)
        context.close(mode: .output, promise: nil)
    }

    private func close(within time: TimeAmount) {
        guard let handle else { return }
        deadline?.cancel()
        deadline = handle.eventLoop.scheduleTask(in: time) { handle.value.context?.close(promise: nil) }
    }
}
