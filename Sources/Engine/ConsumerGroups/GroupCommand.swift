// What a coordinator's Raft group replicates. A command carries everything that its evaluation needs, the time
// included, so that all replicas come to the same result.

/// One log entry of a coordinator.
package enum GroupCommand: Hashable, Sendable {
    /// A member of a group with server-side assignment joins, reports or leaves.
    case heartbeat(GroupHeartbeat)
    /// Stores offsets.
    case commitOffsets(OffsetCommit)
    /// Time has passed.
    case tick(GroupTick)
    /// Topics were created, have grown or were deleted.
    case topicsChanged(TopicsChange)
    /// Removes a group without members, and its offsets.
    case deleteGroup(String)
    /// Removes offsets of a group without members.
    case deleteOffsets(group: String, [TopicPartition])
    /// Sets offsets of a group without members, for an administrator who resets it.
    case setOffsets(OffsetCommit)
    /// A member of a classic group joins, or joins again.
    case classicJoin(ClassicJoin)
    /// A member of a classic group asks for its assignment; the leader supplies all assignments.
    case classicSync(ClassicSync)
    /// A member of a classic group leaves.
    case classicLeave(ClassicLeave)
}

/// A heartbeat as in KIP-848. Nil for topics, assignor or partitions means no change since the last heartbeat.
package struct GroupHeartbeat: Hashable, Sendable {
    /// The group.
    package var group: String
    /// A random name that the client chose when it started.
    package var memberID: String
    /// The member's epoch; 0 joins, -1 leaves, -2 leaves as a static member that comes back soon.
    package var memberEpoch: Int32
    /// The name of a static member, the same after a restart.
    package var instanceID: String?
    /// What the client calls itself.
    package var clientID: String
    /// Where the client runs.
    package var clientHost: String
    /// How long the member may take to give partitions up.
    package var rebalanceTimeoutMs: UInt32 = 60_000
    /// How long the member may be silent.
    package var sessionTimeoutMs: UInt32 = 10_000
    /// Names of the topics that the member reads; needed to join.
    package var subscribedTopics: [String]?
    /// The assignor that the member prefers.
    package var assignor: String?
    /// The partitions that the member reads now. Partitions that it was told to give up are free once they are missing
    /// here, so the client stops reading and commits first.
    package var ownedPartitions: [TopicPartition]?
    /// The leader's time in milliseconds.
    package var time: UInt64
    /// The subscribed topics as the leader knows them; topics that it does not know are missing.
    package var topics: [TopicLayout] = []
    /// Nil for Strata's own clients.
    package var kafka: KafkaMember?
    /// The topics that the group's patterns have come to match. Their layouts are among ``topics``.
    var matches: [PatternMatch] = []

    /// Whether the heartbeat needs feature level 10.
    var sharesPatterns: Bool { kafka?.readable != nil || !matches.isEmpty }

    /// Creates a heartbeat. A nil time-out selects the default.
    package init(
        group: String, memberID: String, memberEpoch: Int32, time: UInt64, instanceID: String? = nil,
        clientID: String = "", clientHost: String = "", rebalanceTimeoutMs: UInt32? = nil,
        sessionTimeoutMs: UInt32? = nil, subscribedTopics: [String]? = nil, assignor: String? = nil,
        ownedPartitions: [TopicPartition]? = nil
    ) {
        self.group = group
        self.memberID = memberID
        self.memberEpoch = memberEpoch
        self.time = time
        self.instanceID = instanceID
        self.clientID = clientID
        self.clientHost = clientHost
        if let rebalanceTimeoutMs { self.rebalanceTimeoutMs = rebalanceTimeoutMs }
        if let sessionTimeoutMs { self.sessionTimeoutMs = sessionTimeoutMs }
        self.subscribedTopics = subscribedTopics
        self.assignor = assignor
        self.ownedPartitions = ownedPartitions
    }
}

/// Offsets to store, all or none.
package struct OffsetCommit: Hashable, Sendable {
    /// The group.
    package var group: String
    /// The member; nil for a consumer that assigns partitions to itself.
    package var memberID: String?
    /// The member's epoch or generation; -1 without a member.
    package var epoch: Int32
    /// The offsets.
    package var offsets: [OffsetToCommit]
    /// The leader's time in milliseconds.
    package var time: UInt64
    /// The least time before the offsets expire, in milliseconds; nil for ``GroupLimits/retentionMs``.
    package var retentionMs: UInt64?

    /// Creates an offset commit.
    package init(
        group: String, memberID: String? = nil, epoch: Int32 = -1, offsets: [OffsetToCommit], time: UInt64,
        retentionMs: UInt64? = nil
    ) {
        self.group = group
        self.memberID = memberID
        self.epoch = epoch
        self.offsets = offsets
        self.time = time
        self.retentionMs = retentionMs
    }
}

/// The next record to read of one partition.
package struct OffsetToCommit: Hashable, Sendable {
    /// The partition.
    package var partition: TopicPartition
    /// The name of its topic.
    package var topicName: String
    /// The offset of the next record to read.
    package var offset: UInt64
    /// The leader epoch of the last record read; -1 if unknown.
    package var leaderEpoch: Int32
    /// A text that the client keeps beside the offset.
    package var metadata: String

    /// Creates an offset to commit.
    package init(
        partition: TopicPartition, topicName: String, offset: UInt64, leaderEpoch: Int32 = -1, metadata: String = ""
    ) {
        self.partition = partition
        self.topicName = topicName
        self.offset = offset
        self.leaderEpoch = leaderEpoch
        self.metadata = metadata
    }
}

/// Identifies a member by group name and member id.
package struct GroupMemberName: Hashable, Comparable, Sendable {
    /// The group.
    package var group: String
    /// The member's id.
    package var member: String

    /// Names a member.
    package init(group: String, member: String) {
        self.group = group
        self.member = member
    }

    /// By group, then by member.
    package static func < (left: Self, right: Self) -> Bool { (left.group, left.member) < (right.group, right.member) }
}

/// The leader's time, and the members whose sessions have timed out.
package struct GroupTick: Hashable, Sendable {
    /// The leader's time in milliseconds.
    package var time: UInt64
    /// Members whose sessions are over.
    package var silent: [GroupMemberName]

    /// Creates a tick.
    package init(time: UInt64, silent: [GroupMemberName] = []) {
        self.time = time
        self.silent = silent
    }
}

/// What has changed about topics.
package struct TopicsChange: Hashable, Sendable {
    /// Topics that are new or have grown.
    package var topics: [TopicLayout]
    /// Ids of topics that no longer exist.
    package var deleted: [UInt64]

    /// Creates a change from new or grown topics and deleted ones.
    package init(topics: [TopicLayout] = [], deleted: [UInt64] = []) {
        self.topics = topics
        self.deleted = deleted
    }
}

/// Kafka's JoinGroup.
package struct ClassicJoin: Hashable, Sendable {
    /// The group.
    package var group: String
    /// The member's id. For a client that has none yet, the caller makes a random one.
    package var memberID: String
    /// Whether the caller has just generated the member id. An old id that is no longer in the group is refused, so
    /// that the client learns that it has lost its partitions.
    package var isNew: Bool
    /// The name of a static member, the same after a restart.
    package var instanceID: String?
    /// What the client calls itself.
    package var clientID = ""
    /// Where the client runs.
    package var clientHost = ""
    /// How long the member may be silent.
    package var sessionTimeoutMs: UInt32 = 10_000
    /// How long the group waits for this member to join again.
    package var rebalanceTimeoutMs: UInt32 = 60_000
    /// The family of protocols, "consumer" for consumers.
    package var protocolType: String
    /// The protocols that the member knows, the preferred one first.
    package var protocols: [ClassicProtocol]
    /// The leader's time in milliseconds.
    package var time: UInt64

    /// Creates a join request; set the remaining properties as needed.
    package init(
        group: String, memberID: String, isNew: Bool, protocolType: String, protocols: [ClassicProtocol],
        time: UInt64 = 0
    ) {
        self.group = group
        self.memberID = memberID
        self.isNew = isNew
        self.protocolType = protocolType
        self.protocols = protocols
        self.time = time
    }
}

/// A protocol that a classic member offers.
package struct ClassicProtocol: Hashable, Sendable {
    /// Its name, such as "range".
    package var name: String
    /// Bytes for the group's leader.
    package var metadata: [UInt8]

    /// Creates a protocol offer.
    package init(name: String, metadata: [UInt8]) {
        self.name = name
        self.metadata = metadata
    }
}

/// Kafka's SyncGroup.
package struct ClassicSync: Hashable, Sendable {
    /// The group.
    package var group: String
    /// The member's id.
    package var memberID: String
    /// The name of a static member.
    package var instanceID: String?
    /// The generation from the join response.
    package var generation: Int32
    /// From the group's leader: what each member gets. Empty from everybody else.
    package var assignments: [ClassicAssignment]
    /// The protocol that the member expects, if it says so. The leader checks both; they are not in the log.
    package var protocolType: String?
    package var protocolName: String?

    /// Creates a sync request.
    package init(
        group: String, memberID: String, instanceID: String? = nil, generation: Int32,
        assignments: [ClassicAssignment] = []
    ) {
        self.group = group
        self.memberID = memberID
        self.instanceID = instanceID
        self.generation = generation
        self.assignments = assignments
    }
}

/// What the leader of a classic group gives to one member.
package struct ClassicAssignment: Hashable, Sendable {
    /// The member's id.
    package var memberID: String
    /// Bytes for this member.
    package var assignment: [UInt8]

    /// Creates one member's assignment.
    package init(memberID: String, assignment: [UInt8]) {
        self.memberID = memberID
        self.assignment = assignment
    }
}

/// Kafka's LeaveGroup, for one member.
package struct ClassicLeave: Hashable, Sendable {
    /// The group.
    package var group: String
    /// The member's id; may be empty when the instance id names the member.
    package var memberID: String
    /// The name of a static member.
    package var instanceID: String?
    /// The leader's time in milliseconds.
    package var time: UInt64

    /// Creates a leave request.
    package init(group: String, memberID: String, instanceID: String? = nil, time: UInt64 = 0) {
        self.group = group
        self.memberID = memberID
        self.instanceID = instanceID
        self.time = time
    }
}
