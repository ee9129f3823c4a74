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

/// The channel handler of one connection.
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
        case reading
        case writing
    }

    private let requests: KeyRequests
    private let information: RESPInformation
    private let cursors: RESPCursors
    private let operations: RESPOperations
    let writeOrder: WriteOrder? = WriteOrder()

    private var context: ChannelHandlerContext?
    /// This connection, for timers to carry; nil once closed, which breaks the cycle.
    private var handle: NIOLoopBound<RESPConnection>?
    private var stage = Stage.open
    private var isInputClosed = false
    /// The socket has accepted all output, so closing it discards nothing.
    private var isLastAnswerSent = false
    private var isDraining = false
    private var isTouched = false
    private var isWritable = true
    /// Reads wait in the request layer until their answers have room.
    private var lacksRoom = false
    /// The channel asked for a read while requests had to wait.
    private var isReadWanted = false
    private var isStalled = false
    private var isProceeding = false
    private var isProceedWanted = false

    private var parser = RESPParser()
    private let transaction: RESPTransaction = RESPTransaction()
    /// A request that must wait for those before it. Its command is still in the parser.
    private var held: RESPRequest?
    private let client: RESPClient
    private var access: RESPAccess

    private var answers = RESPAnswers()
    private var phase = Phase.reading

    private var watchdog: RepeatedTask?
    private var unfinished = UnfinishedRequest()
    /// The start time of the current batch of requests, on the monotonic clock.
    private var now: UInt64 = 0
    private var deadline: Scheduled<Void>?

    /// - Parameter id: the connection's number, see ``RESPClient/id``.
    init(
        requests: KeyRequests, information: RESPInformation, cursors: RESPCursors, id: UInt64,
        operations: RESPOperations, authenticator: Authenticator
    ) {
        access = RESPAccess(authenticator)
        self.operations = operations
        client = RESPClient(id: id)
        self.requests = requests
        self.information = information
        self.cursors = cursors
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
        parser.append(unwrapInboundIn(data))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        proceed()
        context.fireChannelReadComplete()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        isWritable = context.channel.isWritable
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
        dropRequests()
    }

    private func dropRequests() {
        answers = RESPAnswers()
        held = nil
        transaction.reset()
        if lacksRoom { requests.resume(self) }
    }

    /// Disconnects a client that sends too slowly.
    private func checkProgress() {
        let awaited = answers.count == 0 && !isStalled && parser.bufferedBytes > 0 ? answers.oldest : nil
        if let context, unfinished.isOverdue(awaited, now: context.eventLoop.now) { context.close(promise: nil) }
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
        while true {
            if lacksRoom, isWritable {
                lacksRoom = false
                requests.resume(self)
            }
            isStalled = !startRequests(context)
            guard writeAnswers(context), stage == .open, isStalled || lacksRoom else { break }
        }
        guard stage == .open else { return }
        if answers.count == 0, isDraining || (isInputClosed && !isStalled) {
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
            guard isWritable, answers.allowsRequest else { return false }
            if held == nil {
                do {
                    guard try parser.parse() else { return true }
                    held = access.screen(RESPRequest(parser), bytes: parser.argumentBytes, on: context.channel)
                } catch {
                    reply(.fatal("ERR Protocol error: \(error.sentence)"))
                    return false
                }
            }
            guard let request = held, start(request) else { return false }
            held = nil
            // The outcome of a sign-in runs in its place.
            if !access.isWaiting { parser.consume() }
        }
        return false
    }

    /// False when the request has to wait for those in flight.
    private func start(_ request: RESPRequest) -> Bool {
        if transaction.isOpen, let answer = transaction.intercept(request, parser) {
            reply(answer)
            return true
        }
        switch request {
        case .reply(let answer), .refusal(let answer):
            reply(answer)
        case .plan(let plan): return run(plan)
        case .scan(let scan): return runOrQueue(scan.plan(cursors))
        case .info(let sections):
            let port: Int = context?.channel.localAddress?.port ?? 0
            return runOrQueue(information.plan(sections: sections, port: port), replyBytes: RESPLimits.reportBytes)
        case .transaction(let control):
            let plan: RESPPlan = transaction.perform(control)
            // The command itself must not be carried out a second time.
            held = .plan(plan)
            return run(plan)
        case .reset:
            guard answers.count == 0 else { return false }
            transaction.reset()
            access.signOut()
            answers.version = 2
            client.rename(to: [])
            reply(.status("RESET"))
        case .crossProtocol:
            stage = .ending
            context?.close(promise: nil)
        case .hello(let wanted):
            // Answers of earlier requests are still to be written in the old version.
            guard answers.count == 0 else { return false }
            answers.version = wanted.version ?? answers.version
            if let name = wanted.name { client.rename(to: name) }
            reply(.greeting(version: answers.version, id: client.id))
        case .signIn(let credentials, let hello): signIn(credentials, hello)
        case .client(let request):
            let plan: RESPPlan = client.plan(request, version: answers.version, channel: context?.channel)
            return runOrQueue(plan, replyBytes: RESPLimits.reportBytes)
        case .get:
            guard enter(.reading) else { return false }
            parser.withArgument(1) { requests.get($0, .linearizable, track(operations.keys.get, bytes: $0.count)) }
        case .put(let put):
            guard enter(.writing) else { return false }
            parser.withPut(put) { requests.submit($0, track(operations.keys.put, bytes: $0.byteCount)) }
        case .change(let change):
            guard enter(.writing) else { return false }
            requests.submit(
                change, track(operations.keys.of(change), bytes: change.byteCount, isNumber: change.isAnsweredByNumber))
        }
        return true
    }

    private func runOrQueue(_ plan: RESPPlan, replyBytes: Int = 0) -> Bool {
        guard transaction.isOpen else { return run(plan) }
        reply(transaction.enqueue(plan, bytes: parser.argumentBytes + replyBytes))
        return true
    }

    /// False when the plan has to wait for the requests in flight.
    private func run(_ plan: RESPPlan) -> Bool {
        guard plan.needsStore else {
            reply(plan.reply(RESPPlan.Outcome()))
            return true
        }
        let request: KeyspaceRequest = plan.request
        let isWrite: Bool = request.canWrite
        let isWriteWithValues: Bool = isWrite && plan.returnsValues
        guard enter(isWrite ? .writing : .reading),
            !isWriteWithValues || answers.writesWithValues < RESPLimits.writesWithValuesMax
        else { return false }
        let operation: KeyOperation = .keyspace(request, session: plan.session, consistency: .linearizable)
        let bytes: Int = request.byteCount
        let tag: UInt64 = answers.expect(plan, bytes: bytes, isWriteWithValues: isWriteWithValues)
        requests.submit(operation, keyRequest(tag, operations.keys.of(operation), bytes: bytes))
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
        guard answers.inFlight == 0 || phase == wanted else { return false }
        phase = wanted
        return true
    }

    /// Reserves the place of the store's answer.
    private func track(_ operation: OperationMetrics, bytes: Int, isNumber: Bool = false) -> KeyRequest {
        keyRequest(answers.expect(bytes: bytes, isNumber: isNumber), operation, bytes: bytes)
    }

    private func keyRequest(_ tag: UInt64, _ operation: OperationMetrics, bytes: Int) -> KeyRequest {
        var request = KeyRequest(
            from: self, tag: tag, caller: access.caller, operation: operation, receivedBytes: bytes, begun: now)
        request.timeout = UInt64(RESPLimits.answerMillisecondsMax) * 1_000_000
        return request
    }

    /// Answers without asking the store.
    private func reply(_ answer: RESPReply) {
        let (outcome, end) = (answer.isError ? RequestOutcome.rejected : .ok, MonotonicClock.now())
        operations.other.record(since: now, outcome, now: end)
        operations.other.recordSpan(since: now, outcome, now: end)
        operations.other.count(received: 0, sent: answer.valueBytes)
        answers.append(answer)
    }
}

// MARK: - Answers

extension RESPConnection: KeyClient {
    func room(for tag: UInt64) -> AnswerRoom {
        guard stage == .open else { return .gone }
        if isWritable, answers.hasRoom(for: tag) { return .free }
        lacksRoom = true
        return .full
    }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        guard stage == .open else { return 0 }
        isTouched = true
        return answers.accept(answer, to: tag)
    }

    func sendAnswers() {
        if isTouched { proceed() }
    }

    /// Sends the answers that are due, and returns whether there were any. Ends the connection after a final answer.
    private func writeAnswers(_ context: ChannelHandlerContext) -> Bool {
        isTouched = false
        guard stage == .open, let output = answers.drainOutput() else { return false }
        context.write(wrapOutboundOut(output), promise: nil)
        if answers.isOver { end(context) } else { context.flush() }
        answers.reuse(consume output)
        return true
    }

    /// Flushes, closes the sending side, and waits briefly for the client to close. Closing a socket with unread input
    /// would reset it, which can discard answers in transit.
    private func end(_ context: ChannelHandlerContext) {
        guard stage == .open, let handle else { return }
        stage = .ending
        dropRequests()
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

extension KeyOperation {
    /// Whether the answer is the number that the change gave, and not +OK.
    fileprivate var isAnsweredByNumber: Bool {
        switch self {
        case .write(.increment, _), .write(.deleteCounting, _), .openSession: true
        case .write(.put, _), .write(.delete, _), .closeSession, .get, .keyspace: false
        }
    }
}
