// The broker's streams: consuming as records or as whole batches.
import AccessControl
import Base
import Broker
import Cluster
import Foundation
import FrontEndKit
import GRPCCore
import Records
import StrataProtocol
import SwiftProtobuf

extension BrokerGRPCService {
    /// Streams decoded records. At an unreadable batch, sends all earlier records and ends with DATA_LOSS. The status
    /// carries the offset to resume from.
    func consume(
        request: Strata_V1_ConsumeRequest, response: RPCWriter<Strata_V1_LogEntry>, context: ServerContext
    ) async throws {
        // Decoding every record would delay the event loops.
        try await besideEventLoops { try await writeRecords(of: request, to: response) }
    }

    private func writeRecords(
        of request: Strata_V1_ConsumeRequest, to response: RPCWriter<Strata_V1_LogEntry>
    ) async throws {
        try await pump(request) { fetched, offset, slot in
            let run = RecordBatchView.split(fetched.bytes)
            for batch in run.batches {
                var reader: RecordReader
                do throws(RecordsError) {
                    reader = try batch.reader()
                } catch {
                    throw Self.unreadable(request, max(batch.baseOffset, 0), batch.endOffset, error)
                }
                // The decoded entries, and then the messages, are further copies.
                let (decompressed, stored) = (reader.decompressedBytes, fetched.bytes.count)
                let entries = min(max(decompressed, batch.bytes.count), Self.bytesPerWrite)
                guard slot.keep(stored + decompressed, copiedBytes: decompressed + entries) else {
                    return max(offset, UInt64(clamping: batch.baseOffset))
                }
                try await Self.write(&reader, from: offset, highWatermark: fetched.highWatermark, to: response)
            }
            if let error = run.error {
                let start = run.batches.last?.endOffset ?? offset
                throw Self.unreadable(request, Int64(clamping: start), fetched.nextOffset, error)
            }
            return fetched.nextOffset
        }
    }

    /// Writes a batch's records in chunks, so that a slow consumer throttles decoding instead of filling the writer's
    /// queue.
    static func write(
        _ reader: inout RecordReader, from offset: UInt64, highWatermark: UInt64,
        to response: RPCWriter<Strata_V1_LogEntry>
    ) async throws {
        var entries: [Strata_V1_LogEntry] = []
        var bytes = 0
        while let record = try reader.next() {
            guard record.offset >= offset else { continue }
            entries.append(Strata_V1_LogEntry(record, highWatermark: highWatermark))
            bytes += (record.key?.count ?? 0) + (record.value?.count ?? 0)
            for header in record.headers {
                bytes += MemoryLayout<Strata_V1_Header>.stride + header.key.utf8.count + (header.value?.count ?? 0)
            }
            guard entries.count == entriesPerWrite || bytes >= bytesPerWrite else { continue }
            try await response.write(contentsOf: entries)
            entries.removeAll(keepingCapacity: true)
            bytes = 0
        }
        if !entries.isEmpty { try await response.write(contentsOf: entries) }
    }

    func consumeBatches(
        request: Strata_V1_ConsumeRequest, response: RPCWriter<Strata_V1_RecordBatches>, context: ServerContext
    ) async throws {
        try await pump(request) { offset, offsets in
            // Send the start offset first, so that the client can resume there if the stream breaks before any record.
            // A stream that ends in holes sends its last offset in the same way, or the client would ask again.
            try await response.write(
                .with {
                    $0.startOffset = offset
                    $0.highWatermark = request.end(of: offsets)
                    $0.logStartOffset = offsets.logStartOffset
                    $0.partitionID = offsets.partitionID
                })
        } deliver: { fetched, _, slot in
            // Encoding makes two copies. The slot has reserved the memory for the batches already.
            _ = slot.keep(fetched.bytes.count, copiedBytes: 2 * fetched.bytes.count)
            // Clients that don't ask for holes take a message without batches for a fault.
            guard !fetched.bytes.isEmpty || request.reportHoles else { return fetched.nextOffset }
            try await response.write(
                .with {
                    $0.recordBatches = Data(fetched.bytes)
                    $0.highWatermark = fetched.highWatermark
                    $0.logStartOffset = fetched.logStartOffset
                    if request.reportHoles { $0.nextOffset = fetched.nextOffset }
                })
            return fetched.nextOffset
        }
    }

    /// Writes the batches from an offset on. Returns the offset that it has reached within its slot.
    private typealias Delivery = (FetchedBatches, UInt64, ReadSlot) async throws -> UInt64

    /// The most decoded entries that one Consume holds before it writes them.
    private static let entriesPerWrite = 512
    /// The memory of decoded entries at which they are written, however few they are.
    private static let bytesPerWrite: Int = 1024 * 1024
    private static let fetchBytesDefault: UInt32 = 1024 * 1024
    /// How long a fetch at the end waits for more.
    private static let followMilliseconds: UInt32 = 500
    /// The longest time for which a read lingers for more records; a longer `max_wait_ms` counts as this. The read ends
    /// earlier while other reads wait for memory.
    private static let lingerMillisecondsMax: UInt32 = 60_000
    /// The polling interval of a consumer when the partition's list of waiters is full.
    private static let unwaitedPause = Duration.milliseconds(100)

    /// Fetches from the requested position on, and passes each result that advances and its offset to `deliver`.
    /// Without `follow`, stops after the fetch that reaches the initial end; that fetch may go beyond it.
    /// With `follow`, ends only by throwing.
    private func pump(
        _ request: Strata_V1_ConsumeRequest, begin: (UInt64, PartitionOffsets) async throws -> Void = { _, _ in },
        deliver: Delivery
    ) async throws {
        let observation = RequestObservation(operations.consume)
        observation.span?.name(topic: request.topic, partition: request.partition)
        let end = StreamEnd()
        do {
            try await pump(request, observation, end, begin: begin, deliver: deliver)
        } catch {
            observation.end(RequestOutcome(error))
            // Every following consumer disconnects eventually. Don't log that as a failure.
            throw end.isReached ? error : operations.consume.named(error)
        }
    }

    private func pump(
        _ request: Strata_V1_ConsumeRequest, _ observation: RequestObservation, _ end: StreamEnd,
        begin: (UInt64, PartitionOffsets) async throws -> Void,
        deliver: Delivery
    ) async throws {
        let slot = ReadSlot.current
        defer { slot.end() }
        try await withRPCCancellationHandler {
            let offsets = try await currentOffsets(request, end)
            guard request.partitionID == 0 || request.partitionID == offsets.partitionID else {
                throw Self.replaced(request)
            }
            var offset = try await startOffset(request, in: offsets, end)
            try await begin(offset, offsets)
            let goal = request.end(of: offsets)
            if offset >= goal { observation.end(.ok) }
            let asked = request.maxBytes == 0 ? Self.fetchBytesDefault : request.maxBytes
            let bytesMax = min(Int(asked), BrokerLimits.fetchBytesMax, slot.bytesMax)
            // A stream at its partition's end reserves nothing while it waits for records.
            var wanted = offset < goal ? bytesMax : 0
            while !end.isReached {
                if !request.follow, offset >= goal { return }
                guard let reserved = await slot.begin(for: wanted) else { break }
                // A revoked permission ends the stream even while no records arrive.
                try Caller.ofCall.require(.read, .topic(request.topic))
                let (from, begun, limit) = (
                    offset, ContinuousClock.now, reserved > 0 ? min(reserved, bytesMax) : bytesMax
                )
                guard var fetched = try await read(request, in: offsets, from: from, atMost: limit, slot, end) else {
                    wanted = bytesMax
                    continue
                }
                let isKept = slot.keep(fetched.bytes.count)
                if isKept { await linger(request, behind: &fetched, atMost: limit, slot, end) }
                let hasNews = !fetched.bytes.isEmpty || fetched.nextOffset > from
                if isKept, hasNews { offset = max(from, try await deliver(fetched, from, slot)) }
                let isWhole = isKept && offset >= fetched.nextOffset
                wanted = fetched.nextOffset < fetched.highWatermark ? bytesMax : isWhole ? 0 : fetched.bytes.count
                // If the connection has no capacity for the batches, they are dropped, and read again in a slot of
                // their size.
                guard isWhole else { continue }
                operations.consume.count(received: 0, sent: fetched.bytes.count)
                observation.end(.ok)
                if fetched.mayHaveHoles, !request.follow, offset >= goal { try await begin(offset, offsets) }
                guard offset == from else { continue }
                guard request.follow else {
                    throw RequestError.storage("the log ends at \(offset), before the high watermark \(goal)").status
                }
                // An empty answer at once: see ``Partition/waitersMax``.
                if ContinuousClock.now - begun < .milliseconds(Int64(Self.followMilliseconds / 2)) {
                    slot.end()
                    try? await Task.sleep(for: Self.unwaitedPause)
                }
            }
            throw Self.shuttingDown(offset)
        } onCancelRPC: {
            end.reach()
        }
    }

    private func currentOffsets(_ request: Strata_V1_ConsumeRequest, _ end: StreamEnd) async throws -> PartitionOffsets
    {
        let replica: ReadReplica = request.allowFollower ? .any : .leader
        return try await whenReady(end) {
            await broker.call(.read, until: end) {
                $0.offsets(topic: request.topic, partition: request.partition, from: replica, completion: $1)
            }
        }
    }

    /// Reads the next batches of the partition that `offsets` belongs to. Nil if the node has no memory for them.
    private func read(
        _ request: Strata_V1_ConsumeRequest, in offsets: PartitionOffsets, from offset: UInt64, atMost bytesMax: Int,
        _ slot: ReadSlot, _ end: StreamEnd
    ) async throws -> FetchedBatches? {
        let wait = request.follow ? Self.followMilliseconds : 0
        do {
            let fetched = try await whenReady(end) { () -> Result<FetchedBatches?, RequestError> in
                let result = await fetch(request, from: offset, atMost: bytesMax, wait: wait, end)
                guard case .failure(let error) = result else { return result.map { $0 } }
                // A partition that is not ready must not hold up the other streams.
                slot.end()
                return error == .noMemoryForReads ? .success(nil) : .failure(error)
            }
            if let fetched, fetched.partitionID != offsets.partitionID { throw Self.replaced(request) }
            return fetched
        } catch let error as RPCError where error.code == .outOfRange {
            let present = try await currentOffsets(request, end)
            // Another topic of that name may be shorter.
            guard present.partitionID == offsets.partitionID else { throw Self.replaced(request) }
            // Old records were removed faster than this consumer reads.
            throw Self.outOfRange(request, at: offset, present)
        }
    }

    private func fetch(
        _ request: Strata_V1_ConsumeRequest, from offset: UInt64, atMost bytesMax: Int, wait: UInt32, _ end: StreamEnd
    ) async -> Result<FetchedBatches, RequestError> {
        let timeout = Int64(wait) + PendingRequests.defaultMilliseconds
        return await broker.call(.read, within: timeout, until: end) { broker, done in
            broker.fetch(
                FetchPosition(topic: request.topic, partition: request.partition, offset: offset, maxBytes: bytesMax),
                waitMilliseconds: wait, from: request.allowFollower ? .any : .leader,
                isolation: request.readUncommitted ? .uncommitted : .committed, completion: done)
        }
    }

    /// Lingers at a partition's end until the records reach the client's `minBytes`, its wait time expires, or others
    /// wait for the memory. Ignores errors, because the next fetch reports them.
    private func linger(
        _ request: Strata_V1_ConsumeRequest, behind found: inout FetchedBatches, atMost bytesMax: Int, _ slot: ReadSlot,
        _ end: StreamEnd
    ) async {
        let wanted = min(Int(request.minBytes), bytesMax)
        guard request.follow, !found.bytes.isEmpty, found.bytes.count < wanted else { return }
        let timeout = request.maxWaitMs == 0 ? Self.followMilliseconds : request.maxWaitMs
        let deadline = ContinuousClock.now + .milliseconds(Int64(min(timeout, Self.lingerMillisecondsMax)))
        while found.bytes.count < wanted, !end.isReached, !slot.isAwaited {
            let begun = ContinuousClock.now
            let wait = min((deadline - begun) / .milliseconds(1), Double(Self.followMilliseconds))
            let capacity = bytesMax - found.bytes.count
            guard wait >= 1,
                let more = try? await fetch(request, from: found.nextOffset, atMost: capacity, wait: UInt32(wait), end)
                    .get(), more.partitionID == found.partitionID
            else { return }
            guard more.nextOffset > found.nextOffset else {
                // An empty answer at once means that the partition has too many waiters.
                if ContinuousClock.now - begun < .milliseconds(wait / 2) { return }
                continue
            }
            guard slot.keep(found.bytes.count + more.bytes.count) else { return }
            found.bytes += more.bytes
            found.grant = MemoryGrant(found.bytes.capacity, for: .answers, in: slot.memory)
            found.nextOffset = more.nextOffset
            found.highWatermark = more.highWatermark
        }
    }

    /// Resolves the start position. "Latest" is the end in `offsets`, which is this node's. It must lead,
    /// unless the request allows followers.
    private func startOffset(
        _ request: Strata_V1_ConsumeRequest, in offsets: PartitionOffsets, _ end: StreamEnd
    ) async throws -> UInt64 {
        switch request.startFrom {
        case .startOffset:
            // A replica that is behind does not know whether the offset exists.
            if request.offset >= offsets.logStartOffset,
                request.offset <= offsets.highWatermark || request.allowFollower
            {
                return request.offset
            }
            throw Self.outOfRange(request, at: request.offset, offsets)
        case .startEarliest: return offsets.logStartOffset
        case .startLatest: return request.end(of: offsets)
        case .startTimestamp:
            do {
                let search = try TimestampSearch(
                    broker: broker.result.get(), topic: request.topic, partition: request.partition,
                    from: request.allowFollower ? .any : .leader, isolation: request.isolation, until: end)
                let found = try await besideEventLoops {
                    try await search.first(atOrAfter: request.timestampMs, in: offsets)
                }
                return found?.offset ?? request.end(of: offsets)
            } catch let error as RequestError {
                throw error.status
            }
        case .UNRECOGNIZED(let number):
            throw RequestError.invalid(
                .unsupported, "start_from \(number) is not known; use OFFSET, EARLIEST, LATEST or TIMESTAMP"
            ).status
        }
    }

    /// The error for an offset that was removed or doesn't exist yet. It carries the nearest valid offset.
    private static func outOfRange(
        _ request: Strata_V1_ConsumeRequest, at offset: UInt64, _ offsets: PartitionOffsets
    ) -> RPCError {
        let range = offsets.logStartOffset...max(offsets.highWatermark, offsets.logStartOffset)
        let next = min(max(offset, range.lowerBound), range.upperBound)
        var error = RequestError.invalid(
            .offsetOutOfRange,
            "offset \(offset) of \(request.topic)-\(request.partition) is outside "
                + "\(range.lowerBound)...\(range.upperBound); go on from \(next)"
        ).status
        error.metadata.addString("\(next)", forKey: StatusMetadata.nextOffset)
        return error
    }

    /// The error for a topic that was deleted and recreated: its offsets now refer to other records.
    private static func replaced(_ request: Strata_V1_ConsumeRequest) -> RPCError {
        RequestError.invalid(
            .unknownTopic,
            "topic \(request.topic) was deleted, and another one has its name now; read that from its beginning"
        ).status
    }

    /// Asks again while the node is not ready to serve the partition, for example because no leader is known. Gives up
    /// after `BrokerLimits.readyWaitMilliseconds`.
    private func whenReady<Value: Sendable>(
        _ end: StreamEnd, _ ask: () async -> Result<Value, RequestError>
    ) async throws -> Value {
        let deadline = ContinuousClock.now + .milliseconds(Int(BrokerLimits.readyWaitMilliseconds))
        while true {
            let result = await ask()
            if end.isReached, case .failure = result { throw Self.shuttingDown(nil) }
            switch result {
            case .failure(.unavailable), .failure(.notLeader(nil)): break
            default: return try result.orStatus()
            }
            guard ContinuousClock.now < deadline else { return try result.orStatus() }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    static func shuttingDown(_ offset: UInt64?, _ advice: String = "continue reading") -> RPCError {
        RPCError(
            code: .unavailable,
            message: "the node is shutting down; \(advice) at another node"
                + (offset.map { ", from offset \($0)" } ?? ""),
            metadata: [StatusMetadata.errorCode: "\(Strata_V1_ErrorCode.errorNotEnoughReplicas.rawValue)"])
    }

    /// The error for an unreadable batch. It carries the offset of the next batch.
    private static func unreadable(
        _ request: Strata_V1_ConsumeRequest, _ start: Int64, _ next: UInt64, _ error: RecordsError
    ) -> RPCError {
        let name = "\(request.topic)-\(request.partition)"
        return RPCError(
            code: .dataLoss,
            message:
                "the record batch at offset \(start) of \(name) can't be read: \(error); go on from offset \(next), "
                + "or read it as it is with ConsumeBatches",
            metadata: [
                StatusMetadata.errorCode: "\(Strata_V1_ErrorCode.errorCorruptMessage.rawValue)",
                StatusMetadata.nextOffset: "\(next)",
            ])
    }
}

extension Strata_V1_ConsumeRequest {
    fileprivate var isolation: Isolation { readUncommitted ? .uncommitted : .committed }

    /// Where the partition ends for this reader.
    fileprivate func end(of offsets: PartitionOffsets) -> UInt64 {
        readUncommitted ? offsets.highWatermark : max(offsets.stableOffset, offsets.logStartOffset)
    }
}
