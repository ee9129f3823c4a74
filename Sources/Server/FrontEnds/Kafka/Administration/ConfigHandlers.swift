// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. The settings of brokers tell a client what a new topic
// gets. Of them, only the ``ThrottleConfigs`` can be changed.
import Broker
import Cluster
import ConsumerGroups
import FrontEndKit
import KafkaProtocol
import ServerConfig

/// The requests for settings.
enum ConfigHandlers {
    private typealias Config = DescribeConfigsResponse.Config

    /// Kafka's numbers for the types of resources.
    private static let topicType: Int8 = 2
    private static let brokerType: Int8 = 4

    // MARK: DescribeConfigs

    static func describe(_ request: DescribeConfigsRequest, _ context: KafkaContext) async -> DescribeConfigsResponse {
        let calls = KafkaCalls(context, .brokers)
        let resources = request.resources.withoutRepeats {
            "\($0.type) \($0.name)"
        }
        let topics = await calls.topics(
            named: resources.filter { $0.type == topicType }.map(\.name))
        let brokers = context.brokers
        let defaults = request.includeSynonyms ? defaults(context) : [:]
        var response = DescribeConfigsResponse()
        for resource in resources {
            let result: Result<[Config], KafkaFailure> =
                switch resource.type {
                case topicType: configs(ofTopic: resource.name, among: topics, calls)
                case brokerType: configs(ofBroker: resource.name, among: brokers, calls)
                default: .failure(KafkaFailure(.invalidRequest, "only topics and brokers have settings"))
                }
            var answer = DescribeConfigsResponse.ConfigResource()
            (answer.type, answer.name) = (resource.type, resource.name)
            (answer.errorCode, answer.errorMessage) = (result.errorCode, result.refusal?.message)
            let keys = resource.keys ?? []
            for var config in (try? result.get()) ?? [] where keys.isEmpty || keys.contains(config.name) {
                config.isReadOnly = resource.type == brokerType && !ThrottleConfigs.names.contains(config.name)
                if request.includeSynonyms {
                    // Tools show the last synonym as the default.
                    let fallback = resource.type == topicType ? defaults[config.name] : nil
                    let isOwn = fallback == nil || !config.isDefault
                    config.synonyms = [isOwn ? config : nil, fallback].compactMap { synonym in
                        synonym.map { .init(name: $0.name, value: $0.value, source: $0.source) }
                    }
                }
                answer.configs.append(config)
            }
            response.resources.append(answer)
        }
        return response
    }

    private static func configs(
        ofTopic name: String, among topics: Result<[[UInt8]: TopicDescription], KafkaFailure>, _ calls: KafkaCalls
    ) -> Result<[Config], KafkaFailure> {
        if let refusal = calls.refusal(of: .describeTopics([name]), .settings) {
            return .failure(refusal)
        }
        return topics.flatMap { topics in
            guard let topic = topics[Array(name.utf8)] else {
                return .failure(KafkaFailure(.unknownTopicOrPartition, "there is no topic \(name.excerpt)"))
            }
            return .success(
                TopicConfigs.described(topic.settings, replicas: topic.partitions.first?.replicas.count ?? 1))
        }
    }

    /// The empty name asks for the settings that were changed for all running brokers.
    private static func configs(
        ofBroker name: String, among brokers: KafkaBrokers, _ calls: KafkaCalls
    ) -> Result<[Config], KafkaFailure> {
        if let refusal = calls.refusal(of: .describeNode) { return .failure(refusal) }
        let cluster = calls.context.services.cluster()
        let throttles = ThrottleConfigs.described(cluster.copyRate, isDefaultBroker: name.isEmpty)
        if name.isEmpty { return .success(throttles) }
        guard brokers.all.contains(where: { "\($0.id)" == name }) else {
            return .failure(KafkaFailure(.invalidRequest, "there is no broker with the id \(name.excerpt)"))
        }
        let settings = calls.context.services.settings
        let factor = min(Int(BrokerLimits.replicationFactorDefault), brokers.all.count)
        let own = [
            Config("auto.create.topics.enable", "\(settings.createsTopics)", .boolean, from: .brokerFile),
            Config("broker.id", name, .int, from: .brokerFile), Config("node.id", name, .int, from: .brokerFile),
            Config("default.replication.factor", "\(factor)", .int, from: .builtIn),
            Config("delete.topic.enable", "true", .boolean, from: .builtIn),
            Config("log.cleaner.enable", "true", .boolean, from: .builtIn),
            Config("num.partitions", "\(settings.defaultPartitions)", .int, from: .brokerFile),
            Config("transaction.max.timeout.ms", "\(settings.transactionTimeoutMsMax)", .int, from: .brokerFile),
            Config(
                "group.min.session.timeout.ms", "\(GroupLimits().sessionTimeoutMs.lowerBound)", .int, from: .builtIn),
            Config("group.max.session.timeout.ms", "\(settings.sessionTimeoutMsMax)", .int, from: .brokerFile),
            Config("group.consumer.session.timeout.ms", "\(settings.consumerSessionMs)", .int, from: .brokerFile),
            Config(
                "offsets.retention.minutes", "\(Int32(clamping: settings.offsetRetentionMs / 60_000))", .int,
                from: .brokerFile),
            Config("transaction.partition.verification.enable", "true", .boolean, from: .builtIn),
            Config("transactional.id.expiration.ms", "\(TransactionLimits.idRetentionMs)", .int, from: .builtIn),
        ]
        let rack = brokers[Int32(name) ?? -1].flatMap { cluster.racks[$0.name] }
        let place = rack.map { [Config("broker.rack", $0, .string, from: .brokerFile)] } ?? []
        return .success((own + place + throttles + defaults(calls.context).values).sorted { $0.name < $1.name })
    }

    /// What a new topic gets, under the names of a broker's settings; by the name of the topic's setting.
    private static func defaults(_ context: KafkaContext) -> [String: Config] {
        let factor = min(Int(BrokerLimits.replicationFactorDefault), context.brokers.all.count)
        let settings = TopicSettings().withDefault(batchBytes: context.services.settings.batchBytes)
            .applying([.init(.retentionMilliseconds, context.services.settings.topicRetentionMs)])
        var defaults: [String: Config] = [:]
        for config in TopicConfigs.described(settings, replicas: factor) {
            guard let name = namesOfDefaults[config.name] else { continue }
            defaults[config.name] = config
            defaults[config.name]?.name = name
            if !config.isDefault { defaults[config.name]?.source = TopicConfigs.Source.brokerFile.rawValue }
        }
        return defaults
    }

    /// What Kafka's brokers call the default of each setting of topics.
    private static let namesOfDefaults: [String: String] = [
        "cleanup.policy": "log.cleanup.policy", "compression.type": "compression.type",
        "max.message.bytes": "message.max.bytes", "message.timestamp.type": "log.message.timestamp.type",
        "retention.bytes": "log.retention.bytes", "retention.ms": "log.retention.ms",
        "segment.bytes": "log.segment.bytes", "segment.ms": "log.roll.ms",
        "unclean.leader.election.enable": "unclean.leader.election.enable",
        "min.insync.replicas": "min.insync.replicas", "delete.retention.ms": "log.cleaner.delete.retention.ms",
        "min.compaction.lag.ms": "log.cleaner.min.compaction.lag.ms",
        "max.compaction.lag.ms": "log.cleaner.max.compaction.lag.ms",
        "min.cleanable.dirty.ratio": "log.cleaner.min.cleanable.ratio",
    ]

    // MARK: AlterConfigs and IncrementalAlterConfigs

    /// The changes of one resource.
    private struct Alteration: Sendable {
        let type: Int8
        let name: String
        let changes: Result<[TopicSettings.Change], KafkaFailure>
        /// For the audit log.
        let detail: String
        /// What the same settings mean for a broker.
        let throttle: Result<ThrottleConfigs.Change, KafkaFailure>

        var key: String { "\(type) \(name)" }
    }

    /// Settings that the request does not name return to their defaults.
    static func replace(_ request: AlterConfigsRequest, _ context: KafkaContext) async -> AlterConfigsResponse {
        let alterations = request.resources.map { resource in
            let changes = TopicConfigs.changes(setting: resource.configs)
                .map { given in
                    TopicConfigs.keys.map { key in given.first { $0.key == key } ?? .init(key, nil) }
                }
            return Alteration(
                type: resource.type, name: resource.name, changes: changes,
                detail: "all settings [\(TopicConfigs.text(of: resource.configs))]",
                throttle: resource.configs.isEmpty
                    ? .success(.reset) : ThrottleConfigs.change(by: TopicConfigs.operations(setting: resource.configs)))
        }
        return await alter(alterations, isDryRun: request.validateOnly, context)
    }

    static func change(_ request: IncrementalAlterConfigsRequest, _ context: KafkaContext) async -> AlterConfigsResponse
    {
        let relative = request.resources.filter {
            $0.type == topicType && $0.configs.contains(where: TopicConfigs.isRelative)
        }
        let topics = await KafkaCalls(context, .settings).topics(named: relative.map(\.name))
        let alterations = request.resources.map { resource in
            let present = resource.configs.contains(where: TopicConfigs.isRelative) ? topics : .success([:])
            let changes = present.flatMap {
                TopicConfigs.changes(resource.configs, to: $0[Array(resource.name.utf8)]?.settings ?? TopicSettings())
            }
            let text = TopicConfigs.text(of: resource.configs.map { .init(name: $0.name, value: $0.value) })
            return Alteration(
                type: resource.type, name: resource.name, changes: changes,
                detail: "settings [\(text)]", throttle: ThrottleConfigs.change(by: resource.configs))
        }
        return await alter(alterations, isDryRun: request.validateOnly, context)
    }

    private static func throttle(
        _ resource: Alteration, isDryRun: Bool, _ calls: KafkaCalls
    ) async -> Result<Void, KafkaFailure> {
        if let refusal = calls.refusal(of: .manageCluster, .brokers) { return .failure(refusal) }
        guard resource.name.isEmpty || calls.context.brokers.all.contains(where: { "\($0.id)" == resource.name }) else {
            return .failure(KafkaFailure(.invalidRequest, "there is no broker with the id \(resource.name.excerpt)"))
        }
        let rate: UInt64?
        switch resource.throttle {
        case .success(.set(let value)) where !isDryRun: rate = value
        case .success(.reset) where !isDryRun: rate = nil
        default: return resource.throttle.map { _ in }
        }
        return await calls.change(.throttleMoves, audit: .detail(rate.map { "\($0)" } ?? "default")) {
            $0.broker.throttleMoves(to: rate, completion: $1)
        }
    }

    private static func alter(
        _ alterations: [Alteration], isDryRun: Bool, _ context: KafkaContext
    ) async -> AlterConfigsResponse {
        let calls = KafkaCalls(context, .settings)
        let repeated = alterations.repeated(\.key)
        let wanted = alterations.withoutRepeats(of: \.key)
        var response = AlterConfigsResponse()
        response.resources = await calls.each(wanted) { (resource) -> AlterConfigsResponse.ConfigResource in
            var result: Result<Void, KafkaFailure> = .failure(
                KafkaFailure(.invalidRequest, "only topics and brokers have settings"))
            if resource.type == brokerType {
                result = await throttle(resource, isDryRun: isDryRun, calls)
            } else if resource.type == topicType {
                let changes: [TopicSettings.Change] = (try? resource.changes.get()) ?? []
                let problem =
                    repeated.contains(Array(resource.key.utf8)) ? .repeatedTopic : resource.changes.refusal
                result = await calls.change(
                    .changeTopic(resource.name), unless: problem, audit: isDryRun ? .dryRun : .detail(resource.detail)
                ) { engine, completion in
                    if isDryRun || changes.isEmpty {
                        return engine.broker.validate(changes, of: resource.name, completion: completion)
                    }
                    engine.broker.changeTopic(
                        resource.name, replicationFactor: 0, settings: changes, completion: completion)
                }
            }
            var answer = AlterConfigsResponse.ConfigResource()
            (answer.type, answer.name) = (resource.type, resource.name)
            (answer.errorCode, answer.errorMessage) = (result.errorCode, result.refusal?.message)
            return answer
        }
        return response
    }
}
