// The calls of one connection. They need no task: a request is decoded, submitted to the request layer and answered on
// the connection's event loop. etcd's clients do not send a write again, so a call that was certainly not applied is
// held through an election, or through the start of the node, instead of failing.
import Base
import Cluster
package import FrontEndKit
import GRPCCore
import KeyValue
package import NIOCore
import ServerConfig
import StrataProtocol
import Tracing

/// Serves the calls that one transport carries. All methods run on its event loop.
package final class EtcdCalls {
    /// For how long the node's term and leader are taken as known.
    private static let stateNanoseconds: UInt64 = 5_000_000

    private let service: EtcdService
    private let connection: AcceptedConnection
    private let requests: KeyDispatcher
    private let loop: any EventLoop
    /// Nil once the connection is closed.
    private var transport: (any EtcdTransport)?
    private var calls: [EtcdCallID: EtcdCall] = [:]
    /// Those of `calls` that are open streams, have steps, or send a ``LongRange``.
    private var streams: [EtcdCallID: EtcdCall] = [:]
    private var serial: UInt32 = 0
    /// The large requests of `calls`, and those of cancelled calls, which the request layer may still hold.
    private var submittedBytes: Int = 0
    private var cancelledBytes: Int = 0
    private var isDraining: Bool = false
    private var node: EtcdNodeState
    private var nodeAsked: UInt64 = MonotonicClock.now()

    package init(
        _ service: EtcdService, connection: AcceptedConnection, transport: any EtcdTransport, on loop: any EventLoop
    ) {
        self.service = service
        self.connection = connection
        self.transport = transport
        self.loop = loop
        requests = service.layer.requests(on: loop)
        node = service.node.etcdState()
    }

    /// Begins a call. It may end inside this method.
    package func begin(_ id: EtcdCallID, _ method: EtcdMethod, _ headers: EtcdHeaders) {
        guard transport != nil else { return }
        serial &+= 1
        let call = EtcdCall(id, serial: serial, method, headers, tracer: service.tracer)
        calls[id] = call
        guard method != .authenticate else { return open(call) }
        let field = service.authenticator.isActive ? headers.authorization : nil
        guard let caller = service.authenticator.knownCaller(field, on: connection) else {
            return identify(call, by: field)
        }
        call.identify(as: caller)
        open(call)
    }

    /// Whether the transport may deliver a message now.
    package func wantsMessage(on id: EtcdCallID) -> Bool {
        switch calls[id]?.stage {
        case .opening?: false
        case .renewing(let renewals)?: renewals.wantsMessage
        case .watching(let watches)?: watches.wantsMessage
        default: true
        }
    }

    /// Takes a message. A unary call ignores all but its first.
    package func receive(_ message: [UInt8], on id: EtcdCallID) {
        guard let call = calls[id] else { return }
        do throws(RPCError) {
            switch call.stage {
            case .reading: try perform(call, message)
            case .renewing(let renewals): try renewals.receive(message)
            case .watching(let watches): watches.receive(message)
            case .opening, .answering, .submitted, .sending, .stepping: break
            }
        } catch {
            refuse(call, error)
        }
    }

    /// The client sends no more, and all its messages were delivered.
    package func endInput(of id: EtcdCallID) {
        guard let call = calls[id] else { return }
        call.endInput()
        switch call.stage {
        case .reading: refuse(call, EtcdError.noMessage)
        case .renewing(let renewals): renewals.endInput()
        case .opening, .answering, .submitted, .sending, .stepping, .watching: break
        }
    }

    /// Forgets a call that is gone.
    package func cancel(_ id: EtcdCallID) {
        guard let call = calls.removeValue(forKey: id) else { return }
        if call.range != nil { streams[id] = nil }
        if case .stepping(let steps) = call.stage {
            streams[id] = nil
            steps.close()
        }
        guard call.method.isStream else { return releaseRequest(ofCancelled: call) }
        streams[id] = nil
        if case .renewing(let renewals) = call.stage { renewals.close() }
        if case .watching(let watches) = call.stage { watches.close() }
    }

    /// Resumes the reads and streams that have waited for capacity in the transport.
    package func resume() {
        requests.resume(self)
        for call in Array(streams.values) {
            if case .renewing(let renewals) = call.stage { renewals.resume() }
            if case .watching(let watches) = call.stage { watches.resume() }
            if case .stepping(let steps) = call.stage { steps.resume() }
            if case .sending(let range) = call.stage {
                proceed(with: range, of: call)
                transport?.flush()
            }
        }
    }

    /// Ends the lasting calls because the node stops. The others get their answers, but are no longer held.
    package func drain() {
        isDraining = true
        for call in Array(streams.values) where call.method.isLasting {
            if case .watching(let watches) = call.stage { watches.drain() } else { finish(call, EtcdError.stopped) }
        }
    }

    /// Ends all calls without an answer, and releases the transport.
    package func close() {
        transport = nil
        for id in Array(calls.keys) { cancel(id) }
        requests.resume(self)
    }
}

// MARK: - Opening

extension EtcdCalls {
    /// Only credentials that are new on this connection need a task.
    private func identify(_ call: EtcdCall, by field: String?) {
        let identified: @Sendable (Result<Caller, AccessRefusal>) -> Void = callback(for: call) { [self] result in
            switch result {
            case .success(let caller):
                call.identify(as: caller)
                openLate(call)
            case .failure(let refusal): refuse(call, EtcdError.status(of: refusal))
            }
        }
        Task { [authenticator = service.authenticator, connection] in
            identified(await authenticator.identify(field, on: connection))
        }
    }

    private func open(_ call: EtcdCall) {
        guard let transport else { return }
        let needsHistory = call.method.needsHistory && !call.headers.acceptsNoHistory
        // No call is refused, and `hasleader` is not judged, by what the node said earlier.
        let isInDoubt: Bool = (needsHistory && node.history != .on) || call.headers.requiresLeader
        if isInDoubt || call.begun > nodeAsked + Self.stateNanoseconds { askNode() }
        if call.headers.requiresLeader, node.leader == 0 {
            guard !isDraining, call.pauseForLeader() else { return refuse(call, EtcdError.noLeader) }
            return later(call, in: EtcdLimits.holdPauseNanoseconds) { $0.openLate(call) }
        }
        if needsHistory, let failure = node.historyFailure {
            guard node.history == .starting, call.mayWait, !isDraining else { return refuse(call, failure) }
            return later(call, in: EtcdLimits.holdPauseNanoseconds) { $0.openLate(call) }
        }
        guard call.method.isStream else { return call.enter(.reading) }
        guard !isDraining else { return refuse(call, EtcdError.stopped) }
        let id = call.id
        streams[id] = call
        if call.method == .watch {
            count(call, .ok)
            let watches = EtcdWatchStream(
                id, headers: call.headers, caller: call.caller, transport: transport, in: service.watches.part(on: loop)
            ) { [self] in cancel(id) }
            return call.enter(.watching(watches))
        }
        let renewals = LeaseRenewals(
            id, requiresLeader: call.headers.requiresLeader, caller: call.caller, requests: requests,
            metrics: service.operations.lease, outlet: outlet(of: call, transport))
        call.enter(.renewing(renewals))
    }

    private func outlet(of call: EtcdCall, _ transport: any EtcdTransport) -> CallOutlet {
        CallOutlet(
            transport: transport, leaderless: service.watches.part(on: loop).pump.leaderless,
            header: { [self] revision in
                if MonotonicClock.now() > nodeAsked + Self.stateNanoseconds { askNode() }
                return node.header(revision: max(revision, 1))
            }, finish: { [self] failure in finish(call, failure) })
    }

    /// Opens a call for which the transport may hold messages.
    private func openLate(_ call: EtcdCall) {
        open(call)
        if case .opening = call.stage { return }
        if call.isInputOver { endInput(of: call.id) }
        if isOpen(call) { transport?.resumeInput(of: call.id) }
    }

    private func askNode() { (node, nodeAsked) = (service.node.etcdState(), MonotonicClock.now()) }
}

// MARK: - Unary calls

extension EtcdCalls: KeyClient {
    private func perform(_ call: EtcdCall, _ message: [UInt8]) throws(RPCError) {
        call.noteRequest(bytes: message.count)
        // Without history, the first page is the only one.
        let pageBytesMax = call.method == .range && node.history == .on ? service.pageBytesMax : .max
        let operation = try call.method.operation(
            for: message, session: call.headers.session, settings: service.settings, pageBytesMax: pageBytesMax)
        if let operation {
            try admit(operation, of: call)
            return submit(operation, of: call, attemptBegun: call.begun)
        }
        if let procedure = try call.method.procedure(for: message, service: service) {
            return try start(procedure, of: call)
        }
        call.enter(.answering)
        let reply: @Sendable (EtcdService.Reply) -> Void = callback(for: call) { [self] result in
            switch result {
            case .success(let response):
                count(call, .ok)
                _ = answer(call, response)
            case .failure(let failure): refuse(call, failure)
            }
        }
        let (method, caller) = (call.method, call.caller)
        switch method {
        case .authenticate: Task { [service, connection] in reply(await service.signIn(message, on: connection)) }
        case .defragment, .moveLeader: Task { [service] in reply(await service.manage(method, message, for: caller)) }
        default: service.describe(method, message, for: caller, completion: reply)
        }
    }

    private func start(_ procedure: EtcdMethod.Procedure, of call: EtcdCall) throws(RPCError) {
        guard let transport else { return }
        guard !isDraining || !call.method.isLasting else { throw EtcdError.stopped }
        try admit(bytes: call.receivedBytes, canWrite: true, of: call)
        let steps = CallSteps(
            call, requests: requests, metrics: service.metrics(of: call.method), on: loop,
            outlet: outlet(of: call, transport))
        streams[call.id] = call
        call.enter(.stepping(steps))
        procedure(steps)
    }

    /// Counts a large request, which may wait long: for capacity, for a reader or for a leader.
    private func admit(_ operation: KeyOperation, of call: EtcdCall) throws(RPCError) {
        // The parts of a transaction take more memory than their text.
        let bytes = call.method == .txn ? max(call.receivedBytes, operation.byteCount) : call.receivedBytes
        try admit(bytes: bytes, canWrite: operation.canWrite, of: call)
    }

    private func admit(bytes: Int, canWrite: @autoclosure () -> Bool, of call: EtcdCall) throws(RPCError) {
        guard bytes > EtcdLimits.smallRequestBytesMax else { return }
        guard submittedBytes == 0 || submittedBytes + bytes <= service.submittedBytesMax(canWrite: canWrite()) else {
            throw EtcdMethod.tooManyRequests
        }
        submittedBytes += bytes
        call.noteSubmitted(MemoryGrant(bytes, for: .requests, in: service.output.memory))
    }

    /// A read waits for capacity also after its call has gone. Resuming the reads drops it.
    private func releaseRequest(ofCancelled call: EtcdCall) {
        let bytes = call.drainSubmittedBytes()
        submittedBytes -= bytes
        cancelledBytes += bytes
        guard cancelledBytes >= EtcdLimits.cancelledBytesMax else { return }
        cancelledBytes = 0
        loop.assumeIsolated().execute {
            self.requests.resume(self)
            self.transport?.flush()
        }
    }

    /// A Range counts once, with its first page.
    private func submit(_ operation: KeyOperation, of call: EtcdCall, attemptBegun begun: UInt64) {
        call.enter(.submitted(operation))
        var request = KeyTicket(
            from: self, tag: call.tag, caller: call.caller,
            counting: call.range == nil ? .request(service.operations.of(operation)) : .paid,
            receivedBytes: call.receivedBytes, begun: begun)
        (request.sender.id, request.sender.trace) = (call.headers.requestID, call.trace)
        // A client may allow a long read more than the default. A later page may have to wait for memory.
        let isLong = call.method == .range && (call.headers.timeout != nil || call.range != nil)
        let limit = isLong ? EtcdLimits.rangeNanosecondsMax : request.timeout
        let (timeout, spent) = (call.headers.timeout ?? .max, begun - call.begun)
        request.timeout = min(timeout - min(timeout, spent), limit + max(call.arrivalNanoseconds, spent) - spent)
        requests.submit(operation, request)
    }

    package func capacity(for tag: UInt64) -> AnswerCapacity {
        let id = EtcdCall.id(ofTag: tag)
        guard calls[id]?.tag == tag, let transport else { return .gone }
        return transport.capacity(forCall: id)
    }

    package func accept(_ given: KeyAnswer, to tag: UInt64) -> Int {
        guard let call = calls[EtcdCall.id(ofTag: tag)], call.tag == tag, case .submitted(let operation) = call.stage
        else { return 0 }
        do throws(RPCError) {
            switch (given, operation) {
            case (.number(let revision), _):
                var writer = ProtobufWriter(capacity: EtcdResponseHeader.bytesMax)
                writer.write(node.header(revision: revision))
                return answer(call, writer.bytes)
            case (.keyspace(let result), .keyspace(let request, _, _)): return try respond(to: request, result, call)
            case (.failed(let error, _), _) where error.mayPass: try hold(operation, of: call, after: given)
            default: throw EtcdError.status(of: given)
            }
        } catch {
            finish(call, error)
        }
        return 0
    }

    package func sendAnswers() { transport?.flush() }

    private func respond(
        to request: KeyspaceRequest, _ result: KeyspaceAnswer, _ call: EtcdCall
    ) throws(RPCError) -> Int {
        if let range = call.range {
            if case .refused(let refusal) = result.outcome {
                try range.noteRefusal(refusal)
            } else {
                try range.add(result.page(ofStep: 0))
            }
            proceed(with: range, of: call)
            return 0
        }
        // Our own client watches from the revision after this one, so it must learn of 0.
        let header = node.header(
            revision: call.headers.acceptsNoHistory ? result.revision : max(result.revision, 1))
        guard call.method == .range, case .transaction(_, let results) = result.outcome,
            case .range(let page)? = results.first, page.next != nil,
            case .transaction(let whole) = request, case .range(let query)? = whole.success.first,
            query.isCutShort(page)
        else { return answer(call, try call.method.response(to: request, result.outcome, header: header)) }
        guard node.history == .on else {
            // The next page can't be read at the same revision. A client that reads in pages asks for it by itself.
            guard query.limit > 0, !page.records.isEmpty else { throw EtcdError.historyIsOff }
            return answer(call, try call.method.response(to: request, result.outcome, header: header))
        }
        let range = try LongRange(query, header: header, output: service.output)
        try range.add(page)
        call.keep(range)
        streams[call.id] = call
        proceed(with: range, of: call)
        return 0
    }

    /// Sends parts of a long range until the transport is full, or a page must be read.
    private func proceed(with range: LongRange, of call: EtcdCall) {
        call.enter(.sending(range))
        while range.isMeasuring || transport?.capacity(forCall: call.id) == .free, let step = range.nextStep() {
            switch step {
            case .read(let query):
                call.enter(.answering)
                // This node has applied the first page's revision, so no leader is asked.
                let operation: KeyOperation = .keyspace(.only(.range(query)), session: nil, consistency: .stale)
                return later(call, in: 0) { $0.submit(operation, of: call, attemptBegun: MonotonicClock.now()) }
            case .send(let bytes, let part):
                // The layer has counted the request, but not these bytes.
                call.caller.count(bytes: bytes.count)
                service.operations.range.count(received: 0, sent: bytes.count)
                transport?.send(bytes, as: part, on: call.id)
                if case .last = part { return finish(call, nil) }
            }
        }
    }

    /// Submits an operation again after a pause, or throws its failure.
    private func hold(_ operation: KeyOperation, of call: EtcdCall, after failure: KeyAnswer) throws(RPCError) {
        askNode()
        if call.headers.requiresLeader, node.leader == 0 { throw EtcdError.noLeader.coded(.errorNotEnoughReplicas) }
        // A client with a session sends the request again by itself, and may find a better member.
        guard call.mayWait, !isDraining, call.headers.session == nil else { throw EtcdError.status(of: failure) }
        later(call, in: EtcdLimits.holdPauseNanoseconds) {
            $0.submit(operation, of: call, attemptBegun: MonotonicClock.now())
        }
    }
}

// MARK: - Waiting and ending

extension EtcdCalls {
    private func isOpen(_ call: EtcdCall) -> Bool { calls[call.id] === call }

    /// Runs `body` in a later task of the event loop, unless the call has ended by then.
    private func later(_ call: EtcdCall, in nanoseconds: Int64, _ body: @escaping (EtcdCalls) -> Void) {
        loop.assumeIsolated().scheduleTask(in: .nanoseconds(nanoseconds)) {
            guard self.isOpen(call) else { return }
            body(self)
            self.transport?.flush()
        }
    }

    /// A function for any thread, which makes `body` run on the loop, unless the call has ended by then.
    private func callback<Value: Sendable>(
        for call: EtcdCall, _ body: @escaping (Value) -> Void
    ) -> @Sendable (Value) -> Void {
        let run: (Value) -> Void = { [self] value in
            guard isOpen(call) else { return }
            body(value)
            transport?.flush()
        }
        let bound: NIOLoopBound<(Value) -> Void> = NIOLoopBound(run, eventLoop: loop)
        return { value in bound.eventLoop.execute { bound.value(value) } }
    }

    /// Sends a unary call's response, and returns its size.
    private func answer(_ call: EtcdCall, _ response: [UInt8]) -> Int {
        transport?.send(response, [], on: call.id)
        finish(call, nil)
        return response.count
    }

    /// Fails a call that the request layer does not count.
    private func refuse(_ call: EtcdCall, _ failure: RPCError) {
        let outcome: RequestOutcome = failure.code == .unavailable ? .unavailable : .rejected
        count(call, outcome)
        let id: String? = service.metrics(of: call.method).nameFailure(
            outcome, why: failure.message, given: call.headers.requestID)
        let status: RPCError = outcome == .unavailable ? failure.coded(.errorNotEnoughReplicas) : failure
        finish(call, status.with(FailedRequests.header, id))
    }

    private func count(_ call: EtcdCall, _ outcome: RequestOutcome) {
        let metrics = service.metrics(of: call.method)
        metrics.record(since: call.begun, outcome)
        metrics.recordSpan(since: call.begun, outcome, now: MonotonicClock.now())
    }

    private func finish(_ call: EtcdCall, _ failure: RPCError?) {
        submittedBytes -= call.drainSubmittedBytes()
        cancel(call.id)
        transport?.finish(call.id, with: failure)
    }
}
