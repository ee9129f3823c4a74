// Consumer groups as front ends see them: requests and answers, no sockets, no Raft. Completions run on an engine
// thread or inside the call: they must not block, and hop elsewhere before doing real work.
package import Cluster
package import ConsumerGroups

/// An offset to commit or set, with its topic given by name.
package struct NamedOffset: Hashable, Sendable {
    /// The topic's name.
    package var topic: String
    /// The topic's id; 0: whichever topic has the name now.
    package var topicID: UInt64
    /// The partition's number.
    package var partition: UInt32
    /// The offset of the next record to read.
    package var offset: UInt64
    /// The leader epoch of the last record read; -1 if unknown.
    package var leaderEpoch: Int32
    /// A text that is kept beside the offset.
    package var metadata: String
    /// Whether the partition is to have no offset, whatever the other fields say.
    package var clears: Bool = false

    /// Creates an offset to commit or set.
    package init(
        topic: String, topicID: UInt64 = 0, partition: UInt32, offset: UInt64, leaderEpoch: Int32 = -1,
        metadata: String = ""
    ) {
        self.topic = topic
        self.topicID = topicID
        self.partition = partition
        self.offset = offset
        self.leaderEpoch = leaderEpoch
        self.metadata = metadata
    }
}

/// What one consumer commits.
package struct NamedCommit: Hashable, Sendable {
    /// The group.
    package var group: String
    /// The member id; nil for a consumer that assigns partitions to itself.
    package var member: String?
    /// The member's epoch; -1 without a member.
    package var epoch: Int32
    /// The offsets.
    package var offsets: [NamedOffset]
    /// The name of a static member of a classic group.
    package var instanceID: String?
    /// The least time before the offsets expire, in milliseconds; nil for the default.
    package var retentionMs: UInt64?

    /// Creates one consumer's commit.
    package init(group: String, member: String? = nil, epoch: Int32 = -1, offsets: [NamedOffset]) {
        self.group = group
        self.member = member
        self.epoch = epoch
        self.offsets = offsets
    }
}

/// The groups of the coordinators on one node.
package struct GroupListing: Hashable, Sendable {
    /// The groups, sorted by name.
    package var groups: [GroupDescription]
    /// The coordinators that this listing covers. Ask other nodes for the rest.
    package var coordinators: [UInt32]
    /// How many coordinators there are; 0: no group was ever made.
    package var coordinatorCount: UInt32
}

/// How far a group is behind.
package struct GroupLag: Hashable, Sendable {
    /// The group's name.
    package var group: String
    /// ``knownRecords``, or 0 if they are unknown.
    package var records: UInt64
    /// Records that the group can still read, in the partitions whose offsets this node knows; nil if it knows none.
    package var knownRecords: UInt64?
    /// Partitions of the group's topics whose offsets this node does not know.
    package var unknownPartitions: Int
}

/// The consumer groups of a cluster.
///
/// Each group belongs to one coordinator, and only the coordinator's leader accepts changes. Other nodes answer
/// `notLeader` with the leader's address. A coordinator refuses with `RequestError.invalid`, whose kind has a
/// `groupErrorCode`.
package protocol ConsumerGroupService: AnyObject, Sendable {
    /// Handles a member's heartbeat; epoch 0 joins the group.
    ///
    /// The service fills in the heartbeat's time and topics. A cluster's first heartbeat creates the internal topic.
    func heartbeat(
        _ heartbeat: GroupHeartbeat, completion: @escaping @Sendable (Result<HeartbeatAnswer, RequestError>) -> Void)

    /// Removes a member from its group.
    ///
    /// Set `comesBack` for a static member that restarts: its partitions stay reserved until its session ends.
    func leave(
        _ member: GroupMemberName, instanceID: String?, comesBack: Bool,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Stores several commits, each one atomically. Completes once, with one result per commit in the same order.
    func commit(_ commits: [NamedCommit], completion: @escaping @Sendable ([Result<Void, RequestError>]) -> Void)

    /// The committed offsets of a group by partition; empty when there is no such group. Covers every commit that was
    /// acknowledged before the call.
    func offsets(
        of group: String, completion: @escaping @Sendable (Result<[CommittedOffset], RequestError>) -> Void)

    /// Reads a group's offsets as ``offsets(of:completion:)`` does, and names those that open transactions hold.
    func stableOffsets(of group: String, completion: @escaping @Sendable (Result<StableOffsets, RequestError>) -> Void)

    /// Describes a group.
    func describe(_ group: String, completion: @escaping @Sendable (Result<GroupDescription, RequestError>) -> Void)

    /// The groups of the coordinators that this node has a replica of.
    func list(completion: @escaping @Sendable (Result<GroupListing, RequestError>) -> Void)

    /// Removes a group without members, and its offsets.
    func delete(_ group: String, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// Sets offsets of a group without members; makes the group when there is none.
    func setOffsets(
        _ offsets: [NamedOffset], of group: String,
        completion: @escaping @Sendable (Result<Void, RequestError>) -> Void)

    /// The name of a topic; nil when this node knows none with this id.
    func topicName(_ id: UInt64) -> String?
}
