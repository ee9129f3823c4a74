// CreateTopics, DeleteTopics, CreatePartitions and DeleteRecords. Each topic or partition of a request succeeds or
// fails by itself.
import AccessControl
import Broker
import Cluster
import FrontEndKit
import KafkaProtocol
import ServerConfig

/// The requests that create, grow, trim and delete topics.
enum TopicHandlers {
    // MARK: CreateTopics

    static func create(_ request: CreateTopicsRequest, _ context: KafkaContext) async -> CreateTopicsResponse {
        let calls = KafkaCalls(context, .topics, timeoutMs: request.timeoutMs)
        let repeated = request.topics.repeated(\.name)
        var response = CreateTopicsResponse()
        response.topics = await calls.each(request.topics.withoutRepeats(of: \.name)) {
            await create(topic: $0, isRepeated: repeated.contains(Array($0.name.utf8)), request.validateOnly, calls)
        }
        let names = response.topics.filter { $0.errorCode == .none }.map(\.name)
        if !request.validateOnly { await calls.waitForLeaders(of: names) }
        guard context.version >= 5, !names.isEmpty else { return response }
        // The topics exist even if this node can't describe them; the answer then lacks their ids.
        let made =
            request.validateOnly || context.version < 7 ? [:] : (try? await calls.topics(named: names).get()) ?? [:]
        let cluster = context.services.cluster()
        let factor = Int16(clamping: min(Int(BrokerLimits.replicationFactorDefault), cluster.members.count))
        for place in response.topics.indices where response.topics[place].errorCode == .none {
            if response.topics[place].replicationFactor < 0 { response.topics[place].replicationFactor = factor }
            guard let topic = made[Array(response.topics[place].name.utf8)] else { continue }
            response.topics[place].id = KafkaUUID(topic: topic.id, cluster: cluster.clusterID)
        }
        return response
    }

    private static func create(
        topic wanted: CreateTopicsRequest.Topic, isRepeated: Bool, _ isDryRun: Bool, _ calls: KafkaCalls
    ) async -> CreateTopicsResponse.Topic {
        let services = calls.context.services
        let settings = TopicConfigs.changes(setting: wanted.configs)
        var topic = NewTopic(
            name: wanted.name,
            partitions: wanted.partitions < 0 ? services.settings.defaultPartitions : UInt32(wanted.partitions),
            replicationFactor: UInt32(clamping: wanted.replicationFactor), settings: (try? settings.get()) ?? [])
        var replicaCount = wanted.replicationFactor
        if let first = wanted.assignments.first {
            let brokers = calls.context.brokers
            topic.replicas = wanted.assignments.sorted { $0.partition < $1.partition }.map {
                brokers.names(of: $0.brokerIDs)
            }
            replicaCount = Int16(clamping: first.brokerIDs.count)
            (topic.partitions, topic.replicationFactor) = (UInt32(topic.replicas.count), UInt32(replicaCount))
        }
        let detail =
            "partitions \(topic.partitions), replication factor \(replicaCount), "
            + "settings [\(TopicConfigs.text(of: wanted.configs))]"
        let result = await calls.change(
            .createTopic(topic.name), unless: isRepeated ? .repeatedTopic : problem(of: wanted) ?? settings.refusal,
            audit: isDryRun ? .dryRun : .detail(detail)
        ) { engine, completion in
            if isDryRun { return engine.broker.validate(topic, completion: completion) }
            engine.broker.createTopic(topic, ifNotExists: false, completion: completion)
        }
        var answer = CreateTopicsResponse.Topic()
        (answer.name, answer.errorCode, answer.errorMessage) = (topic.name, result.errorCode, result.refusal?.message)
        guard result.refusal == nil else { return answer }
        (answer.partitions, answer.replicationFactor) = (Int32(clamping: topic.partitions), replicaCount)
        let factor = topic.replicationFactor == 0 ? BrokerLimits.replicationFactorDefault : topic.replicationFactor
        let replicas = min(Int(factor), services.members().count)
        let initial = topic.withRetention(orElse: services.settings.topicRetentionMs).initialSettings
        answer.configs = TopicConfigs.described(initial, replicas: replicas).map { described in
            var config = CreateTopicsResponse.Config()
            (config.name, config.value, config.source) = (described.name, described.value, described.source)
            return config
        }
        return answer
    }

    private static func problem(of topic: CreateTopicsRequest.Topic) -> KafkaFailure? {
        guard topic.assignments.isEmpty else {
            guard topic.partitions == -1, topic.replicationFactor == -1 else {
                return KafkaFailure(
                    .invalidRequest, "with replica assignments, the partition count and replication factor must be -1")
            }
            let numbers = topic.assignments.map { Int($0.partition) }.sorted()
            return numbers.elementsEqual(numbers.indices)
                ? nil
                : KafkaFailure(.invalidReplicaAssignment, "assign each partition once, numbered from 0 without gaps")
        }
        guard topic.partitions >= -1 else {
            return KafkaFailure(.invalidPartitions, "give 1 or more partitions, or -1 for the default")
        }
        guard topic.replicationFactor > 0 || topic.replicationFactor == -1 else {
            return KafkaFailure(.invalidReplicationFactor, "give 1 or more replicas, or -1 for the default")
        }
        return nil
    }

    // MARK: DeleteTopics

    static func delete(_ request: DeleteTopicsRequest, _ context: KafkaContext) async -> DeleteTopicsResponse {
        let calls = KafkaCalls(context, .topics, timeoutMs: request.timeoutMs)
        let wanted: [DeleteTopicsRequest.Topic] = (request.topics + request.names.map { .init(name: $0, id: .zero) })
            .withoutRepeats { $0.name.unlessEmpty ?? "\($0.id)" }
        // From version 6 on, a request can name ids, and the answer names them.
        let names = context.version < 6 ? .success([:]) : await namesByID(calls)
        var response = DeleteTopicsResponse()
        response.topics = await calls.each(wanted) { await delete(topic: $0, names, calls) }
        return response
    }

    /// Leaves out the topics that the caller may not see, so that an id tells it nothing.
    private static func namesByID(_ calls: KafkaCalls) async -> Result<[KafkaUUID: String], KafkaFailure> {
        let result = await calls.read(.describeTopics([])) {
            $0.broker.describe(topics: [], waitMilliseconds: 0, completion: $1)
        }
        let grants = calls.context.caller.grants
        return result.map { cluster in
            var names: [KafkaUUID: String] = [:]
            for topic in cluster.topics where grants.allowsAnyAction(on: .topic(topic.name)) {
                names[KafkaUUID(topic: topic.id, cluster: cluster.clusterID)] = topic.name
            }
            return names
        }
    }

    private static func delete(
        topic: DeleteTopicsRequest.Topic, _ names: Result<[KafkaUUID: String], KafkaFailure>, _ calls: KafkaCalls
    ) async -> DeleteTopicsResponse.Topic {
        var answer = DeleteTopicsResponse.Topic()
        answer.id = topic.id
        answer.name = topic.id == .zero ? topic.name ?? "" : (try? names.get())?[topic.id]
        var result: Result<Void, KafkaFailure> = .failure(
            names.refusal ?? KafkaFailure(.unknownTopicID, "there is no topic with this id; list the topics"))
        if topic.id != .zero, topic.name.unlessEmpty != nil {
            result = .failure(KafkaFailure(.invalidRequest, "give a topic's name or its id, not both"))
        } else if let name = answer.name {
            answer.id = (try? names.get())?.first { $0.value == name }?.key ?? topic.id
            result = await calls.change(.deleteTopic(name)) {
                $0.broker.deleteTopic(name, completion: $1)
            }
        }
        (answer.errorCode, answer.errorMessage) = (result.errorCode, result.refusal?.message)
        return answer
    }

    // MARK: CreatePartitions

    static func grow(_ request: CreatePartitionsRequest, _ context: KafkaContext) async -> CreatePartitionsResponse {
        let calls = KafkaCalls(context, .topics, timeoutMs: request.timeoutMs)
        let repeated = request.topics.repeated(\.name)
        let wanted = request.topics.withoutRepeats(of: \.name)
        let brokers = context.brokers
        var response = CreatePartitionsResponse()
        response.topics = await calls.each(wanted) { (topic) -> CreatePartitionsResponse.Topic in
            let count = UInt32(clamping: topic.count)
            let problem: KafkaFailure? = repeated.contains(Array(topic.name.utf8)) ? .repeatedTopic : nil
            let replicas = (topic.assignments ?? []).map { brokers.names(of: $0.brokerIDs) }
            let result = await calls.change(
                .growTopic(topic.name), unless: problem,
                audit: request.validateOnly ? .dryRun : .detail("partitions \(count)")
            ) {
                $0.broker.addPartitions(
                    to: topic.name, count: count, on: replicas, isDryRun: request.validateOnly, completion: $1)
            }
            return CreatePartitionsResponse.Topic(
                name: topic.name, errorCode: result.errorCode, errorMessage: result.refusal?.message)
        }
        let grown = response.topics.filter { $0.errorCode == .none }.map(\.name)
        if !request.validateOnly { await calls.waitForLeaders(of: grown) }
        return response
    }

    // MARK: DeleteRecords

    static func deleteRecords(_ request: DeleteRecordsRequest, _ context: KafkaContext) async -> DeleteRecordsResponse {
        let calls = KafkaCalls(context, .partitions, timeoutMs: request.timeoutMs)
        var response = DeleteRecordsResponse()
        var seen: [[UInt8]: Set<Int32>] = [:]
        for topic in request.topics {
            // A partition that is named again must not fill the audit log.
            let name: [UInt8] = Array(topic.name.utf8)
            var answered = seen.removeValue(forKey: name) ?? []
            let wanted = topic.partitions.filter {
                answered.insert($0.index).inserted
            }
            seen[name] = answered
            let partitions = await calls.each(wanted) {
                await trim($0, of: topic.name, calls)
            }
            response.topics.append(DeleteRecordsResponse.Topic(name: topic.name, partitions: partitions))
        }
        return response
    }

    private static func trim(
        _ partition: DeleteRecordsRequest.Partition, of topic: String, _ calls: KafkaCalls
    ) async -> DeleteRecordsResponse.Partition {
        let number = UInt32(exactly: partition.index) ?? .max
        let problem =
            partition.offset < -1 ? KafkaFailure(.offsetOutOfRange, "give an offset, or -1 for the end") : nil
        let result = await calls.change(
            .trimTopic(topic), unless: problem,
            audit: .detail("partition \(partition.index), before \(partition.offset)")
        ) { engine, completion in
            if let offset = UInt64(exactly: partition.offset) {
                return engine.broker.deleteRecords(
                    topic: topic, partition: number, before: offset, completion: completion)
            }
            engine.broker.offsets(topic: topic, partition: number, from: .leader) { found in
                switch found {
                case .success(let offsets):
                    engine.broker.deleteRecords(
                        topic: topic, partition: number, before: offsets.highWatermark, completion: completion)
                case .failure(let error): completion(.failure(error))
                }
            }
        }
        return DeleteRecordsResponse.Partition(
            index: partition.index, lowWatermark: (try? result.get()).map { Int64(clamping: $0) } ?? -1,
            errorCode: result.errorCode)
    }
}

extension KafkaFailure {
    static let repeatedTopic: KafkaFailure = KafkaFailure(.invalidRequest, "the request names this topic twice")
}
