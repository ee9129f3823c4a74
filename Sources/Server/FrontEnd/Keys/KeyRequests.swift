// Checks the requests of one event loop, and collects them. What the loop reads in one pass, from all its connections,
// goes to the engine together when the pass ends: the writes as few proposals, the reads under one confirmation.
//
// Writes reach the log in the order of their submission. A refused request must never reach the store.
// A write that an entry defers is proposed again; its client never learns of that.
import AccessControl
import Base
import Cluster
package import KeyValue
import NIOCore

/// The request layer of one event loop. Each request gets exactly one answer, unless its client is gone.
package final class KeyRequests {
    let loop: any EventLoop
    let findStore: RequestLayer.Store
    private let open: OpenRequests
    private let users: UsersWait
    /// Nil until the node has started.
    private var reads: ConfirmedReads?

    private var writes = KeyValueWrites()
    private var writers: RequestBatch?
    /// Those of `writes` that an entry may defer.
    private var deferrable: [DeferrableWrite] = []
    /// The connections that have such writes in flight.
    private var busyOrders: Int = 0
    /// Loops and nodes begin at different slots, so that their chains rarely share one.
    private var chainSlot: UInt8 = .random(in: 0...UInt8.max)
    private var knownBreak: UInt64 = 0
    /// Nearly always one.
    private var readers: [(consistency: ReadConsistency, batch: RequestBatch)] = []
    private var isHandOverDue = false

    init(on loop: any EventLoop, store: @escaping RequestLayer.Store) {
        self.loop = loop
        findStore = store
        open = OpenRequests(on: loop)
        users = UsersWait(open)
    }

    /// Carries the engine's answers to this loop.
    var mailbox: OpenRequests.Mailbox { open.mailbox }

    /// Submits any operation.
    package func submit(_ operation: KeyOperation, _ request: KeyRequest) {
        let change: KeyValueChange
        switch operation {
        // The key is copied if it is needed after the call.
        case .get(let key, let consistency): return key.withUnsafeBytes { get($0, consistency, request) }
        case .write(let write, let session): change = .write(write, session: session)
        case .openSession: change = .openSession(request.caller.sessionOwner)
        case .closeSession(let client): change = .closeSession(client: client)
        case .keyspace(let wanted, let session, let consistency):
            return wanted.canWrite ? write(wanted, session, request) : read(wanted, consistency, request)
        }
        guard let write = open.admit(request, isWrite: true) else { return }
        let bytes = operation.byteCount
        if mustWaitForUsers(request.caller) {
            users.enqueue(write, bytes: bytes) { [self] in add(change, bytes: bytes, write) }
        } else {
            add(change, bytes: bytes, write)
        }
    }

    /// Submits a put without a session. The buffers are read only during the call.
    package func put(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, _ request: KeyRequest) {
        guard !request.caller.isChecked, !isBehindDeferrable(request) else {
            return submit(.write(.put(key: Array(key), value: Array(value)), session: nil), request)
        }
        guard let write = open.admit(request, isWrite: true), started(for: write) != nil else { return }
        do throws(RequestError) {
            try writes.put(key: key, value: value)
            addWriter(write)
        } catch {
            open.answer(write, with: .failed(error))
        }
    }

    /// Submits a put without a session, whose key ends after 1 to ``KeyValueWrites/timeToLiveMax`` milliseconds. It is
    /// answered like a plain put. The buffers are read only during the call.
    package func put(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, milliseconds: Int64, _ request: KeyRequest
    ) {
        guard let write: OpenRequest = open.admit(request, isWrite: true) else { return }
        guard mustWaitForUsers(request.caller) else {
            return add(key: key, value: value, milliseconds: milliseconds, write)
        }
        let (key, value): ([UInt8], [UInt8]) = (Array(key), Array(value))
        users.enqueue(write, bytes: key.count + value.count) { [self] in
            // Both are copied before the call returns.
            key.withUnsafeBytes { key in
                value.withUnsafeBytes { add(key: key, value: $0, milliseconds: milliseconds, write) }
            }
        }
    }

    /// Submits a read. The buffer is read only during the call.
    package func get(_ key: UnsafeRawBufferPointer, _ consistency: ReadConsistency, _ request: KeyRequest) {
        guard var read = open.admit(request, isWrite: false) else { return }
        if request.caller.isChecked {
            do throws(AccessRefusal) {
                try request.caller.require(.read, .key(Array(key)))
                try request.countAgainstRates(bytes: key.count)
            } catch {
                return open.answer(read, with: .refused(error))
            }
            read.isCheckedAgain = request.caller.needsConfirmation(for: consistency)
        }
        guard let reads = started(for: read) else { return }
        if let problem = KeyValueLimits.check(key: key, valueBytes: 0) {
            return open.answer(read, with: .failed(problem))
        }
        confirm(read, key: key, consistency, reads)
    }

    /// Serves a read, at once or under the confirmation of this pass.
    @inline(__always)  // a call would copy the request of every GET
    private func confirm(
        _ read: consuming OpenRequest, key: UnsafeRawBufferPointer, _ consistency: ReadConsistency,
        _ reads: ConfirmedReads
    ) {
        if reads.store.confirmAtOnce(consistency) { return reads.serve(read, key: key) }
        if let place = readers.firstIndex(where: { $0.consistency == consistency }) {
            return readers[place].batch.append(read, key: key)
        }
        let batch = beginBatch()
        batch.append(read, key: key)
        readers.append((consistency, batch))
    }

    /// Serves the reads that found no room in this client. The client then sends the answers.
    package func resume(_ client: any KeyClient) { reads?.resume(client) }

    /// While earlier writes wait, later ones must not overtake them.
    private func mustWaitForUsers(_ caller: Caller) -> Bool { caller.isUser && (!users.isEmpty || !caller.isConfirmed) }

    /// Checks a change by users that are up to date, and adds it to the pass's writes.
    private func add(_ change: KeyValueChange, bytes: Int, _ write: OpenRequest) {
        let caller = write.request.caller
        if caller.isChecked {
            do throws(AccessRefusal) {
                try caller.require(change)
                try write.request.countAgainstRates(bytes: bytes)
            } catch {
                return open.answer(write, with: .refused(error))
            }
            if let failure = caller.failure(usingSession: change.session) {
                return open.answer(write, with: .failed(failure))
            }
        }
        guard let reads = started(for: write) else { return }
        if change.isDelete || isBehindDeferrable(write.request) { return enqueue(.change(change), write, reads.store) }
        do throws(RequestError) {
            try writes.append(change)
            addWriter(write)
        } catch {
            open.answer(write, with: .failed(error))
        }
    }

    private func add(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, milliseconds: Int64, _ write: OpenRequest
    ) {
        if write.request.caller.isChecked {
            do throws(AccessRefusal) {
                try write.request.caller.require(.write, .key(Array(key)))
                try write.request.countAgainstRates(bytes: key.count + value.count)
            } catch {
                return open.answer(write, with: .refused(error))
            }
        }
        guard let reads = started(for: write) else { return }
        if isBehindDeferrable(write.request) {
            let put = OwnedWrite.expiringPut(key: Array(key), value: Array(value), milliseconds: milliseconds)
            return enqueue(put, write, reads.store)
        }
        do throws(RequestError) {
            try writes.put(key: key, value: value, milliseconds: milliseconds)
            addWriter(write)
        } catch {
            open.answer(write, with: .failed(error))
        }
    }

    private func addWriter(_ write: consuming OpenRequest) {
        if writers == nil { writers = beginBatch() }
        writers?.append(write)
    }

    /// Answers the request if the node has not started yet.
    private func started(for request: OpenRequest) -> ConfirmedReads? {
        if let reads { return reads }
        switch findStore() {
        case .success(let store): reads = ConfirmedReads(store: store, open: open, users: users)
        case .failure(let error): open.answer(request, with: .failed(error))
        }
        return reads
    }

    // MARK: Keys with revisions

    private func read(_ wanted: KeyspaceRequest, _ consistency: ReadConsistency, _ request: KeyRequest) {
        guard var read: OpenRequest = open.admit(request, isWrite: false),
            let (permitted, reads) = check(wanted, session: nil, read)
        else { return }
        read.keyspace = OpenRequest.Keyspace(permitted)
        read.isCheckedAgain = request.caller.needsConfirmation(for: consistency)
        confirm(read, key: .noKey, consistency, reads)
    }

    private func write(_ wanted: KeyspaceRequest, _ session: WriteSequence?, _ request: KeyRequest) {
        guard let write: OpenRequest = open.admit(request, isWrite: true) else { return }
        guard mustWaitForUsers(request.caller) else { return add(wanted, session, write) }
        users.enqueue(write, bytes: wanted.byteCount) { [self] in add(wanted, session, write) }
    }

    private func add(_ wanted: KeyspaceRequest, _ session: WriteSequence?, _ write: OpenRequest) {
        guard let (permitted, reads) = check(wanted, session: session, write) else { return }
        var write: OpenRequest = write
        if write.request.caller.isUser || permitted.isAdministrative {
            write.keyspace = OpenRequest.Keyspace(permitted)
        }
        enqueue(.request(permitted, session: session), write, reads.store)
    }

    /// Returns the request as the store may get it, or answers it.
    private func check(
        _ wanted: KeyspaceRequest, session: WriteSequence?, _ admitted: OpenRequest
    ) -> (KeyspaceRequest, ConfirmedReads)? {
        let caller: Caller = admitted.request.caller
        var permitted: KeyspaceRequest = wanted
        if caller.isChecked {
            do throws(AccessRefusal) {
                permitted = try caller.permitted(wanted)
                switch wanted {
                // A rate must not cost a client its leases.
                case .renewLease: caller.count(bytes: admitted.request.receivedBytes)
                default: try admitted.request.countAgainstRates(bytes: wanted.byteCount)
                }
            } catch {
                open.answer(admitted, with: .refused(error))
                return nil
            }
            if let failure: RequestError = caller.failure(usingSession: session?.client) {
                open.answer(admitted, with: .failed(failure))
                return nil
            }
        }
        guard let reads: ConfirmedReads = started(for: admitted) else { return nil }
        guard let refusal: KeyspaceAnswer = reads.store.refusal(of: permitted) else { return (permitted, reads) }
        open.answer(admitted, with: .keyspace(refusal))
        return nil
    }

    // MARK: Writes that an entry may defer

    private func isBehindDeferrable(_ request: KeyRequest) -> Bool {
        busyOrders > 0 && request.client.writeOrder?.isBusy == true
    }

    private func enqueue(_ write: OwnedWrite, _ admitted: OpenRequest, _ store: any KeyValueBatchService) {
        let order = admitted.request.client.writeOrder
        if let order, order.mustWait { return order.enqueue(WriteOrder.Waiter(write: write, open: admitted)) }
        send(write, admitted, in: order, store)
    }

    /// Adds a write whose turn has come to the pass's writes.
    private func send(
        _ write: OwnedWrite, _ admitted: OpenRequest, in order: WriteOrder?, _ store: any KeyValueBatchService
    ) {
        let (allowsChains, isBehind) = (store.allowsChains, order?.isBusy == true)
        let isPlain =
            switch write {
            case .request: false
            // A delete copies its values to the history, and an entry with too many of them would lose that.
            case .change(let change): !(change.isDelete && order != nil && allowsChains && store.keepsHistory)
            case .expiringPut: true
            }
        var chain = isBehind ? order?.chain : nil
        if order != nil, allowsChains, !isBehind, !isPlain {
            chainSlot &+= 1
            chain = ChainID(slot: chainSlot, knownBreak: knownBreak)
        }
        do throws(RequestError) {
            try writes.append(write, in: chain, countsNet: allowsChains)
        } catch {
            return open.answer(admitted, with: .failed(error))
        }
        addWriter(admitted)
        guard isBehind || !isPlain else { return }
        if order != nil, !isBehind { busyOrders += 1 }
        let number = order?.send(in: chain, isPlain: isPlain) ?? 0
        deferrable.append(DeferrableWrite(write: write, order: order, number: number, countsNet: allowsChains))
    }

    /// Answers a write, or proposes it again.
    /// - Parameter admitted: nil if the request was answered at its deadline.
    private func finish(
        _ sent: DeferrableWrite, _ admitted: OpenRequest?, with applied: CommandAnswer,
        _ store: any KeyValueBatchService
    ) {
        let deferral = applied.deferral
        knownBreak = max(knownBreak, deferral ?? 0)
        var isApplied = false
        if let admitted {
            if deferral == nil, sent.countsNet || !(store.allowsChains && sent.mayFitNet(after: applied)) {
                if case .success = applied.result { isApplied = true }
                open.answer(admitted, with: admitted.answer(to: sent.write, from: applied))
            } else if let order = sent.order {
                order.takeBack(WriteOrder.Waiter(write: sent.write, open: admitted), number: sent.number)
            } else {
                send(sent.write, admitted, in: nil, store)
            }
        }
        guard let order = sent.order else { return }
        order.end(isApplied: isApplied)
        guard !order.isBusy else { return }
        busyOrders -= 1
        while let waiter = order.dequeue(now: MonotonicClock.now) {
            if waiter.open.deadline > MonotonicClock.now() {
                send(waiter.write, waiter.open, in: order, store)
            } else {
                open.answer(waiter.open, with: .failed(PendingRequests.Kind.read.timeout))
            }
        }
    }

    // MARK: The end of a pass

    private func beginBatch() -> RequestBatch {
        if !isHandOverDue {
            isHandOverDue = true
            // NIO runs tasks once it has handled every socket that was ready.
            loop.assumeIsolatedUnsafeUnchecked().execute { self.handOver() }
        }
        return open.beginBatch()
    }

    private func handOver() {
        isHandOverDue = false
        guard let reads else { return }
        if let batch = writers.take() { propose(batch, to: reads.store) }
        for (consistency, batch) in exchange(&readers, with: []) {
            let confirmed = open.mailbox.callback { (confirmation: Result<Void, RequestError>) in
                reads.serve(batch, after: confirmation)
            }
            reads.store.confirm(consistency, reads: batch.count, completion: confirmed)
        }
    }

    private func propose(_ batch: RequestBatch, to store: any KeyValueBatchService) {
        let runs = writes.drain()
        let sent = exchange(&deferrable, with: [])
        deferrable.reserveCapacity(sent.count)
        // Where each run begins in `batch` and in `sent`.
        var starts = [(batch: 0, sent: 0)]
        for run in runs {
            let last = starts[starts.count - 1]
            starts.append((last.batch + run.count, last.sent + (run.isAnsweredEach ? run.count : 0)))
        }
        let answered = open.mailbox.callback { [self, starts] (run: Int, result: Result<RunAnswer, RequestError>) in
            let (start, end) = (starts[run], starts[run + 1])
            for place in 0..<end.batch - start.batch {
                let write = batch.take(start.batch + place)
                if start.sent < end.sent {
                    finish(sent[start.sent + place], write, with: result.answer(at: place), store)
                } else if let write {
                    switch result {
                    case .success(.first(let first)): open.answer(write, with: .number(first &+ UInt64(place)))
                    default: open.answer(write, with: KeyAnswer(result.answer(at: place).result))
                    }
                }
            }
        }
        store.propose(runs) { answered(($0, $1)) }
    }
}

extension OpenRequest {
    /// What the client is told of a write that went through the log.
    fileprivate func answer(to write: OwnedWrite, from applied: CommandAnswer) -> KeyAnswer {
        guard case .request = write else { return KeyAnswer(applied.result) }
        switch applied.keyspaceAnswer {
        case .failure(let error): return .failed(error)
        case .success(let answer):
            guard request.caller.isUser, let written: KeyspaceRequest = keyspace?.request,
                !request.caller.mayStillRead(written)
            else { return .keyspace(answer) }
            // A refusal would say that nothing was stored.
            return .failed(.unknown("the permission to read the answer has ended; the request may have been applied"))
        }
    }
}

extension KeyRequest {
    fileprivate func countAgainstRates(bytes: Int) throws(AccessRefusal) {
        if operation != nil { try caller.admit(bytes: max(bytes, receivedBytes)) }
    }
}

extension KeyValueChange {
    fileprivate var isDelete: Bool {
        switch self {
        case .write(.delete, _), .write(.deleteCounting, _): true
        default: false
        }
    }

    /// The client number of the session that the change uses.
    fileprivate var session: UInt64? {
        switch self {
        case .write(_, let session): session?.client
        case .closeSession(let client): client
        case .openSession: nil
        }
    }
}
