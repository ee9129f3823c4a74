// Reading one partition, from an offset to the high watermark or for ever, over as many streams as it takes. It must
// never skip a batch: what a stream has begun or delivered decides where the next one begins.
internal import Foundation
internal import GRPCCore
internal import StrataProtocol

/// Where reading begins.
public enum ConsumeStart: Hashable, Sendable {
    case offset(UInt64)
    case earliest
    /// Behind everything that is committed now.
    case latest
    /// At the first record whose time is this or later, in milliseconds since 1970; behind the last one if there is
    /// none.
    case timestamp(milliseconds: Int64)
}

/// A record as it is stored in its partition.
public struct IncomingRecord: Hashable, Sendable {
    /// Counted from 0.
    public var partition: UInt32
    /// Its place in the partition. Reading resumes at the next one.
    public var offset: UInt64
    /// Milliseconds since 1970.
    public var timestampMilliseconds: Int64
    /// Nil when the record has none, which is not the same as an empty one.
    public var key: [UInt8]?
    /// Nil when the record has none, which is not the same as an empty one.
    public var value: [UInt8]?
    /// In the producer's order; a name may come more than once.
    public var headers: [RecordHeader]

    /// A record as it would arrive, with which a consumer's own code is tested.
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
    /// Whole batches only.
    public var bytes: [UInt8]
    /// Where reading stands: the first batch may begin below it.
    public var startOffset: UInt64
    /// First offset that is not committed yet.
    public var highWatermark: UInt64
    /// First offset that is still kept.
    public var logStartOffset: UInt64
}

extension StrataClient {
    /// Calls `body` for the batches of one partition, in order: the fast way, for those who decode them themselves. See
    /// ``records(of:partitions:from:options:)`` for records.
    ///
    /// Returns at the high watermark; when it follows, only when `body` returns nil or the task is cancelled. A broken
    /// stream is resumed behind the last batch that `body` took, at whichever server leads by then; "latest" is looked
    /// up once, at the beginning.
    /// - Parameter body: returns the offset to go on from after a broken stream, or nil to stop.
    /// - Throws: what `body` throws, or a ``ClientError``: ``ClientError/Code/unavailable`` when no stream could be
    ///   resumed for ``ClientOptions/requestTimeout``, ``ClientError/Code/offsetOutOfRange`` with the offset from which
    ///   reading may go on.
    public func consumeBatches(
        topic: String, partition: UInt32, from start: ConsumeStart, options: ReadOptions = ReadOptions(follows: false),
        _ body: @escaping @Sendable (IncomingBatches) async throws -> UInt64?
    ) async throws {
        try await consumeBatches(topic: topic, partition: partition, at: ConsumePosition(start), options: options, body)
    }

    /// The same for a position that the caller keeps.
    func consumeBatches(
        topic: String, partition: UInt32, at position: ConsumePosition, options: ReadOptions,
        _ body: @escaping @Sendable (IncomingBatches) async throws -> UInt64?
    ) async throws {
        try await resuming(topic, partition, position, options) { address in
            var request = Self.request(topic, partition, position.start, options)
            request.partitionID = position.partitionID
            return try await self.broker(address).consumeBatches(request, options: self.streamOptions) { response in
                for try await message in response.messages {
                    if message.hasStartOffset {
                        position.beginStream(
                            at: message.startOffset, highWatermark: message.highWatermark, of: message.partitionID)
                        guard !message.recordBatches.isEmpty else { continue }
                    }
                    position.noteMessage(highWatermark: message.highWatermark)
                    let batches = IncomingBatches(
                        bytes: Array(message.recordBatches), startOffset: position.offset,
                        highWatermark: message.highWatermark, logStartOffset: message.logStartOffset)
                    guard let next = try await position.call({ try await body(batches) }) else {
                        return StreamOutcome.stopped
                    }
                    position.advance(to: next)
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

    /// Runs reading streams against the partition's leader, one after another, until one ends at its end. A break is
    /// retried for as long as one request may take, counted anew from each stream that delivered something or lived
    /// longer than a server takes to refuse it: one that waits for a leader does so for a while.
    private func resuming(
        _ topic: String, _ partition: UInt32, _ position: ConsumePosition, _ options: ReadOptions,
        _ stream: @escaping @Sendable (String) async throws -> StreamOutcome
    ) async throws {
        var deadline = newDeadline
        var earlier: ClientError?
        // The first one may be any server; after a failure the leader is asked.
        var isNearby = options.allowsFollowers
        while true {
            try Task.checkCancellation()
            let address: String
            do throws(ClientError) {
                // Asked once: a second stream that began at its own "latest" would skip what was committed in between.
                if position.start == .latest {
                    position.advance(to: try await endOffset(topic, partition, until: deadline))
                }
                address =
                    isNearby ? anyEndpoint() : try await leader(topic, partition, until: deadline) ?? anyEndpoint()
            } catch {
                // Why the stream broke says more than that nobody answered since.
                throw error.code == .unavailable ? earlier ?? error : error
            }
            let begun = ContinuousClock.now
            let failure: ClientError
            position.beginStream()
            do {
                if case .stopped = try await stream(address) { return }
                if !options.follows, position.isAtEnd { return }
                routing.learn(topic, partition, nil)
                failure = ClientError(.unavailable, "\(address): the stream ended before its end")
            } catch let error as ConsumerBodyError {
                throw error.underlying
            } catch let error as RPCError {
                if error.code == .cancelled { try Task.checkCancellation() }
                failure = try readFailure(error, topic, partition, address)
            }
            isNearby = options.allowsFollowers && position.hasDelivered
            if position.hasDelivered || ContinuousClock.now - begun > self.options.attemptTimeout {
                deadline = newDeadline
            }
            guard ContinuousClock.now + self.options.retryPause < deadline else { throw failure }
            earlier = failure
            try await Task.sleep(for: self.options.retryPause)
        }
    }

    /// What a broken stream means.
    /// - Returns: the failure, if another attempt may help; the routing has learned from it.
    /// - Throws: the failure, if not.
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
            throw failure
        default:
            let leader = error.metadata[stringValues: StrataClient.leaderKey].first { _ in true }
            routing.learn(topic, partition, leader)
            return ClientError(error.code == .internalError ? .storage : .unavailable, "\(text) (\(error.code))")
        }
    }
}
