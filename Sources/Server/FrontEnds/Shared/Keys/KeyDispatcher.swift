// Takes the operations on keys of one event loop to the engine. In one *pass*, the loop reads every socket that is
// ready. The dispatcher admits each request as it is parsed, and collects it. When the pass ends, the writes of all
// connections become a few proposals, and the reads share one confirmation that this node's state is current.
//
//   a plain SET       submit(BorrowedPut) - addWriter - handOver - propose - WritePass - finish
//   steps on keys     submit(KeySteps) - addInChain - addWriter, and on as above
//   any other write   submitOwned - start - addToPass - addInChain, and on as above
//   a GET             get - confirm - handOver - ConfirmedReads.serve
//
// Writes reach the log in the order of their submission. A refused request must never reach the store. A write that an
// entry defers is proposed again (see ``WriteChains``), and its client never learns of that. A write that returns
// values may wait for memory first (see ``LargeWrites``).
import AccessControl
import Base
package import Cluster
package import KeyValue
import NIOCore

/// The request layer of one event loop. Each request gets exactly one answer, unless its client is gone.
package final class KeyDispatcher {
    /// About as many passes as a busy loop has with the engine at once.
    private static let sparePassesMax: Int = 8

    let loop: any EventLoop
    let findStore: RequestLayer.Store
    private let open: OpenRequests
    private let users: UsersWait
    private let timer: WriteStageMetrics?
    /// Serves reads, and holds the store, which writes use too. Nil until a request finds that the node has started.
    private var reads: ConfirmedReads?

    /// The encoded writes of this pass, and their requests in the same order.
    private var writes = KeyValueWrites()
    private var pass: WritePass
    private var hasWriters: Bool = false
    /// Earlier passes that are answered.
    private var sparePasses: [WritePass] = []
    /// The sum of the writers' times of arrival, whose mean goes to the metrics. An integer would overflow.
    private var arrivalSum: Double = 0
    private var chains: WriteChains
    private var lane: LoopLane = LoopLane()
    private lazy var large: LargeWrites = LargeWrites(open) { [weak self] in self?.resume($0) }
    /// The reads of this pass, by their consistency. Nearly always they all have the same.
    private var readers: [(consistency: ReadConsistency, batch: RequestBatch)] = []
    private var isHandOverDue = false
    private var traffic: PassTraffic

    init(
        on loop: any EventLoop, timer: WriteStageMetrics?, output: OutputBudget, maySync: Bool,
        now: @escaping @Sendable () -> UInt64, store: @escaping RequestLayer.Store
    ) {
        traffic = PassTraffic(maySync: maySync)
        self.loop = loop
        self.timer = timer
        findStore = store
        chains = WriteChains(seed: now())
        open = OpenRequests(on: loop, output: output, now: now)
        users = UsersWait(open)
        pass = WritePass(of: open)
    }

    /// Carries the engine's answers to this loop.
    var mailbox: OpenRequests.Mailbox { open.mailbox }

    /// Nil until the node has started.
    package var store: (any KeyValueBatchService)? { reads?.store ?? (try? findStore().get()) }

    /// Why there is no ``store`` yet.
    package var startProblem: RequestError? { if case .failure(let error) = findStore() { error } else { nil } }

    /// Returns a function that any thread may call to run `body` on this loop. Calls close in time share one wake-up.
    package func callback<Value: Sendable>(_ body: @escaping (Value) -> Void) -> @Sendable (Value) -> Void {
        open.mailbox.callback(body)
    }

    /// Runs `body`, which submits a connection's requests. Those that end inside it update the metrics only once, and
    /// its reads that need the disk share a task.
    package func together(_ body: () -> Void) {
        // Unmanaged: once it is set, `reads` stays.
        open.tallying { reads.map(Unmanaged.passUnretained)?._withUnsafeGuaranteedRef { $0.together(body) } ?? body() }
    }

    /// Submits any operation.
    package func submit(_ operation: KeyOperation, _ request: KeyTicket) {
        // The bytes are copied if they are needed after the call.
        switch operation {
        case .get(let key, let consistency): key.withUnsafeBytes { get($0, consistency, request) }
        case .write(.put(let key, let value), nil):
            key.withUnsafeBytes { key in value.withUnsafeBytes { submit(BorrowedPut(key: key, value: $0), request) } }
        default: submitOwned(operation, request)
        }
    }

    /// Submits a read that goes through the log like a write, behind its connection's writes in flight and before the
    /// later ones. So those need not wait for each other. It may fail like a write too.
    package func submitAmongWrites(_ read: KeyspaceRequest, _ request: KeyTicket) {
        submitOwned(.keyspace(read, session: nil, consistency: .linearizable), request, isLogged: true)
    }

    private func submitOwned(_ operation: KeyOperation, _ request: KeyTicket, isLogged: Bool = false) {
        guard let opened = open.begin(request, isWrite: isLogged || operation.canWrite) else { return }
        guard opened.isWrite, mustWaitForUsers(request.caller) else { return start(operation, opened) }
        users.enqueue(opened, bytes: operation.byteCount) { [self] in start(operation, opened) }
    }

    /// Submits a put. It is answered by a number, or by a ``KeyspaceAnswer`` if it expires and had to wait.
    package func submit(_ put: BorrowedPut, _ request: consuming KeyTicket) {
        // A put that must wait outlives the socket's buffer, so it is copied.
        if mustWaitForUsers(request.caller) { return submitOwned(put.owned, request) }
        // A plain put is never deferred, so it needs a chain only behind a write that may be.
        if request.sender.writeOrder?.isClear == false { return submitInChain(put, request) }
        guard let write = open.begin(consume request, isWrite: true) else { return }
        guard admit(.write, key: put.key, bytes: put.byteCount, write), reads != nil || started(for: write) != nil
        else { return }
        do throws(RequestError) {
            try writes.append(put)
        } catch {
            return open.answer(write, with: .failed(error))
        }
        addWriter(consume write)
    }

    private func submitInChain(_ put: BorrowedPut, _ request: KeyTicket) {
        let order = request.sender.writeOrder
        guard order?.takesWrite != false else { return submitOwned(put.owned, request) }
        guard let write = open.begin(request, isWrite: true), admit(.write, key: put.key, bytes: put.byteCount, write),
            started(for: write) != nil
        else { return }
        addInChain(write, as: .plain, in: order) { (chain) throws(RequestError) in try writes.append(put, in: chain) }
    }

    /// Submits steps that write, as their ``KeySteps/owned`` operation. They are copied only if they have to wait.
    package func submit(_ steps: KeySteps, _ request: consuming KeyTicket) {
        let (order, caller) = (request.sender.writeOrder, request.caller)
        let returnsValues = steps.traits.contains(.returnsValues)
        guard steps.isValid, order?.takesWrite != false, !mustWaitForUsers(caller), !returnsValues || !large.isScarce
        else { return submitOwned(steps.owned, request) }
        guard var write = open.begin(consume request, isWrite: true) else { return }
        if caller.isChecked {
            guard let operation = admit(steps.withoutValues, bytes: steps.dataBytes, write) else { return }
            if caller.isUser, case .keyspace(let reading, _, _) = operation { write.keyspace = reading }
        }
        guard reads != nil || started(for: write) != nil else { return }
        addInChain(write, as: steps.increment == nil ? .keyspace : .plain, in: order, mayWaitForMemory: returnsValues) {
            writes.append(steps, in: $0)
        }
    }

    /// Submits a read. The buffer is read only during the call.
    package func get(_ key: UnsafeRawBufferPointer, _ consistency: ReadConsistency, _ request: KeyTicket) {
        guard var read = open.begin(request, isWrite: false) else { return }
        guard admit(.read, key: key, bytes: key.count, read), let reads = started(for: read) else { return }
        read.isCheckedAgain = request.caller.needsConfirmation(for: consistency)
        if let problem = KeyValueLimits.check(key: key, valueBytes: 0) {
            return open.answer(read, with: .failed(problem))
        }
        confirm(read, key: key, consistency, reads)
    }

    /// Serves linearizable reads together and inside the call, which spares each its own request. The connection must
    /// have no request in flight. As for any read, the caller needs the permission before and after the store is read.
    /// The buffers are valid only during the calls.
    /// - Parameters:
    ///   - areOneRequest: the keys are read at one moment, and count only if all are served.
    ///   - sendsValues: false if the answers take no memory for the values.
    ///   - accept: encodes a value, or returns false if the connection has no capacity.
    /// - Returns: how many keys were served, from the first on. The next request must be submitted.
    package func getAtOnce(
        _ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, areOneRequest: Bool = false, sendsValues: Bool = true,
        by caller: Caller, operation: OperationMetrics, begun: UInt64, _ accept: (BorrowedValue?) -> Bool
    ) -> Int {
        // Rates and traces need to see each read.
        guard operation.tracer == nil, !caller.isChecked || !caller.authenticator.limits.hasRates,
            let store = reads?.store, store.readsAtOnce
        else { return 0 }
        let allowed = caller.isChecked ? caller.readablePrefix(of: keys) : keys
        var (place, sent) = (0, 0)
        let count = store.withValuesAtOnce(of: allowed) { value in
            let bytes = sendsValues ? value?.bytes.count ?? 0 : 0
            let answerBytes = areOneRequest ? sent + bytes : bytes
            guard answerBytes <= MemoryBudget.smallBytesMax || reads?.large.admits(answerBytes) == true,
                !caller.isChecked || caller.isConfirmed && caller.mayRead(allowed[place]), accept(value)
            else { return false }
            (place, sent) = (place + 1, sent + bytes)
            return true
        }
        guard count >= (areOneRequest ? keys.count : 1) else { return 0 }
        traffic.noteRead()
        operation.record(since: begun, .ok, count: areOneRequest ? 1 : UInt64(count))
        operation.count(received: keys.prefix(count).reduce(0) { $0 + $1.count }, sent: sent)
        return count
    }

    /// Admits an operation, and passes it on to the reads or to the pass's writes.
    private func start(_ wanted: KeyOperation, _ opened: consuming OpenRequest) {
        let caller = opened.request.caller
        guard var operation = caller.isChecked ? admit(wanted, bytes: wanted.byteCount, opened) : wanted,
            let reads = started(for: opened)
        else { return }
        if case .keyspace(let request, let session, let consistency) = operation {
            if let refusal = reads.store.refusal(of: request) { return open.answer(opened, with: .keyspace(refusal)) }
            if !opened.isWrite || caller.isUser || request.isAdministrative || request.namedLease != nil {
                opened.keyspace = request
            }
            guard opened.isWrite else {
                opened.isCheckedAgain = caller.needsConfirmation(for: consistency)
                return confirm(opened, key: .noBytes, consistency, reads)
            }
            if request.isWhole, reads.store.lacksWholeTransactions {
                opened.keyspace = request
                operation = .keyspace(request.allowingParts, session: session, consistency: consistency)
            }
        }
        let order = opened.request.sender.writeOrder
        if let order, order.mustWait { return order.enqueue(WriteOrder.Waiter(write: .new(operation), open: opened)) }
        addToPass(.new(operation), opened, in: order, reads.store)
    }

    /// Passes an operation through the admission, and checks that its session is the caller's own.
    /// - Returns: the operation as the store may get it; nil if it is refused, and so answered.
    private func admit(_ operation: KeyOperation, bytes: Int, _ opened: OpenRequest) -> KeyOperation? {
        let caller = opened.request.caller
        do throws(AccessRefusal) {
            let permitted = try caller.admit(operation, bytes: bytes, for: opened.request)
            guard let failure = caller.failure(usingSession: operation.sessionClient) else { return permitted }
            open.answer(opened, with: .failed(failure))
        } catch {
            open.answer(opened, with: .refused(error))
        }
        return nil
    }

    /// Passes a plain read or put through the admission. Returns false if it is refused, and so answered.
    private func admit(_ action: Action, key: UnsafeRawBufferPointer, bytes: Int, _ opened: OpenRequest) -> Bool {
        guard opened.request.caller.isChecked else { return true }
        do throws(AccessRefusal) {
            try opened.request.caller.admit(action, key: key, bytes: bytes, for: opened.request)
            return true
        } catch {
            open.answer(opened, with: .refused(error))
            return false
        }
    }

    /// Serves a read, at once or under the confirmation of this pass.
    @inline(__always)  // A call would copy the request of every GET.
    private func confirm(
        _ read: consuming OpenRequest, key: UnsafeRawBufferPointer, _ consistency: ReadConsistency,
        _ reads: ConfirmedReads
    ) {
        traffic.noteRead()
        if reads.store.confirmAtOnce(consistency) { return reads.serve(read, key: key) }
        if let place = readers.firstIndex(where: { $0.consistency == consistency }) {
            return readers[place].batch.append(read, key: key)
        }
        scheduleHandOver()
        let batch = RequestBatch(of: open)
        batch.append(read, key: key)
        readers.append((consistency, batch))
    }

    /// Serves the reads that have waited for this client's capacity, or for an earlier read. The client then sends the
    /// answers.
    package func resume(_ client: any KeyClient) { reads?.resume(client) }

    /// Whether a write waits until the node's users are up to date. It must not overtake those that wait already.
    @inline(__always)  // A call would retain the caller of every write.
    private func mustWaitForUsers(_ caller: Caller) -> Bool { caller.isUser && (!users.isEmpty || !caller.isConfirmed) }

    private func addWriter(_ write: consuming OpenRequest) {
        if !exchange(&hasWriters, with: true) { scheduleHandOver() }
        if write.request.sender.writeOrder != nil { lane.isCollecting = true }
        traffic.noteWrite(of: write.request.sender.clientID)
        arrivalSum += Double(write.request.begun)
        pass.batch.append(consume write)
    }

    /// Returns the way to the store. If the node has not started yet, it answers the request and returns nil.
    private func started(for request: OpenRequest) -> ConfirmedReads? {
        if let reads { return reads }
        switch findStore() {
        case .success(let store): reads = ConfirmedReads(store: store, open: open, users: users)
        case .failure(let error): open.answer(request, with: .failed(error))
        }
        return reads
    }

    // MARK: Writes

    /// Adds a write to the pass's writes once it is next in order, in its connection's chain if it needs one.
    /// - Returns: false if it waits for memory, and the later writes of its connection behind it.
    @discardableResult
    private func addToPass(
        _ pending: PendingWrite, _ write: consuming OpenRequest, in order: WriteOrder?,
        _ store: any KeyValueBatchService
    ) -> Bool {
        if order?.isRefusing == true {
            open.answer(write, with: .failed(.noRoom(.behindRefusal)))
            return true
        }
        guard large.admits(pending) || write.request.client.mayOverdraw else {
            hold(WriteOrder.Waiter(write: pending, open: write), in: order)
            return false
        }
        let kind = WriteChains.Kind(pending, in: order, store)
        addInChain(write, as: kind, in: order, mayWaitForMemory: pending.mayWaitForMemory) {
            (chain) throws(RequestError) in
            switch pending {
            case .new(let operation): try writes.append(operation, in: chain)
            case .deferred(let encoded, _, _): writes.append(encoded, in: chain)
            }
        }
        return true
    }

    /// Lets `encode` add a write to the pass's writes, in the chain that it needs, if any.
    @inline(__always)  // A call would copy the request.
    private func addInChain(
        _ write: consuming OpenRequest, as kind: WriteChains.Kind, in order: WriteOrder?,
        mayWaitForMemory: Bool = false,
        encode: (ChainID?) throws(RequestError) -> Void
    ) {
        let placement = chains.place(kind, in: order)
        do throws(RequestError) {
            try encode(placement.chain)
        } catch {
            return open.answer(write, with: .failed(error))
        }
        addWriter(consume write)
        if let sent = chains.add(placement, in: order, mayWaitForMemory: mayWaitForMemory) { pass.keep(sent) }
    }

    private func hold(_ waiter: WriteOrder.Waiter, in order: WriteOrder?) {
        if let order {
            guard !order.isBusy else { return order.putBack(waiter) }
            order.hold()
        }
        large.enqueue((waiter, order))
    }

    /// Goes on with a write that has waited for memory, and with those behind it.
    private func resume(_ held: LargeWrites.Waiter) {
        guard let store = reads?.store else { return assertionFailure("a write waits only once the node runs") }
        if let order = held.order { order.end(isApplied: false) }
        if resume(held.write, in: held.order, store), let order = held.order { resumeWaiters(of: order, store) }
    }

    private func resumeWaiters(of order: WriteOrder, _ store: any KeyValueBatchService) {
        while let waiter = order.dequeue(now: open.now), resume(waiter, in: order, store) {}
    }

    /// Returns false if the write waits again.
    private func resume(_ waiter: WriteOrder.Waiter, in order: WriteOrder?, _ store: any KeyValueBatchService) -> Bool {
        guard waiter.open.deadline > open.now() else {
            open.answer(waiter.open, with: .failed(.noRoom(.waitedTooLong)))
            return true
        }
        return addToPass(waiter.write, waiter.open, in: order, store)
    }

    /// Answers a write, or proposes it again.
    /// - Parameters:
    ///   - admitted: nil if the request was answered at its deadline.
    ///   - encoded: finds the write in its run.
    private func finish(
        _ sent: DeferrableWrite, _ admitted: OpenRequest?, with applied: CommandAnswer,
        _ store: any KeyValueBatchService, encoded: () -> EncodedWrite
    ) {
        let deferral = applied.deferral
        if let deferral { chains.noteBreak(deferral) }
        var isApplied = false
        if let admitted {
            if deferral == nil {
                if case .success = applied.result { isApplied = true }
                let result = sent.isKeyspace ? admitted.answer(from: applied) : KeyAnswer(applied.result)
                answer(admitted, with: result, store)
            } else if let order = sent.order {
                order.takeBack(WriteOrder.Waiter(write: sent.again(encoded()), open: admitted), number: sent.number)
            } else {
                addToPass(sent.again(encoded()), admitted, in: nil, store)
            }
        }
        guard let order = sent.order else { return }
        order.end(isApplied: isApplied)
        if !order.isBusy { resumeWaiters(of: order, store) }
    }

    /// Answers a write. An answer that reports the end of a lease waits until the lease's keys are gone.
    private func answer(_ write: OpenRequest, with result: KeyAnswer, _ store: any KeyValueBatchService) {
        guard case .keyspace(let answer) = result, let lease = write.keyspace?.lease(endedIn: answer) else {
            return open.answer(write, with: result)
        }
        let (open, waiting) = (open, RequestBatch(of: open))
        waiting.append(write)
        let finished = open.mailbox.callback { (result: Result<KeyspaceAnswer, RequestError>) in
            guard let write = waiting.take(0) else { return }
            switch result {
            case .success(let answer): open.answer(write, with: .keyspace(answer))
            case .failure(let error): open.answer(write, with: .failed(error))
            }
        }
        store.finishEnd(ofLease: lease, answer, completion: finished)
    }

    // MARK: The end of a pass

    private func scheduleHandOver() {
        guard !exchange(&isHandOverDue, with: true) else { return }
        // NIO runs tasks once it has handled every socket that was ready.
        loop.assumeIsolatedUnsafeUnchecked().execute { self.handOver() }
    }

    private func handOver() {
        isHandOverDue = false
        guard let reads else { return assertionFailure("a pass collects requests only once the node runs") }
        if exchange(&hasWriters, with: false) {
            if traffic.endPass() {
                // No read arrived in such a pass, so the answers may leave before this task ends.
                open.mailbox.deliver {
                    reads.store.finishShortWrite(maySync: traffic.maySync) { propose(to: reads.store) }
                }
            } else if lane.isCollecting, lane.isBroken {
                // The pass is refused at once. Its answers must come before the next one begins, to mend the lane.
                open.mailbox.deliver { propose(to: reads.store) }
            } else {
                propose(to: reads.store)
            }
        }
        guard !readers.isEmpty else { return }
        for (consistency, batch) in exchange(&readers, with: []) {
            let confirmed = open.mailbox.callback { (confirmation: Result<Void, RequestError>) in
                reads.serve(batch, after: confirmation)
            }
            reads.store.confirm(consistency, reads: batch.count, completion: confirmed)
        }
    }

    /// Proposes the writes of a pass. Each *run* of similar writes is one proposal, and is answered as a whole.
    private func propose(to store: any KeyValueBatchService) {
        // A pass that the engine still holds is not used again, so that no answer can reach a later write.
        var spare = sparePasses.popLast()
        if !isKnownUniquelyReferenced(&spare) { spare = nil }
        let ended = exchange(&pass, with: spare ?? WritePass(of: open))
        var runs = writes.drain()
        let arrival = UInt64(exchange(&arrivalSum, with: 0) / Double(max(1, ended.batch.count)))
        for place in runs.indices { runs[place].arrival = arrival }
        let firstNumber = lane.place(&runs)
        ended.close(runs, firstNumber: firstNumber, largeBatch: large.endPass(), for: self)
        store.propose(runs) { run, result in ended.post(result, ofRun: run) }
    }

    /// Answers the writes of a run, or proposes them again.
    func finish(_ run: WritePass.Run, of pass: WritePass, with answer: WritePass.Answer) {
        if let first = run.firstDeferrable, let store = reads?.store {
            lazy var encoded = pass.writes(ofRun: answer.run)
            for (place, request) in run.requests.enumerated() {
                let write = pass.batch.take(request)
                finish(pass.deferrable[first + place], write, with: answer.result.answer(at: place), store) {
                    encoded[place]
                }
            }
        } else {
            for (place, request) in run.requests.enumerated() {
                guard let write = pass.batch.take(request) else { continue }
                switch answer.result {
                case .success(.first(let first)): open.answer(write, with: .number(first &+ UInt64(place)))
                default: open.answer(write, with: KeyAnswer(answer.result.answer(at: place).result))
                }
            }
        }
        if let first = pass.firstNumber { lane.end(first + UInt64(answer.run)) }
        guard let timer, case .success = answer.result else { return }
        timer.record(.answer, of: .keys, nanoseconds: timer.now() - answer.applied, writes: run.requests.count)
    }

    func reuse(_ pass: WritePass) { if sparePasses.count < Self.sparePassesMax { sparePasses.append(pass) } }
}

extension OpenRequest {
    /// The client's answer to a ``KeyspaceRequest`` that went through the log.
    fileprivate func answer(from applied: CommandAnswer) -> KeyAnswer {
        switch applied.keyspaceAnswer.flatMap({ keyspace?.checkingWhole($0) ?? .success($0) }) {
        case .failure(let error): return .failed(error)
        case .success(let answer):
            guard request.caller.isUser, let written = keyspace,
                !request.caller.mayStillRead(written)
            else { return .keyspace(answer) }
            // A refusal would say that nothing was stored.
            return .failed(
                .unknown("the caller has lost the permission to read the answer; the request may have been applied"))
        }
    }
}
