// Collects one partition's records in batches and sends one batch at a time, until it has an outcome. This keeps the
// records in order, and lets batches grow while the broker is busy. A batch that is too large for the topic is sent in
// parts.
internal import Records
internal import Synchronization

final class ProducerLane: Sendable {
    /// A batch that is not sent yet.
    private struct OpenBatch {
        var records: RecordBatch
        let fate = BatchFate()
        /// Bytes to give back to the buffer.
        var bufferedBytes = 0
        /// When the batch stops waiting for more records.
        var lingerEnd: ClientClock.Instant
        var deadline: ClientClock.Instant
        let transaction: OpenTransaction?
    }

    private struct State {
        /// The last one is open.
        var batches: [OpenBatch] = []
        var isFinished = false
        /// The size at which a batch is full.
        var batchBytes: Int
    }

    /// The state that the sending task carries from one batch to the next.
    private struct Progress {
        var numbers = BatchNumbers()
        /// One request timeout after the last stored batch. So no batch times out while the queue makes progress.
        var deadline: ClientClock.Instant?
    }

    private enum Step {
        case send(OpenBatch)
        case linger(until: ClientClock.Instant)
        case wait
        case end
    }

    let partition: UInt32
    private let topic: String
    private let options: ProducerOptions
    /// The size at which a batch is full, unless the topic takes less.
    private let batchBytesMax: Int
    private let requestTimeout: Duration
    private let clock: ClientClock
    private let buffer: ProducerBuffer
    private let identities: ProducerIdentities
    private let pipeline: PartitionProducer
    private let state: Mutex<State>
    /// Wakes `run()` when there may be a batch to send.
    private let signals: AsyncStream<Void>
    private let signal: AsyncStream<Void>.Continuation

    init(
        _ client: StrataClient, topic: String, partition: UInt32, options: ProducerOptions, buffer: ProducerBuffer,
        identities: ProducerIdentities
    ) {
        (self.topic, self.partition) = (topic, partition)
        self.options = options
        self.buffer = buffer
        self.identities = identities
        batchBytesMax = min(options.batchBytes, client.options.batchBytesMax)
        state = Mutex(State(batchBytes: batchBytesMax))
        requestTimeout = client.options.requestTimeout
        clock = client.clock
        pipeline = PartitionProducer(client, topic: topic, partition: partition, acks: options.acks, batchesMax: 1)
        (signals, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    /// Follows the topic's `max.message.bytes`.
    func limit(batchBytes: Int) {
        state.withLock { $0.batchBytes = min(batchBytes, batchBytesMax) }
    }

    /// Takes a record for which the buffer has capacity.
    /// - Throws: when the lane is finished, or the transaction takes no more.
    func append(
        _ record: OutgoingRecord, timestamp: Int64, bytes: Int, in transaction: OpenTransaction?
    ) throws(ClientError) -> PendingReceipt {
        let (receipt, isNew) = try state.withLock { state throws(ClientError) -> (PendingReceipt, Bool) in
            if state.isFinished { throw Producer.finished }
            let batchBytes = state.batchBytes
            let isFull =
                state.batches.last.map { $0.records.byteCount + bytes > batchBytes || $0.transaction !== transaction }
                ?? true
            if isFull {
                try transaction?.beginBatch(for: AssignedPartition(topic: topic, partition: partition))
                let now = clock.now
                state.batches.append(
                    OpenBatch(
                        records: RecordBatch(), lingerEnd: now + options.linger, deadline: now + requestTimeout,
                        transaction: transaction))
            }
            let last = state.batches.count - 1
            let index = UInt64(state.batches[last].records.count)
            state.batches[last].records.append(
                key: record.key, value: record.value,
                headers: record.headers.map { Records.RecordHeader(key: $0.name, value: $0.value) },
                timestamp: timestamp)
            state.batches[last].bufferedBytes += bytes
            return (PendingReceipt(partition: partition, index: index, batch: state.batches[last].fate), isFull)
        }
        if isNew { signal.yield() }
        return receipt
    }

    /// Makes `run()` check again whether a batch is ready.
    func wake() { signal.yield() }

    /// No more records will come.
    func finish() {
        state.withLock { $0.isFinished = true }
        signal.yield()
    }

    /// Sends until `finish()` was called and every batch has an outcome, or the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.pipeline.run() }
            var progress = Progress()
            var signals = signals.makeAsyncIterator()
            loop: while !Task.isCancelled {
                // Let the senders that the last batch resumed add their next records to this batch.
                await Task.yield()
                switch nextStep() {
                case .send(let batch): await deliver(batch, &progress)
                case .linger(let end):
                    group.addTask {
                        try? await self.clock.sleep(until: end)
                        self.signal.yield()
                    }
                    _ = await signals.next()
                case .wait: _ = await signals.next()
                case .end: break loop
                }
            }
            pipeline.finish()
            group.cancelAll()
        }
        abandon()
    }

    /// Fails all unsent batches.
    func abandon() {
        let left = state.withLock { state in
            state.isFinished = true
            defer { state.batches = [] }
            return state.batches
        }
        let error = ClientError(.closed, "the producer was cancelled before the record was sent")
        for batch in left { settle(batch, [BatchFate.Part(offset: .failure(error))]) }
    }

    private func nextStep() -> Step {
        state.withLock { state in
            guard let first = state.batches.first else { return state.isFinished ? .end : .wait }
            let isReady =
                state.batches.count > 1 || state.isFinished || first.lingerEnd <= clock.now
                || first.transaction?.isClosed == true
            return isReady ? .send(state.batches.removeFirst()) : .linger(until: first.lingerEnd)
        }
    }

    private func settle(_ batch: OpenBatch, _ outcome: BatchFate.Outcome) {
        buffer.leave(bytes: batch.bufferedBytes)
        // First, so that a sender who sees the outcome finds it in the transaction too.
        batch.transaction?.endBatch(outcome)
        batch.fate.settle(outcome)
    }

    private func deliver(_ batch: OpenBatch, _ progress: inout Progress) async {
        var parts: BatchFate.Outcome = []
        var firstIndex: UInt64 = 0
        // A stack of the parts that are not sent yet. The next part is the last.
        var unsent = [batch.records]
        while let records = unsent.popLast() {
            let limit = state.withLock { $0.batchBytes }
            if records.count > 1, records.byteCount > limit, let smaller = try? records.split(bytesMax: limit) {
                unsent += smaller.reversed()
                continue
            }
            do throws(ClientError) {
                let deadline = max(batch.deadline, progress.deadline ?? batch.deadline)
                let receipt = try await write(records, in: batch.transaction, until: deadline, &progress.numbers)
                progress.deadline = clock.now + requestTimeout
                parts.append(
                    .init(firstIndex: firstIndex, offset: .success(options.acks == .none ? nil : receipt.baseOffset)))
            } catch {
                // The topic's limit was lowered. The batch was not stored, so its first part gets its sequence.
                if error.isTooLarge, records.count > 1, records.byteCount <= limit {
                    self.limit(batchBytes: records.byteCount / 2)
                    unsent.append(records)
                    continue
                }
                batch.transaction?.noteFailure(error)
                parts.append(.init(firstIndex: firstIndex, offset: .failure(error)))
            }
            firstIndex += UInt64(records.count)
        }
        settle(batch, parts)
    }

    private func write(
        _ records: RecordBatch, in transaction: OpenTransaction?, until deadline: ClientClock.Instant,
        _ numbers: inout BatchNumbers
    ) async throws(ClientError) -> BatchReceipt {
        if let transaction {
            // After a failure the transaction sends nothing more, and the next one has a new epoch.
            try await transaction.add(AssignedPartition(topic: topic, partition: partition))
            numbers.use(transaction.identity)
            let bytes = records.encoded(
                producer: numbers.producer, codec: options.compression.codec, isTransactional: true)
            let receipt = try await pipeline.write(bytes, isNumbered: true, until: deadline).get()
            numbers.stored(records.count)
            return receipt
        }
        var hasNewNumbers = false
        while true {
            try await numbers.prepare(identities, until: deadline)
            let bytes = records.encoded(producer: numbers.producer, codec: options.compression.codec)
            let result = await pipeline.write(bytes, isNumbered: numbers.isNumbered, until: deadline)
            do throws(ClientError) {
                let receipt = try result.get()
                numbers.stored(records.count)
                return receipt
            } catch {
                if error.code == .unknown || error.code == .sessionExpired || error.isRefusal { numbers.spend() }
                // The cluster does not know the id any more, and certainly has not stored the batch.
                guard error.code == .sessionExpired, !hasNewNumbers else { throw error }
                hasNewNumbers = true
            }
        }
    }
}

extension RecordBatch {
    /// An upper bound for the encoded bytes of a record's seven numeric fields.
    static let recordOverheadBytes = 40
    /// An upper bound for the encoded bytes of a header's two length fields.
    static let headerOverheadBytes = 10

    /// Divides the records among batches of at most `bytesMax`, in order. A larger record gets its own batch.
    fileprivate func split(bytesMax: Int) throws(RecordsError) -> [RecordBatch] {
        var batches: [RecordBatch] = []
        var reader = try RecordBatchView(validating: encoded()).reader()
        while let record = try reader.next() {
            var bytes = Self.recordOverheadBytes + (record.key?.count ?? 0) + (record.value?.count ?? 0)
            for header in record.headers {
                bytes += Self.headerOverheadBytes + header.key.utf8.count + (header.value?.count ?? 0)
            }
            if batches.last.map({ $0.byteCount + bytes > bytesMax }) ?? true { batches.append(RecordBatch()) }
            batches[batches.count - 1].append(
                key: record.key.map(Array.init), value: record.value.map(Array.init), headers: record.headers,
                timestamp: record.timestamp)
        }
        return batches
    }
}

extension Compression {
    var codec: RecordCodec {
        switch self {
        case .none: .none
        case .gzip: .gzip
        case .snappy: .snappy
        case .lz4: .lz4
        case .zstd: .zstd
        }
    }
}
