// Finds the offset for a timestamp. Timestamps come in any order, so it reads the records from the start of the log,
// except for the parts that the broker's index rules out.
import Broker
import Cluster
import FrontEndKit
import Records
import StrataProtocol

struct TimestampSearch {
    let broker: any BrokerService
    let pending: PendingRequests
    /// Names the partition and the time.
    let request: Strata_V1_ConsumeRequest

    private static let fetchBytes = 1024 * 1024

    /// Returns the offset of the first record at or after the requested time; the high watermark if there is none.
    func offset(in offsets: PartitionOffsets, until end: StreamEnd) async throws -> UInt64 {
        var next = offsets.logStartOffset
        while next < offsets.highWatermark {
            let candidate = try await skip(from: next, until: end)
            guard candidate == next else {
                next = candidate
                continue
            }
            for batch in try await batches(at: next, until: end) {
                if let found = firstOffset(in: batch, from: next) { return min(found, offsets.highWatermark) }
                next = max(batch.endOffset, next + 1)
            }
        }
        return offsets.highWatermark
    }

    private func skip(from offset: UInt64, until end: StreamEnd) async throws -> UInt64 {
        guard let index = broker as? any TimeIndexService else { return offset }
        return try await pending.run(.read, until: end) {
            index.skipRecords(
                olderThan: request.timestampMs, topic: request.topic, partition: request.partition, from: offset,
                completion: $0)
        }.orStatus()
    }

    /// Returns at least one batch.
    private func batches(at offset: UInt64, until end: StreamEnd) async throws -> [RecordBatchView] {
        let fetched = try await pending.run(.read, until: end) {
            broker.fetch(
                topic: request.topic, partition: request.partition, offset: offset, maxBytes: Self.fetchBytes,
                waitMilliseconds: 0, from: request.allowFollower ? .any : .leader, completion: $0)
        }.orStatus()
        let batches = RecordBatchView.split(fetched.bytes).batches
        guard !batches.isEmpty else {
            let name = "\(request.topic)-\(request.partition)"
            throw RequestError.storage("the record batch at offset \(offset) of \(name) can't be read").status
        }
        return batches
    }

    /// Returns the batch's first offset from `start` on that is not too old; `start` if only its header can be read.
    private func firstOffset(in batch: RecordBatchView, from start: UInt64) -> UInt64? {
        guard batch.newestTimestamp >= request.timestampMs else { return nil }
        guard var reader = try? batch.readerWithoutHeaders() else { return start }
        while let record = try? reader.next() {
            if record.offset >= start, record.timestamp >= request.timestampMs { return record.offset }
        }
        return nil
    }
}
