// The broker's streams: pipelined produce, and consuming as records or as whole batches.
import AccessControl
import Base
import Broker
import Cluster
import Foundation
import GRPCCore
import Records
import StrataProtocol
import SwiftProtobuf

extension BrokerGRPCService {
    /// Reads on while batches are in flight, up to `ProduceWindow`'s bounds; answers carry their request's id and come
    /// in any order. Ends after the last answer when the client closes its side; with UNAVAILABLE, also after the last
    /// answer, when the server shuts down before that.
    func produceStream(
        request: RPCAsyncSequence<Strata_V1_ProduceRequest, any Error>,
        response: RPCWriter<Strata_V1_ProduceResponse>, context: ServerContext
    ) async throws {
        let window = ProduceWindow()
        try await withRPCCancellationHandler {
            try await withThrowingTaskGroup(of: Bool.self) { group in
                group.addTask {
                    defer { window.finish() }
                    for try await message in request {
                        guard await admit(message, to: window) else { return false }
                    }
                    return false
                }
                group.addTask {
                    defer { window.abort() }
                    while let batch = await window.next() { try await response.write(contentsOf: batch) }
                    return true
                }
                // The writer is the last to end: the reader may still wait for a client that says no more.
                var refusal: AccessRefusal?
                var isWritten = false
                while !isWritten, let result = await group.nextResult() {
                    // The batches before a refused one may be stored, so they get their answers first.
                    if let found = result.refusal { refusal = found } else { isWritten = try result.get() }
                }
                group.cancelAll()
                while let result = await group.nextResult() { refusal = refusal ?? result.refusal }
                if let refusal { throw refusal }
            }
            if window.isCut { throw Self.shuttingDown(nil, "go on") }
        } onCancelRPC: {
            window.cut()
        }
    }

    /// A batch beyond a rate is answered as not stored, and the stream goes on.
    private static func batchWithinRates(_ request: Strata_V1_ProduceRequest) throws(RequestError) -> [UInt8] {
        let caller = Caller.ofCall
        do { try caller.admit() } catch { throw .unavailable(error.sentence) }
        let batch = try request.batch(now: now)
        caller.count(bytes: batch.count)
        return batch
    }

    /// Starts one request of a stream when there is room. False when the stream is over.
    private func admit(_ request: Strata_V1_ProduceRequest, to window: ProduceWindow) async -> Bool {
        let batch: [UInt8]
        do throws(RequestError) {
            batch = try Self.batchWithinRates(request)
        } catch {
            guard await window.enter(bytes: 0) else { return false }
            window.answer(.init(request.requestID, .failure(error)), bytes: 0)
            return true
        }
        let bytes = batch.count
        guard await window.enter(bytes: bytes) else { return false }
        func begin() { start(request, batch) { window.answer($0, bytes: bytes) } }
        // It is unpacked before it is stored.
        if RecordBatchView.isCompressed(batch) { await besideEventLoops { begin() } } else { begin() }
        return true
    }

    /// Ends with DATA_LOSS at a batch that can't be read, behind everything that stands before it; the status says from
    /// which offset to go on.
    func consume(
        request: Strata_V1_ConsumeRequest, response: RPCWriter<Strata_V1_LogEntry>, context: ServerContext
    ) async throws {
        // Every record is decoded.
        try await besideEventLoops { try await writeRecords(of: request, to: response) }
    }

    private func writeRecords(
        of request: Strata_V1_ConsumeRequest, to response: RPCWriter<Strata_V1_LogEntry>
    ) async throws {
        try await pump(request) { fetched, offset in
            let run = RecordBatchView.split(fetched.bytes)
            for batch in run.batches {
                var reader: RecordReader
                do throws(RecordsError) {
                    reader = try batch.reader()
                } catch {
                    throw Self.unreadable(request, max(batch.baseOffset, 0), batch.endOffset, error)
                }
                try await Self.write(&reader, from: offset, highWatermark: fetched.highWatermark, to: response)
            }
            if let error = run.error {
                let start = run.batches.last?.endOffset ?? offset
                throw Self.unreadable(request, Int64(clamping: start), fetched.nextOffset, error)
            }
        }
    }

    /// Writes a batch's records in pieces, so that a slow consumer holds back the decoding rather than fill the
    /// writer's queue.
    private static func write(
        _ reader: inout RecordReader, from offset: UInt64, highWatermark: UInt64,
        to response: RPCWriter<Strata_V1_LogEntry>
    ) async throws {
        var entries: [Strata_V1_LogEntry] = []
        while let record = try reader.next() {
            guard record.offset >= offset else { continue }
            entries.append(Strata_V1_LogEntry(record, highWatermark: highWatermark))
            guard entries.count == entriesPerWrite else { continue }
            try await response.write(contentsOf: entries)
            entries.removeAll(keepingCapacity: true)
        }
        if !entries.isEmpty { try await response.write(contentsOf: entries) }
    }

    func consumeBatches(
        request: Strata_V1_ConsumeRequest, response: RPCWriter<Strata_V1_RecordBatches>, context: ServerContext
    ) async throws {
        try await pump(request) { offset, offsets in
            // Before the first record comes, so that a stream that breaks until then is resumed where it began.
            try await response.write(
                .with {
                    $0.startOffset = offset
                    $0.highWatermark = offsets.highWatermark
                    $0.logStartOffset = offsets.logStartOffset
                    $0.partitionID = offsets.partitionID
                })
        } deliver: { fetched, _ in
            try await response.write(
                .with {
                    $0.recordBatches = Data(fetched.bytes)
                    $0.highWatermark = fetched.highWatermark
                    $0.logStartOffset = fetched.logStartOffset
                })
        }
    }

    private static let entriesPerWrite = 512
    private static let fetchBytesDefault: UInt32 = 1024 * 1024
    /// How long a fetch at the end waits for more.
    private static let followMilliseconds: UInt32 = 500
    /// The longest that a client may have records held for more.
    private static let gatherMillisecondsMax: UInt32 = 60_000
    /// Between two fetches of a consumer for which there is no place among those that wait at the partition's end.
    private static let unwaitedPause = Duration.milliseconds(100)

    /// Fetches from the asked position on and delivers what is found, with the offset that it was asked from. Without
    /// `follow` it ends at the high watermark that was there at the beginning; with it, only with a status that says
    /// why.
    private func pump(
        _ request: Strata_V1_ConsumeRequest, begin: (UInt64, PartitionOffsets) async throws -> Void = { _, _ in },
        deliver: (FetchedBatches, UInt64) async throws -> Void
    ) async throws {
        let observation = RequestObservation(operations.consume)
        observation.span?.name(topic: request.topic, partition: request.partition)
        let end = StreamEnd()
        do {
            try await pump(request, observation, end, begin: begin, deliver: deliver)
        } catch {
            observation.end(RequestOutcome(error))
            // A client that leaves, as every follower does at last, is no failure that belongs in the log.
            throw end.isReached ? error : operations.consume.named(error)
        }
    }

    private func pump(
        _ request: Strata_V1_ConsumeRequest, _ observation: RequestObservation, _ end: StreamEnd,
        begin: (UInt64, PartitionOffsets) async throws -> Void,
        deliver: (FetchedBatches, UInt64) async throws -> Void
    ) async throws {
        let replica: ReadReplica = request.allowFollower ? .any : .leader
        try await withRPCCancellationHandler {
            func currentOffsets() async throws -> PartitionOffsets {
                try await whenReady(end) {
                    await pending.run(.read, until: end) {
                        broker.offsets(
                            topic: request.topic, partition: request.partition, from: replica, completion: $0)
                    }
                }
            }
            let offsets = try await currentOffsets()
            guard request.partitionID == 0 || request.partitionID == offsets.partitionID else {
                throw Self.replaced(request)
            }
            var offset = try await startOffset(request, in: offsets, end)
            try await begin(offset, offsets)
            if offset >= offsets.highWatermark { observation.end(.ok) }
            let asked = request.maxBytes == 0 ? Self.fetchBytesDefault : request.maxBytes
            let bytesMax = min(Int(asked), BrokerLimits.fetchBytesMax)
            let wait = request.follow ? Self.followMilliseconds : 0
            while !end.isReached {
                if !request.follow, offset >= offsets.highWatermark { return }
                // A follower whose permission is gone is ended also while no records come.
                try Caller.ofCall.require(.read, .topic(request.topic))
                let (from, begun) = (offset, ContinuousClock.now)
                let fetched: FetchedBatches
                do {
                    let first = try await whenReady(end) {
                        await fetch(request, from: from, atMost: bytesMax, wait: wait, end)
                    }
                    fetched = await gather(request, behind: first, atMost: bytesMax, end)
                } catch let error as RPCError where error.code == .outOfRange {
                    let present = try await currentOffsets()
                    // Another topic of that name may be shorter.
                    guard present.partitionID == offsets.partitionID else { throw Self.replaced(request) }
                    // Old records were removed faster than this consumer reads.
                    throw Self.outOfRange(request, at: from, present)
                }
                guard fetched.partitionID == offsets.partitionID else { throw Self.replaced(request) }
                if !fetched.bytes.isEmpty { try await deliver(fetched, from) }
                operations.consume.count(received: 0, sent: fetched.bytes.count)
                observation.end(.ok)
                offset = max(from, fetched.nextOffset)
                guard fetched.bytes.isEmpty else { continue }
                guard request.follow else {
                    throw RequestError.storage(
                        "the log ends at \(offset), before the high watermark \(offsets.highWatermark)"
                    ).status
                }
                // An empty answer at once: see ``Partition/waitersMax``.
                if ContinuousClock.now - begun < .milliseconds(Int64(wait / 2)) {
                    try? await Task.sleep(for: Self.unwaitedPause)
                }
            }
            throw Self.shuttingDown(offset)
        } onCancelRPC: {
            end.reach()
        }
    }

    private func fetch(
        _ request: Strata_V1_ConsumeRequest, from offset: UInt64, atMost bytesMax: Int, wait: UInt32, _ end: StreamEnd
    ) async -> Result<FetchedBatches, RequestError> {
        await pending.run(.read, within: Int64(wait) + PendingRequests.defaultMilliseconds, until: end) {
            broker.fetch(
                topic: request.topic, partition: request.partition, offset: offset,
                maxBytes: bytesMax, waitMilliseconds: wait,
                from: request.allowFollower ? .any : .leader, completion: $0)
        }
    }

    /// Holds the records at a partition's end until there are as many as the client wants in one message, or its time
    /// is over. What goes wrong meanwhile is found by the next fetch.
    private func gather(
        _ request: Strata_V1_ConsumeRequest, behind first: FetchedBatches, atMost bytesMax: Int, _ end: StreamEnd
    ) async -> FetchedBatches {
        let wanted = min(Int(request.minBytes), bytesMax)
        guard request.follow, !first.bytes.isEmpty, first.bytes.count < wanted else { return first }
        var found = first
        let patience = request.maxWaitMs == 0 ? Self.followMilliseconds : request.maxWaitMs
        let deadline = ContinuousClock.now + .milliseconds(Int64(min(patience, Self.gatherMillisecondsMax)))
        while found.bytes.count < wanted, !end.isReached {
            let left = (deadline - .now) / .milliseconds(1)
            let room = bytesMax - found.bytes.count
            // Nothing means that the time is over, or that too many wait already.
            guard left >= 1,
                let more = try? await fetch(
                    request, from: found.nextOffset, atMost: room, wait: UInt32(left), end
                ).get(), more.partitionID == found.partitionID, !more.bytes.isEmpty
            else { break }
            found.bytes += more.bytes
            found.nextOffset = more.nextOffset
            found.highWatermark = more.highWatermark
        }
        return found
    }

    /// Where to begin. "Latest" is the high watermark of a leader that has confirmed itself, never that of a node which
    /// does not know it yet.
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
        case .startLatest: return offsets.highWatermark
        case .startTimestamp:
            let search = TimestampSearch(broker: broker, pending: pending, request: request)
            return try await besideEventLoops { try await search.offset(in: offsets, until: end) }
        case .UNRECOGNIZED(let number):
            throw RequestError.invalid(
                .unsupported, "start_from \(number) is not known; use OFFSET, EARLIEST, LATEST or TIMESTAMP"
            ).status
        }
    }

    /// The asked records were removed, or there is nothing yet. Says where reading may go on.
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

    /// The records that were being read are gone, and those that have their offsets now are others.
    private static func replaced(_ request: Strata_V1_ConsumeRequest) -> RPCError {
        RequestError.invalid(
            .unknownTopic,
            "topic \(request.topic) was deleted, and another one has its name now; read that from its beginning"
        ).status
    }

    /// Asks again while the node is not ready to serve the partition: it has just started, or no leader is known.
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

    private static func shuttingDown(_ offset: UInt64?, _ advice: String = "read on") -> RPCError {
        RPCError(
            code: .unavailable,
            message: "the node is shutting down; \(advice) at another" + (offset.map { ", from offset \($0)" } ?? ""),
            metadata: [StatusMetadata.errorCode: "\(Strata_V1_ErrorCode.errorNotEnoughReplicas.rawValue)"])
    }

    /// A stored batch that can't be read, and where the next one begins.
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

extension Result<Bool, any Error> {
    fileprivate var refusal: AccessRefusal? {
        if case .failure(let error) = self { error as? AccessRefusal } else { nil }
    }
}
