// OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete. A partition that is unknown or forbidden fails alone, as
// in Kafka.
import AccessControl
import Broker
import Cluster
import ConsumerGroups
import FrontEndKit
import GroupService
import KafkaProtocol

/// The requests for the offsets of groups.
enum CommitHandlers {
    /// One partition of a request that changes offsets.
    private struct Entry: Sendable {
        /// The place of its topic in the request.
        let place: Int
        let topic: String
        let index: Int32
        /// Nil while it is undecided.
        var code: KafkaErrorCode?

        /// Nil if there is no such partition.
        func partition(among topics: [[UInt8]: TopicDescription]) -> TopicPartition? {
            guard let found = topics[Array(topic.utf8)], index >= 0, index < found.partitions.count
            else { return nil }
            return TopicPartition(topic: found.id, partition: UInt32(index))
        }
    }

    /// Lists a request's partitions, and refuses those for which the caller has no permission.
    private static func entries(
        of group: String, _ topics: [(name: String, partitions: [Int32])], _ calls: KafkaCalls,
        as operation: (ServiceOperation.Offsets) -> ServiceOperation
    ) -> [Entry] {
        let general = calls.refusal(of: operation(.init(group: group, topics: [])), .groups)
        return topics.enumerated().flatMap { (place, topic) -> [Entry] in
            let named: [(name: String, id: UInt64)] = [(topic.name, 0)]
            let own = operation(ServiceOperation.Offsets(group: group, topics: named))
            let refusal = general ?? calls.refusal(of: own, .topicsOfGroups)
            var code = refusal?.code
            // Each undecided partition has its topic's name looked up.
            if code == nil, topic.name.utf8.count > BrokerLimits.topicNameBytesMax {
                code = KafkaErrorCode.unknownTopicOrPartition
            }
            return topic.partitions.map { Entry(place: place, topic: topic.name, index: $0, code: code) }
        }
    }

    /// Refuses the undecided entries whose partitions do not exist, and returns the others' partitions.
    private static func resolve(
        _ entries: inout [Entry], _ calls: KafkaCalls
    ) async -> Result<[TopicPartition], KafkaFailure> {
        let names = entries.filter { $0.code == nil }.map(\.topic).withoutRepeats { $0 }
        let topics: [[UInt8]: TopicDescription]
        switch await calls.topics(named: names) {
        case .success(let found): topics = found
        case .failure(let failure): return .failure(failure)
        }
        var partitions: [TopicPartition] = []
        for place in entries.indices where entries[place].code == nil {
            if let partition = entries[place].partition(among: topics) {
                partitions.append(partition)
            } else {
                entries[place].code = KafkaErrorCode.unknownTopicOrPartition
            }
        }
        return .success(partitions)
    }

    private static func answers(
        _ entries: [Entry], topics names: [String], otherwise code: KafkaErrorCode
    ) -> [OffsetCommitResponse.Topic] {
        var topics = names.map { OffsetCommitResponse.Topic(name: $0, partitions: []) }
        for entry in entries {
            topics[entry.place].partitions.append(.init(index: entry.index, errorCode: entry.code ?? code))
        }
        return topics
    }

    // MARK: OffsetCommit and TxnOffsetCommit

    static func commit(_ request: OffsetCommitRequest, _ context: KafkaContext) async -> OffsetCommitResponse {
        let calls = KafkaCalls(context, context.version >= 9 ? .consumers : .groups)
        var response = OffsetCommitResponse()
        response.topics = await commit(request.topics, of: request.groupID, calls) { offsets in
            // A consumer that has left its group may still send its old id.
            let isMember = request.generationID >= 0
            var commit = NamedCommit(
                group: request.groupID, member: isMember ? request.memberID : nil,
                epoch: isMember ? request.generationID : -1, offsets: offsets)
            commit.instanceID = request.instanceID.unlessEmpty
            commit.retentionMs = request.retentionTimeMs > 0 ? UInt64(request.retentionTimeMs) : nil
            let operation: ServiceOperation = .commitOffsets(.init(group: request.groupID, topics: []))
            let result = await calls.change(operation) { engine, completion in
                engine.groups.commit([commit]) { completion($0[0]) }
            }
            return result.errorCode == .nonEmptyGroup ? .unknownMemberID : result.errorCode
        }
        return response
    }

    static func commitInTransaction(
        _ request: TxnOffsetCommitRequest, _ context: KafkaContext
    ) async -> TxnOffsetCommitResponse {
        let calls = KafkaCalls(context, .transactions)
        let producer = TransactionalProducer(
            id: request.transactionalID, producerID: request.producerID, epoch: request.producerEpoch)
        var response = TxnOffsetCommitResponse()
        if let refusal = calls.refusal(of: .transact(producer.id)) ?? KafkaFailure(transactionalID: producer.id) {
            response.topics = request.topics.map { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitions.map { .init(index: $0.index, errorCode: refusal.code) })
            }
            return response
        }
        response.topics = await commit(request.topics.map { .init($0) }, of: request.groupID, calls) { offsets in
            var commit = NamedCommit(group: request.groupID, offsets: offsets)
            if request.generationID >= 0 {
                (commit.member, commit.epoch) = (request.memberID, request.generationID)
                commit.instanceID = request.instanceID.unlessEmpty
            } else if let code = await refusal(withoutGeneration: request, context) {
                return code
            }
            let result = await calls.change(.transact(producer.id)) {
                $0.groups.commit(commit, in: producer, completion: $1)
            }
            return result.errorCode.forTransactionalCommit
        }
        return response
    }

    /// As in Kafka, a consumer that has lost its generation can't commit unless its group is empty: it may be a zombie.
    private static func refusal(
        withoutGeneration request: TxnOffsetCommitRequest, _ context: KafkaContext
    ) async -> KafkaErrorCode? {
        if request.memberID.isEmpty, request.instanceID.unlessEmpty == nil { return nil }
        let found = await KafkaCalls(context, .groups).read(.describeGroup(request.groupID)) {
            $0.groups.describe(request.groupID, completion: $1)
        }
        switch found {
        case .failure(let failure): return failure.code == .groupIDNotFound ? nil : failure.code
        case .success(let group) where group.members.isEmpty: return nil
        case .success(let group):
            return group.members.contains { $0.id == request.memberID } ? .illegalGeneration : .unknownMemberID
        }
    }

    /// Stores the offsets that are allowed and valid, and answers for each partition.
    private static func commit(
        _ topics: [OffsetCommitRequest.Topic], of group: String, _ calls: KafkaCalls,
        by store: ([NamedOffset]) async -> KafkaErrorCode
    ) async -> [OffsetCommitResponse.Topic] {
        var entries = Self.entries(of: group, topics.map { ($0.name, $0.partitions.map(\.index)) }, calls) {
            .commitOffsets($0)
        }
        let offsets = topics.flatMap(\.partitions)
        for place in entries.indices where entries[place].code == nil { entries[place].code = problem(offsets[place]) }
        var named = undecided(offsets, entries)
        var code = named.isEmpty ? KafkaErrorCode.none : await store(named)
        if code == .unknownTopicOrPartition {
            // The engine stores all offsets of a commit or none.
            code = await resolve(&entries, calls).errorCode
            named = undecided(offsets, entries)
            if code == .none, !named.isEmpty { code = await store(named) }
        }
        return answers(entries, topics: topics.map(\.name), otherwise: code)
    }

    private static func problem(_ offset: OffsetCommitRequest.Partition) -> KafkaErrorCode? {
        if offset.index < 0 { return .unknownTopicOrPartition }
        let bytes = offset.metadata?.utf8.count ?? 0
        return bytes > GroupLimits().offsetMetadataBytesMax ? .offsetMetadataTooLarge : nil
    }

    /// The offsets whose entries are undecided.
    private static func undecided(_ offsets: [OffsetCommitRequest.Partition], _ entries: [Entry]) -> [NamedOffset] {
        var named: [NamedOffset] = []
        for (entry, offset) in zip(entries, offsets) where entry.code == nil {
            // Terms begin at 1. Some clients send 0 for an unknown epoch, which others would take for a truncation.
            var next = NamedOffset(
                topic: entry.topic, partition: UInt32(clamping: offset.index), offset: UInt64(clamping: offset.offset),
                leaderEpoch: offset.leaderEpoch > 0 ? offset.leaderEpoch : -1, metadata: offset.metadata ?? "")
            next.clears = offset.offset < 0
            named.append(next)
        }
        return named
    }

    // MARK: OffsetFetch

    static func fetch(_ request: OffsetFetchRequest, _ context: KafkaContext) async -> OffsetFetchResponse {
        let calls = KafkaCalls(context, .groups)
        var response = OffsetFetchResponse()
        guard context.version < 8 else {
            response.groups = await calls.each(request.groups.withoutRepeats(of: \.groupID)) {
                await offsets(of: $0.groupID, in: $0.topics, areStable: request.requireStable, calls)
            }
            return response
        }
        let group = await offsets(of: request.groupID, in: request.topics, areStable: request.requireStable, calls)
        (response.topics, response.errorCode) = (group.topics, group.errorCode)
        if group.errorCode == .notCoordinator, request.topics == nil, context.version <= 3 {
            context.closeConnection(
                because: "its client would mistake the error for a group without offsets", sendingAnswer: false)
        }
        return response
    }

    /// - Parameters:
    ///   - topics: nil for all that the caller may see.
    ///   - areStable: refuses a partition for which an unfinished transaction holds an offset (KIP-447).
    private static func offsets(
        of group: String, in topics: [OffsetFetchRequest.Topic]?, areStable: Bool, _ calls: KafkaCalls
    ) async -> OffsetFetchResponse.Group {
        let result: Result<StableOffsets, KafkaFailure> = await calls.read(.describeGroup(group)) { engine, done in
            if areStable { return engine.groups.stableOffsets(of: group, completion: done) }
            engine.groups.offsets(of: group) { done($0.map { StableOffsets(offsets: $0, unstable: []) }) }
        }
        let committed = (try? result.get()).map(partitions) ?? [:]
        let grants = calls.context.caller.grants
        let wanted =
            topics
            ?? committed.map {
                .init(name: String(decoding: $0.key, as: UTF8.self), partitions: $0.value.keys.sorted())
            }
            .filter { (topic: OffsetFetchRequest.Topic) in grants.allowsAnyAction(on: .topic(topic.name)) }
            .sorted { $0.name < $1.name }
        let refusals = wanted.map {
            (result.refusal ?? calls.refusal(of: .describeTopics([$0.name]), .topicsOfGroups))?.code
        }
        let general = refusals.contains(.notCoordinator) ? .notCoordinator : result.errorCode
        // Each partition fails too: aiokafka does not read the group's code, and would reset its positions. librdkafka
        // asks again only after UNSTABLE_OFFSET_COMMIT.
        let ofAll = general == .notCoordinator && calls.context.version >= 7 ? .unstableOffsetCommit : general
        var seen: [[UInt8]: Set<Int32>] = [:]
        let answers = zip(wanted, refusals).map { topic, own in
            let name: [UInt8] = Array(topic.name.utf8)
            let refusal = ofAll == .none ? own : ofAll
            let known = refusal == nil ? committed[name] ?? [:] : [:]
            var answered = seen.removeValue(forKey: name) ?? []
            let indexes = topic.partitions.filter { answered.insert($0).inserted }
            seen[name] = answered
            return OffsetFetchResponse.Topic(
                name: topic.name, partitions: indexes.map { known[$0] ?? partition($0, code: refusal ?? .none) })
        }
        return OffsetFetchResponse.Group(groupID: group, topics: answers, errorCode: general)
    }

    /// The answers for the partitions that have an offset, by the bytes of their topics' names.
    private static func partitions(_ stored: StableOffsets) -> [[UInt8]: [Int32: OffsetFetchResponse.Partition]] {
        var answers: [[UInt8]: [Int32: OffsetFetchResponse.Partition]] = [:]
        for committed in stored.offsets.lazy.map(\.value) {
            var answer = partition(Int32(clamping: committed.partition.partition), code: .none)
            answer.offset = Int64(clamping: committed.offset)
            (answer.leaderEpoch, answer.metadata) = (committed.leaderEpoch, committed.metadata)
            answers[Array(committed.topicName.utf8), default: [:]][answer.index] = answer
        }
        for unstable in stored.unstable {
            let answer = partition(Int32(clamping: unstable.partition), code: .unstableOffsetCommit)
            answers[Array(unstable.topic.utf8), default: [:]][answer.index] = answer
        }
        return answers
    }

    /// librdkafka's OFFSET_STORED. If its assignment has changed during the request, it takes the offset whatever the
    /// code says, and would reset its position after -1. The other clients read the code first.
    private static let offsetToAskFor: Int64 = -1000

    private static func partition(_ index: Int32, code: KafkaErrorCode) -> OffsetFetchResponse.Partition {
        var answer = OffsetFetchResponse.Partition()
        (answer.index, answer.errorCode) = (index, code)
        if code == .unstableOffsetCommit { answer.offset = offsetToAskFor }
        return answer
    }

    // MARK: OffsetDelete

    static func delete(_ request: OffsetDeleteRequest, _ context: KafkaContext) async -> OffsetDeleteResponse {
        let calls = KafkaCalls(context, .groups)
        let group = request.groupID
        let operation: ServiceOperation = .resetOffsets(.init(group: group, topics: []))
        var response = OffsetDeleteResponse()
        if let refusal = calls.refusal(of: operation) {
            response.errorCode = refusal.code
            return response
        }
        var entries = Self.entries(of: group, request.topics.map { ($0.name, $0.partitions) }, calls) {
            .resetOffsets($0)
        }
        // As in Kafka, the offsets of the other topics go (KIP-496). The coordinator checks this again.
        let found = try? await calls.read(.describeGroup(group)) { $0.groups.describe(group, completion: $1) }.get()
        let subscribed = found?.subscribedTopics ?? []
        for place in entries.indices where entries[place].code == nil && subscribed.contains(entries[place].topic) {
            entries[place].code = .groupSubscribedToTopic
        }
        let resolved = await resolve(&entries, calls)
        let names = entries.filter { $0.code == nil }.map(\.topic).withoutRepeats { $0 }
        var code = KafkaErrorCode.none
        if !names.isEmpty || subscribed.isEmpty || resolved.refusal != nil {
            code = await calls.change(
                operation, unless: resolved.refusal,
                audit: .detail("delete offsets in " + names.joined(separator: ", "))
            ) { $0.groups.deleteOffsets((try? resolved.get()) ?? [], of: group, completion: $1) }.errorCode
        }
        if code == .none {
            response.topics = answers(entries, topics: request.topics.map(\.name), otherwise: code)
        } else {
            response.errorCode = code
        }
        return response
    }
}

extension OffsetCommitRequest.Topic {
    fileprivate init(_ topic: TxnOffsetCommitRequest.Topic) {
        let partitions = topic.partitions.map { given in
            var partition = OffsetCommitRequest.Partition()
            (partition.index, partition.offset) = (given.index, given.offset)
            (partition.leaderEpoch, partition.metadata) = (given.leaderEpoch, given.metadata)
            return partition
        }
        self.init(name: topic.name, partitions: partitions)
    }
}
