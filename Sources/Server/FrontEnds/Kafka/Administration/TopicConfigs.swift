// The settings of topics in Kafka's terms. A value is described as it was given.
import Broker
import Cluster
import KafkaProtocol

/// Translates the settings of topics.
enum TopicConfigs {
    typealias Config = DescribeConfigsResponse.Config

    /// Where a value comes from, with Kafka's numbers.
    enum Source: Int8 { case topic = 1, runningBroker = 2, allBrokers = 3, brokerFile = 4, builtIn = 5 }

    /// The type of a value, with Kafka's numbers.
    enum ValueType: Int8 { case boolean = 1, string = 2, int = 3, long = 5, double = 6, list = 7 }

    /// What a request does with a setting, with Kafka's numbers.
    private enum Operation: Int8 { case set, reset, append, remove }

    /// The settings that Kafka's clients see. Their tools copy and reset all settings, which must not affect a restore.
    static let keys: [TopicSettings.Key] = TopicSettings.Key.allCases.filter { $0 != .restoreTime }

    /// All settings of a topic whose partitions have this many replicas, with the defaults.
    static func described(_ settings: TopicSettings, replicas: Int) -> [Config] {
        keys.map { key in
            let value = settings.text(of: key, replicas: replicas)
            return Config(key.name, value, type(of: key), from: settings[key] == nil ? .builtIn : .topic)
        }.sorted { $0.name < $1.name }
    }

    private static func type(of key: TopicSettings.Key) -> ValueType {
        switch key {
        case .cleanupPolicy, .leaderThrottledReplicas, .followerThrottledReplicas: .list
        case .flush, .timestampType, .compressionType, .messageFormatVersion, .kafkaAcksOne: .string
        case .uncleanLeaderElection, .preallocate, .remoteStorage, .downConversion, .remoteCopyDisabled,
            .remoteDeleteOnDisable:
            .boolean
        case .minCleanableDirtyRatio: .double
        case .minInSyncReplicas, .segmentBytes, .maxMessageBytes, .segmentIndexBytes, .indexIntervalBytes, .gzipLevel,
            .lz4Level, .zstdLevel:
            .int
        default: .long
        }
    }

    static func isDeletion(_ config: IncrementalAlterConfigsRequest.Config) -> Bool {
        config.operation == Operation.reset.rawValue
    }

    /// Whether the result of an operation depends on the setting's present value.
    static func isRelative(_ config: IncrementalAlterConfigsRequest.Config) -> Bool {
        config.operation == Operation.append.rawValue || config.operation == Operation.remove.rawValue
    }

    /// The changes that give these settings their values.
    static func changes(setting configs: [CreateTopicsRequest.Config]) -> Result<[TopicSettings.Change], KafkaFailure> {
        changes(operations(setting: configs))
    }

    static func operations(setting configs: [CreateTopicsRequest.Config]) -> [IncrementalAlterConfigsRequest.Config] {
        configs.map { .init(name: $0.name, operation: Operation.set.rawValue, value: $0.value) }
    }

    /// The changes that these operations make to a topic's settings.
    static func changes(
        _ configs: [IncrementalAlterConfigsRequest.Config], to settings: TopicSettings = TopicSettings()
    ) -> Result<[TopicSettings.Change], KafkaFailure> {
        guard configs.repeated(\.name).isEmpty else {
            return .failure(KafkaFailure(.invalidRequest, "the request names a setting twice"))
        }
        do throws(RequestError) {
            var changes: [TopicSettings.Change] = []
            for config in configs {
                if let change = try change(config, to: settings) { changes.append(change) }
            }
            return .success(changes)
        } catch {
            return .failure(KafkaFailure(.invalidConfig, "\(error)"))
        }
    }

    /// Nil if the operation changes nothing.
    private static func change(
        _ config: IncrementalAlterConfigsRequest.Config, to settings: TopicSettings
    ) throws(RequestError) -> TopicSettings.Change? {
        guard let operation = Operation(rawValue: config.operation) else {
            throw .invalid(.invalidSetting, "there is no operation \(config.operation) on settings")
        }
        let known = TopicSettings.Key.allCases.first { $0.name == config.name }
        // As in Kafka, any name can be deleted. MirrorMaker deletes all that its source describes and has not set.
        if operation == .reset { return known.map { TopicSettings.Change($0, nil) } }
        guard let key = known else { throw TopicSettings.Change.unknown(config.name) }
        guard let value = config.value, !value.isEmpty || type(of: key) == .list else {
            throw .invalid(.invalidSetting, "\(key.name) needs a value")
        }
        guard isRelative(config) else { return try TopicSettings.Change(key, text: value) }
        guard type(of: key) == .list else {
            throw .invalid(.invalidSetting, "\(key.name) is not a list; set it or delete it")
        }
        let present = settings.text(of: key, replicas: 1).split(separator: ",")
        let given = value.split { $0 == "," || $0 == " " }
        let items =
            operation == .append
            ? present + given.filter { !present.contains($0) } : present.filter { !given.contains($0) }
        return try TopicSettings.Change(key, text: items.joined(separator: ","))
    }

    /// Settings for the audit log. Only known ones show their values: a client may send Kafka's secret ones.
    static func text(of configs: [CreateTopicsRequest.Config]) -> String {
        let known = TopicSettings.Key.allCases.map(\.name)
        return configs.prefix(known.count).map { config in
            known.contains(config.name) ? "\(config.name)=\((config.value ?? "").excerpt)" : config.name.excerpt
        }.joined(separator: ", ")
    }
}

extension DescribeConfigsResponse.Config {
    init(_ name: String, _ value: String, _ type: TopicConfigs.ValueType, from source: TopicConfigs.Source) {
        var config: Self = Self()
        (config.name, config.value, config.type, config.source) = (name, value, type.rawValue, source.rawValue)
        config.isDefault = source == .builtIn
        self = config
    }
}
