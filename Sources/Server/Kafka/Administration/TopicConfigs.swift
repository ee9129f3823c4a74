// The settings of topics in Kafka's terms. Beside Strata's settings stand those of Kafka that have one value here. A
// request may give that value. Any other value, and any other setting, is refused; none is ever accepted and ignored.
import Broker
import Cluster
import KafkaProtocol

/// Translates the settings of topics.
enum TopicConfigs {
    typealias Config = DescribeConfigsResponse.Config

    /// Where a value comes from, with Kafka's numbers.
    enum Source: Int8 { case topic = 1, brokerFile = 4, builtIn = 5 }

    /// The type of a value, with Kafka's numbers.
    enum ValueType: Int8 { case boolean = 1, string = 2, int = 3, long = 5, list = 7 }

    /// What a request does with a setting, with Kafka's numbers.
    private enum Operation: Int8 { case set, reset, append, remove }

    private static let fixed: [(name: String, value: String, type: ValueType, why: String)] = [
        ("cleanup.policy", "delete", .list, "Strata has no compacted topics"),
        ("compression.type", "producer", .string, "batches are stored as their producers compressed them"),
        ("message.timestamp.type", "CreateTime", .string, "records keep their producers' timestamps"),
        ("unclean.leader.election.enable", "false", .boolean, "only a replica with all committed records can lead"),
    ]

    /// All settings of a topic, with the defaults.
    static func described(_ settings: TopicSettings) -> [Config] {
        let own: [Config] = settings.effective.map { name, value, isDefault in
            let type: ValueType = name == TopicSettings.Key.flush.name ? .string : .long
            return Config(name, value, type, from: isDefault ? .builtIn : .topic)
        }
        return (own + fixed.map { Config($0.name, $0.value, $0.type, from: .builtIn) }).sorted { $0.name < $1.name }
    }

    /// The changes that give these settings their values.
    static func changes(setting configs: [CreateTopicsRequest.Config]) -> Result<[TopicSettings.Change], KafkaFailure> {
        changes(configs.map { .init(name: $0.name, operation: Operation.set.rawValue, value: $0.value) })
    }

    /// The changes that these operations make.
    static func changes(
        _ configs: [IncrementalAlterConfigsRequest.Config]
    ) -> Result<[TopicSettings.Change], KafkaFailure> {
        guard configs.repeated(\.name).isEmpty else {
            return .failure(KafkaFailure(.invalidRequest, "the request names a setting twice"))
        }
        do throws(RequestError) {
            var changes: [TopicSettings.Change] = []
            for config in configs {
                if let change = try change(config) { changes.append(change) }
            }
            return .success(changes)
        } catch {
            return .failure(KafkaFailure(.invalidConfig, "\(error)"))
        }
    }

    /// Nil if the setting has the requested value for good.
    private static func change(
        _ config: IncrementalAlterConfigsRequest.Config
    ) throws(RequestError) -> TopicSettings.Change? {
        let (name, value): (String, String) = (config.name, config.value ?? "")
        guard let operation = Operation(rawValue: config.operation) else {
            throw .invalid(.invalidSetting, "there is no operation \(config.operation) on settings")
        }
        if let setting = fixed.first(where: { $0.name == name }), operation.rawValue <= 1 || setting.type == .list {
            let keeps: Bool =
                switch operation {
                case .set, .append: value == setting.value
                case .reset: true
                case .remove: value == "compact"
                }
            if keeps { return nil }
            throw .invalid(.invalidSetting, "\(name) is always \(setting.value): \(setting.why); leave it out")
        }
        if operation == .append || operation == .remove {
            throw .invalid(.invalidSetting, "\(name.excerpt) is not a list; set it or delete it")
        }
        let change = try TopicSettings.Change(name: name, value: operation == .set ? value : "")
        if operation == .set, value.isEmpty { throw .invalid(.invalidSetting, "\(name) needs a value") }
        return change
    }

    /// Settings for the audit log. Only known ones show their values: a client may send Kafka's secret ones.
    static func text(of configs: [CreateTopicsRequest.Config]) -> String {
        let known = TopicSettings.Key.allCases.map(\.name) + fixed.map { $0.name }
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
