// One RESP connection: parses requests, runs them concurrently in the store, and writes the answers in request order.
// Everything runs on the connection's event loop; nothing blocks or awaits.
//
// Requests appear to run one after the other. Reads overlap with reads, and writes with writes, which both reach the
// store in submission order. A write waits for earlier reads. A read waits for earlier writes, unless more writes
// follow: then it goes through the log between them, so that they share a sync. No answer is dropped because the client
// stopped sending, and all buffers are bounded.
import Base
import Cluster
import FrontEndKit
import KeyValue
import NIOCore

final class RESPConnection: StreamHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private let requests: KeyDispatcher
    let information: RESPInformation
    private let scripts: ScriptEngine
    private let operations: RESPOperations
    let writeOrder: WriteOrder? = WriteOrder()
    let readOrder: ReadOrder? = ReadOrder()
    let flow: ConnectionFlow

    private(set) var intake: Intake = .open
    /// Set after an ``InputOverflow``: the commands that are dropped and have not got their error yet. Each needs one,
    /// because redis-py reports no error of a pipeline unless it can read all replies.
    private(set) var refusedCount: Int?
    /// The store has given answers that are not written yet.
    private var hasNewAnswers: Bool = false

    private(set) var parser: RESPParser = RESPParser()
    /// While a pass borrows the parser, nothing else may touch it.
    private(set) var isParsing: Bool = false
    let transaction: RESPTransaction = RESPTransaction()
    /// A request that must wait for those before it. Its command is still in the parser.
    private(set) var held: RESPRequest?
    let client: RESPClient
    private(set) var access: RESPAccess
    /// Shared by the requests of the present caller. Nil once the connection has ended, which breaks the cycle.
    private var sender: KeySender?

    private(set) var answers: RESPAnswers
    private(set) var phase: Phase = .reading
    /// The scripts that this pass has read in a row. They start together when it ends.
    private var unsentScripts: [ScriptGroup.Member] = []

    private(set) var pipeline: RESPPipeline = RESPPipeline()
    /// Until when a command is refused; see ``RESPLimits/scriptFallbackTime``.
    private var refusesUntil: NIODeadline?

    /// The start time of the current batch of requests, on the monotonic clock.
    private(set) var now: UInt64 = 0
    var admission: RESPAdmission
    private let slowNanoseconds: UInt64
    private var stopwatch: RESPStopwatch = RESPStopwatch()
    /// The last command's place in ``RESPCommand/all``.
    private(set) var lastRow: Int?
    /// The connection has subscriptions. It is noted here because each command asks.
    private var isSubscribed: Bool = false

    /// - Parameter id: the connection's number, see ``RESPClient/id``.
    init(
        requests: KeyDispatcher, information: RESPInformation, scripts: ScriptEngine, id: UInt64,
        operations: RESPOperations, authenticator: Authenticator
    ) {
        flow = ConnectionFlow(RESPLimits.timeouts, gate: authenticator.connections)
        answers = RESPAnswers(in: authenticator.connections.output)
        access = RESPAccess(authenticator)
        admission = RESPAdmission(startProblem: requests.startProblem)
        slowNanoseconds = information.slowLog.thresholdNanoseconds
        self.operations = operations
        client = RESPClient(id: id)
        self.requests = requests
        self.information = information
        self.scripts = scripts
    }
}

// MARK: - The flow

extension RESPConnection {
    /// Input reaches a pass only if one of its commands closes the channel.
    func take(_ bytes: ByteBuffer) {
        guard flow.admit(bytes), !isParsing else { return }
        if parser.bufferedBytes == 0, isAnswered {
            pipeline.begin(at: answers.oldest, on: flow, in: writeOrder)
            if !admission.isOpen { admission.beginPipeline(now: loopTime, startProblem: requests.startProblem) }
        }
        parser.append(bytes)
    }

    func flowChanged(to stage: ConnectionFlow.Stage) {
        if stage == .open {
            flow.bypassPipeline(to: self)
            flow.adoptMeter()
            client.noteConnected(from: flow.channel?.remoteAddress)
            followStanding()
        }
        guard stage == .flushing || stage == .closed else { return }
        if stage == .flushing { flow.write(NIOAny(ByteBuffer()), bytes: 0, isAwaited: true) }
        if stopwatch.tag != .max { stopTiming(at: MonotonicClock.now()) }
        answers.reset()
        (held, sender) = (nil, nil)
        if !isParsing { parser = RESPParser() }
        transaction.reset()
        if hasWaitingReads { requests.resume(self) }
    }

    var refusesEachRequest: Bool { flow.stage == .open }

    func refuseInput() {
        guard flow.stage == .open, refusedCount == nil else { return }
        (refusedCount, held, intake) = (0, nil, .open)
        transaction.reset()
    }

    func didSend(_ bytes: Int) { if refusedCount != nil { flow.proceedLater() } }

    func releaseBuffers() {
        answers.releaseBuffers()
        if parser.bufferedBytes == 0 { parser = RESPParser() }
    }

    /// One pass: starts the commands that may start, and writes the answers that are due, which may let more start.
    func advance() {
        while flow.takesAnswers {
            requests.together {
                if hasWaitingReads { requests.resume(self) }
                isParsing = true
                let isDrained = startRequests(&parser)
                isParsing = false
                if !flow.takesAnswers { parser = RESPParser() }
                if intake != .suspended { intake = isDrained ? .open : .stalled }
            }
            assert(held == nil || intake == .stalled, "a held request stops the intake")
            if !unsentScripts.isEmpty, let loop = flow.channel?.eventLoop {
                let group = ScriptGroup(client: self, begun: now, members: exchange(&unsentScripts, with: []))
                scripts.scheduler(on: loop, requests: requests, metrics: operations.script).submit(group)
            }
            guard writeAnswers(), intake != .open || hasWaitingReads || refusedCount != nil else { break }
        }
        countMemory()
        guard flow.isInputClosed || flow.isStopping && parser.bufferedBytes == 0 else { return }
        if intake == .open, isAnswered, refusedCount ?? 0 == 0 { flow.end() }
    }
}

// MARK: - Requests

extension RESPConnection {
    /// Returns true if all buffered requests were started and more may start now.
    @inline(never)  // Swift lends a parameter to the calls below, but would copy a property for each.
    private func startRequests(_ parser: inout RESPParser) -> Bool {
        now = MonotonicClock.now()
        if stopwatch.tag < answers.oldest { stopTiming(at: now) }
        access.tryCertificate(of: flow)
        if refusedCount != nil { return refuseRequests(&parser) }
        if refusesUntil != nil, parser.bufferedBytes > 0, let until = refusesUntil.take(),
            let loop = flow.channel?.eventLoop, loop.now < until
        {
            reply(.fatal("LOADING the last script may have run; this command has not, so send it again"))
        }
        while flow.stage == .open, intake != .suspended {
            guard flow.isWritable, answers.allowsRequest else { return false }
            if parser.bufferedBytes > 0, mayGetAtOnce, parser.consumeGets({ getAtOnce($0) }) { continue }
            let request: RESPRequest
            do {
                guard try parser.parse() else { return true }
                lastRow = parser.withArgument(0, RESPCommand.row)
                request =
                    held.take()
                    ?? access.screen(
                        RESPRequest(parser, row: lastRow), bytes: parser.argumentBytes, on: flow,
                        isAlone: isAnswered && answers.oldest == pipeline.start && parser.isAtLastCommand)
            } catch {
                reply(.fatal("ERR Protocol error: \(error.message)"))
                return false
            }
            if case .read(let read) = request, mayGetAtOnce,
                read.answer(&parser, by: access.caller, from: requests, operations, now, into: &answers)
            {
                continue
            }
            let inFlight = answers.inFlight
            guard start(request, parser) else {
                held = held ?? request
                return false
            }
            if answers.inFlight > inFlight {
                stopwatch.start(parser, tag: answers.next - 1, isPlain: request.isPlain, now: now)
            }
            // A suspended command stays in the parser, because its outcome runs in its place.
            if intake != .suspended { parser.consume() }
        }
        return false
    }

    /// Drops all buffered commands, so that the client's write ends. Their errors are made only as the client reads.
    /// The last one ends the connection: a later command may rely on a dropped SELECT or MULTI.
    private func refuseRequests(_ parser: inout RESPParser) -> Bool {
        guard flow.stage == .open, var count = refusedCount else { return false }
        do {
            while try parser.parse() {
                parser.consume()
                count += 1
            }
        } catch {
            if !answers.hasLast { reply(.fatal("ERR Protocol error: \(error.message)")) }
            return false
        }
        let message = inputRefusal
        while count > 0, flow.isFlushed, isAnswered, answers.allowsRequest {
            count -= 1
            reply(count == 0 && parser.bufferedBytes == 0 ? .fatal(message) : .error(message))
        }
        refusedCount = count
        return true
    }

    /// Returns false if the request has to wait for those in flight.
    private func start(_ request: RESPRequest, _ parser: RESPParser) -> Bool {
        let database = transaction.database ?? client.database
        if isSubscribed, answersSubscriber(parser) { return true }
        if transaction.isOpen, let answer = transaction.intercept(request, parser, in: database) {
            reply(answer)
            return true
        }
        if !admission.isOpen, request.isPlain { return refuse() }
        if phase == .writing, answers.inFlight > 0, pipeline.hasWrite(afterRead: request, answers.next, in: parser),
            let plan = request.asPlan(parser, in: database), !answers.mayInflate, plan.suitsLog(of: requests.store)
        {
            return run(plan, amongWrites: true)
        }
        // Borrowed keys belong to database 0.
        if database != .zero, let plan = request.asPlan(parser, in: database) { return run(plan) }
        switch request {
        case .reply(let answer), .refusal(let answer): reply(answer)
        case .plan(let plan): return run(plan)
        case .script(let call): return run(RESPPlan(call, in: database))
        case .scriptControl(let control):
            return (transaction.isOpen || answers.inFlight == 0) && runOrQueue(control.plan(scripts), parser)
        case .between(let make): return run(make(database))
        case .scan(let scan): return runOrQueue(scan.plan(scripts.cursors).inside(database), parser)
        case .info(let sections):
            let (port, census) = (flow.context?.channel.localAddress?.port ?? 0, requests.store?.census)
            let plan = information.plan(sections, port: port, isMaster: isMaster, census: census, for: access.caller)
            return runOrQueue(plan, parser, replyBytes: RESPLimits.reportBytes)
        case .transaction(let control):
            let plan = transaction.perform(control, in: database)
            if run(plan) { return true }
            // The command itself must not be carried out a second time.
            held = .plan(plan)
            return false
        case .reset:
            guard answers.count == 0 else { return false }
            transaction.reset()
            access.signOut()
            answers.version = 2
            client.reset()
            isSubscribed = false
            reply(.status("RESET"))
        case .crossProtocol: flow.cut()
        case .hello(let wanted):
            // Answers of earlier requests are still to be written in the old version.
            guard answers.count == 0 else { return false }
            answers.version = wanted.version ?? answers.version
            if let name = wanted.name { client.rename(to: name) }
            reply(.greeting(version: answers.version, id: client.id, isMaster: isMaster))
        case .signIn(let credentials, let hello): signIn(credentials, hello)
        case .client(let request):
            let plan = client.plan(request) { summary(inputBytes: parser.bufferedBytes) }
            return runOrQueue(plan, parser, replyBytes: RESPLimits.reportBytes)
        case .node(let request):
            defer { isSubscribed = !client.subscriptions.isEmpty }
            return start(request, parser)
        case .get:
            guard enter(.reading) else { return false }
            parser.withArgument(1) { get($0) }
        case .read(let read): return run(read.plan(parser))
        case .put(let put):
            guard enter(.writing) else { return false }
            parser.withPut(put) { submit($0, bytes: $0.byteCount) }
        case .steps(let steps): return enter(.writing) && steps.lend(from: parser) { submit($0, steps.shape) }
        case .change(let change):
            guard enter(.writing) else { return false }
            let tag = answers.expect(change.isAnsweredByNumber ? .number : .put, bytes: change.byteCount)
            requests.submit(change, keyRequest(tag, operations.keys.of(change), bytes: change.byteCount))
        }
        return true
    }

    private func submit(_ put: BorrowedPut, bytes: Int) {
        requests.submit(put, keyRequest(answers.expect(bytes: bytes), operations.keys.put, bytes: bytes))
    }

    /// Returns false if the steps have to wait for the requests in flight.
    private func submit(_ steps: KeySteps, _ shape: RESPShape) -> Bool {
        let (traits, bytes) = (steps.traits, steps.dataBytes)
        let isWriteWithValues =
            traits.contains(.returnsValues) && answers.mayBeLarge { requests.store?.valueBytes(of: steps.all[0].key) }
        guard !isWriteWithValues || answers.allowsWriteWithValues else { return false }
        let tag = answers.expect(shape, bytes: bytes, isWriteWithValues: isWriteWithValues, traits: traits)
        requests.submit(steps, keyRequest(tag, operations.keys.of(steps), bytes: bytes))
        return true
    }

    private func getAtOnce(_ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>) -> Int {
        lastRow = RESPCommand.getRow
        return requests.getAtOnce(keys, by: access.caller, operation: operations.keys.get, begun: now) {
            answers.append(value: $0)
        }
    }

    /// If no earlier answer is outstanding, a read takes a place in the queue only when the store answers later.
    private func get(_ key: UnsafeRawBufferPointer) {
        let isFirst = answers.count == 0
        let tag = isFirst ? answers.oldest : answers.expect(bytes: key.count)
        requests.get(key, .linearizable, keyRequest(tag, operations.keys.get, bytes: key.count))
        if isFirst, answers.oldest == tag { _ = answers.expect(bytes: key.count) }
    }

    func runOrQueue(_ plan: RESPPlan, _ parser: RESPParser, replyBytes: Int = 0) -> Bool {
        guard transaction.isOpen else { return run(plan) }
        reply(transaction.enqueue(plan, bytes: parser.argumentBytes + replyBytes))
        return true
    }

    /// Returns false if the plan has to wait for the requests in flight.
    private func run(_ plan: RESPPlan, amongWrites: Bool = false) -> Bool {
        if plan.awaitsCensus, let census = requests.store?.census { return run(plan, after: census) }
        if !admission.isOpen, plan.needsStore || !plan.scripts.isEmpty { return refuse() }
        guard plan.scripts.isEmpty else { return runScripts(plan) }
        guard plan.needsStore else {
            reply(plan.reply(RESPPlan.Outcome()))
            return true
        }
        let whole = plan.transaction
        let (request, traits) = (KeyspaceRequest.transaction(whole), whole.traits)
        guard enter(traits.contains(.writes) || amongWrites ? .writing : .reading) else { return false }
        let isWriteWithValues =
            phase == .writing && traits.contains(.returnsValues)
            && answers.mayBeLarge { requests.store.flatMap(plan.valueBytes) }
        guard !isWriteWithValues || answers.allowsWriteWithValues else { return false }
        let bytes = request.byteCount
        let tag = answers.expect(plan, bytes: bytes, isWriteWithValues: isWriteWithValues, traits: traits)
        let ticket = keyRequest(tag, operations.keys.of(request), bytes: bytes)
        if amongWrites {
            requests.submitAmongWrites(request, ticket)
        } else {
            requests.submit(.keyspace(request, session: plan.session, consistency: .linearizable), ticket)
        }
        return true
    }

    /// Scripts wait for all earlier requests, because they may read and write anything.
    private func runScripts(_ plan: RESPPlan) -> Bool {
        guard answers.inFlight == unsentScripts.count, answers.allowsWriteWithValues else { return false }
        if pipeline.isRefused {
            reply(RESPReply(failure: .noRoom(.behindRefusal), request: nil))
            return true
        }
        phase = .scripting
        let job = ScriptJob(plan, by: access.caller, version: answers.version)
        let bytes = plan.scripts.reduce(plan.needsStore ? plan.request.byteCount : 0) { $0 + $1.call.byteCount }
        let tag = answers.expect(plan, bytes: bytes, isWriteWithValues: true, traits: .writes)
        unsentScripts.append(ScriptGroup.Member(job: job, tag: tag, receivedBytes: bytes))
        return true
    }

    /// Runs a plan once the keys are counted again, or without that if it takes too long. Later commands wait.
    private func run(_ plan: RESPPlan, after census: KeyCensus) -> Bool {
        guard answers.inFlight == 0, let loop = flow.context?.eventLoop else { return false }
        intake = .suspended
        var later = plan
        (later.awaitsCensus, later.hasDatabases) = (false, true)
        let request = RESPRequest.plan(later)
        requests.refresh(census, confirmed: plan.needsStore, on: loop) { [weak self] in self?.resume(with: request) }
        return true
    }

    /// Starts authentication. Later commands are not parsed until its outcome is queued.
    private func signIn(_ credentials: Credentials, _ hello: RESPHello?) {
        guard let channel = flow.channel else { return }
        let handle = NIOLoopBound(self, eventLoop: channel.eventLoop)
        intake = .suspended
        access.beginSignIn(credentials, on: channel) { result in
            let connection = handle.value
            guard connection.flow.stage == .open, connection.refusedCount == nil else { return }
            connection.resume(with: connection.access.endSignIn(result, hello))
        }
    }

    /// Calls `body` in a later task, and that calls ``resume(with:)``. Returns false while requests are in flight.
    func suspend(_ body: @escaping (any EventLoop) -> Void) -> Bool {
        guard answers.inFlight == 0, let loop = flow.channel?.eventLoop else { return false }
        intake = .suspended
        loop.assumeIsolated().execute { body(loop) }
        return true
    }

    /// Runs `request` in the place of the suspended command.
    func resume(with request: RESPRequest) {
        guard flow.stage == .open, refusedCount == nil else { return }
        assert(intake == .suspended, "a command is resumed once")
        (held, intake) = (request, .stalled)
        flow.proceed()
    }

    /// Joins or opens a phase. Returns false while another kind of request is in flight.
    private func enter(_ wanted: Phase) -> Bool {
        guard answers.inFlight == 0 || phase == wanted else { return false }
        phase = wanted
        return true
    }

    private func keyRequest(_ tag: UInt64, _ operation: OperationMetrics, bytes: Int) -> KeyTicket {
        var request = KeyTicket(
            from: currentSender(), tag: tag, counting: .request(operation), receivedBytes: bytes, begun: now)
        request.timeout = UInt64(RESPLimits.answerMillisecondsMax) * 1_000_000
        return request
    }

    private func currentSender() -> KeySender {
        if let sender, sender.caller === access.caller { return sender }
        let new = KeySender(self, caller: access.caller)
        sender = new
        return new
    }

    /// Answers without asking the store.
    func reply(_ answer: RESPReply) {
        let (outcome, end) = (answer.isError ? RequestOutcome.rejected : .ok, MonotonicClock.now())
        operations.other.record(since: now, outcome, now: end)
        operations.other.recordSpan(since: now, outcome, now: end)
        operations.other.count(received: 0, sent: answer.valueBytes)
        answers.append(answer)
    }
}

// MARK: - Answers

extension RESPConnection: KeyClient {
    func capacity(for tag: UInt64) -> AnswerCapacity {
        guard flow.takesAnswers, !admission.hasGivenUp else { return .gone }
        guard flow.isWritable, answers.hasCapacity else { return .full }
        return tag == answers.oldest ? .free : .behind
    }

    func accept(_ answer: KeyAnswer, to tag: UInt64) -> Int {
        guard flow.takesAnswers, !admission.hasGivenUp else { return 0 }
        hasNewAnswers = true
        var isLone = false
        switch answer {
        case .failed, .refused: isLone = isLoneScript(tag)
        default: break
        }
        if case .failed(let error, _) = answer, phase != .reading { pipeline.note(error, on: flow, in: writeOrder) }
        if isLone, case .failed(.unknown, _) = answer {
            refusesUntil = flow.channel.map { $0.eventLoop.now + RESPLimits.scriptFallbackTime }
        }
        return answers.accept(answer, to: tag, isLoneScript: isLone)
    }

    private func stopTiming(at end: UInt64) {
        let nanoseconds = stopwatch.stop(now: end)
        if nanoseconds >= slowNanoseconds { noteSlow(stopwatch.head, nanoseconds: nanoseconds) }
    }

    func sendAnswers() {
        if hasNewAnswers { flow.proceed() }
    }

    /// Sends the answers that are due, and returns whether there were any. Ends the connection after a final answer.
    private func writeAnswers() -> Bool {
        hasNewAnswers = false
        guard flow.takesAnswers, let output = answers.drainOutput() else { return false }
        if answers.isOver {
            flow.write(NIOAny(output), bytes: output.readableBytes)
            flow.end()
        } else {
            flow.send(output)
        }
        answers.reuse(consume output)
        return true
    }
}
