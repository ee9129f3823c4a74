// The APIs of consumer groups, and the codes of their failures.
import GroupService
import KafkaProtocol

extension KafkaAPI {
    static let groups: [KafkaAPI] = [
        KafkaAPI(MembershipHandlers.findCoordinator),
        KafkaAPI(MembershipHandlers.join),
        KafkaAPI(MembershipHandlers.sync),
        KafkaAPI(MembershipHandlers.heartbeat),
        KafkaAPI(MembershipHandlers.leave),
        KafkaAPI(ConsumerGroupHandlers.heartbeat, countsAs: "Heartbeat"),
        KafkaAPI(ConsumerGroupHandlers.describe, countsAs: "Admin"),
        KafkaAPI(ConsumerGroupHandlers.declineShareGroup, countsAs: "Other"),
        KafkaAPI(CommitHandlers.commit, countsAs: "CommitOffsets"),
        KafkaAPI(CommitHandlers.fetch, countsAs: "FetchOffsets"),
        KafkaAPI(CommitHandlers.delete, countsAs: "Admin"),
        KafkaAPI(GroupHandlers.list, countsAs: "Admin"),
        KafkaAPI(GroupHandlers.describe, countsAs: "Admin"),
        KafkaAPI(GroupHandlers.delete, countsAs: "Admin"),
    ]
}

extension KafkaCalls.Codes {
    /// NOT_COORDINATOR is the only code after which every client repeats every request to a group.
    static let groups: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .groupAuthorizationFailed, unavailable: .notCoordinator, unknown: .notCoordinator,
        storage: .notCoordinator)
    /// The codes for members of the consumer protocol. After UNSUPPORTED_VERSION, franz-go falls back to the classic
    /// one.
    static let consumers: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .groupAuthorizationFailed, unavailable: .notCoordinator, unknown: .notCoordinator,
        storage: .notCoordinator, unsupported: .unsupportedVersion, staleMember: nil)
    /// The codes for the topics that a request to a group names.
    static let topicsOfGroups: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .topicAuthorizationFailed, unavailable: .notCoordinator, unknown: .notCoordinator,
        storage: .notCoordinator)
    /// The codes for requests that any broker answers.
    static let coordinators: KafkaCalls.Codes = KafkaCalls.Codes(
        denied: .groupAuthorizationFailed, unavailable: .coordinatorNotAvailable, unknown: .coordinatorNotAvailable,
        storage: .coordinatorNotAvailable)
}
