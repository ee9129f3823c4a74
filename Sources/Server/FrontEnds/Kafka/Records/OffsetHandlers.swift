// ListOffsets and OffsetForLeaderEpoch: one question for each partition, which its leader answers once a majority has
// confirmed it. A consumer moves to these offsets, so they must never come from a deposed leader.
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol

enum OffsetHandlers {
    /// The most partitions of one request that wait for their majorities at the same time. A request with a search by
    /// time handles one partition at a time.
    static let concurrentMax: Int = 64
    /// After this time, the partitions of a request that have not begun get `NOT_LEADER_OR_FOLLOWER`, which clients
    /// retry.
    static let timeMax: Duration = .seconds(20)

    /// One partition of a request.
    private struct Question<Value: Sendable>: Sendable {
        let topic: String
        let index: Int32
        let leaderEpoch: Int32
        let value: Value

        /// A negative index becomes a number that no topic reaches.
        var partition: UInt32 { UInt32(bitPattern: index) }
    }

    private typealias Position = (offset: Int64, timestamp: Int64, leaderEpoch: Int32)

    static func listOffsets(_ request: ListOffsetsRequest, _ context: KafkaContext) async -> ListOffsetsResponse {
        let questions = request.topics.flatMap { topic in
            topic.partitions.map {
                Question(topic: topic.name, index: $0.index, leaderEpoch: $0.currentLeaderEpoch, value: $0.timestamp)
            }
        }
        // A search holds records in memory, and the context's `end` takes one waiter.
        let searches = questions.contains {
            $0.value != ListOffsetsRequest.latest && $0.value != ListOffsetsRequest.earliest
        }
        var results = await ask(
            questions, atOnce: searches ? 1 : concurrentMax, context
        ) { question, engine in
            if let failure = KafkaFailure(isolationLevel: request.isolationLevel) { throw failure }
            let (isolation, replica) = (Isolation(level: request.isolationLevel), ReadReplica(id: request.replicaID))
            return try await position(for: question, isolation, from: replica, engine, context)
        }
        var response = ListOffsetsResponse()
        for asked in request.topics {
            var topic = ListOffsetsResponse.Topic(name: asked.name, partitions: [])
            for question in asked.partitions {
                var partition = ListOffsetsResponse.Partition()
                partition.index = question.index
                switch results.removeFirst() {
                case .success(let found?): (partition.offset, partition.timestamp, partition.leaderEpoch) = found
                case .success(nil): break
                case .failure(let failure): partition.errorCode = failure.code
                }
                topic.partitions.append(partition)
            }
            response.topics.append(topic)
        }
        return response
    }

    /// Returns nil if no record has such a time.
    private static func position(
        for question: Question<Int64>, _ isolation: Isolation, from replica: ReadReplica, _ engine: KafkaEngine.Handle,
        _ context: KafkaContext
    ) async throws -> Position? {
        let time = question.value
        guard time >= (context.version >= 7 ? ListOffsetsRequest.maxTimestamp : ListOffsetsRequest.earliest) else {
            throw KafkaFailure(.unsupportedVersion, "this version of ListOffsets has no timestamp \(time)")
        }
        let offsets = try await engine.call(.read) {
            $0.broker.offsets(topic: question.topic, partition: question.partition, from: replica, completion: $1)
        }.get()
        let term = replica == .leader ? try term(for: question, context) : try? term(for: question, context)
        if time == ListOffsetsRequest.latest {
            let end = isolation == .committed ? offsets.stableOffset : offsets.highWatermark
            return (Int64(clamping: end), -1, term.map { Int32(clamping: $0) } ?? -1)
        }
        // The first record's epoch would cost a read, and clients do without it.
        if time == ListOffsetsRequest.earliest { return (Int64(clamping: offsets.logStartOffset), -1, -1) }
        let search = try TimestampSearch(
            broker: engine.result.get().broker, topic: question.topic, partition: question.partition,
            from: replica, isolation: isolation, until: context.end)
        do {
            let found = try await besideEventLoops {
                if time == ListOffsetsRequest.maxTimestamp { return try await search.newest(in: offsets) }
                return try await search.first(atOrAfter: time, in: offsets)
            }
            return found.map { (Int64(clamping: $0.offset), $0.timestamp, $0.leaderEpoch) }
        } catch RequestError.invalid(.offsetOutOfRange, _) {
            throw RequestError.unavailable("records were removed during the search; try again")
        }
    }

    static func offsetForLeaderEpoch(
        _ request: OffsetForLeaderEpochRequest, _ context: KafkaContext
    ) async -> OffsetForLeaderEpochResponse {
        let questions = request.topics.flatMap { topic in
            topic.partitions.map {
                Question(topic: topic.name, index: $0.index, leaderEpoch: $0.currentLeaderEpoch, value: $0.leaderEpoch)
            }
        }
        var results = await ask(questions, atOnce: concurrentMax, context) {
            try await end(for: $0, $1, context)
        }
        var response = OffsetForLeaderEpochResponse()
        for asked in request.topics {
            var topic = OffsetForLeaderEpochResponse.Topic(name: asked.name, partitions: [])
            for question in asked.partitions {
                var partition = OffsetForLeaderEpochResponse.Partition()
                partition.index = question.index
                switch results.removeFirst() {
                case .success(let end?):
                    (partition.leaderEpoch, partition.endOffset) = (
                        Int32(clamping: end.term), Int64(clamping: end.offset)
                    )
                case .success(nil): break
                case .failure(let failure): partition.errorCode = failure.code
                }
                topic.partitions.append(partition)
            }
            response.topics.append(topic)
        }
        return response
    }

    /// Returns nil for an epoch that the log does not reach, and for a negative one.
    private static func end(
        for question: Question<Int32>, _ engine: KafkaEngine.Handle, _ context: KafkaContext
    ) async throws -> TermEnd? {
        let found = try await engine.call(.read) {
            $0.broker.end(
                ofTerm: UInt64(exactly: question.value) ?? .max, topic: question.topic, partition: question.partition,
                completion: $1)
        }.get()
        _ = try term(for: question, context)
        return found
    }

    /// Returns the term in which this node leads the partition. Throws unless the client expects that term.
    private static func term<Value>(for question: Question<Value>, _ context: KafkaContext) throws -> UInt64 {
        let found = context.services.leadership(
            topic: question.topic, partition: question.partition)
        guard let term = found?.term else { throw RequestError.notLeader(leader: nil) }
        if let failure = KafkaFailure(leaderEpoch: question.leaderEpoch, term: term) { throw failure }
        return term
    }

    /// Answers the questions that the caller may ask, and returns the results in their order.
    /// - Parameter answer: throws `RequestError` or ``KafkaFailure``.
    private static func ask<Value: Sendable, Answer: Sendable>(
        _ questions: [Question<Value>], atOnce width: Int, _ context: KafkaContext,
        _ answer: @escaping @Sendable (Question<Value>, KafkaEngine.Handle) async throws -> Answer
    ) async -> ArraySlice<Result<Answer, KafkaFailure>> {
        let deadline: ContinuousClock.Instant = .now + timeMax
        let late = KafkaFailure(.notLeaderOrFollower, "the node did not answer in time; try again")
        let results: [Result<Answer, KafkaFailure>] = await withTaskGroup(
            of: (Int, Result<Answer, KafkaFailure>).self
        ) { group in
            var results: [Result<Answer, KafkaFailure>] = Array(repeating: .failure(late), count: questions.count)
            for (place, question) in questions.enumerated() {
                if place >= width, let (done, result) = await group.next() { results[done] = result }
                guard ContinuousClock.now < deadline, !context.end.isReached else { break }
                group.addTask { (place, await ask(question, context, answer)) }
            }
            for await (done, result) in group { results[done] = result }
            return results
        }
        return results[...]
    }

    private static func ask<Value: Sendable, Answer: Sendable>(
        _ question: Question<Value>, _ context: KafkaContext,
        _ answer: (Question<Value>, KafkaEngine.Handle) async throws -> Answer
    ) async -> Result<Answer, KafkaFailure> {
        await KafkaCalls(context, .partitions).read(.describeTopics([question.topic])) { engine in
            do {
                return .success(try await answer(question, engine))
            } catch let error as RequestError {
                context.note(error)
                return .failure(KafkaFailure(reading: error, knowsStorageError: true))
            } catch {
                return .failure(error as? KafkaFailure ?? KafkaFailure(.unknownServerError, "\(error)"))
            }
        }
    }
}
