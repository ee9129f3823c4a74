// The records of a topic as an asynchronous sequence. Partitions are read side by side and decoded in bulk, off the
// reader's task; the reader takes them one by one from a bounded queue. It must never skip a record, whatever breaks.
internal import Records
internal import Synchronization

/// How a topic is read.
public struct ReadOptions: Hashable, Sendable {
    /// Whether the read waits for new records at the end. A read of all partitions then checks for new ones every 5 s.
    public var follows = true
    /// Whether followers may serve committed records. This takes load off the leaders, but adds a little latency.
    public var allowsFollowers = false
    /// With `follows`, the server waits for this many new bytes of a partition, at most for ``ReadOptions/maxWait``.
    ///
    /// A larger value lowers the load, but adds latency.
    public var minBytes = 0
    /// How long the server waits for `minBytes`; at most one minute.
    public var maxWait = Duration.milliseconds(500)
    /// The most bytes of decoded records that are queued for the reader, over all partitions. When the queue is full,
    /// the server waits. One chunk always fits.
    public var bufferBytesMax = 8 * 1024 * 1024
    /// Whether the records of open and of aborted transactions are read too. Otherwise a partition ends, for this read,
    /// where its oldest open transaction begins.
    public var readsUncommitted: Bool = false
    /// How long a partition may be without a stream while some node answers; nil for ``ClientOptions/requestTimeout``.
    package var resumeTimeout: Duration?

    /// Creates the default options. If `follows` is false, the read ends after the last record.
    public init(follows: Bool = true) {
        self.follows = follows
    }
}

/// The records of one topic, in order within each partition. Each iterator starts its own read.
///
/// Throws ``ClientError/Code/offsetOutOfRange`` if the next records were removed; reading can resume at
/// ``ClientError/nextOffset``. If its task is cancelled, the sequence ends as soon as no record is buffered.
public struct RecordSequence: AsyncSequence, Sendable {
    /// A record with its partition and offset.
    public typealias Element = IncomingRecord
    /// The error that the iteration throws.
    public typealias Failure = ClientError

    let plan: ReadPlan

    /// Begins to read at the sequence's start, whatever another iterator has read.
    public func makeAsyncIterator() -> Iterator {
        Iterator(reading: Reading(plan))
    }

    /// One read of the topic. The read stops when the last copy of the iterator is released.
    public struct Iterator: AsyncIteratorProtocol {
        fileprivate let reading: Reading
        private var records: [IncomingRecord] = []
        private var position = 0

        fileprivate init(reading: Reading) {
            self.reading = reading
        }

        /// The next record of any partition; nil at the end.
        public mutating func next(
            isolation actor: isolated (any Actor)? = #isolation
        ) async throws(ClientError) -> IncomingRecord? {
            while position == records.count {
                records = []
                position = 0
                guard let more = try await reading.feed.next() else { return nil }
                records = more
            }
            defer { position += 1 }
            return records[position]
        }
    }

    /// Ends the reading tasks with the iterator.
    fileprivate final class Reading: Sendable {
        let feed: RecordFeed
        private let task: Task<Void, Never>

        init(_ plan: ReadPlan) {
            let feed = RecordFeed(bytesMax: plan.options.bufferBytesMax)
            self.feed = feed
            task = Task { await plan.run(into: feed) }
        }

        deinit {
            task.cancel()
        }
    }
}

extension StrataClient {
    /// Reads the given partitions of a topic, each from `start`. If `partitions` is nil, it reads all of them.
    ///
    /// ```swift
    /// for try await record in client.records(of: "events", from: .earliest) { print(record.offset) }
    /// ```
    public func records(
        of topic: String, partitions: [UInt32]? = nil, from start: ConsumeStart, options: ReadOptions = ReadOptions()
    ) -> RecordSequence {
        let starts = partitions.map { Dictionary($0.map { ($0, start) }) { first, _ in first } }
        return RecordSequence(
            plan: ReadPlan(client: self, topic: topic, starts: starts, start: start, options: options))
    }

    /// Reads some partitions of a topic, each from its own place.
    public func records(
        of topic: String, from starts: [UInt32: ConsumeStart], options: ReadOptions = ReadOptions()
    ) -> RecordSequence {
        RecordSequence(
            plan: ReadPlan(client: self, topic: topic, starts: starts, start: .earliest, options: options))
    }

    /// Reads one partition, for a single iteration. Afterwards `position` holds the partition's id.
    func records(
        of topic: String, partition: UInt32, at position: ConsumePosition, options: ReadOptions
    ) -> RecordSequence {
        let start = position.start
        return RecordSequence(
            plan: ReadPlan(
                client: self, topic: topic, starts: [partition: start], start: start, options: options,
                position: position))
    }
}

/// The partitions to read and their start positions. It runs one task per partition.
struct ReadPlan: Sendable {
    let client: StrataClient
    let topic: String
    /// Nil for all partitions.
    let starts: [UInt32: ConsumeStart]?
    let start: ConsumeStart
    let options: ReadOptions
    /// The caller's position, for a read of a single partition.
    var position: ConsumePosition?

    /// The time between two checks for new partitions.
    private static let discoveryInterval = Duration.seconds(5)
    /// The most records in one chunk.
    private static let chunkRecords = 1024
    private static let chunkBytes = 256 * 1024
    /// The bytes of memory that a record needs besides its key and value.
    private static let recordOverhead = 128

    /// With this many partitions that start at their end, one description of the topic finds all those ends.
    private static let sharedEndsMin: Int = 8

    /// Resolves the `latest` starts with one description of the topic. Each partition would otherwise fetch that
    /// description itself, and a partition without a leader still does.
    private func resolvingEnds(of starts: [UInt32: ConsumeStart]) async -> [UInt32: ConsumeStart] {
        guard starts.values.count(where: { $0 == .latest }) >= Self.sharedEndsMin,
            let described = try? await client.describeTopics(
                [topic], withFirstOpen: !options.readsUncommitted, waitsForLeaders: false, until: client.newDeadline)
        else { return starts }
        var resolved = starts
        for partition in described.first?.partitions ?? []
        where partition.isFromLeader && starts[partition.partition] == .latest {
            resolved[partition.partition] = .offset(partition.stableEnd)
        }
        return resolved
    }

    /// Reads until everything is read, the feed is over, or the task is cancelled.
    func run(into feed: RecordFeed) async {
        await withDiscardingTaskGroup { group in
            do throws(ClientError) {
                // A read with `follows` finds missing partitions later. A read that ends must know them all.
                let mayLag = options.follows || options.allowsFollowers
                var count = try await partitionCount(from: mayLag ? .anyNode : .controllerIfPossible)
                let wanted = starts ?? Dictionary(uniqueKeysWithValues: (0..<count).map { ($0, start) })
                for (partition, start) in await resolvingEnds(of: wanted) {
                    group.addTask { await read(partition, from: start, into: feed) }
                }
                guard starts == nil, options.follows else { return }
                while !feed.isOver, (try? await client.clock.sleep(for: Self.discoveryInterval)) != nil {
                    // Ignore errors: the fetching tasks report an unavailable cluster.
                    guard let now = try? await partitionCount(from: .controller), now > count else { continue }
                    for partition in count..<now {
                        group.addTask { await read(partition, from: .earliest, into: feed) }
                    }
                    count = now
                }
            } catch {
                feed.finish(error)
            }
        }
        feed.finish(nil)
    }

    /// The topic's partition count; 0 if `starts` lists the partitions.
    private func partitionCount(from source: StrataClient.TopicSource) async throws(ClientError) -> UInt32 {
        if starts != nil { return 0 }
        guard let found = try await client.topic(topic, from: source, until: client.newDeadline) else {
            throw ClientError(.unknownTopic, "there is no topic '\(topic)'; create it first")
        }
        return UInt32(found.partitions.count)
    }

    private func read(_ partition: UInt32, from start: ConsumeStart, into feed: RecordFeed) async {
        do {
            let position = position ?? ConsumePosition(start)
            try await client.consumeBatches(topic: topic, partition: partition, at: position, options: options) {
                try await hand($0, of: partition, to: feed)
            }
        } catch let error as ClientError {
            feed.finish(error)
        } catch {
            // Only a cancelled read may end as if it were complete.
            feed.finish(Task.isCancelled ? nil : ClientError(.unavailable, "\(topic)-\(partition): \(error)"))
        }
    }

    /// Decodes batches and hands their records over.
    /// - Returns: the offset after the batches; nil if the feed is finished.
    private func hand(_ batches: IncomingBatches, of partition: UInt32, to feed: RecordFeed) async throws -> UInt64? {
        var chunk: [IncomingRecord] = []
        var bytes = 0
        var next = batches.startOffset
        let run = RecordBatchView.split(batches.bytes)
        for batch in run.batches where batch.endOffset > next {
            do throws(RecordsError) {
                var reader = try batch.reader()
                while let record = try reader.next() {
                    guard record.offset >= next else { continue }
                    let incoming = IncomingRecord(record, partition: partition)
                    chunk.append(incoming)
                    for header in incoming.headers {
                        bytes += MemoryLayout.stride(ofValue: header) + header.name.utf8.count
                        bytes += header.value?.count ?? 0
                    }
                    bytes += Self.recordOverhead + (record.key?.count ?? 0) + (record.value?.count ?? 0)
                    guard chunk.count == Self.chunkRecords || bytes >= Self.chunkBytes else { continue }
                    guard await feed.offer(chunk, bytes: bytes) else { return nil }
                    chunk = []
                    bytes = 0
                }
            } catch {
                _ = await feed.offer(chunk, bytes: bytes)
                throw unreadable(partition, next, error, nextOffset: batch.endOffset)
            }
            next = batch.endOffset
        }
        if !chunk.isEmpty, await !feed.offer(chunk, bytes: bytes) { return nil }
        if let error = run.error { throw unreadable(partition, next, error, nextOffset: nil) }
        return next
    }

    private func unreadable(
        _ partition: UInt32, _ offset: UInt64, _ error: RecordsError, nextOffset: UInt64?
    ) -> ClientError {
        var failure = ClientError(
            .corruptBatch, "the record batch at offset \(offset) of \(topic)-\(partition) can't be read: \(error)")
        failure.nextOffset = nextOffset
        return failure
    }
}

extension IncomingRecord {
    fileprivate init(_ record: Record, partition: UInt32) {
        self.init(
            partition: partition, offset: record.offset, timestampMilliseconds: record.timestamp,
            key: record.key.map { Array($0) }, value: record.value.map { Array($0) },
            headers: record.headers.isEmpty ? [] : record.headers.map { RecordHeader($0.key, $0.value) })
    }
}
