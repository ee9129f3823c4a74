// Consumer groups as a front end for Kafka's clients sees them: ``ConsumerGroupService``, and the calls of groups whose
// members assign the partitions themselves. Completions run on an engine thread or inside the call, and must not block.
package import Cluster
package import ConsumerGroups

/// The consumer groups of a cluster, with both of Kafka's protocols.
package protocol ClassicGroupService: ConsumerGroupService {
    /// Finds the node that coordinates a group; nil stands for this node. The first call creates the internal topic.
    func findCoordinator(
        of group: String, completion: @escaping @Sendable (Result<MemberAddress?, RequestError>) -> Void)

    /// Lets the next join with this member id enter the group as a new member.
    ///
    /// A client that learns its id before it waits for a rebalance can repeat its join after a broken connection, and
    /// leaves no second member behind (KIP-394).
    func reserveMemberID(for join: ClassicJoin, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Joins or rejoins a group, and waits until its next generation begins.
    func join(_ join: ClassicJoin, completion: @escaping @Sendable (Result<ClassicJoined, RequestError>) -> Void)

    /// Returns a member's assignment once the group's leader has supplied all assignments.
    func sync(_ sync: ClassicSync, completion: @escaping @Sendable (Result<[UInt8], RequestError>) -> Void)

    /// Keeps a member's session alive.
    func heartbeat(
        _ name: GroupMemberName, instanceID: String?, generation: Int32,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Handles a heartbeat of Kafka's consumer protocol, with an epoch of 0 or more.
    /// - Parameter mayRead: whether the member's pattern may match a topic. Any thread calls it.
    func heartbeat(
        _ changes: KafkaHeartbeat, mayRead: @escaping @Sendable (String) -> Bool,
        completion: @escaping @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void)

    /// Removes a member.
    func leave(_ leave: ClassicLeave, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Removes offsets of a group without members.
    func deleteOffsets(
        _ partitions: [TopicPartition], of group: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// The groups that this node coordinates, sorted by name, so that the lists of all nodes hold each group once.
    /// Fails while one of this node's coordinators has no leader.
    func listCoordinated(completion: @escaping @Sendable (Result<[GroupDescription], RequestError>) -> Void)
}
