// Writes records to any number of topics: chooses their partitions, collects them in batches, and sends each
// partition's batches in order to its leader. With the default options a record is stored once and in order, however
// often the connection breaks. If the outcome is unknown, the receipt says so.
internal import Glibc
internal import Records
internal import Synchronization

/// A producer of records.
///
/// ```swift
/// try await client.withProducer { producer in
///     let receipt = try await producer.send(OutgoingRecord(key: "ada", value: "hello"), to: "events")
///     print(receipt.partition, receipt.offset ?? 0)
/// }
/// ```
///
/// Send from many tasks at a time, or use ``Producer/enqueue(_:to:partition:)``. A single task that awaits each record
/// sends only one record per round trip.
public final class Producer: Sendable {
    /// The result of a topic lookup.
    private struct Layout {
        /// 0 if there is no such topic.
        var partitionCount: UInt32
        /// The topic's `max.message.bytes`.
        var batchBytesMax: Int

        init(_ topic: TopicInfo?) {
            partitionCount = UInt32(topic?.partitions.count ?? 0)
            batchBytesMax = topic?.settings.first { $0.name == "max.message.bytes" }.flatMap { Int($0.value) } ?? .max
        }
    }

    private struct Topic {
        var layout: Layout
        /// When the layout was fetched. Partitions may have been added since.
        var seenAt: ClientClock.Instant
        var chooser: PartitionChooser
        var lanes: [UInt32: ProducerLane] = [:]
    }

    private struct State {
        var topics: [String: Topic] = [:]
        /// Lookups in flight. Records share one per topic, because each call takes a stream of the connection.
        var lookUps: [String: Task<Result<Layout, ClientError>, Never>] = [:]
        var isFinished = false
    }

    private enum Way {
        case lane(ProducerLane)
        /// The topic is not known, was seen long ago, or seems to lack the partition.
        case unknown
        case finished
    }

    /// How long a topic's partition count is cached.
    private static let partitionsAge = Duration.seconds(60)
    /// The latest timestamp that a record may have: the last millisecond of the year 9999.
    private static let timestampMax: Int64 = 253_402_300_799_999

    private let client: StrataClient
    private let options: ProducerOptions
    private let buffer: ProducerBuffer
    private let identities: ProducerIdentities
    private let state = Mutex(State())
    /// New lanes, which `run()` must run.
    private let lanes: AsyncStream<ProducerLane>
    private let newLane: AsyncStream<ProducerLane>.Continuation

    init(_ client: StrataClient, _ options: ProducerOptions) {
        self.client = client
        self.options = options
        buffer = ProducerBuffer(limit: options.bufferBytesMax, clock: client.clock)
        identities = ProducerIdentities(client, isOff: !options.isIdempotent || options.acks != .quorum)
        (lanes, newLane) = AsyncStream.makeStream()
    }

    /// Sends a record and waits for its acknowledgement. If `partition` is nil, the partitioner chooses one.
    /// - Throws: ``ClientError/Code/unknown`` when the record may or may not have been stored; every other code when it
    ///   certainly was not.
    @discardableResult
    public func send(
        _ record: OutgoingRecord, to topic: String, partition: UInt32? = nil
    ) async throws(ClientError) -> RecordReceipt {
        try await enqueue(record, to: topic, partition: partition).receipt
    }

    /// Enqueues a record without waiting for its acknowledgement. If `partition` is nil, the partitioner chooses one.
    ///
    /// Suspends to look up the topic, and while the producer holds ``ProducerOptions/bufferBytesMax`` bytes.
    /// - Returns: the pending receipt. A failure goes unnoticed unless the caller awaits it.
    public func enqueue(
        _ record: OutgoingRecord, to topic: String, partition: UInt32? = nil
    ) async throws(ClientError) -> PendingReceipt {
        try await enqueue(record, to: topic, partition: partition, in: nil)
    }

    @inline(__always)
    func enqueue(
        _ record: OutgoingRecord, to topic: String, partition: UInt32?, in transaction: OpenTransaction?
    ) async throws(ClientError) -> PendingReceipt {
        let bytes = try byteCount(of: record)
        let timestamp = try Self.timestamp(of: record)
        // An async call or a contended lock costs as much as the rest of this function. The common path makes no async
        // call and locks `state` once.
        var way = way(topic, partition, record, bytes)
        while case .unknown = way {
            try await learnPartitions(of: topic, including: partition)
            way = self.way(topic, partition, record, bytes)
        }
        guard case .lane(let lane) = way else { throw Self.finished }
        if !buffer.enterAtOnce(bytes: bytes) { try await waitForCapacity(bytes) }
        do throws(ClientError) {
            return try lane.append(record, timestamp: timestamp, bytes: bytes, in: transaction)
        } catch {
            buffer.leave(bytes: bytes)
            throw error
        }
    }

    /// Returns the record's time, or the current time if it has none. Throws if it is out of range.
    static func timestamp(of record: OutgoingRecord) throws(ClientError) -> Int64 {
        let timestamp = record.timestampMilliseconds ?? Self.now
        guard (0...Self.timestampMax).contains(timestamp) else {
            throw ClientError(
                .invalid, "a record has the time \(timestamp); give milliseconds since 1970, or nil for now")
        }
        return timestamp
    }

    static let finished = ClientError(.closed, "the producer is finished; make another one")

    private func waitForCapacity(_ bytes: Int) async throws(ClientError) {
        guard await buffer.enter(bytes: bytes, waitingAtMost: client.options.requestTimeout) else {
            throw ClientError(
                .unavailable,
                "the producer's buffer of \(options.bufferBytesMax) bytes stayed full until the timeout; "
                    + "the record was not sent")
        }
    }

    /// An upper bound for the record's encoded size. Throws if the record can't fit into a batch.
    private func byteCount(of record: OutgoingRecord) throws(ClientError) -> Int {
        // The broker would refuse the other records of its batch too.
        guard record.headers.count <= RecordLimits.headersPerRecordMax else {
            let most = RecordLimits.headersPerRecordMax
            throw ClientError(.invalid, "the record has \(record.headers.count) headers; at most \(most) are allowed")
        }
        var bytes = RecordBatch.recordOverheadBytes + (record.key?.count ?? 0) + (record.value?.count ?? 0)
        for header in record.headers {
            bytes += RecordBatch.headerOverheadBytes + header.name.utf8.count + (header.value?.count ?? 0)
        }
        // 64 is for the batch header.
        guard bytes <= client.options.batchBytesMax - 64 else {
            throw ClientError(
                .invalid,
                "the record has \(bytes) bytes; at most \(client.options.batchBytesMax) are allowed, send it in parts")
        }
        return bytes
    }

    /// Looks up the topic, which is not known, was seen long ago, or seems to lack the partition.
    private func learnPartitions(of topic: String, including partition: UInt32?) async throws(ClientError) {
        let known = state.withLock { $0.topics[topic]?.layout }
        let layout: Layout
        do throws(ClientError) {
            layout = try await lookUp(topic).value.get()
        } catch {
            // Keep using the cached layout while the cluster is unavailable.
            guard let known, partition ?? 0 < known.partitionCount, error.code == .unavailable else { throw error }
            layout = known
        }
        let count = layout.partitionCount
        guard count > 0 else { throw ClientError(.unknownTopic, "there is no topic '\(topic)'; create it first") }
        guard partition ?? 0 < count else {
            throw ClientError(
                .unknownTopic,
                "topic '\(topic)' has partitions 0 to \(count - 1), there is no partition \(partition ?? 0)")
        }
        state.withLock { state in
            let chooser = state.topics[topic]?.chooser ?? PartitionChooser(options.partitioner)
            let lanes = state.topics[topic]?.lanes ?? [:]
            for lane in lanes.values { lane.limit(batchBytes: layout.batchBytesMax) }
            state.topics[topic] = Topic(layout: layout, seenAt: client.clock.now, chooser: chooser, lanes: lanes)
        }
    }

    /// Fetches the topic's layout, or joins the lookup in flight. An old count would send keys to the wrong partitions.
    private func lookUp(_ topic: String) -> Task<Result<Layout, ClientError>, Never> {
        state.withLock { state in
            if let underWay = state.lookUps[topic] { return underWay }
            // With a cached layout to fall back on, records wait for one attempt only.
            let isKnown = state.topics[topic] != nil
            let deadline = client.clock.now + client.attemptTime(until: client.newDeadline, isRepeatable: isKnown)
            let lookUp = Task { () async -> Result<Layout, ClientError> in
                let result: Result<Layout, ClientError>
                do throws(ClientError) {
                    let source: StrataClient.TopicSource = isKnown ? .controller : .controllerIfPossible
                    result = .success(Layout(try await client.topic(topic, from: source, until: deadline)))
                } catch {
                    result = .failure(error)
                }
                self.state.withLock { $0.lookUps[topic] = nil }
                return result
            }
            state.lookUps[topic] = lookUp
            return lookUp
        }
    }

    /// Finds or creates the record's lane, using only the cached partition count.
    private func way(_ topic: String, _ partition: UInt32?, _ record: OutgoingRecord, _ bytes: Int) -> Way {
        let oldest = client.clock.now - Self.partitionsAge
        return state.withLock { state in
            if state.isFinished { return .finished }
            guard let place = state.topics.index(forKey: topic), state.topics.values[place].seenAt > oldest else {
                return .unknown
            }
            let count = state.topics.values[place].layout.partitionCount
            if let partition, partition >= count { return .unknown }
            let number =
                partition
                ?? state.topics.values[place].chooser.choose(key: record.key, byteCount: bytes, among: count)
            if let lane = state.topics.values[place].lanes[number] { return .lane(lane) }
            let lane = ProducerLane(
                client, topic: topic, partition: number, options: options, buffer: buffer, identities: identities)
            lane.limit(batchBytes: state.topics.values[place].layout.batchBytesMax)
            state.topics.values[place].lanes[number] = lane
            newLane.yield(lane)
            return .lane(lane)
        }
    }

    /// Milliseconds since 1970.
    private static var now: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000
    }

    // MARK: lifecycle

    /// Sends until `finish()` was called and every record has an outcome, or the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            for await lane in lanes { group.addTask { await lane.run() } }
        }
        for lane in finish() { lane.abandon() }
    }

    /// Ends the linger of the batches whose transaction is closed.
    func flush() {
        guard options.linger > .zero else { return }
        for lane in state.withLock({ $0.topics.values.flatMap(\.lanes.values) }) { lane.wake() }
    }

    /// Takes no more records.
    @discardableResult
    func finish() -> [ProducerLane] {
        let lanes = state.withLock { state in
            state.isFinished = true
            return state.topics.values.flatMap(\.lanes.values)
        }
        newLane.finish()
        for lane in lanes { lane.finish() }
        return lanes
    }
}

extension StrataClient {
    /// Runs `body` with a producer, and returns when every enqueued record has an outcome.
    ///
    /// Cancelling the task ends the producer, once a pending request for a producer id has ended. Its pending records
    /// fail, usually as `closed` or `unknown`.
    public func withProducer<Value>(
        _ options: ProducerOptions = ProducerOptions(), isolation: isolated (any Actor)? = #isolation,
        _ body: (Producer) async throws -> Value
    ) async throws -> Value {
        let producer = Producer(self, options)
        async let running: Void = producer.run()
        let result: Result<Value, any Error>
        do {
            result = .success(try await body(producer))
        } catch {
            result = .failure(error)
        }
        producer.finish()
        await running
        return try result.get()
    }
}
