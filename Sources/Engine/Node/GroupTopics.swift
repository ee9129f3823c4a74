// The topics of the cluster as consumer groups see them, and the internal topic whose partitions are their
// coordinators.
import Broker
import Cluster
import ConsumerGroups
import GroupService
import Raft

final class GroupTopics: TopicDirectory {
    private let node: NodeID
    let inbox: HostInbox
    let topics: TopicTable
    let statuses: StatusTable
    private let members: MembershipTable

    /// Bytes of a segment of a coordinator's log; whole segments are dropped once the store covers them.
    private static let segmentBytes: UInt64 = 4 << 20

    /// - Parameter node: this one.
    init(node: NodeID, inbox: HostInbox, topics: TopicTable, statuses: StatusTable, members: MembershipTable) {
        self.node = node
        self.inbox = inbox
        self.topics = topics
        self.statuses = statuses
        self.members = members
    }

    private var record: TopicRecord? { topics.record(TopicRecord.consumerGroups) }

    var coordinators: [GroupID] { record?.partitions.map(\.group) ?? [] }

    func createCoordinators(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        var settings = TopicSettings()
        settings.apply(.init(.segmentBytes, Self.segmentBytes))
        let command = ControllerCommand.topics(
            .create(
                name: TopicRecord.consumerGroups, partitions: Coordinator.count,
                replicationFactor: BrokerLimits.replicationFactorDefault, settings: settings
            ).avoidingSilentMembers(of: inbox))
        var proposal = Proposal(payload: command.encoded) { result in
            // Another request has created the topic first.
            if case .failure(.invalid(.topicExists, _)) = result { return completion(.success(())) }
            completion(result.map { _ in })
        }
        proposal.requiredLevel = command.requiredLevel
        inbox.post(.propose(.controller, proposal))
    }

    func catchUp(completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        let timeout = UInt64(BrokerLimits.readyWaitMilliseconds) * 1_000_000
        inbox.post(.read(.controller, ReadRequest(patience: timeout, completion: completion)))
    }

    func leader(of group: GroupID) -> MemberAddress? {
        if let leader = statuses.leader(of: group) { return leader == node ? nil : members.address(of: leader) }
        // Redirect to a replica, which knows the leader. A node that is itself a replica does not redirect.
        let replicas = record?.partitions.first { $0.group == group }?.replicas ?? []
        guard statuses.status(of: group) == nil, !replicas.contains(node) else { return nil }
        return members.address(of: replicas.first)
    }

    func layout(of topic: String) -> TopicLayout? {
        topics.record(topic).map { TopicLayout(name: $0.name, id: $0.id, partitions: $0.partitionCount) }
    }

    func partition(_ number: UInt32, of topic: String) throws(RequestError) -> TopicPartition {
        guard let record = topics.record(topic) else {
            throw .invalid(.unknownTopic, "there is no topic \(topic.excerpt); list the topics to see which there are")
        }
        guard number < record.partitionCount else {
            throw .invalid(.unknownTopic, "topic \(topic) has no partition \(number); it has \(record.partitionCount)")
        }
        return TopicPartition(topic: record.id, partition: number)
    }

    func name(of id: UInt64) -> String? { topics.record(id: id)?.name }

    var topicIDs: (known: Set<UInt64>, newest: UInt64) {
        // Read the index first, so that the table is at least as new as the index.
        let newest = statuses.status(of: .controller)?.appliedIndex ?? 0
        return (topics.ids, newest)
    }

    var version: UInt64 { topics.version }

    func isInternal(_ topic: String) -> Bool { topic == TopicRecord.consumerGroups }

    func offsets(of partition: TopicPartition) -> Range<UInt64>? {
        replica(of: partition).flatMap { $0.offsets(given: statuses.status(of: $0.group)) }
    }

    private func replica(of partition: TopicPartition) -> Partition? {
        topics.record(id: partition.topic)?.group(of: partition.partition).flatMap { topics.partition($0) }
    }
}
