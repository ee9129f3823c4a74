// The settings of topics in Kafka's terms. A value is described as it was given.
import Broker
import Cluster
import KafkaProtocol

/// Translates the settings of topics.
enum TopicConfigs {
    typealias Config = DescribeConfigsResponse.Config

    /// Where a value comes from, with Kafka's numbers.
    enum Source: Int8 { case topic = 1, brokerFile = 4, builtIn = 5 }

    /// The type of a value, with Kafka's numbers.
    enum ValueType: Int8 { case boolean = 1, string = 2, int = 3, long = 5, double = 6, list = 7 }

    /// What a request does with a setting, with Kafka's numbers.
    private enum Operation: Int8 { case set, reset, append, remove }

    /// Sizes of segments that Kafka 3 takes, and that test suites use. They become our smallest.
    private static let smallSegments: Range<Int> = 14..<65_536

    /// All settings of a topic whose partitions have this many replicas, with the defaults.
    static func described(_ settings: TopicSettings, replicas: Int) -> [Config] {
        TopicSettings.Key.allCases.map { key in
            let value = settings.text(of: key, replicas: replicas)
            return Config(key.name, value, type(of: key), from: settings[key] == nil ? .builtIn : .topic)
        }.sorted { $0.name < $1.name }
    }

    private static func type(of key: TopicSettings.Key) -> ValueType {
        switch key {
        case .cleanupPolicy: .list
        case .flush, .timestampType, .compressionType: .string
        case .uncleanLeaderElection, .preallocate, .remoteStorage, .downConversion: .boolean
        case .minCleanableDirtyRatio: .double
        case .minInSyncReplicas: .int
        default: .long
        }
    }

    /// Whether the result of an operation depends on the setting's present value.
    static func isRelative(_ config: IncrementalAlterConfigsRequest.Config) -> Bool {
        config.operation == Operation.append.rawValue || config.operation == Operation.remove.rawValue
    }

    /// The changes that give these settings their values.
    static func changes(setting configs: [CreateTopicsRequest.Config]) -> Result<[TopicSettings.Change], KafkaFailure> {
        changes(configs.map { .init(name: $0.name, operation: Operation.set.rawValue, value: $0.value) })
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
                changes.append(try change(config, to: settings))
            }
            return .success(changes)
        } catch {
            return .failure(KafkaFailure(.invalidConfig, "\(error)"))
        }
    }

    private static func change(
        _ config: IncrementalAlterConfigsRequest.Config, to settings: TopicSettings
    ) throws(RequestError) -> TopicSettings.Change {
        let (name, value): (String, String) = (config.name, config.value ?? "")
        guard let operation = Operation(rawValue: config.operation) else {
            throw .invalid(.invalidSetting, "there is no operation \(config.operation) on settings")
        }
        if isRelative(config) {
            guard name == TopicSettings.Key.cleanupPolicy.name else {
                throw .invalid(.invalidSetting, "\(name.excerpt) is not a list; set it or delete it")
            }
            let (present, given) = (
                settings.cleanupPolicy.split(separator: ","), value.split { $0 == "," || $0 == " " }
            )
            let items =
                operation == .append
                ? present + given.filter { !present.contains($0) } : present.filter { !given.contains($0) }
            guard !items.isEmpty else { throw .invalid(.invalidSetting, "\(name) needs delete, compact or both") }
            return try TopicSettings.Change(name: name, value: items.joined(separator: ","))
        }
        if operation == .set, name == TopicSettings.Key.segmentBytes.name,
            Int(value).map(smallSegments.contains) == true
        {
            return try TopicSettings.Change(name: name, value: "\(smallSegments.upperBound)")
        }
        let change = try TopicSettings.Change(name: name, value: operation == .set ? value : "")
        if operation == .set, value.isEmpty { throw .invalid(.invalidSetting, "\(name) needs a value") }
        return change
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
