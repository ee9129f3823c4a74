// One RESP connection: parses requests, runs them concurrently in the store, and writes the answers in request order.
// Everything runs on the connection's event loop; nothing blocks or awaits.
//
// Requests appear to run one after the other. Reads overlap with reads, and writes with writes, which the store applies
// in submission order. A read waits for earlier writes, and a write for earlier reads. No answer is dropped because the
// client stopped sending, and all buffers are bounded.
import Base
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

/// The channel handler of one connection. Not Sendable: engine threads reach it through its loop's `CompletionMailbox`.
final class RESPConnection: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private enum Stage {
        case open
        /// The last answer is written; further input is discarded.
        case ending
        case closed
    }

    /// The kind of the requests in flight. Reads and writes are never in flight together.
    private enum Phase {
        case idle
        case reading
        case writing
    }

    private struct Slot {
        /// Nil while the store works on it.
        var reply: RESPReply?
        /// The size of the request's key and value.
        var bytes = 0
        /// Answered with the number that the write gave, not with +OK.
        var isNumber = false
        let operation: OperationMetrics
        let begun: UInt64
        var outcome = RequestOutcome.ok
    }

    /// Routes an outcome to its connection and slot, from any thread.
    private struct Ticket: Sendable {
        var mailbox: CompletionMailbox
        var connection: NIOLoopBound<RESPConnection>
        var sequence: UInt64

        func post(_ outcome: RESPOutcome, part: Int = 0) {
            mailbox.post(outcome, to: connection, sequence: sequence, part: part)
        }
    }

    private let service: any KeyValueService
    private let status: any NodeStatusService
    private let mailbox: CompletionMailbox
    private let operations: RESPOperations

    private var context: ChannelHandlerContext?
    /// This connection, for completions to carry; nil once closed, which breaks the cycle.
    private var handle: NIOLoopBound<RESPConnection>?
    private var stage = Stage.open
    private var isInputClosed = false
    /// The socket has accepted all output, so closing it discards nothing.
    private var isLastAnswerSent = false
    private var isDraining = false
    private var isTouched = false
    /// The channel asked for a read while requests had to wait.
    private var isReadWanted = false
    private var isStalled = false
    private var isProceeding = false
    private var isProceedWanted = false

    private var parser = RESPParser()
    /// The `readCount` at which a refused MULTI arrived; nil outside a MULTI.
    private var readOfMulti: UInt64?
    private var readCount: UInt64 = 0
    /// A request that must wait for those before it.
    private var held: RESPRequest?
    private var version = 2
    private var client: RESPClient
    private var access: RESPAccess

    /// Answers in request order, from the oldest that is not written.
    private var slots = CircularBuffer<Slot>()
    private var headSequence: UInt64 = 0
    private var phase = Phase.idle
    private var inFlight = 0
    private var requestBytesInFlight = 0
    private var replyBytesHeld = 0

    private var watchdog: RepeatedTask?
    private var sequenceAtLastCheck: UInt64?
    private var unfinished = UnfinishedRequest()
    /// The start time of the current batch of requests, on the monotonic clock.
    private var now: UInt64 = 0
    private var deadline: Scheduled<Void>?

    /// - Parameter id: the connection's number, see ``RESPClient/id``.
    init(
        service: any KeyValueService, status: any NodeStatusService, mailbox: CompletionMailbox, id: UInt64,
        operations: RESPOperations = RESPOperations(RequestMetrics()), authenticator: Authenticator = .off
    ) {
        access = RESPAccess(authenticator)
        self.operations = operations
        client = RESPClient(id: id)
        self.service = service
        self.status = status
        self.mailbox = mailbox
    }
}

// MARK: - Channel events

extension RESPConnection {
    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        let handle = NIOLoopBound(self, eventLoop: context.eventLoop)
        self.handle = handle
        let period = TimeAmount.milliseconds(RESPLimits.answerMillisecondsMax)
        watchdog = context.eventLoop.scheduleRepeatedTask(initialDelay: period, delay: period) { _ in
            handle.value.checkProgress()
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        release()
    }

    func channelInactive(context: ChannelHandlerContext) {
        release()
        context.fireChannelInactive()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard stage == .open else { return }
        readCount += 1
        parser.append(unwrapInboundIn(data))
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
            if stage == .open { proceed() } else if isLastAnswerSent { context.close(promise: nil) }
        case is ConnectionDrain:
            isDraining = true
            proceed()
        default:
            context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The socket is broken; there is nobody to tell.
        context.close(promise: nil)
    }

    /// Applies backpressure: delays the channel's reads while requests wait.
    func read(context: ChannelHandlerContext) {
        if isStalled, stage == .open { isReadWanted = true } else { context.read() }
    }

    private func release() {
        stage = .closed
        watchdog?.cancel()
        deadline?.cancel()
        watchdog = nil
        deadline = nil
        handle = nil
        context = nil
        slots.removeAll()
        held = nil
    }

    /// Answers UNKNOWN if the oldest request is still unanswered after a whole check period; the engine's own deadlines
    /// should prevent that. Also disconnects a client that sends too slowly.
    private func checkProgress() {
        let awaited = slots.isEmpty && !isStalled && parser.bufferedBytes > 0 ? headSequence : nil
        if let context, unfinished.isOverdue(awaited, now: context.eventLoop.now) { return context.close(promise: nil) }
        guard stage == .open, let head = slots.first, head.reply == nil else {
            sequenceAtLastCheck = nil
            return
        }
        guard sequenceAtLastCheck == headSequence else {
            sequenceAtLastCheck = headSequence
            return
        }
        let seconds = RESPLimits.answerMillisecondsMax / 1000
        slots[slots.startIndex].outcome = .failed
        slots[slots.startIndex].reply = RESPReply(
            failure: .unknown("the store did not answer for \(seconds) s; read the key before you write it again"))
        proceed()
    }
}

// MARK: - Requests

extension RESPConnection {
    /// Makes as much progress as possible. Writing and flushing may re-enter this handler. Such a call is deferred
    /// until the current step ends, so that each step sees a consistent state.
    private func proceed() {
        isProceedWanted = true
        guard !isProceeding else { return }
        isProceeding = true
        while isProceedWanted {
            isProceedWanted = false
            step()
        }
        isProceeding = false
    }

    /// Starts requests, writes finished answers, and resumes reading if there is room.
    private func step() {
        guard stage == .open, let context else { return }
        var hasWritten = false
        while true {
            isStalled = !startRequests(context)
            let wrote = writeReplies(context)
            hasWritten = hasWritten || wrote
            guard stage == .open, isStalled, wrote else { break }
        }
        if hasWritten { context.flush() }
        guard stage == .open else { return }
        if slots.isEmpty, isDraining || (isInputClosed && !isStalled) {
            end(context)
        } else if !isStalled, isReadWanted {
            isReadWanted = false
            context.read()
        }
    }

    /// Returns true if all buffered requests were started and more may start now.
    private func startRequests(_ context: ChannelHandlerContext) -> Bool {
        now = MonotonicClock.now()
        access.tryCertificate(of: context.channel)
        while stage == .open, !isDraining, !access.isWaiting {
            guard slots.last?.reply?.endsConnection != true else { return false }
            guard slots.count < RESPLimits.pipelinedRequestsMax, context.channel.isWritable,
                requestBytesInFlight < RESPLimits.pipelinedBytesMax, replyBytesHeld < RESPLimits.heldReplyBytesMax
            else { return false }
            if held == nil {
                do {
                    guard try parser.parse() else { return true }
                    let request =
                        readOfMulti.map { RESPRequest(behindMulti: parser, cameWithIt: $0 == readCount) }
                        ?? RESPRequest(parser)
                    let bytes = parser.argumentBytes
                    parser.consume()
                    held = access.screen(request, bytes: bytes, on: context.channel)
                } catch {
                    reply(.fatal("ERR Protocol error: \(error.sentence)"))
                    return false
                }
            }
            if stage == .open, let request = held {
                guard let request = access.recheck(request) ?? confirmUsers(), start(request) else { return false }
                held = nil
            }
        }
        return false
    }

    /// Makes the held request wait until the node's users are up to date. Returns nil, as there is nothing to start.
    private func confirmUsers() -> RESPRequest? {
        guard let handle else { return nil }
        access.beginConfirming(on: handle.eventLoop) { refusal in
            handle.value.access.endConfirming(refusal)
            handle.value.proceed()
            handle.value.access.forgetConfirmation()
        }
        return nil
    }

    /// False when the request has to wait for those in flight.
    private func start(_ request: RESPRequest) -> Bool {
        switch request {
        case .reply(let answer):
            reply(answer)
        case .info:
            reply(.information(status.status()))
        case .multi:
            readOfMulti = readCount
            reply(.noTransactions)
        case .endTransaction(let answer):
            readOfMulti = nil
            reply(answer)
        case .crossProtocol:
            stage = .ending
            context?.close(promise: nil)
        case .hello(let wanted):
            // Answers of earlier requests are still to be written in the old version.
            guard slots.isEmpty else { return false }
            version = wanted.version ?? version
            client.name = wanted.name ?? client.name
            reply(.greeting(version: version, id: client.id))
        case .signIn(let credentials, let hello): signIn(credentials, hello)
        case .client(let request):
            reply(client.answer(request, version: version, channel: context?.channel))
        case .get(let key):
            guard enter(.reading) else { return false }
            let ticket = track(newSlot(operations.get, bytes: key.count))
            service.get(key: key, consistency: .linearizable) { [user = access.user] result in
                if let user { user.release(result, of: key) { ticket.post($0) } } else { ticket.post(.read(result)) }
            }
        case .write(let write, let session):
            guard enter(.writing) else { return false }
            let ticket = track(
                newSlot(operations.of(write), bytes: write.byteCount, isNumber: write.isAnsweredByNumber))
            service.write(write, session: session) { ticket.post(.written($0)) }
        case .openSession:
            guard enter(.writing) else { return false }
            let ticket = track(newSlot(operations.session, isNumber: true))
            service.openSession(of: access.caller?.sessionOwner) { ticket.post(.written($0)) }
        case .closeSession(let client):
            guard enter(.writing) else { return false }
            let ticket = track(newSlot(operations.session))
            service.closeSession(client) { ticket.post(.written($0)) }
        }
        return true
    }

    /// Starts authentication. Later commands are not parsed until its outcome is queued.
    private func signIn(_ credentials: Credentials, _ hello: RESPHello?) {
        guard let handle, let channel = context?.channel else { return }
        access.beginSignIn(credentials, on: channel) { result in
            let connection = handle.value
            guard connection.stage == .open else { return }
            connection.held = connection.access.endSignIn(result, hello)
            connection.proceed()
        }
    }

    /// Joins or opens a phase; false while another kind of request is in flight.
    private func enter(_ wanted: Phase) -> Bool {
        guard phase == .idle || phase == wanted else { return false }
        phase = wanted
        return true
    }

    private func newSlot(_ operation: OperationMetrics, bytes: Int = 0, isNumber: Bool = false) -> Slot {
        Slot(bytes: bytes, isNumber: isNumber, operation: operation, begun: now)
    }

    /// Opens a slot for a request to the store.
    private func track(_ slot: Slot) -> Ticket {
        guard let handle else { preconditionFailure("a request was started on a connection that is closed") }
        let sequence = headSequence + UInt64(slots.count)
        inFlight += 1
        requestBytesInFlight += slot.bytes
        slots.append(slot)
        return Ticket(mailbox: mailbox, connection: handle, sequence: sequence)
    }

    /// Answers without asking the store.
    private func reply(_ answer: RESPReply) {
        replyBytesHeld += answer.size
        slots.append(
            Slot(
                reply: answer, operation: operations.other, begun: now, outcome: answer.isError ? .rejected : .ok))
    }
}

// MARK: - Answers

extension RESPConnection {
    /// Records the store's result for a request. The mailbox calls it on the event loop.
    func complete(_ sequence: UInt64, part: Int, with outcome: RESPOutcome) {
        guard stage == .open else { return }
        isTouched = true
        switch outcome {
        case .written(.success(let value)):
            finish(sequence, with: slot(sequence).isNumber ? .integer(Int(truncatingIfNeeded: value)) : .ok)
        case .read(.success(let value)):
            access.caller?.count(bytes: value?.count ?? 0)
            finish(sequence, with: value.map { .bulk($0) } ?? .null)
        case .refused(let refusal): finish(sequence, with: RESPReply(refusal), .rejected)
        case .written(.failure(let failure)), .read(.failure(let failure)):
            let outcome = RequestOutcome(failure)
            let name = slot(sequence).operation.nameFailure(outcome, why: "\(failure)")
            finish(sequence, with: RESPReply(failure: failure, request: name), outcome)
        }
    }

    /// Proceeds once after a batch of completions.
    func continueIfTouched() {
        guard isTouched else { return }
        isTouched = false
        proceed()
    }

    private func slot(_ sequence: UInt64) -> Slot {
        slots[slots.index(slots.startIndex, offsetBy: Int(sequence - headSequence))]
    }

    private func finish(_ sequence: UInt64, with answer: RESPReply, _ outcome: RequestOutcome = .ok) {
        let index = slots.index(slots.startIndex, offsetBy: Int(sequence - headSequence))
        // The watchdog may have answered in its place.
        if slots[index].reply == nil {
            slots[index].reply = answer
            slots[index].outcome = outcome
            replyBytesHeld += answer.size
        }
        requestBytesInFlight -= slots[index].bytes
        inFlight -= 1
        if inFlight == 0 { phase = .idle }
    }

    /// Writes the answers that are due, and returns whether there were any. Ends the connection after a final answer.
    private func writeReplies(_ context: ChannelHandlerContext) -> Bool {
        guard let first = slots.first, first.reply != nil else { return false }
        var output = context.channel.allocator.buffer(capacity: min(replyBytesHeld + 16, RESPLimits.outputBytesMax))
        let now = MonotonicClock.now()
        while let reply = slots.first?.reply {
            let slot = slots.removeFirst()
            slot.operation.record(since: slot.begun, slot.outcome, now: now)
            slot.operation.recordSpan(since: slot.begun, slot.outcome, now: now)
            slot.operation.count(received: slot.bytes, sent: reply.payloadBytes)
            headSequence += 1
            replyBytesHeld -= reply.size
            reply.write(to: &output, version: version)
            if reply.endsConnection {
                context.write(wrapOutboundOut(output), promise: nil)
                end(context)
                return true
            }
            if output.readableBytes >= RESPLimits.outputBytesMax {
                context.write(wrapOutboundOut(output), promise: nil)
                output = context.channel.allocator.buffer(capacity: RESPLimits.outputBytesMax)
            }
        }
        if output.readableBytes > 0 { context.write(wrapOutboundOut(output), promise: nil) }
        return true
    }

    /// Flushes, closes the sending side, and waits briefly for the client to close. Closing a socket with unread input
    /// would reset it, which can discard answers in transit.
    private func end(_ context: ChannelHandlerContext) {
        guard stage == .open, let handle else { return }
        stage = .ending
        slots.removeAll()
        held = nil
        parser = RESPParser()
        closeWithin(RESPLimits.answerMillisecondsMax, handle: handle)
        let flushed = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: flushed)
        flushed.futureResult.whenComplete { _ in
            let connection = handle.value
            guard let context = connection.context else { return }
            connection.isLastAnswerSent = true
            if connection.isInputClosed {
                context.close(promise: nil)
            } else {
                context.close(mode: .output, promise: nil)
                connection.closeWithin(
                    connection.isDraining
                        ? RESPLimits.shutdownLingerMillisecondsMax : RESPLimits.lingerMillisecondsMax,
                    handle: handle)
            }
        }
        // Keep reading, to notice when the client closes.
        if isReadWanted {
            isReadWanted = false
            context.read()
        }
    }

    private func closeWithin(_ milliseconds: Int64, handle: NIOLoopBound<RESPConnection>) {
        deadline?.cancel()
        deadline = handle.eventLoop.scheduleTask(in: .milliseconds(milliseconds)) {
            handle.value.context?.close(promise: nil)
        }
    }
}
