// Fetch: reads all partitions of a request with one budget of bytes. If that gives too little, it waits once for more
// in any of them, and reads those again that have records. It keeps no sessions, and no records while it waits.
import Base
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import NIOCore
import Synchronization

struct FetchHandler {
    /// The most partitions of one Fetch; more get `INVALID_REQUEST`. No cluster has more.
    static let partitionsMax: Int = Int(BrokerLimits.partitionsPerClusterMax)
    /// The interval at which a waiting Fetch checks that this node still serves its partitions.
    private static let leaderCheckMilliseconds: Int64 = 1000
    /// A shorter wait has its own timer, because `PendingRequests` notices a deadline up to 50 ms late.
    private static let coarseWaitMillisecondsMin: Int64 = 500
    /// An answer with more bytes of records is sent in chunks.
    private static let wholeBytesMax: Int = 64 * 1024
    /// About what a running Fetch holds for each partition: the request's entry, a position, a result and a wait.
    private static let partitionBytes: Int = 256

    /// Some clients of older versions, such as kafka-python 2.0 and kafka-go, show a marker as a record.
    private static let markerVersionMin: Int16 = 11
    /// From this version on, a follower serves a consumer (KIP-392).
    private static let followerVersionMin: Int16 = 11

    private let request: FetchRequest
    private let context: KafkaContext
    /// For each topic of the request, why it may not be read.
    private let refusals: [KafkaFailure?]
    /// Nil if no topic may be read.
    private let engine: KafkaEngine.Handle?
    /// The partitions of the other topics, in the request's order.
    private var positions: [FetchPosition] = []
    private var leaderEpochs: [Int32] = []

    static func answer(_ request: FetchRequest, _ context: KafkaContext) async -> FetchResponse {
        guard request.sessionEpoch <= 0 else {
            // The node keeps no fetch sessions. After this code, the client sends full requests.
            var response = FetchResponse()
            response.errorCode = .fetchSessionIDNotFound
            return response
        }
        // As in Kafka, a throttled Fetch gets a throttle time and no topics.
        if context.terms.isDeclined { return FetchResponse() }
        return await FetchHandler(request, context).answer()
    }

    private init(_ request: FetchRequest, _ context: KafkaContext) {
        self.request = request
        self.context = context
        // Only a request that repeats or invents partitions has more, and each would cost a read.
        let isTooLong = request.topics.reduce(0) { $0 + $1.partitions.count } > Self.partitionsMax
        let problem =
            isTooLong
            ? KafkaFailure(.invalidRequest, "too many partitions")
            : KafkaFailure(isolationLevel: request.isolationLevel)
        if problem != nil { context.note(RequestOutcome.rejected) }
        let admitted = request.topics.map { topic in
            problem.map { .failure($0) } ?? context.admit(.consume(topic.name), .partitions)
        }
        refusals = admitted.map(\.refusal)
        engine = admitted.lazy.compactMap { try? $0.get() }.first
        for (topic, refusal) in zip(request.topics, refusals) where refusal == nil {
            for partition in topic.partitions {
                // A negative number becomes one that no topic and no log reaches.
                var position = FetchPosition(
                    topic: topic.name, partition: UInt32(bitPattern: partition.index),
                    offset: UInt64(bitPattern: partition.fetchOffset), maxBytes: Int(partition.maxBytes))
                position.skipsMarkers = context.version >= Self.markerVersionMin
                position.takesSpans = true
                position.replica = ReadReplica(id: request.replicaID, orIf: context.version >= Self.followerVersionMin)
                positions.append(position)
                leaderEpochs.append(partition.currentLeaderEpoch)
            }
        }
    }

    private var isolation: Isolation { Isolation(level: request.isolationLevel) }

    private var maxBytes: Int { min(max(Int(request.maxBytes), 0), context.answerBytesMax) }

    private func answer() async -> FetchResponse {
        let stateBytes = positions.count * Self.partitionBytes
        let state =
            stateBytes > MemoryBudget.smallBytesMax
            ? MemoryGrant(stateBytes, for: .connections, in: context.memory) : nil
        defer { state?.resize(to: 0) }
        let waitMilliseconds = await Int64(request.maxWaitMs) - (positions.count < FetchPace.partitionsMin ? 0 : rest())
        var fetched = await read(positions)
        let missing = min(Int(request.minBytes), max(maxBytes, 1)) - fetched.byteCount
        if missing > 0, waitMilliseconds > 0, mayWait(after: fetched) {
            fetched.dropBatches()
            await wait(forBytes: missing, after: fetched, within: waitMilliseconds)
            context.restartClock()
            let places = fetched.outdatedPlaces
            // Without records, the wait may have ended because this node has lost a partition.
            fetched =
                places.isEmpty
                ? await read(positions) : fetched.updated(at: places, by: await read(places.map { positions[$0] }))
        }
        // A permission may have been revoked meanwhile.
        await context.confirm()
        fetched.countAsConsumed()
        context.session.fetchPace.withLock {
            $0.noteAnswer(
                at: MonotonicClock.now(), partitions: positions.count, bytes: fetched.byteCount, isCut: fetched.isCut)
        }
        return response(fetched)
    }

    /// Keeps to the connection's ``FetchPace``, and returns the milliseconds that this took.
    private func rest() async -> Int64 {
        guard request.minBytes > 0, context.services.isShortOfProcessors else { return 0 }
        let milliseconds = context.session.fetchPace.withLock {
            $0.rest(at: MonotonicClock.now(), waitMilliseconds: request.maxWaitMs)
        }
        guard milliseconds > 0 else { return 0 }
        context.services.countFetchRest()
        // The timer fails only if its loop ends, and no rest is needed then.
        try? await SharedPortLoops.group.any().scheduleTask(in: .milliseconds(milliseconds)) {}.futureResult.get()
        context.restartClock()
        return milliseconds
    }

    private func read(_ positions: [FetchPosition]) async -> FetchedPartitions {
        guard let engine else { return FetchedPartitions(failing: 0, with: .unavailable("no topic may be read")) }
        let result = await engine.call(.read) { engine, done in
            engine.broker.fetch(positions, maxBytes: maxBytes, isolation: isolation) { done(.success($0)) }
        }
        switch result {
        case .success(let fetched): return fetched
        case .failure(let error): return FetchedPartitions(failing: positions.count, with: error)
        }
    }

    /// Reads batches that a ``FetchAnswer`` has dropped.
    private static func reader(_ engine: KafkaEngine.Handle) -> FetchRecords.Read {
        { position, completion in
            Task {
                let result = await engine.call(.read) { engine, done in
                    engine.broker.fetch([position], maxBytes: position.maxBytes, isolation: .uncommitted) {
                        done(.success($0))
                    }
                }
                completion(result.flatMap { fetched in fetched.parts[0].batches.map { ($0.bytes, fetched.grant) } })
            }
        }
    }

    /// A client must learn of an error at once, because it then looks for another leader.
    private func mayWait(after fetched: FetchedPartitions) -> Bool {
        guard !positions.isEmpty, !fetched.isCut, refusals.allSatisfy({ $0 == nil }) else { return false }
        return zip(fetched.parts, leaderEpochs).allSatisfy { part, epoch in
            if case .success = batches(of: part, leaderEpoch: epoch) { true } else { false }
        }
    }

    /// Also ends when the client's time is over, when its connection closes, when the node drains, and when it no
    /// longer serves one of the partitions.
    private func wait(forBytes bytes: Int, after fetched: FetchedPartitions, within milliseconds: Int64) async {
        var left = min(milliseconds, PendingRequests.millisecondsMax)
        let deadline = NIODeadline.now() + .milliseconds(left)
        repeat {
            let slice = min(left, Self.leaderCheckMilliseconds)
            if await hasArrived(bytes: bytes, after: fetched, within: slice) { return }
            left = min(left - slice, (deadline - .now()).nanoseconds / 1_000_000)
        } while left > 0 && !context.end.isReached && servesAll
    }

    private var servesAll: Bool { engine?.current.map { positions.allSatisfy($0.broker.serves) } ?? false }

    private func hasArrived(bytes: Int, after fetched: FetchedPartitions, within milliseconds: Int64) async -> Bool {
        var wait: RecordWait?
        var timer: Scheduled<Void>?
        let result = await PendingRequests.shared.run(.read, within: milliseconds, until: context.end) { done in
            wait = fetched.wait(forBytes: bytes) { done(.success(true)) }
            guard milliseconds < Self.coarseWaitMillisecondsMin else { return }
            let loop = SharedPortLoops.group.any()
            timer = loop.scheduleTask(in: .milliseconds(milliseconds)) { done(.success(false)) }
        }
        wait?.cancel()
        timer?.cancel()
        return result == .success(true)
    }

    private func batches(of part: FetchedPartitions.Part, leaderEpoch: Int32) -> Result<FetchedBatches, KafkaFailure> {
        if let term = part.term, let failure = KafkaFailure(leaderEpoch: leaderEpoch, term: term) {
            return .failure(failure)
        }
        return part.batches.mapError { error in
            context.note(error)
            return KafkaFailure(reading: error, knowsStorageError: context.version >= 6)
        }
    }

    private func response(_ fetched: FetchedPartitions) -> FetchResponse {
        var response = FetchResponse()
        var next = 0
        let isLarge = fetched.byteCount > Self.wholeBytesMax
        var records = isLarge ? engine.map { FetchRecords(grant: fetched.grant, read: Self.reader($0)) } : nil
        for (asked, earlier) in zip(request.topics, refusals) {
            var topic = FetchResponse.Topic()
            topic.name = asked.name
            let refusal = earlier ?? context.admit(.consume(asked.name), .partitions).refusal
            for partition in asked.partitions {
                let result =
                    refusal.map { .failure($0) } ?? batches(of: fetched.parts[next], leaderEpoch: leaderEpochs[next])
                topic.partitions.append(self.partition(partition.index, result))
                if isLarge, case .success(let batches) = result, batches.byteCount > 0 {
                    var position = positions[next]
                    position.repeatsReadOf = batches.partitionID
                    records?.parts.append((position, batches.spans.isEmpty ? [batches.bytes[...]] : batches.spans))
                }
                if earlier == nil { next += 1 }
            }
            response.topics.append(topic)
        }
        if let records { context.sendInChunks(records) }
        return response
    }

    private func partition(_ index: Int32, _ result: Result<FetchedBatches, KafkaFailure>) -> FetchResponse.Partition {
        var partition = FetchResponse.Partition()
        partition.index = index
        switch result {
        case .failure(let failure): partition.errorCode = failure.code
        case .success(let batches):
            partition.highWatermark = Int64(clamping: batches.highWatermark)
            partition.lastStableOffset = Int64(clamping: batches.stableOffset)
            partition.logStartOffset = Int64(clamping: batches.logStartOffset)
            if isolation == .committed {
                partition.abortedTransactions = batches.aborted.map {
                    .init(producerID: $0.producerID, firstOffset: Int64(clamping: $0.firstOffset))
                }
            }
            partition.records = batches.bytes
            if !batches.spans.isEmpty { partition.gapBytes = batches.byteCount }
        }
        return partition
    }
}
