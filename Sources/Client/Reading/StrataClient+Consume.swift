// Reading one partition, from an offset to the high watermark or for ever, over as many streams as it takes. It must
// never skip a batch: each stream resumes at the position that the previous one reached.
internal import Foundation
internal import GRPCCore
internal import StrataProtocol

/// Where reading begins.
public enum ConsumeStart: Hashable, Sendable {
    /// At this offset.
    case offset(UInt64)
    /// At the oldest record that is still kept.
    case earliest
    /// After the last record that can be read now.
    case latest
    /// At the first record with this time or later, in milliseconds since 1970; at the end if there is none.
    case timestamp(milliseconds: Int64)
}

/// A record as it is stored in its partition.
public struct IncomingRecord: Hashable, Sendable {
    /// The number of the partition, from 0.
    public var partition: UInt32
    /// The record's offset. To continue after this record, resume at `offset + 1`.
    public var offset: UInt64
    /// The record's time, in milliseconds since 1970.
    public var timestampMilliseconds: Int64
    /// The record's key. Nil means no key, which differs from an empty key.
    public var key: [UInt8]?
    /// The record's value. Nil means no value, which differs from an empty value.
    public var value: [UInt8]?
    /// The headers, in the producer's order. A name may repeat.
    public var headers: [RecordHeader]

    /// Creates a record, for example to test a consumer's code.
    public init(
        partition: UInt32, offset: UInt64, timestampMilliseconds: Int64, key: [UInt8]?, value: [UInt8]?,
        headers: [RecordHeader] = []
    ) {
        self.partition = partition
        self.offset = offset
        self.timestampMilliseconds = timestampMilliseconds
        self.key = key
        self.value = value
        self.headers = headers
    }
}

/// Raw record batches (Kafka v2), back to back.
public struct IncomingBatches: Hashable, Sendable {
    /// The encoded batches, each complete.
    public var bytes: [UInt8]
    /// The next offset to read. The first batch may begin below it.
    public var startOffset: UInt64
    /// First offset that can't be read yet. An open transaction holds it back, unless the read is uncommitted.
    public var highWatermark: UInt64
    /// First offset that is still kept.
    public var logStartOffset: UInt64
}

extension StrataClient {
    /// Calls `body` with the raw batches of one partition, in order.
    ///
    /// This is the fast path for callers that decode batches themselves. For records, see
    /// ``StrataClient/records(of:partitions:from:options:)``.
    ///
    /// `body` returns the next offset to read, or nil to stop. A broken stream resumes at that offset, on the current
    /// leader or, if allowed, a follower. `latest` is resolved once, at the start. Without `follows`, the call returns
    /// at the high watermark; with it, the call runs until `body` stops it or the task is cancelled.
    /// - Throws: the error of `body`; ``ClientError/Code/unavailable`` if no stream could be resumed within
    ///   ``ClientOptions/requestTimeout``; ``ClientError/Code/offsetOutOfRange`` with the offset to resume at.
    public func consumeBatches(
        topic: String, partition: UInt32, from start: ConsumeStart, options: ReadOptions = ReadOptions(follows: false),
        _ body: @escaping @Sendable (IncomingBatches) async throws -> UInt64?
    ) async throws {
        try await consumeBatches(topic: topic, partition: partition, at: ConsumePosition(start), options: options, body)
    }

    /// Reads the raw batches of one partition from a position that the caller keeps.
    func consumeBatches(
        topic: String, partition: UInt32, at position: ConsumePosition, options: ReadOptions,
        _ body: @escaping @Sendable (IncomingBatches) async throws -> UInt64?
    ) async throws {
        try await resuming(topic, partition, position, options) { address in
            var request = Self.request(topic, partition, position.start, options)
            (request.partitionID, request.reportHoles) = (position.partitionID, position.wantsHoles)
            return try await self.broker(address).consumeBatches(request, options: self.streamOptions) { response in
                for try await message in response.messages {
                    if message.hasStartOffset {
                        position.beginStream(
                            at: message.startOffset, highWatermark: message.highWatermark, of: message.partitionID)
                        guard !message.recordBatches.isEmpty else { continue }
                    }
                    position.noteMessage(highWatermark: message.highWatermark)
                    if message.recordBatches.isEmpty, message.nextOffset > 0 {
                        position.skip(to: message.nextOffset)
                        continue
                    }
                    let batches = IncomingBatches(
                        bytes: Array(message.recordBatches), startOffset: position.offset,
                        highWatermark: message.highWatermark, logStartOffset: message.logStartOffset)
                    guard let next = try await position.call({ try await body(batches) }) else {
                        return StreamOutcome.stopped
                    }
                    position.advance(to: next)
                    position.skip(to: message.nextOffset)
                }
                return StreamOutcome.closed
            }
        }
    }

    private static func request(
        _ topic: String, _ partition: UInt32, _ start: ConsumeStart, _ options: ReadOptions
    ) -> Strata_V1_ConsumeRequest {
        var request = Strata_V1_ConsumeRequest()
        request.topic = topic
        request.partition = partition
        request.follow = options.follows
        request.allowFollower = options.allowsFollowers
        request.readUncommitted = options.readsUncommitted
        request.minBytes = UInt32(clamping: options.minBytes)
        request.maxWaitMs = max(Self.milliseconds(options.maxWait), 1)
        switch start {
        case .offset(let offset):
            request.startFrom = .startOffset
            request.offset = offset
        case .earliest: request.startFrom = .startEarliest
        case .latest: request.startFrom = .startLatest
        case .timestamp(let milliseconds):
            request.startFrom = .startTimestamp
            request.timestampMs = milliseconds
        }
        return request
    }

    /// Runs one stream after another until the read is complete. Broken streams are retried for `resumeTimeout`. That
    /// time restarts after a stream that delivered data or outlived `attemptTimeout`. A shorter life proves nothing,
    /// because a server waits a while for a leader before it refuses a stream.
    private func resuming(
        _ topic: String, _ partition: UInt32, _ position: ConsumePosition, _ options: ReadOptions,
        _ stream: @escaping @Sendable (String) async throws -> StreamOutcome
    ) async throws {
        let timeout = options.resumeTimeout ?? self.options.requestTimeout
        var deadline = clock.now + timeout
        var earlier: ClientError?
        // With follower reads, the first stream may go to any server. If it delivers nothing, ask the leader.
        var isNearby = options.allowsFollowers
        var hasDoubtedEnd = false
        while true {
            try Task.checkCancellation()
            let address: String
            do throws(ClientError) {
                // Resolve "latest" once. A second stream would otherwise skip the records committed in between.
                if position.start == .latest {
                    let isStable = !options.readsUncommitted
                    position.advance(to: try await endOffset(topic, partition, isStable: isStable, until: deadline))
                }
                // Any node answers this, also during an election.
                let leader = isNearby ? nil : try await leader(topic, partition, until: min(deadline, newDeadline))
                address = leader ?? servers.next()
            } catch {
                // The error of the broken stream is more informative than "unavailable".
                throw error.code == .unavailable ? earlier ?? error : error
            }
            let begun = clock.now
            let failure: ClientError
            position.beginStream()
            do {
                if case .stopped = try await stream(address) { return }
                if !options.follows, position.isAtEnd { return }
                routing.learn(topic, partition, nil)
                failure = ClientError(.unavailable, "\(address): the stream ended too early")
            } catch let error as ConsumerBodyError {
                throw error.underlying
            } catch let error as RPCError {
                if error.code == .cancelled { try Task.checkCancellation() }
                failure = try readFailure(error, topic, partition, address)
                if routing.leader(topic, partition) == nil { servers.avoid(address, afterAttemptSince: begun) }
            }
            if position.hasDelivered || failure.code != .offsetOutOfRange { hasDoubtedEnd = false }
            if failure.code == .offsetOutOfRange {
                // A deposed leader reports its own stale end offset. So read again from the leader that the controller
                // names.
                guard !hasDoubtedEnd, failure.nextOffset ?? .max < position.offset else { throw failure }
                hasDoubtedEnd = true
                isNearby = false
                servers.avoid(address, afterAttemptSince: clock.now)
                _ = try await self.topic(topic, from: .controllerIfPossible, until: newDeadline)
                deadline = clock.now + timeout
                continue
            }
            isNearby = options.allowsFollowers && position.hasDelivered
            if position.hasDelivered || clock.now - begun > self.options.attemptTimeout {
                deadline = clock.now + timeout
            }
            guard clock.now + self.options.retryPause < deadline else { throw failure }
            earlier = failure
            try await clock.sleep(for: self.options.retryPause)
        }
    }

    /// Classifies the error of a broken stream, and updates the routing.
    /// - Returns: the failure, if a retry may help.
    /// - Throws: the failure, if it is final.
    private func readFailure(
        _ error: RPCError, _ topic: String, _ partition: UInt32, _ address: String
    ) throws(ClientError) -> ClientError {
        let text = "\(address): \(error.message)"
        if let refusal = ClientError.refusal(error) { throw refusal }
        if error.isRateLimit { return ClientError(.unavailable, text) }
        switch error.code {
        case .notFound: throw ClientError(.unknownTopic, text)
        case .invalidArgument, .unimplemented, .resourceExhausted: throw ClientError(.invalid, text)
        case .outOfRange, .dataLoss:
            var failure = ClientError(error.code == .dataLoss ? .corruptBatch : .offsetOutOfRange, text)
            failure.nextOffset = error.metadata[stringValues: "strata-next-offset"].first { _ in true }.flatMap(
                UInt64.init)
            guard error.code == .outOfRange else { throw failure }
            return failure
        default:
            let leader = error.metadata[stringValues: StrataClient.leaderKey].first { _ in true }
            routing.learn(topic, partition, leader)
            return ClientError(error.code == .internalError ? .storage : .unavailable, "\(text) (\(error.code))")
        }
    }
}
