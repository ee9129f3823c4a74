// The APIs that create, change and delete topics, and the codes of their failures. Every node accepts them, except that
// DeleteRecords goes to a partition's leader.
import Broker
import FrontEndKit
import KafkaProtocol

extension KafkaAPI {
    static let administration: [KafkaAPI] = [
        KafkaAPI(TopicHandlers.create, countsAs: "Admin"),
        KafkaAPI(TopicHandlers.delete, countsAs: "Admin", like: .deleteTopic("")),
        KafkaAPI(TopicHandlers.grow, countsAs: "Admin", like: .growTopic("")),
        KafkaAPI(TopicHandlers.deleteRecords, countsAs: "Admin", like: .trimTopic("")),
        KafkaAPI(ReassignmentHandlers.alter, countsAs: "Admin", like: .placeReplicas),
        KafkaAPI(ReassignmentHandlers.list, countsAs: "Admin", like: .checkPlacement),
        KafkaAPI(ConfigHandlers.describe, countsAs: "Admin"),
        KafkaAPI(ConfigHandlers.replace, countsAs: "Admin", like: .changeTopic("")),
        KafkaAPI(ConfigHandlers.change, countsAs: "Admin", like: .changeTopic("")),
    ]
}

extension KafkaCalls.Codes {
    /// After NOT_CONTROLLER a client asks for metadata and repeats the change, so it means that nothing was done.
    static let topics: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .topicAuthorizationFailed, unavailable: .notController, unknown: .requestTimedOut,
        storage: .kafkaStorageError)
    static let reassignments: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .clusterAuthorizationFailed, unavailable: .notController, unknown: .requestTimedOut,
        storage: .kafkaStorageError, unsupported: .unsupportedVersion)
    /// The codes for requests to the leader of a partition.
    static let partitions: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .topicAuthorizationFailed, unavailable: .notLeaderOrFollower, unknown: .requestTimedOut,
        storage: .kafkaStorageError)
    /// The codes for the settings of brokers.
    static let brokers: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .clusterAuthorizationFailed, unavailable: .requestTimedOut, unknown: .requestTimedOut,
        storage: .kafkaStorageError, retries: true)
    /// The codes for the settings of topics.
    static let settings: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .topicAuthorizationFailed, unavailable: .requestTimedOut, unknown: .requestTimedOut,
        storage: .kafkaStorageError, retries: true)
}
