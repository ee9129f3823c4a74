// Collects one partition's records in batches and sends one batch at a time, until it has an outcome. This keeps the
// records in order, and lets batches grow while the broker is busy.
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
    }

    private struct State {
        /// The last one is open.
        var batches: [OpenBatch] = []
        var isFinished = false
    }

    private enum Step {
        case send(OpenBatch)
        case linger(until: ClientClock.Instant)
        case wait
        case end
    }

    let partition: UInt32
    private let options: ProducerOptions
    /// The size at which a batch is full.
    private let batchBytes: Int
    private let requestTimeout: Duration
    private let clock: ClientClock
    private let buffer: ProducerBuffer
    private let identities: ProducerIdentities
    private let pipeline: PartitionProducer
    private let state = Mutex(State())
    /// Wakes `run()` when there may be a batch to send.
    private let signals: AsyncStream<Void>
    private let signal: AsyncStream<Void>.Continuation

    init(
        _ client: StrataClient, topic: String, partition: UInt32, options: ProducerOptions, buffer: ProducerBuffer,
        identities: ProducerIdentities
    ) {
        self.partition = partition
        self.options = options
        self.buffer = buffer
        self.identities = identities
        batchBytes = min(options.batchBytes, client.options.batchBytesMax)
        requestTimeout = client.options.requestTimeout
        clock = client.clock
        pipeline = PartitionProducer(client, topic: topic, partition: partition, acks: options.acks, batchesMax: 1)
        (signals, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    /// Takes a record for which the buffer has room.
    /// - Returns: nil when the lane is finished.
    func append(_ record: OutgoingRecord, timestamp: Int64, bytes: Int) -> PendingReceipt? {
        let (receipt, isNew) = state.withLock { state -> (PendingReceipt?, Bool) in
            if state.isFinished { return (nil, false) }
            let isFull = state.batches.last.map { $0.records.byteCount + bytes > batchBytes } ?? true
            if isFull {
                let now = clock.now
                state.batches.append(
                    OpenBatch(records: RecordBatch(), lingerEnd: now + options.linger, deadline: now + requestTimeout))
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

    /// No more records will come.
    func finish() {
        state.withLock { $0.isFinished = true }
        signal.yield()
    }

    /// Sends until `finish()` was called and every batch has an outcome, or the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.pipeline.run() }
            var numbers = BatchNumbers()
            var signals = signals.makeAsyncIterator()
            loop: while !Task.isCancelled {
                // Let the senders that the last batch resumed add their next records to this batch.
                await Task.yield()
                switch nextStep() {
                case .send(let batch): await deliver(batch, &numbers)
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
        for batch in left { settle(batch, .failure(error)) }
    }

    private func nextStep() -> Step {
        state.withLock { state in
            guard let first = state.batches.first else { return state.isFinished ? .end : .wait }
            let isReady = state.batches.count > 1 || state.isFinished || first.lingerEnd <= clock.now
            return isReady ? .send(state.batches.removeFirst()) : .linger(until: first.lingerEnd)
        }
    }

    private func settle(_ batch: OpenBatch, _ outcome: BatchFate.Outcome) {
        buffer.leave(bytes: batch.bufferedBytes)
        batch.fate.settle(outcome)
    }

    private func deliver(_ batch: OpenBatch, _ numbers: inout BatchNumbers) async {
        do throws(ClientError) {
            let receipt = try await write(batch, &numbers)
            settle(batch, .success(options.acks == .none ? nil : receipt.baseOffset))
        } catch {
            settle(batch, .failure(error))
        }
    }

    private func write(_ batch: OpenBatch, _ numbers: inout BatchNumbers) async throws(ClientError) -> BatchReceipt {
        var hasNewNumbers = false
        while true {
            try await numbers.prepare(identities, until: batch.deadline)
            let bytes = batch.records.encoded(producer: numbers.producer, codec: options.compression.codec)
            let result = await pipeline.write(bytes, isNumbered: numbers.isNumbered, until: batch.deadline)
            do throws(ClientError) {
                let receipt = try result.get()
                numbers.stored(batch.records.count)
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
