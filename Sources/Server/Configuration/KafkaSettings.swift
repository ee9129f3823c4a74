// The settings of Kafka's wire protocol, which shares the gRPC port, and the limits that Kafka's operators raise. Those
// hold for every protocol.
import ArgumentParser

/// How a node serves Kafka's clients.
package struct KafkaSettings: Hashable, Sendable {
    package var isEnabled: Bool = true
    /// Whether a request for the metadata of a topic that does not exist may create it.
    package var createsTopics: Bool = true
    /// The partitions of a topic that a client creates without a number.
    package var defaultPartitions: UInt32 = 1
    /// How long a member of the consumer protocol may be silent.
    package var consumerSessionMs: UInt32 = 45_000
    package var batchBytes: Int = 8 << 20
    /// The `retention.ms` that a new topic gets unless it sets one; nil for no limit.
    package var topicRetentionMs: UInt64?
    package var transactionTimeoutMsMax: Int32 = 900_000
    package var sessionTimeoutMsMax: UInt32 = 1_800_000
    /// `UInt64.max` for no limit.
    package var offsetRetentionMs: UInt64 = .max

    package init() {}

    /// - Parameter text: the checked value of a setting.
    init(_ text: (Setting) throws -> String?) rethrows {
        isEnabled = try text(.kafkaProtocol) != "off"
        createsTopics = try text(.kafkaCreateTopics) != "false"
        defaultPartitions = try text(.kafkaPartitions).flatMap { UInt32($0) } ?? 1
        batchBytes = try text(.topicBatchBytes).flatMap { Int($0) } ?? batchBytes
        topicRetentionMs = try text(.topicRetention).flatMap { UInt64($0) }.flatMap { $0 == 0 ? nil : $0 }
        transactionTimeoutMsMax = try text(.transactionTimeoutMax).flatMap { Int32($0) } ?? transactionTimeoutMsMax
        sessionTimeoutMsMax = try text(.groupSessionMax).flatMap { UInt32($0) } ?? sessionTimeoutMsMax
        offsetRetentionMs = try text(.groupRetention).flatMap { UInt64($0) } ?? offsetRetentionMs
        consumerSessionMs = min(
            try text(.kafkaSessionTimeout).flatMap { UInt32($0) } ?? consumerSessionMs, sessionTimeoutMsMax)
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
        help: "The number of partitions of a topic that a Kafka client creates without giving a number.")
    static let kafkaSessionTimeout: Setting = Setting(
        "kafka", "session", "timeout", kind: .number(1000...UInt64(Int32.max), unit: "milliseconds"), standard: "45000",
        help: "The session timeout of consumers with group.protocol=consumer, in milliseconds; the same on all nodes.")
    static let topicBatchBytes: Setting = Setting(
        "topic", "batch", "bytes", kind: .number(1024...32 << 20, unit: "bytes"), standard: "8388608",
        help: "The largest batch, in bytes, of a topic that does not set max.message.bytes; the same on all nodes.")
    static let topicRetention: Setting = Setting(
        "topic", "retention", kind: .number(0...3_153_600_000_000, unit: "milliseconds"), standard: "0",
        help: "The retention.ms, in milliseconds, that a new topic gets unless it sets one; 0 for no limit; the same "
            + "on all nodes.")
    static let transactionTimeoutMax: Setting = Setting(
        "transaction", "timeout", "max", kind: .number(1000...UInt64(Int32.max), unit: "milliseconds"),
        standard: "900000",
        help: "The longest timeout that a transactional producer may ask for, in milliseconds; the same on all nodes.")
    static let groupSessionMax: Setting = Setting(
        "group", "session", "max", kind: .number(1000...UInt64(Int32.max), unit: "milliseconds"), standard: "1800000",
        help: "The longest session timeout that a consumer may ask for, in milliseconds; the same on all nodes.")
    static let groupRetention: Setting = Setting(
        "group", "retention", kind: .number(60_000...3_153_600_000_000, unit: "milliseconds"), standard: "no limit",
        help: "How long a consumer group without members keeps its offsets, in milliseconds; the same on all nodes.")

    static let ofKafka: [Setting] = [
        kafkaProtocol, kafkaCreateTopics, kafkaPartitions, kafkaSessionTimeout, topicBatchBytes, topicRetention,
        transactionTimeoutMax, groupSessionMax, groupRetention,
    ]
}

/// The flags of ``Setting/ofKafka``.
struct KafkaOptions: ParsableArguments {
    @Option(help: Setting.kafkaProtocol.flagHelp) var kafkaProtocol: String?
    @Option(help: Setting.kafkaCreateTopics.flagHelp) var kafkaCreateTopics: String?
    @Option(help: Setting.kafkaPartitions.flagHelp) var kafkaPartitions: String?
    @Option(help: Setting.kafkaSessionTimeout.flagHelp) var kafkaSessionTimeout: String?
    @Option(help: Setting.topicBatchBytes.flagHelp) var topicBatchBytes: String?
    @Option(help: Setting.topicRetention.flagHelp) var topicRetention: String?
    @Option(help: Setting.transactionTimeoutMax.flagHelp) var transactionTimeoutMax: String?
    @Option(help: Setting.groupSessionMax.flagHelp) var groupSessionMax: String?
    @Option(help: Setting.groupRetention.flagHelp) var groupRetention: String?

    var given: [(Setting, String?)] {
        [
            (.kafkaProtocol, kafkaProtocol), (.kafkaCreateTopics, kafkaCreateTopics),
            (.kafkaPartitions, kafkaPartitions), (.kafkaSessionTimeout, kafkaSessionTimeout),
            (.topicBatchBytes, topicBatchBytes), (.topicRetention, topicRetention),
            (.transactionTimeoutMax, transactionTimeoutMax), (.groupSessionMax, groupSessionMax),
            (.groupRetention, groupRetention),
        ]
    }
}
