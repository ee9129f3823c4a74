// Checks a topic during faults. Idempotent producers write to several partitions. Consumers follow the leaders, follow
// any replica, and reread random ranges. Everything they see goes to the log checker, which must only get outcomes that
// the client reported. The rate and the number of records are bounded. The topic may be compacted; its records then
// have keys, and some are tombstones.
import Base
import LabKit
import LoadCore
import Records
import StrataClient
import Synchronization

final class RecordLogWorkload: Sendable {
    /// Consumers by their number in the checker.
    private enum Reader: Int, CaseIterable {
        /// Follows the leaders from the beginning.
        case leaders
        /// Follows any replica from the beginning.
        case replicas
        /// Repeatedly reads a random range from any replica.
        case parts
        /// Reads everything when all is over.
        case last
    }

    private let topic: String
    private let seed: UInt64
    private let pause: Duration
    /// Nil unless the topic is compacted.
    private let deleteRetentionMilliseconds: UInt64?
    private let checker: Mutex<LogChecker>
    private let isStopped = Atomic<Bool>(false)

    private static let partitions = 3
    private static let replicationFactor: UInt32 = 3
    /// One timeout per producer. The second is short, to produce unknown outcomes.
    private static let requestTimeouts: [Duration] = [.seconds(10), .seconds(1)]
    /// Records that a producer sends to one partition without waiting in between.
    private static let recordsPerBurst = 10
    /// A producer's pause between two bursts. The records are for checking, not for load.
    private static let pauseSeconds = 0.05
    /// The maximum number of random bytes after a value's header.
    private static let fillerBytesMax = 200
    /// One burst in this many has records of up to this size, so that its append bypasses the page cache.
    private static let largeBursts: (oneIn: Int, fillerBytesMax: Int) = (32, 20_000)
    /// The keys of each compacted partition, and the share of tombstones among its records.
    private static let keys: Int = 2000
    private static let tombstonePercent: Int = 10
    /// The length of a range that the `parts` reader reads.
    private static let partRecords: UInt64 = 1000
    private static let partPause = Duration.seconds(1)
    /// The pause after a stream that could not be resumed.
    private static let retryPause = Duration.milliseconds(100)
    /// Reading everything back may wait this long for a leader.
    private static let lastReadTimeout = Duration.seconds(30)

    /// - Parameters:
    ///   - topic: the name of a topic that does not exist yet.
    ///   - seconds: the run's length at most; a long one gets fewer records a second.
    ///   - deleteRetentionMilliseconds: nil for a topic that is not compacted.
    init(topic: String, seed: UInt64, seconds: Double, deleteRetentionMilliseconds: UInt64?) {
        self.topic = topic
        self.seed = seed
        self.deleteRetentionMilliseconds = deleteRetentionMilliseconds
        checker = Mutex(
            LogChecker(
                partitions: Self.partitions, producers: Self.requestTimeouts.count, consumers: Reader.allCases.count,
                deleteRetentionMilliseconds: deleteRetentionMilliseconds))
        let recordsPerPause = Double(Self.requestTimeouts.count * Self.recordsPerBurst)
        pause = .seconds(max(Self.pauseSeconds, seconds * recordsPerPause / Double(LogChecker.recordsMax)))
    }

    /// Writes and reads until `stop()`, then waits for all pending receipts.
    func run(endpoints: [String]) async throws {
        try await withStrataClient(endpoints) { client in
            try await client.createTopic(
                topic, partitions: UInt32(Self.partitions), replicationFactor: Self.replicationFactor,
                settings: settings)
            try await withThrowingDiscardingTaskGroup { group in
                group.addTask { await self.consume(client) }
                try await produce(endpoints)
                group.cancelAll()
            }
        }
    }

    func stop() {
        isStopped.store(true, ordering: .relaxed)
    }

    /// The low ratio and age make a round of cleaning due whenever a leader checks.
    private var settings: [String: String] {
        guard let retention = deleteRetentionMilliseconds else { return [:] }
        return [
            "cleanup.policy": "compact", "delete.retention.ms": "\(retention)", "min.cleanable.dirty.ratio": "0.01",
            "segment.ms": "1",
        ]
    }

    private var isOver: Bool { isStopped.load(ordering: .relaxed) || Interruption.isRequested }

    /// The verdict without the final read, for a cluster that no longer answers.
    var verdictSoFar: LogVerdict { checker.withLock { $0.verdict(after: nil) } }

    /// Reads everything back and judges; after ``run(endpoints:)`` has returned.
    func verdict(endpoints: [String]) async throws -> LogVerdict {
        try await withStrataClient(endpoints, options: ClientOptions(requestTimeout: Self.lastReadTimeout)) { client in
            for partition in 0..<Self.partitions {
                try await read(client, partition, by: .last, ReadOptions(follows: false), until: .max)
            }
        }
        return checker.withLock { checker in
            checker.advanceClock(to: MonotonicClock.now())
            return checker.verdict(after: Reader.last.rawValue)
        }
    }
}

// MARK: producers

extension RecordLogWorkload {
    private struct Pending {
        var sequence: UInt32
        var receipt: PendingReceipt
    }

    /// Returns when the producers have stopped and every send has succeeded or failed.
    private func produce(_ endpoints: [String]) async throws {
        try await withThrowingDiscardingTaskGroup { group in
            for (number, timeout) in Self.requestTimeouts.enumerated() {
                group.addTask {
                    try await withStrataClient(endpoints, options: ClientOptions(requestTimeout: timeout)) { client in
                        try await self.produce(client, UInt32(number))
                    }
                }
            }
        }
    }

    private func produce(_ client: StrataClient, _ number: UInt32) async throws {
        try await client.withProducer { producer in
            await withDiscardingTaskGroup { group in
                var random = SeededRandom(seed: seed, stream: 9100 + UInt64(number))
                var sequences = [UInt32](repeating: 0, count: Self.partitions)
                while !isOver, !checker.withLock({ $0.isFull }) {
                    let partition = random.below(Self.partitions)
                    let isLarge = random.chance(1, in: Self.largeBursts.oneIn)
                    let filler = isLarge ? Self.largeBursts.fillerBytesMax : Self.fillerBytesMax
                    var burst: [Pending] = []
                    for _ in 0..<Self.recordsPerBurst {
                        let sequence = sequences[partition]
                        sequences[partition] += 1
                        let bytes = RecordLogValue.encode(number, sequence, partition, &random, filler)
                        let update = nextUpdate(&random)
                        let record = RecordLogValue.record(bytes, update)
                        checker.withLock { $0.send(RecordLogValue.decode(record), update, to: partition) }
                        do throws(ClientError) {
                            let receipt = try await producer.enqueue(
                                record, to: topic, partition: UInt32(partition))
                            burst.append(Pending(sequence: sequence, receipt: receipt))
                        } catch {
                            complete(number, sequence, partition, .failure(error))
                        }
                    }
                    // A request's deadline bounds how many of these tasks there are.
                    group.addTask { [burst] in await self.settle(burst, number, partition) }
                    try? await Task.sleep(for: pause)
                }
            }
        }
    }

    /// Nil unless the topic is compacted. High keys are rare, so some values and tombstones remain the last of their
    /// key for a long time.
    private func nextUpdate(_ random: inout SeededRandom) -> CompactedKeys.Update? {
        guard deleteRetentionMilliseconds != nil else { return nil }
        let bound = random.below(Self.keys) + 1
        return CompactedKeys.Update(
            key: UInt32(random.below(bound)), isTombstone: random.chance(Self.tombstonePercent, in: 100))
    }

    private func settle(_ burst: [Pending], _ producer: UInt32, _ partition: Int) async {
        for record in burst {
            do throws(ClientError) {
                complete(producer, record.sequence, partition, .success(try await record.receipt.receipt))
            } catch {
                complete(producer, record.sequence, partition, .failure(error))
            }
        }
    }

    /// Reports an outcome. Any failure except `unknown` promises that the record was not stored, which is checked.
    private func complete(
        _ producer: UInt32, _ sequence: UInt32, _ partition: Int, _ result: Result<RecordReceipt, ClientError>
    ) {
        let outcome: LogChecker.Outcome
        switch result {
        case .success(let receipt): outcome = receipt.offset.map { .acknowledged(offset: $0) } ?? .unknown
        case .failure(let error): outcome = error.code == .unknown ? .unknown : .refused
        }
        checker.withLock { $0.complete(producer: Int(producer), sequence: sequence, of: partition, outcome) }
    }
}

// MARK: consumers

extension RecordLogWorkload {
    /// Reads until the task is cancelled.
    private func consume(_ client: StrataClient) async {
        var anyReplica = ReadOptions(follows: true)
        anyReplica.allowsFollowers = true
        await withDiscardingTaskGroup { [anyReplica] group in
            for partition in 0..<Self.partitions {
                group.addTask { await self.follow(client, partition, by: .leaders, ReadOptions(follows: true)) }
                group.addTask { await self.follow(client, partition, by: .replicas, anyReplica) }
                group.addTask { await self.readParts(client, partition) }
            }
        }
    }

    /// Follows a partition and resumes at the same position after every failure.
    private func follow(
        _ client: StrataClient, _ partition: Int, by reader: Reader, _ options: ReadOptions
    ) async {
        while !Task.isCancelled {
            try? await read(client, partition, by: reader, options, until: .max)
            try? await Task.sleep(for: Self.retryPause)
        }
    }

    private func readParts(_ client: StrataClient, _ partition: Int) async {
        var options = ReadOptions(follows: false)
        options.allowsFollowers = true
        var random = SeededRandom(seed: seed, stream: 9200 + UInt64(partition))
        while !Task.isCancelled {
            let start = checker.withLock { checker in
                let start = UInt64(random.below(Int(checker.end(of: partition)) + 1))
                checker.seek(Reader.parts.rawValue, in: partition, to: start)
                return start
            }
            try? await read(client, partition, by: .parts, options, until: start + Self.partRecords)
            try? await Task.sleep(for: Self.partPause)
        }
    }

    /// Reads from the reader's position up to `end`. Without `options.follows`, it also stops at the end of the log.
    private func read(
        _ client: StrataClient, _ partition: Int, by reader: Reader, _ options: ReadOptions, until end: UInt64
    ) async throws {
        let start = checker.withLock { checker in
            let start = checker.position(of: reader.rawValue, in: partition)
            checker.advanceClock(to: MonotonicClock.now())
            checker.seek(reader.rawValue, in: partition, to: start)
            return start
        }
        try await client.consumeBatches(
            topic: topic, partition: UInt32(partition), from: .offset(start), options: options
        ) { message in
            try Interruption.check()
            guard let next = self.take(message, of: partition, by: reader), next < end else { return nil }
            return next
        }
    }

    /// - Returns: the offset after the last record; nil when one can't be read.
    private func take(_ message: IncomingBatches, of partition: Int, by reader: Reader) -> UInt64? {
        var found: [(offset: UInt64, value: LogChecker.Value)] = []
        var isReadable = true
        var next = message.startOffset
        let run = RecordBatchView.split(message.bytes)
        do throws(RecordsError) {
            for batch in run.batches {
                var records = try batch.reader()
                while let record = try records.next() {
                    guard record.offset >= next else { continue }
                    found.append((record.offset, RecordLogValue.decode(record)))
                    next = record.offset &+ 1
                }
            }
            if let error = run.error { throw error }
        } catch {
            // Report undecodable data as a record that no producer sent.
            isReadable = false
            found.append((next, RecordLogValue.unreadable))
        }
        checker.withLock { checker in
            checker.advanceClock(to: MonotonicClock.now())
            for record in found {
                checker.read(
                    record.value, at: record.offset, in: partition, by: reader.rawValue,
                    highWatermark: message.highWatermark)
            }
        }
        return isReadable ? next : nil
    }
}

/// The bytes of a record: producer, sequence and partition, 4 bytes each, and a random rest. A tombstone has them in a
/// header.
enum RecordLogValue {
    /// Belongs to no producer.
    static let unreadable: LogChecker.Value = decode(key: nil, value: nil, header: nil)

    static func encode(
        _ producer: UInt32, _ sequence: UInt32, _ partition: Int, _ random: inout SeededRandom, _ fillerBytesMax: Int
    ) -> [UInt8] {
        var bytes: [UInt8] = []
        for number in [producer, sequence, UInt32(truncatingIfNeeded: partition)] {
            bytes.append(littleEndian: number)
        }
        for _ in 0..<random.below(fillerBytesMax + 1) { bytes.append(UInt8(truncatingIfNeeded: random.next())) }
        return bytes
    }

    /// - Parameter update: nil for a record without a key.
    static func record(_ bytes: [UInt8], _ update: CompactedKeys.Update?) -> OutgoingRecord {
        guard let update else { return OutgoingRecord(value: bytes) }
        var record = OutgoingRecord(key: Array("key-\(update.key)".utf8), value: update.isTombstone ? nil : bytes)
        if update.isTombstone { record.headers = [.init("record", bytes)] }
        return record
    }

    static func decode(_ record: OutgoingRecord) -> LogChecker.Value {
        decode(key: record.key, value: record.value, header: record.headers.first?.value)
    }

    static func decode(_ record: Record) -> LogChecker.Value {
        decode(
            key: record.key.map { Array($0) }, value: record.value.map { Array($0) },
            header: record.headers.first?.value)
    }

    /// Returns the value that the checker compares. Bytes that are too short belong to no producer.
    private static func decode(key: [UInt8]?, value: [UInt8]?, header: [UInt8]?) -> LogChecker.Value {
        let bytes = value ?? header ?? []
        // Seeded anew in each process, which is enough: one process sees the whole history.
        var hasher = Hasher()
        bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
        hasher.combine(key)
        hasher.combine(value == nil)
        let checksum = UInt32(truncatingIfNeeded: hasher.finalize())
        var reader = ByteReader(bytes[...])
        let (producer, sequence) = (reader.read(UInt32.self), reader.read(UInt32.self))
        return LogChecker.Value(producer: producer ?? .max, sequence: sequence ?? .max, checksum: checksum)
    }
}
