// Pipelines record batches to a partition's leader over a ``ProduceStream``, with a bounded number in flight, and
// follows leader changes. A batch that certainly was not written is resent unchanged. A batch with an unknown outcome
// is resent only if it has a sequence number, so that the cluster stores it once. A leader change may reorder batches
// without sequence numbers.
internal import Foundation
internal import GRPCCore
internal import StrataProtocol
internal import Synchronization

/// A pipelined producer of one partition, for batches that are encoded already. `run` must be running for anything to
/// be sent. See ``Producer`` for records.
public final class PartitionProducer: Sendable {
    /// Receives the result of each batch, once and on any thread. It must not block.
    public typealias Completion = @Sendable (_ id: UInt64, _ result: Result<BatchReceipt, ClientError>) -> Void

    struct Item: Sendable {
        /// The batch's position in the send order, and its request id.
        var number: UInt64 = 0
        var batch: Data
        /// The batch has a sequence number, so the cluster drops duplicates.
        var isNumbered: Bool
        var deadline: ClientClock.Instant
        /// The deadline of the attempt in flight.
        var answerDue: ClientClock.Instant
        /// An earlier attempt may have been carried out.
        var isInDoubt = false
        /// Why the leader refused the last attempt.
        var refusal: String?
        var completion: @Sendable (Result<BatchReceipt, ClientError>) -> Void

        /// Fails the batch. The error becomes `unknown` if the batch is in doubt.
        func fail(_ error: ClientError) {
            completion(.failure(isInDoubt ? error.afterDoubt : error))
        }
    }

    private struct State {
        /// Not sent yet, or to be sent again; in their order.
        var queue: [Item] = []
        /// Handed to the connection and not answered.
        var underWay: [UInt64: Item] = [:]
        var nextNumber: UInt64 = 0
        var isFinished = false
        /// The current stream gets no more batches: it leads to the wrong server, or is being closed.
        var isStreamEnding = false
        var seat: ProduceStream.Seat?
        /// The stream will ask for the queued batches.
        var isAnnounced: Bool = false
        /// Other producers may use the current stream.
        var isStreamShared: Bool = false
        var senders: [CheckedContinuation<Void, Never>] = []
        /// The number of senders that have reserved capacity and have not submitted their batch yet.
        var reserved = 0
        /// The address of the latest stream, until a server answers on it.
        var silentAddress: String?

        var count: Int { queue.count + underWay.count }
        var isDone: Bool { isFinished && count == 0 }
        var isDoneWithStream: Bool { isDone || isStreamEnding && underWay.isEmpty }
        var isNextLarge: Bool { queue.first?.batch.count ?? 0 > PartitionProducer.writeBytesMax }

        /// Returns the seat if the stream must now be told that batches are queued; otherwise nil.
        mutating func takeAnnouncement() -> ProduceStream.Seat? {
            guard !isAnnounced, !isStreamEnding, !queue.isEmpty else { return nil }
            isAnnounced = true
            return seat
        }

        mutating func begin(_ item: Item, answerBy due: ClientClock.Instant) -> Item {
            var item = item
            item.answerDue = item.isNumbered ? min(item.deadline, due) : item.deadline
            underWay[item.number] = item
            return item
        }

        /// Dequeues the batches for one write. Small batches share a write, whose fixed cost dominates.
        mutating func beginNext(answerBy due: ClientClock.Instant) -> [Item] {
            var (count, bytes) = (0, 0)
            while count < queue.count, count == 0 || bytes + queue[count].batch.count <= PartitionProducer.writeBytesMax
            {
                bytes += queue[count].batch.count
                count += 1
            }
            let items = queue.prefix(count).map { begin($0, answerBy: due) }
            queue.removeFirst(count)
            return items
        }

        /// Reserves the free capacity for the senders that have waited longest. The caller must resume them.
        mutating func admitSenders(batchesMax: Int) -> [CheckedContinuation<Void, Never>] {
            let admitted = Array(senders.prefix(max(batchesMax - count - reserved, 0)))
            senders.removeFirst(admitted.count)
            reserved += admitted.count
            return admitted
        }

        mutating func putBack(_ item: Item) {
            queue.insert(item, at: queue.firstIndex { $0.number > item.number } ?? queue.count)
        }
    }

    /// The most bytes of this producer's batches that share one write. A larger batch needs a stream of its own: the
    /// server checks a stream's batches one by one, and one that is too large for it ends the stream.
    private static let writeBytesMax = 64 * 1024

    private let client: StrataClient
    private let topic: String
    private let partition: UInt32
    private let acks: Acknowledgement
    let batchesMax: Int
    private let completion: Completion
    private let state = Mutex(State())

    /// Creates a producer whose senders wait while `batchesMax` batches are queued or in flight.
    public init(
        _ client: StrataClient, topic: String, partition: UInt32, acks: Acknowledgement = .quorum, batchesMax: Int = 16,
        completion: @escaping Completion = { _, _ in }
    ) {
        precondition(batchesMax > 0, "a producer needs capacity for at least one batch")
        self.client = client
        self.topic = topic
        self.partition = partition
        self.acks = acks
        self.batchesMax = batchesMax
        self.completion = completion
    }

    /// Enqueues one record batch (Kafka v2), and suspends while the producer is full. The completion receives `id`.
    /// - Throws: ``ClientError/Code/invalid`` if the batch is too large; ``ClientError/Code/closed`` after `finish()`.
    public func send(_ batch: [UInt8], id: UInt64) async throws(ClientError) {
        if let error = sizeError(batch) { throw error }
        await waitForOnePlace()
        if !submit(item(batch, id: id), isReserved: true) { throw Self.finished }
    }

    /// Enqueues a batch without waiting, for a caller that bounds its batches itself. The completion gets any failure.
    package func enqueue(_ batch: [UInt8], id: UInt64) {
        if let error = sizeError(batch) { return completion(id, .failure(error)) }
        if !submit(item(batch, id: id), isReserved: false) { completion(id, .failure(Self.finished)) }
    }

    private func sizeError(_ batch: [UInt8]) -> ClientError? {
        guard batch.count > client.options.batchBytesMax else { return nil }
        return ClientError(
            .invalid,
            "the batch has \(batch.count) bytes; at most \(client.options.batchBytesMax) are allowed, send smaller ones"
        )
    }

    private func item(_ batch: [UInt8], id: UInt64) -> Item {
        let (completion, deadline) = (completion, client.newDeadline)
        return Item(batch: Data(batch), isNumbered: false, deadline: deadline, answerDue: deadline) {
            completion(id, $0)
        }
    }

    /// Sends one record batch and waits for its outcome.
    /// - Parameter isNumbered: the batch carries a producer's id and a sequence.
    func write(
        _ batch: [UInt8], isNumbered: Bool, until deadline: ClientClock.Instant
    ) async -> Result<BatchReceipt, ClientError> {
        await withCheckedContinuation { continuation in
            let item = Item(batch: Data(batch), isNumbered: isNumbered, deadline: deadline, answerDue: deadline) {
                continuation.resume(returning: $0)
            }
            if !submit(item, isReserved: false) { item.fail(Self.finished) }
        }
    }

    private var clock: ClientClock { client.clock }
    /// The deadline of an attempt that begins now. It applies only to a batch that can be sent again.
    private var attemptEnd: ClientClock.Instant { clock.now + client.options.attemptTimeout }

    private static let finished = ClientError(.closed, "the producer is finished; make another one")

    /// - Parameter isReserved: the batch uses the capacity that `waitForOnePlace()` reserved.
    /// - Returns: false when the producer takes no more.
    private func submit(_ item: Item, isReserved: Bool) -> Bool {
        let (isTaken, seat) = state.withLock { state -> (Bool, ProduceStream.Seat?) in
            var item = item
            if state.isFinished { return (false, nil) }
            if isReserved { state.reserved -= 1 }
            item.number = state.nextNumber
            state.nextNumber += 1
            state.queue.append(item)
            return (true, state.takeAnnouncement())
        }
        seat?.announce()
        return isTaken
    }

    /// Stops accepting batches. `run()` returns when the last batch is completed.
    public func finish() {
        let (seat, senders) = state.withLock { state in
            defer {
                state.isFinished = true
                state.senders = []
            }
            return (state.isFinished ? nil : state.seat, state.senders)
        }
        seat?.noteChange()
        for sender in senders { sender.resume() }
    }

    /// Waits until capacity for one batch is reserved, or the producer is finished.
    private func waitForOnePlace() async {
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let hasCapacity = state.withLock { state in
                if state.isFinished { return true }
                if state.count + state.reserved < batchesMax {
                    state.reserved += 1
                    return true
                }
                state.senders.append(continuation)
                return false
            }
            if hasCapacity { continuation.resume() }
        }
    }

    /// Sends batches until `finish()` was called and every batch is completed.
    ///
    /// If the task is cancelled, the remaining batches fail as `closed` or `unknown`.
    public func run() async {
        while !state.withLock({ $0.isDone }), !Task.isCancelled {
            expire()
            guard state.withLock({ !$0.queue.isEmpty || !$0.isFinished }) else { continue }
            await stream()
        }
        finish()
        drop({ _ in ClientError(.closed, "the producer was cancelled before the batch was sent") }) { _ in true }
    }

    /// Completes waiting batches whose time is up.
    private func expire() {
        let now = clock.now
        let silent = state.withLock { $0.silentAddress }
        let hint = silent.map { "; its leader advertises \($0), and no answer came from there" } ?? ""
        drop({ [topic, partition] item in
            let text =
                item.refusal.map {
                    "the leader of \(topic)-\(partition) refused the batch until it timed out: \($0)"
                }
                ?? "no leader of \(topic)-\(partition) took the batch in time; nothing was written\(hint)"
            return ClientError(.unavailable, text)
        }) { $0.deadline <= now }
    }

    /// Completes waiting batches with a failure.
    private func drop(_ error: (Item) -> ClientError, where isOver: (Item) -> Bool) {
        let (dropped, senders) = state.withLock { state in
            let dropped = state.queue.filter(isOver)
            if !dropped.isEmpty { state.queue.removeAll(where: isOver) }
            return (dropped, state.admitSenders(batchesMax: batchesMax))
        }
        for item in dropped { item.fail(error(item)) }
        if !dropped.isEmpty { state.withLock { $0.isDone ? $0.seat : nil }?.noteChange() }
        for sender in senders { sender.resume() }
    }
}

// MARK: the stream to the leader

extension PartitionProducer {
    /// Uses one stream to the leader, until it ends or this producer leaves it.
    private func stream() async {
        let address: String
        do throws(ClientError) {
            let deadline = state.withLock { $0.queue.map(\.deadline).min() } ?? client.newDeadline
            guard let leader = try await client.leader(topic, partition, until: deadline) else { return await pause() }
            address = leader
        } catch {
            if error.code != .unavailable { drop({ _ in error }) { _ in true } }
            return await pause()
        }
        state.withLock { state in
            state.isStreamEnding = false
            state.silentAddress = address
        }
        let begun = clock.now
        let isClean = await withTaskGroup(of: Bool?.self) { group in
            group.addTask { await self.exchange(address) }
            group.addTask {
                await self.watch()
                return nil
            }
            var isClean = false
            while let result = await group.next() {
                if let result { isClean = result }
                group.cancelAll()
            }
            return isClean
        }
        for number in state.withLock({ Array($0.underWay.keys) }) {
            let text = "the stream to \(address) ended before an answer; the batch may have been written"
            retryOrFail(number, ClientError(.unknown, text))
        }
        if !isClean { client.routing.learn(topic, partition, nil) }
        guard client.routing.leader(topic, partition) == nil, !Task.isCancelled else { return }
        client.servers.avoid(address, afterAttemptSince: begun)
        // No leader is known: allow time for an election.
        await pause()
    }

    /// - Returns: false when the stream broke.
    private func exchange(_ address: String) async -> Bool {
        let isShared = state.withLock { !$0.isNextLarge }
        let seat =
            isShared
            ? client.produceStreams.join(self, of: topic, at: address, client)
            : ProduceStream.open(to: address, for: self, of: client).seat
        defer {
            state.withLock { $0.seat = nil }
            seat.leave()
        }
        state.withLock { (state: inout State) -> ProduceStream.Seat? in
            (state.seat, state.isAnnounced, state.isStreamShared) = (seat, false, isShared)
            return state.takeAnnouncement()
        }?.announce()
        var events = seat.events.makeAsyncIterator()
        while !state.withLock({ $0.isDoneWithStream }) {
            switch await events.next() {
            case .answer(let message): answer(message)
            case .retired: state.withLock { $0.isStreamEnding = true }
            case .changed: break
            case .ended(let failure):
                if let failure { note(failure, of: address) }
                return failure == nil
            case nil: return false
            }
        }
        return true
    }

    private func note(_ failure: ProduceStream.Failure, of address: String) {
        if let error = failure.error as? RPCError {
            // A stream that was ended in mid-flow leaves its batches in doubt; the next stream gets the refusal.
            if !failure.wasAnswered, let refusal = ClientError.refusal(error) {
                endBatchesUnderWay(refusal)
                drop({ _ in refusal }) { _ in true }
            } else if !failure.wasAccepted, error.isRateLimit {
                endBatchesUnderWay(ClientError(.unavailable, "\(address): \(error.message)"))
            }
        } else if let error = failure.error as? ClientError, error.code == .invalid {
            drop({ _ in error }) { _ in true }
        }
    }

    private func endBatchesUnderWay(_ error: ClientError) {
        for number in state.withLock({ Array($0.underWay.keys) }) { retryOrFail(number, error) }
    }

    /// Returns the requests for one write, and marks their batches as in flight. The stream calls it after an
    /// announcement at `seat`.
    func beginMessages(at seat: ProduceStream.Seat) -> [Strata_V1_ProduceRequest] {
        var (hasMore, mustLeave) = (false, false)
        let items: [Item] = state.withLock { state in
            guard state.seat === seat, !state.isStreamEnding else { return [] }
            mustLeave = state.isStreamShared && state.isNextLarge
            (state.isStreamEnding, state.isAnnounced) = (mustLeave, false)
            defer { hasMore = state.takeAnnouncement() != nil }
            return mustLeave ? [] : state.beginNext(answerBy: attemptEnd)
        }
        if hasMore { seat.announce() }
        if mustLeave { seat.noteChange() }
        let now = clock.now
        return items.map { item in
            var message = Strata_V1_ProduceRequest()
            message.topic = topic
            message.partition = partition
            message.acks = acks.message
            message.recordBatch = item.batch
            message.requestID = item.number
            message.timeoutMs = StrataClient.milliseconds(item.answerDue - now)
            return message
        }
    }

    /// Ends the stream when an answer is overdue.
    private func watch() async {
        let interval = min(client.options.attemptTimeout, client.options.requestTimeout) / 10
        while !Task.isCancelled {
            let soon = clock.now + interval
            let due = state.withLock { ($0.underWay.values.map(\.answerDue) + $0.queue.map(\.deadline)).min() } ?? soon
            try? await clock.sleep(until: min(max(due, clock.now + .milliseconds(1)), soon))
            let now = clock.now
            if state.withLock({ $0.underWay.values.contains { $0.answerDue <= now } }) { return }
            expire()
        }
    }

    private func answer(_ message: Strata_V1_ProduceResponse) {
        state.withLock { $0.silentAddress = nil }
        guard let error = ClientError(message.error, message.errorMessage) else {
            let receipt = BatchReceipt(baseOffset: message.baseOffset, recordCount: message.recordCount)
            take(message.requestID)?.completion(.success(receipt))
            return
        }
        // Only a leader's reason is worth reporting.
        let refusal = message.error == .errorNotLeader ? nil : error.description
        guard retryOrFail(message.requestID, error, refusal: refusal) else { return }
        client.routing.learn(topic, partition, message.hasLeaderHint ? message.leaderHint.address : nil)
    }

    /// Requeues a batch in flight if a retry is safe and may help. Otherwise fails the batch.
    /// - Returns: true when it will be sent again.
    @discardableResult
    private func retryOrFail(_ number: UInt64, _ error: ClientError, refusal: String? = nil) -> Bool {
        let isRetried = state.withLock { state in
            guard var item = state.underWay[number],
                error.code == .unavailable || error.code == .unknown && item.isNumbered
            else { return false }
            if error.code == .unknown { item.isInDoubt = true }
            if error.code == .unavailable { item.refusal = refusal }
            state.underWay[number] = nil
            state.putBack(item)
            // The closing stream must not resend the batch, because the outcome would be unknown.
            state.isStreamEnding = true
            return true
        }
        if !isRetried { take(number)?.fail(error) }
        return isRetried
    }

    /// Removes an answered batch and resumes the next waiting sender.
    private func take(_ number: UInt64) -> Item? {
        let (item, senders) = state.withLock { state -> (Item?, [CheckedContinuation<Void, Never>]) in
            guard let item = state.underWay.removeValue(forKey: number) else { return (nil, []) }
            return (item, state.admitSenders(batchesMax: batchesMax))
        }
        for sender in senders { sender.resume() }
        return item
    }

    /// Pauses after a failure. Ends early if a queued batch expires or the task is cancelled.
    private func pause() async {
        let end = clock.now + client.options.retryPause
        let due = state.withLock { $0.queue.map(\.deadline).min() } ?? end
        try? await clock.sleep(until: min(due, end))
    }
}
