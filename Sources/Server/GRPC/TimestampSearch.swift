// Finds the offset for a timestamp by binary search: about twenty fetches for a million batches. It assumes that batch
// timestamps ascend. If producers' clocks differ, the result may be early or late by that difference.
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

    /// Returns the offset of the first record at or after the requested time; the high watermark if there is none.
    func offset(in offsets: PartitionOffsets, until end: StreamEnd) async throws -> UInt64 {
        // Everything below `low` is older; the batch at `high`, if it was seen, is not.
        var (low, high) = (offsets.logStartOffset, offsets.highWatermark)
        var found: RecordBatchView?
        while low < high {
            let batch = try await batch(at: low + (high - low) / 2, until: end)
            if batch.maxTimestamp < request.timestampMs {
                low = max(batch.endOffset, low + 1)
            } else {
                found = batch
                high = min(UInt64(clamping: batch.baseOffset), high - 1)
            }
        }
        guard let found else { return offsets.highWatermark }
        return max(firstOffset(in: found), offsets.logStartOffset)
    }

    private func batch(at offset: UInt64, until end: StreamEnd) async throws -> RecordBatchView {
        let fetched = try await pending.run(.read, until: end) {
            broker.fetch(
                topic: request.topic, partition: request.partition, offset: offset, maxBytes: 1, waitMilliseconds: 0,
                from: request.allowFollower ? .any : .leader, completion: $0)
        }.orStatus()
        guard let batch = RecordBatchView.split(fetched.bytes).batches.first else {
            let name = "\(request.topic)-\(request.partition)"
            throw RequestError.storage("the record batch at offset \(offset) of \(name) can't be read").status
        }
        return batch
    }

    /// Returns the batch's first offset at or after the requested time, or its base offset if it can't be read.
    private func firstOffset(in batch: RecordBatchView) -> UInt64 {
        let start = UInt64(clamping: batch.baseOffset)
        guard var reader = try? batch.reader() else { return start }
        while let record = try? reader.next() {
            if record.timestamp >= request.timestampMs { return record.offset }
        }
        return start
    }
}
