// Finds records by their timestamps. Timestamps come in any order, so it reads the records from the start of the log,
// except for the parts that the broker's index rules out. It decodes records, so it must not run on an event loop.
package import Broker
import Cluster
import Records

/// A search in one partition. Its calls throw `RequestError`.
package struct TimestampSearch: Sendable {
    /// A record that was found.
    package struct Match: Hashable, Sendable {
        package let offset: UInt64
        package let timestamp: Int64
        /// The term in which it was written.
        package let leaderEpoch: Int32
    }

    private static let fetchBytes: Int = 1024 * 1024
    /// How far before the index's newest time a search for the newest record begins, one attempt after the other. That
    /// time may be a marker's or an aborted record's.
    private static let marginsMilliseconds: [Int64] = [0, 1000, 60_000, 3_600_000]

    private let broker: any BrokerService
    private let topic: String
    private let partition: UInt32
    private let replica: ReadReplica
    private let isolation: Isolation
    private let end: StreamEnd

    /// - Parameter end: stops the search.
    package init(
        broker: any BrokerService, topic: String, partition: UInt32,
        from replica: ReadReplica, isolation: Isolation = .committed, until end: StreamEnd
    ) {
        (self.broker, self.topic, self.partition) = (broker, topic, partition)
        (self.replica, self.isolation, self.end) = (replica, isolation, end)
    }

    /// Returns the first record at or after a time.
    package func first(atOrAfter time: Int64, in offsets: PartitionOffsets) async throws -> Match? {
        try await scan(offsets, from: time, findsNewest: false)
    }

    /// Returns the first of the records with the newest time.
    package func newest(in offsets: PartitionOffsets) async throws -> Match? {
        let limit = limit(of: offsets)
        // With the index complete, the scan can begin at a time that few records reach.
        _ = try await skip(olderThan: .max, from: offsets.logStartOffset, below: limit)
        let range = min(offsets.logStartOffset, limit)..<limit
        if let known = broker.newestIndexedTime(topic: topic, partition: partition, in: range) {
            for margin in Self.marginsMilliseconds where known >= .min + margin {
                if let found = try await scan(offsets, from: known - margin, findsNewest: true) { return found }
            }
        }
        return try await scan(offsets, from: .min, findsNewest: true)
    }

    private func limit(of offsets: PartitionOffsets) -> UInt64 {
        isolation == .committed ? offsets.stableOffset : offsets.highWatermark
    }

    /// - Parameter findsNewest: goes on after a match, and then searches only for newer records.
    private func scan(_ offsets: PartitionOffsets, from earliest: Int64, findsNewest: Bool) async throws -> Match? {
        var (next, time): (UInt64, Int64) = (offsets.logStartOffset, earliest)
        let limit = limit(of: offsets)
        var found: Match?
        while true {
            next = try await skip(olderThan: time, from: next, below: limit)
            guard next < limit else { return found }
            let (batches, end, grant) = try await batches(at: next)
            defer { withExtendedLifetime(grant) { next = max(next, end) } }
            for batch in batches {
                guard batch.baseOffset < limit else { return found }
                if let match = Self.match(in: batch, from: next, at: time, findsNewest: findsNewest) {
                    guard findsNewest, match.timestamp < .max else { return match }
                    (found, time) = (match, match.timestamp + 1)
                }
                next = max(batch.endOffset, next + 1)
            }
        }
    }

    /// Returns the first offset from `offset` on that the index can't rule out.
    private func skip(olderThan time: Int64, from offset: UInt64, below limit: UInt64) async throws -> UInt64 {
        var next = offset
        while next < limit {
            let from = next
            next = try await PendingRequests.shared.run(.read, until: end) {
                broker.skipRecords(olderThan: time, topic: topic, partition: partition, from: from, completion: $0)
            }.get()
            if next == from { break }
        }
        return next
    }

    /// Returns at least one batch, or none and the offset after the holes that compaction and transactions leave.
    private func batches(at offset: UInt64) async throws -> (
        batches: [RecordBatchView], holesEnd: UInt64, grant: MemoryGrant?
    ) {
        let fetched: FetchedBatches = try await PendingRequests.shared.run(.read, until: end) {
            let position = FetchPosition(topic: topic, partition: partition, offset: offset, maxBytes: Self.fetchBytes)
            broker.fetch(position, waitMilliseconds: 0, from: replica, isolation: isolation, completion: $0)
        }.get()
        if fetched.bytes.isEmpty, fetched.nextOffset > offset { return ([], fetched.nextOffset, nil) }
        if fetched.bytes.isEmpty, fetched.highWatermark <= offset {
            throw RequestError.unavailable("offset \(offset) of \(topic)-\(partition) can't be read yet; try again")
        }
        let batches = RecordBatchView.split(fetched.bytes).batches
        guard !batches.isEmpty else {
            throw RequestError.storage("the record batch at offset \(offset) of \(topic)-\(partition) can't be read")
        }
        return (batches, offset, fetched.grant)
    }

    /// Searches a batch's records from `start` on. The first of them matches if only the batch's header can be read.
    private static func match(
        in batch: RecordBatchView, from start: UInt64, at time: Int64, findsNewest: Bool
    ) -> Match? {
        let newest = batch.newestTimestamp
        guard newest >= time else { return nil }
        guard var reader = try? batch.readerWithoutHeaders() else {
            return Match(
                offset: max(start, UInt64(clamping: batch.baseOffset)), timestamp: newest,
                leaderEpoch: batch.leaderEpoch)
        }
        var found: Match?
        while let record = try? reader.next() {
            guard record.offset >= start, record.timestamp >= time else { continue }
            if let found, found.timestamp >= record.timestamp { continue }
            found = Match(offset: record.offset, timestamp: record.timestamp, leaderEpoch: batch.leaderEpoch)
            if !findsNewest { break }
        }
        return found
    }
}
