// The settings of Kafka's wire protocol, which shares the gRPC port.
import ArgumentParser

/// How a node serves Kafka's clients.
package struct KafkaSettings: Hashable, Sendable {
    package var isEnabled: Bool = true
    /// Whether a request for the metadata of a topic that does not exist may create it.
    package var createsTopics: Bool = true
    /// The partitions of a topic that a client creates without a number.
    package var defaultPartitions: UInt32 = 1

    package init() {}

    /// - Parameter text: the checked value of a setting.
    init(_ text: (Setting) throws -> String?) rethrows {
        isEnabled = try text(.kafkaProtocol) != "off"
        createsTopics = try text(.kafkaCreateTopics) != "false"
        defaultPartitions = try text(.kafkaPartitions).flatMap { UInt32($0) } ?? 1
    }
}

extension Setting {
    static let kafkaProtocol: Setting = Setting(
        "kafka", "protocol", kind: .word(["on", "off"]), standard: "on",
        help: "Whether Kafka's clients are served on the gRPC address: on or off; the same on all nodes.")
    static let kafkaCreateTopics: Setting = Setting(
        "kafka", "create", "topics", kind: .flag, standard: "true",
        help: "Whether a Kafka client creates a topic by using it, if it has the permission: true or false.")
    static let kafkaPartitions: Setting = Setting(
        "kafka", "partitions", kind: .number(1...10_000, unit: "partitions"), standard: "1",
        help: "Partitions of a topic that a Kafka client creates by using it, or without a number.")

    static let ofKafka: [Setting] = [kafkaProtocol, kafkaCreateTopics, kafkaPartitions]
}

/// The flags of ``Setting/ofKafka``.
struct KafkaOptions: ParsableArguments {
    @Option(help: Setting.kafkaProtocol.flagHelp) var kafkaProtocol: String?
    @Option(help: Setting.kafkaCreateTopics.flagHelp) var kafkaCreateTopics: String?
    @Option(help: Setting.kafkaPartitions.flagHelp) var kafkaPartitions: String?

    var given: [(Setting, String?)] {
        [(.kafkaProtocol, kafkaProtocol), (.kafkaCreateTopics, kafkaCreateTopics), (.kafkaPartitions, kafkaPartitions)]
    }
}
