// Forwards consumer group requests to the node, or refuses them until it has started.
package import Cluster
package import ConsumerGroups
package import GroupService

extension ServiceGate: ConsumerGroupService {
    package func heartbeat(
        _ heartbeat: GroupHeartbeat, completion: @escaping @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.heartbeat(heartbeat, completion: completion)
    }

    package func leave(
        _ member: GroupMemberName, instanceID: String?, comesBack: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.leave(member, instanceID: instanceID, comesBack: comesBack, completion: completion)
    }

    package func commit(
        _ commits: [NamedCommit], completion: @escaping @Sendable ([Result<Void, RequestError>]) -> Void
    ) {
        guard let current else { return completion(commits.map { _ in .failure(notYet) }) }
        current.consumerGroups.commit(commits, completion: completion)
    }

    package func offsets(
        of group: String, completion: @escaping @Sendable (Result<[CommittedOffset], RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.offsets(of: group, completion: completion)
    }

    package func describe(
        _ group: String, completion: @escaping @Sendable (Result<GroupDescription, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.describe(group, completion: completion)
    }

    package func list(completion: @escaping @Sendable (Result<GroupListing, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.list(completion: completion)
    }

    package func delete(_ group: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.delete(group, completion: completion)
    }

    package func setOffsets(
        _ offsets: [NamedOffset], of group: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.setOffsets(offsets, of: group, completion: completion)
    }

    package func topicName(_ id: UInt64) -> String? { current?.consumerGroups.topicName(id) }

    /// How far consumer groups are behind, for metrics.
    var consumerLags: [GroupLag] { current?.consumerGroups.lags ?? [] }
}

extension ServiceGate: ClassicGroupService {
    package func findCoordinator(
        of group: String, completion: @escaping @Sendable (Result<MemberAddress?, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.findCoordinator(of: group, completion: completion)
    }

    package func reserveMemberID(
        for join: ClassicJoin, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.reserveMemberID(for: join, completion: completion)
    }

    package func join(
        _ join: ClassicJoin, completion: @escaping @Sendable (Result<ClassicJoined, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.join(join, completion: completion)
    }

    package func sync(_ sync: ClassicSync, completion: @escaping @Sendable (Result<[UInt8], RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.sync(sync, completion: completion)
    }

    package func heartbeat(
        _ name: GroupMemberName, instanceID: String?, generation: Int32,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.heartbeat(name, instanceID: instanceID, generation: generation, completion: completion)
    }

    package func leave(_ leave: ClassicLeave, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.leave(leave, completion: completion)
    }

    package func deleteOffsets(
        _ partitions: [TopicPartition], of group: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void
    ) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.deleteOffsets(partitions, of: group, completion: completion)
    }

    package func listCoordinated(completion: @escaping @Sendable (Result<[GroupDescription], RequestError>) -> Void) {
        guard let current else { return completion(.failure(notYet)) }
        current.consumerGroups.listCoordinated(completion: completion)
    }
}
