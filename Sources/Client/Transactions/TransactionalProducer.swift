// Runs transactions one after another over one ``Producer``. It commits only if every batch is known to be stored.
// After a request with an unknown outcome it raises its epoch, so that the request can't reach a later transaction.
internal import StrataProtocol
internal import Synchronization

/// A producer whose records, and the offsets of the records it consumed, count all together or not at all.
///
/// ```swift
/// let producer = try await client.transactionalProducer(id: "billing-1")
/// try await producer.withTransaction { transaction in
///     try await transaction.enqueue(OutgoingRecord(key: "ada", value: "-10"), to: "debits")
///     try await transaction.enqueue(OutgoingRecord(key: "bob", value: "10"), to: "credits")
/// }
/// ```
public final class TransactionalProducer: Sendable {
    private struct State {
        var identity: Strata_V1_TransactionalProducer
        /// A transaction or a request of this epoch may still be under way.
        var needsNewEpoch: Bool = false
        var isBusy: Bool = false
        /// Why no transaction can begin any more.
        var end: ClientError?
    }

    /// The transactional id.
    public let id: String

    private let client: StrataClient
    private let timeout: Duration
    private let producer: Producer
    private let running: Task<Void, Never>
    private let state: Mutex<State>

    fileprivate init(
        _ client: StrataClient, _ identity: Strata_V1_TransactionalProducer, timeout: Duration, options: ProducerOptions
    ) {
        let producer = Producer(client, options)
        (self.client, self.timeout, self.producer, id) = (client, timeout, producer, identity.transactionalID)
        running = Task { await producer.run() }
        state = Mutex(State(identity: identity))
    }

    deinit {
        running.cancel()
    }

    /// Ends the producer's streams. A transaction that has records to send fails. Releasing the producer does the same.
    public func close() async {
        state.withLock { $0.end = ClientError(.closed, "the producer is closed; make another one") }
        running.cancel()
        await running.value
    }

    /// Runs `body` in a transaction, and commits when it returns. Aborts if it throws, if its task is cancelled, or if
    /// any record could not be sent. A producer runs one transaction at a time.
    /// - Parameters:
    ///   - consumer: the transaction also commits all records that this consumer has delivered. If it fails, the
    ///     consumer goes back to its committed offsets. Its ``ConsumerOptions/commitInterval`` must be nil.
    ///   - isolation: the actor on which `body` runs.
    ///   - body: sends the transaction's records.
    /// - Throws: what `body` throws, `CancellationError`, or a ``ClientError``. The transaction has not committed,
    ///   unless the reason is ``ClientError/Reason/commitUnknown``. After ``ClientError/Reason/fenced`` this producer
    ///   can't be used again; after ``ClientError/Reason/aborted`` it can.
    public func withTransaction<Value>(
        consuming consumer: Consumer? = nil, isolation: isolated (any Actor)? = #isolation,
        _ body: (ProducerTransaction) async throws -> Value
    ) async throws -> Value {
        let membership = consumer?.membership
        try membership?.keepUncommittedPartitions()
        guard !state.withLock({ exchange(&$0.isBusy, with: true) }) else {
            throw ClientError(
                .invalid, "producer \(id) is in a transaction already; use a producer with its own id for each task")
        }
        defer { state.withLock { $0.isBusy = false } }
        let transaction: OpenTransaction
        do throws(ClientError) {
            transaction = try await begin()
        } catch {
            membership?.ownership.rewind()
            throw outcome(of: error)
        }
        if let membership { transaction.expectOffsets(of: membership.group) }
        let value: Value
        do {
            value = try await body(ProducerTransaction(producer: producer, open: transaction))
            try Task.checkCancellation()
            transaction.close()
            producer.flush()
            try await transaction.waitForBatches()
            try await commitOffsets(of: transaction, membership)
            try Task.checkCancellation()
        } catch {
            let isOwn = (error as? ClientError).map(transaction.hasFailed(with:)) ?? false
            transaction.giveUp()
            // New tasks end the transaction, within a bounded time, even if this task is cancelled.
            await Task { await abort(transaction) }.value
            membership?.ownership.rewind()
            guard isOwn, let cause = transaction.firstFailure else { throw error }
            throw Task.isCancelled ? CancellationError() : outcome(of: cause)
        }
        if let failure = await Task(operation: { await commit(transaction) }).value {
            membership?.ownership.rewind()
            throw failure
        }
        membership?.ownership.noteCommitted(transaction.consumed)
        return value
    }

    private func begin() async throws(ClientError) -> OpenTransaction {
        if let end = state.withLock({ $0.end }) { throw end }
        if state.withLock({ $0.needsNewEpoch }) { try await raiseEpoch() }
        return OpenTransaction(client, as: state.withLock { $0.identity })
    }

    /// Gets a new epoch from the coordinator, which also aborts an open transaction.
    private func raiseEpoch() async throws(ClientError) {
        let former = state.withLock { $0.identity }
        do throws(ClientError) {
            let identity = try await client.initTransactions(id, timeout: timeout, former: former)
            state.withLock { ($0.identity, $0.needsNewEpoch) = (identity, false) }
        } catch {
            if error.reason == .fenced { noteFenced(error) }
            throw error
        }
    }

    private func noteFenced(_ error: ClientError) {
        let text = "producer \(id) is fenced: another one has its id, or its transaction has timed out (\(error))"
        state.withLock { $0.end = $0.end ?? ClientError(.sessionExpired, text, reason: .fenced) }
    }

    /// The error for a transaction that certainly has not committed.
    private func outcome(of cause: ClientError) -> ClientError {
        if cause.reason == .fenced { noteFenced(cause) }
        if let end = state.withLock({ $0.end }) { return end }
        let code = cause.code == .unknown ? .unavailable : cause.code
        return ClientError(code, "the transaction is aborted: \(cause)", reason: .aborted)
    }

    /// Sends each group's offsets once, so that a late attempt can't overwrite newer ones.
    private func commitOffsets(of transaction: OpenTransaction, _ membership: Membership?) async throws(ClientError) {
        do throws(ClientError) {
            for request in transaction.offsets { try await transaction.commit(request) }
            try await membership?.commit(in: transaction)
        } catch {
            transaction.noteFailure(error)
            throw error
        }
    }

    /// - Returns: nil if the transaction has committed.
    private func commit(_ transaction: OpenTransaction) async -> ClientError? {
        do throws(ClientError) {
            // A backup may hold commits for as long as a request takes, and a known outcome is worth the wait.
            try await transaction.end(commits: true, until: client.newDeadline + timeout)
            if transaction.isInDoubt { state.withLock { $0.needsNewEpoch = true } }
            return nil
        } catch {
            state.withLock { $0.needsNewEpoch = true }
            guard error.code == .unknown || error.code == .storage else {
                if error.reason != .fenced { try? await raiseEpoch() }
                return outcome(of: error)
            }
            return ClientError(.unknown, "the transaction may or may not commit: \(error)", reason: .commitUnknown)
        }
    }

    /// Aborts a transaction. If the coordinator can't be reached, the next transaction or the timeout aborts it.
    private func abort(_ transaction: OpenTransaction) async {
        if transaction.isSettled, (try? await transaction.end(commits: false, until: client.newDeadline)) != nil {
            if transaction.isInDoubt { state.withLock { $0.needsNewEpoch = true } }
            return
        }
        state.withLock { $0.needsNewEpoch = true }
        producer.flush()
        if let failure = transaction.firstFailure, failure.reason == .fenced { return noteFenced(failure) }
        try? await raiseEpoch()
    }
}

/// The transaction that ``TransactionalProducer/withTransaction(consuming:isolation:_:)`` runs. Many tasks may use it.
public struct ProducerTransaction: Sendable {
    let producer: Producer
    let open: OpenTransaction

    /// Sends a record and waits until it is stored. Readers see it once the transaction has committed.
    ///
    /// If `partition` is nil, the partitioner chooses one. A failure aborts the transaction, even if it is caught.
    @discardableResult
    public func send(
        _ record: OutgoingRecord, to topic: String, partition: UInt32? = nil
    ) async throws(ClientError) -> RecordReceipt {
        try await enqueue(record, to: topic, partition: partition).receipt
    }

    /// Enqueues a record. The commit waits for it, and fails if it was not stored: the receipt need not be awaited.
    @discardableResult
    public func enqueue(
        _ record: OutgoingRecord, to topic: String, partition: UInt32? = nil
    ) async throws(ClientError) -> PendingReceipt {
        do throws(ClientError) {
            return try await producer.enqueue(record, to: topic, partition: partition, in: open)
        } catch {
            open.noteFailure(error)
            throw error
        }
    }

    /// Commits a group's offsets with the transaction, for a reader that chooses its partitions itself.
    ///
    /// They are not checked against the group's members. For a ``Consumer``, pass it to
    /// ``TransactionalProducer/withTransaction(consuming:isolation:_:)`` instead.
    public func commit(_ offsets: [GroupOffset], of group: String) throws(ClientError) {
        try open.keep(offsets, of: group)
    }
}

extension StrataClient {
    /// Takes a transactional id. This fences any earlier producer with that id, and ends its transaction.
    /// - Parameters:
    ///   - id: stays the same when the program starts again. It needs the permission `write:group:ID`.
    ///   - timeout: the cluster aborts a transaction that is open for longer, and fences its producer.
    ///   - options: ``ProducerOptions/acks`` and ``ProducerOptions/isIdempotent`` must keep their defaults.
    /// - Throws: with ``ClientError/Reason/unsupported`` if the cluster has no transactions yet.
    public func transactionalProducer(
        id: String, timeout: Duration = .seconds(60), options: ProducerOptions = ProducerOptions()
    ) async throws(ClientError) -> TransactionalProducer {
        guard options.acks == .quorum, options.isIdempotent else {
            throw ClientError(.invalid, "transactions need the acknowledgement of a quorum, and idempotence")
        }
        guard timeout > .zero else { throw ClientError(.invalid, "the timeout of transactions must be above zero") }
        let identity = try await initTransactions(id, timeout: timeout, former: nil)
        return TransactionalProducer(self, identity, timeout: timeout, options: options)
    }
}
