// Serves reads whose freshness is confirmed. A value in memory goes from the store into the connection's buffer on the
// event loop; only a read that needs the disk goes to a reader. A confirmed read may be served at any later time, so it
// waits while its connection has no capacity: a value must never be read for a client that can't take it.
//
// Every way to the store passes `findsCapacity`, also that of a read that is repeated. A connection with a `ReadOrder`
// lets only its oldest read through. If that one needs the disk, the GETs behind it join its task and form a *run*,
// which the reader reads in order.
import AccessControl
import Base
import Cluster
import KeyValue
import NIOCore

/// The confirmed reads of one event loop.
final class ConfirmedReads {
    /// The tasks that one event loop may have on the reader threads. Further reads wait until their deadline.
    static let diskTasksMax = 2
    /// Keys wait in batches of this size, and a task takes several batches. A run may make a batch as large as a task.
    static let diskBatchKeysMax: Int = 32
    /// A task ends after this many keys, or this many bytes of values. The remaining keys go into a later task.
    /// A connection's later reads wait in order, until their deadline.
    static let diskTaskKeysMax = 128
    static let diskTaskBytesMax = 1024 * 1024
    /// The transactions and ranges of one connection that the reader threads run at a time, so that one client can't
    /// fill their queue. The others wait until their deadline. A connection with a ``ReadOrder`` runs only one.
    static let evaluationsMax: Int = 2

    let store: any KeyValueBatchService
    let large: LargeReads
    private let open: OpenRequests
    private let users: UsersWait
    /// By client. They have no deadline: like the requests in its socket, they wait as long as the connection lives.
    private var withoutCapacity: [ObjectIdentifier: [(read: OpenRequest, key: [UInt8])]] = [:]
    private var forDisk = CircularBuffer<RequestBatch>()
    private var diskTasks = 0
    /// More reads of the same connection may follow at once, so the newest batch for the disk does not start yet.
    private var isCollecting: Bool = false
    /// By client, so that the long ranges of one do not make the others queue here. Each batch is one read.
    private var evaluations: [ObjectIdentifier: (running: Int, waiting: CircularBuffer<RequestBatch>)] = [:]

    init(store: any KeyValueBatchService, open: OpenRequests, users: UsersWait) {
        self.store = store
        self.open = open
        self.users = users
        large = LargeReads(open)
    }

    func serve(_ batch: RequestBatch, after confirmation: Result<Void, RequestError>) {
        together {
            batch.drain { _, read, key in
                switch confirmation {
                case .success: serve(read, key: key)
                case .failure(let error): open.answer(read, with: .failed(error))
                }
            }
        }
    }

    /// Runs `body`, which serves several reads. A run goes to its reader only once it is complete.
    func together(_ body: () -> Void) {
        let wasCollecting = exchange(&isCollecting, with: true)
        body()
        isCollecting = wasCollecting
        if !wasCollecting { startDiskTasks() }
    }

    /// - Parameter key: empty for a request about keys with revisions.
    func serve(_ read: OpenRequest, key: UnsafeRawBufferPointer) {
        if let request = read.keyspace { return serve(read, request) }
        guard findsCapacity(read, key: key), !store.withValueInMemory(of: key, { release($0, to: read, key: key) })
        else {
            return
        }
        // This read begins a run, so the one before it is complete.
        if isCollecting { startDiskTasks() }
        if forDisk.last.map({ $0.isDone || $0.count >= Self.diskBatchKeysMax }) ?? true {
            forDisk.append(RequestBatch(of: open))
        }
        forDisk.last?.append(read, key: key)
        if !isCollecting { startDiskTasks() }
    }

    func resume(_ client: any KeyClient) {
        if let order = client.readOrder { return together { resume(client, in: order) } }
        guard let reads = withoutCapacity.removeValue(forKey: ObjectIdentifier(client)) else { return }
        open.setAside(-reads.count)
        let now = open.now()
        for (var read, key) in reads {
            read.deadline = now + read.request.timeout
            serve(read, key: key)
        }
    }

    /// Serves the waiting reads from the oldest on, until one must wait again.
    private func resume(_ client: any KeyClient, in order: ReadOrder) {
        var tag = client.firstUnanswered(from: 0)
        guard client.capacity(for: tag) != .gone else {
            let reads = order.drain()
            open.setAside(-reads.count)
            return reads.forEach(open.abandon)
        }
        let now = open.now()
        while let waiter = order.dequeue(tag, now: now) {
            open.setAside(-1)
            if waiter.read.deadline < now {
                open.answer(waiter.read, with: .failed(PendingRequests.Kind.read.timeout))
            } else {
                serve(waiter.read, key: waiter.key)
            }
            if order.contains(tag) { return }
            tag = client.firstUnanswered(from: tag + 1)
        }
    }

    private func serve(_ read: OpenRequest, key: [UInt8]) {
        // The key is copied if it is needed after the call.
        key.withUnsafeBytes { serve(read, key: $0) }
    }

    /// Whether the read may access the store now. If not, it waits, joins a run, or ends.
    /// - Parameter isInRun: the reads before it are in the same task.
    private func findsCapacity(_ read: OpenRequest, key: UnsafeRawBufferPointer, isInRun: Bool = false) -> Bool {
        switch read.request.client.capacity(for: read.request.tag) {
        case .free: return true
        case .behind where isInRun: return true
        case .behind: if !joinRun(read, key: key) { setAside(read, key: key, isFull: false) }
        case .full: setAside(read, key: key, isFull: true)
        case .gone: open.abandon(read)
        }
        return false
    }

    private func admits(_ bytes: Int, for read: OpenRequest) -> Bool {
        large.admits(bytes, with: read.grant) || read.request.client.mayOverdraw
    }

    private func setAside(_ read: OpenRequest, key: UnsafeRawBufferPointer, isFull: Bool) {
        // The wait for a client has no deadline, so it must hold no memory of the others.
        var read = read
        read.grant = nil
        if let order = read.request.client.readOrder {
            order.enqueue(ReadOrder.Waiter(read: read, key: Array(key)), isFull: isFull)
        } else {
            withoutCapacity[ObjectIdentifier(read.request.client), default: []].append((read, Array(key)))
        }
        open.setAside(1)
    }

    // MARK: The disk

    /// Puts a GET behind its connection's previous read, if that is the last one that waits for a reader.
    private func joinRun(_ read: OpenRequest, key: UnsafeRawBufferPointer) -> Bool {
        guard read.keyspace == nil, let batch = forDisk.last, batch.count < Self.diskTaskKeysMax,
            let previous = batch.last, previous.client === read.request.client,
            previous.client.firstUnanswered(from: previous.tag + 1) == read.request.tag
        else { return false }
        batch.append(read, key: key)
        return true
    }

    private func startDiskTasks() {
        while diskTasks < Self.diskTasksMax, !forDisk.isEmpty {
            let batch = RequestBatch(of: open)
            var keys: [[UInt8]] = []
            let share = (forDisk.count + Self.diskTasksMax - 1) / Self.diskTasksMax
            for _ in 0..<min(share, Self.diskTaskKeysMax / Self.diskBatchKeysMax) {
                guard keys.count + (forDisk.first?.count ?? 0) <= Self.diskTaskKeysMax else { break }
                forDisk.popFirst()?.drain { _, read, key in
                    guard findsCapacity(read, key: key, isInRun: true) else { return }
                    batch.append(read, key: key)
                    keys.append(Array(key))
                }
            }
            guard !keys.isEmpty else { continue }
            diskTasks += 1
            let done = open.mailbox.callback { [self] (results: [Result<[UInt8]?, RequestError>]) in
                finish(batch, results)
            }
            store.read(keys, bytesMax: Self.diskTaskBytesMax, completion: done)
        }
    }

    private func finish(_ batch: RequestBatch, _ results: [Result<[UInt8]?, RequestError>]) {
        together {
            batch.drain { place, read, key in
                guard place < results.count, !isBehind(read.request) else { return serve(read, key: key) }
                switch results[place] {
                case .success(let value): value.withBytes { release($0, to: read, key: key) }
                case .failure(let error): open.answer(read, with: .failed(error))
                }
            }
            diskTasks -= 1
        }
    }

    /// Whether an earlier read of its run has no answer. That one may be repeated, so this one's value is too old.
    private func isBehind(_ request: KeyTicket) -> Bool {
        request.client.readOrder != nil && request.client.firstUnanswered(from: 0) != request.tag
    }

    // MARK: Transactions and ranges

    private func serve(_ read: OpenRequest, _ request: KeyspaceRequest) {
        guard findsCapacity(read, key: .noBytes) else { return }
        if let answer = store.answerInMemory(request) { return release(answer, to: read, request) }
        let client = read.request.client
        let batch = RequestBatch(of: open)
        batch.append(read)
        guard evaluations[ObjectIdentifier(client)]?.running ?? 0 < Self.evaluationsMax else {
            evaluations[ObjectIdentifier(client)]?.waiting.append(batch)
            return
        }
        evaluations[ObjectIdentifier(client), default: (0, CircularBuffer(initialCapacity: 1))].running += 1
        let done = open.mailbox.callback { [self] (result: Result<KeyspaceAnswer, RequestError>) in
            if let read = batch.take(0) {
                switch result {
                case .success(let answer): release(answer, to: read, request)
                case .failure(let error): open.answer(read, with: .failed(error))
                }
            }
            finishEvaluation(of: client)
        }
        let (deadline, now) = (read.deadline, open.now)
        store.read(request, unless: { now() >= deadline }, completion: done)
    }

    private func finishEvaluation(of client: any KeyClient) {
        let id = ObjectIdentifier(client)
        evaluations[id]?.running -= 1
        while evaluations[id]?.running ?? 0 < Self.evaluationsMax, let batch = evaluations[id]?.waiting.popFirst() {
            if let read = batch.take(0) { serve(read, key: .noBytes) }
        }
        if evaluations[id]?.running == 0 { evaluations[id] = nil }
    }

    // MARK: Permissions

    private func release(_ answer: KeyspaceAnswer, to read: OpenRequest, _ request: KeyspaceRequest) {
        if case let bytes = answer.memoryBytes, !admits(bytes, for: read) {
            return large.enqueue(read, key: .noBytes, bytes: bytes, for: self)
        }
        let caller = read.request.caller
        guard caller.isUser else { return open.answer(read, with: .keyspace(answer)) }
        let answerIfAllowed: () -> Void = { [open] in
            do throws(AccessRefusal) {
                open.answer(read, with: .keyspace(try caller.visiblePart(of: answer, to: request)))
            } catch {
                open.answer(read, with: .refused(error))
            }
        }
        if !read.isCheckedAgain || caller.isConfirmed { return answerIfAllowed() }
        let bytes = request.byteCount + answer.memoryBytes
        guard users.hasCapacity(for: UsersWait.bytesMax / 2 + bytes) else {
            return users.enqueue(read, bytes: request.byteCount) { [self] in serve(read, request) }
        }
        users.enqueue(read, bytes: bytes, proceed: answerIfAllowed)
    }

    /// Passes on what was read if the caller may still read it: the read may have waited.
    private func release(_ value: UnsafeRawBufferPointer?, to read: OpenRequest, key: UnsafeRawBufferPointer) {
        if let bytes = value?.count, bytes > MemoryBudget.smallBytesMax, !admits(bytes, for: read) {
            return large.enqueue(read, key: key, bytes: bytes, for: self)
        }
        guard read.isCheckedAgain else { return open.answer(read, with: .value(value)) }
        let key = Array(key)
        if read.request.caller.isConfirmed { return answerIfAllowed(read, value, key: key) }
        let bytes = key.count + (value?.count ?? 0)
        // Values take at most half of the queue. Beyond that, the key is read again afterwards.
        guard users.hasCapacity(for: UsersWait.bytesMax / 2 + bytes) else {
            return users.enqueue(read, bytes: key.count) { [self] in serve(read, key: key) }
        }
        let copy = value.map { Array($0) }
        users.enqueue(read, bytes: bytes) { [self] in copy.withBytes { answerIfAllowed(read, $0, key: key) } }
    }

    private func answerIfAllowed(_ read: OpenRequest, _ value: UnsafeRawBufferPointer?, key: [UInt8]) {
        do throws(AccessRefusal) {
            try read.request.caller.require(.read, .key(key))
            open.answer(read, with: .value(value))
        } catch {
            open.answer(read, with: .refused(error))
        }
    }
}

extension [UInt8]? {
    /// The bytes are valid until `body` returns.
    fileprivate func withBytes(_ body: (UnsafeRawBufferPointer?) -> Void) {
        if let self { self.withUnsafeBytes { body($0) } } else { body(nil) }
    }
}
