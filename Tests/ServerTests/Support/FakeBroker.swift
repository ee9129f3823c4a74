// A broker in memory for the tests of its front ends: topics are arrays of stamped record batches, completions come
// from its own threads and, where a test wants it, out of order.
import Cluster
import Dispatch
import Records
import Synchronization

@testable import Broker

/// An in-memory `BrokerService` with one replica, and without transactions, settings of topics or an index of times.
final class FakeBroker: BrokerService {
    private struct Partition {
        var batches: [(baseOffset: UInt64, count: UInt64, bytes: [UInt8])] = []
        var next: UInt64 = 0
        var id: UInt64 = 1
    }

    private struct State {
        var topics: [String: [Partition]] = [:]
        var failure: RequestError?
        var fetchFailures: [RequestError] = []
        var inFlight = 0
        var inFlightMost = 0
        var leader = MemberAddress(name: "node1", address: "127.0.0.1:9092")
        var topicFailuresLeft = 0
        var isFull = false
        var fetches = 0
        var answersFromInFlight = 0
        var heldAnswers: [@Sendable () -> Void] = []
    }

    let decompression = DecompressionSlots(memory: .unlimited)
    private let state = Mutex(State())
    private let queue = DispatchQueue(label: "fake broker", attributes: .concurrent)
    private let produceMillisecondsMax: Int

    init(produceMillisecondsMax: Int = 0) {
        self.produceMillisecondsMax = produceMillisecondsMax
    }

    /// Makes fetches at the end of a partition return at once, as if too many consumers were waiting.
    func refuseWaiting() { state.withLock { $0.isFull = true } }

    /// Answers no produce request until `count` batches have been in flight together.
    func holdAnswers(untilInFlight count: Int) { state.withLock { $0.answersFromInFlight = count } }

    /// Sends the oldest of the held answers, on this thread.
    func releaseAnswers(_ count: Int) {
        for _ in 0..<count { state.withLock { $0.heldAnswers.removeFirst() }() }
    }

    var heldAnswerCount: Int { state.withLock { $0.heldAnswers.count } }

    var fetchCount: Int { state.withLock { $0.fetches } }

    /// Makes every produce, fetch and offsets request fail with `error`; nil ends the failures.
    func fail(with error: RequestError?) {
        state.withLock { $0.failure = error }
    }

    /// Makes the next `times` fetches fail with `error`.
    func failFetches(with error: RequestError, times: Int) {
        state.withLock { $0.fetchFailures = Array(repeating: error, count: times) }
    }

    /// Deletes a topic of one partition, and makes another one of that name.
    func makeAnew(_ topic: String) {
        state.withLock { state in
            let id = state.topics[topic]?.first?.id ?? 0
            state.topics[topic] = [Partition(id: id + 1)]
        }
    }

    /// Puts a batch into partition 0 as an older version's log may hold it: unchecked.
    func store(_ batch: [UInt8], count: UInt64, in topic: String) {
        state.withLock { state in
            guard var partitions = state.topics[topic] else { return }
            let base = partitions[0].next
            var stamped = batch
            RecordBatchView.stamp(&stamped, baseOffset: Int64(base), leaderEpoch: 1)
            partitions[0].batches.append((base, count, stamped))
            partitions[0].next += count
            state.topics[topic] = partitions
        }
    }

    /// Makes the next `times` topic creations fail.
    func failTopics(times: Int) {
        state.withLock { $0.topicFailuresLeft = times }
    }

    /// Sets the leader that this broker reports.
    func setLeader(_ leader: MemberAddress) {
        state.withLock { $0.leader = leader }
    }

    /// The most batches that were in flight together.
    var inFlightMost: Int { state.withLock { $0.inFlightMost } }

    func createTopic(
        _ topic: NewTopic, ifNotExists: Bool, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        let (name, partitions) = (topic.name, topic.partitions)
        let result: Result<Void, RequestError> = state.withLock { state in
            if state.topicFailuresLeft > 0 {
                state.topicFailuresLeft -= 1
                return .failure(.unavailable("no leader is known"))
            }
            if name.isEmpty { return .failure(.invalid(.invalidTopicName, "the topic's name is empty")) }
            if state.topics[name] != nil {
                return ifNotExists
                    ? .success(()) : .failure(.invalid(.topicExists, "topic '\(name)' exists already"))
            }
            state.topics[name] = Array(repeating: Partition(), count: Int(partitions))
            return .success(())
        }
        queue.async { completion(result) }
    }

    func initProducer(completion: @escaping @Sendable (Result<ProducerIdentity, RequestError>) -> Void) {
        completion(.failure(.invalid(.unsupported, "this broker gives no ids to producers; send batches without one")))
    }

    func recompresses(topic: String) -> Bool { false }

    func kafkaAcksOne(topic: String) -> Acks { .quorum }

    func produce(
        topic: String, partition: UInt32, batch: [UInt8], acks: Acks, waitMilliseconds: UInt32, from client: UInt64,
        completion: @escaping @Sendable (Result<ProduceReceipt, RequestError>) -> Void
    ) {
        let result: Result<ProduceReceipt, RequestError> = state.withLock { state in
            state.inFlight += 1
            state.inFlightMost = max(state.inFlightMost, state.inFlight)
            if let failure = state.failure { return .failure(failure) }
            guard var partitions = state.topics[topic], partitions.indices.contains(Int(partition)) else {
                return .failure(Self.unknown(topic, partition))
            }
            let count: UInt32
            do throws(RequestError) {
                count = try BrokerLimits.check(batch: batch)
            } catch {
                return .failure(error)
            }
            let base = partitions[Int(partition)].next
            var stamped = batch
            RecordBatchView.stamp(&stamped, baseOffset: Int64(base), leaderEpoch: 1)
            partitions[Int(partition)].batches.append((base, UInt64(count), stamped))
            partitions[Int(partition)].next += UInt64(count)
            state.topics[topic] = partitions
            return .success(ProduceReceipt(baseOffset: acks == .none ? 0 : base, recordCount: count))
        }
        schedule {
            self.state.withLock { $0.inFlight -= 1 }
            completion(result)
        }
    }

    private func schedule(_ answer: @escaping @Sendable () -> Void) {
        let due: [@Sendable () -> Void] = state.withLock { state in
            state.heldAnswers.append(answer)
            guard state.inFlightMost >= state.answersFromInFlight else { return [] }
            defer { state.heldAnswers = [] }
            return state.heldAnswers
        }
        for answer in due {
            let delay = Int.random(in: 0...produceMillisecondsMax)
            queue.asyncAfter(deadline: .now() + .milliseconds(delay), execute: answer)
        }
    }

    func fetch(
        _ position: FetchPosition, waitMilliseconds: UInt32, from replica: ReadReplica, isolation: Isolation,
        completion: @escaping @Sendable (Result<FetchedBatches, RequestError>) -> Void
    ) {
        let (topic, partition, offset) = (position.topic, position.partition, position.offset)
        let isFull = state.withLock { state in
            state.fetches += 1
            return state.isFull
        }
        let result: Result<FetchedBatches, RequestError> = state.withLock { state in
            if let failure = state.fetchFailures.popLast() ?? state.failure { return .failure(failure) }
            guard let partitions = state.topics[topic], partitions.indices.contains(Int(partition)) else {
                return .failure(Self.unknown(topic, partition))
            }
            let log = partitions[Int(partition)]
            guard offset <= log.next else {
                return .failure(.invalid(.offsetOutOfRange, "offset \(offset) is above the high watermark \(log.next)"))
            }
            var found = FetchedBatches(bytes: [], nextOffset: offset, highWatermark: log.next, logStartOffset: 0)
            found.partitionID = log.id
            for batch in log.batches where batch.baseOffset + batch.count > offset {
                guard found.bytes.isEmpty || found.bytes.count + batch.bytes.count <= position.maxBytes else { break }
                found.bytes += batch.bytes
                found.nextOffset = batch.baseOffset + batch.count
            }
            return .success(found)
        }
        if case .success(let found) = result, found.bytes.isEmpty, waitMilliseconds > 0, !isFull {
            // A poll in small steps stands in for the broker's wake-ups.
            let step: UInt32 = 5
            queue.asyncAfter(deadline: .now() + .milliseconds(Int(step))) {
                self.fetch(
                    position, waitMilliseconds: waitMilliseconds > step ? waitMilliseconds - step : 0, from: replica,
                    isolation: isolation, completion: completion)
            }
        } else {
            queue.async { completion(result) }
        }
    }

    func offsets(
        topic: String, partition: UInt32, from replica: ReadReplica,
        completion: @escaping @Sendable (Result<PartitionOffsets, RequestError>) -> Void
    ) {
        let result: Result<PartitionOffsets, RequestError> = state.withLock { state in
            if let failure = state.failure { return .failure(failure) }
            guard let partitions = state.topics[topic], partitions.indices.contains(Int(partition)) else {
                return .failure(Self.unknown(topic, partition))
            }
            var offsets = PartitionOffsets(logStartOffset: 0, highWatermark: partitions[Int(partition)].next)
            offsets.partitionID = partitions[Int(partition)].id
            return .success(offsets)
        }
        completion(result)
    }

    func skipRecords(
        olderThan time: Int64, topic: String, partition: UInt32, from offset: UInt64,
        completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void
    ) {
        completion(.success(offset))
    }

    func newestIndexedTime(topic: String, partition: UInt32, in offsets: Range<UInt64>) -> Int64? { nil }

    func describe(
        topics: [String], waitMilliseconds: UInt32,
        completion: @escaping @Sendable (Result<ClusterDescription, RequestError>) -> Void
    ) {
        completion(.success(describe()))
    }

    func awaitLeaders(
        of topics: [String], withOwnReplicas: Bool, waitMilliseconds: UInt32, completion: @escaping @Sendable () -> Void
    ) { completion() }

    func describe() -> ClusterDescription {
        state.withLock { state in
            ClusterDescription(
                clusterID: "c1", members: [state.leader], controller: state.leader,
                topics: state.topics.keys.sorted().map { name in
                    TopicDescription(
                        name: name,
                        partitions: (state.topics[name] ?? []).enumerated().map { index, partition in
                            PartitionDescription(
                                partition: UInt32(index), leader: state.leader, term: 1, replicas: ["node1"],
                                logStartOffset: 0, highWatermark: partition.next)
                        })
                })
        }
    }

    private static func unknown(_ topic: String, _ partition: UInt32) -> RequestError {
        .invalid(.unknownTopic, "there is no partition \(partition) of a topic '\(topic)'; create the topic first")
    }
}
