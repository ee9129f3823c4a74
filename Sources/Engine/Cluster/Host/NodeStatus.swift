// A node's status for operators and health probes.

/// How much free space a node's disk has.
package enum DiskRoom: String, Hashable, Sendable {
    /// The node's own disk causes no refusals.
    case enough
    /// The node refuses new records and keys in the groups that it leads.
    case low
    /// The node also drops new records and keys that leaders replicate to it, except those that may use its reserve.
    case full
}

/// A snapshot of one node, for `/status`, `/health` and the console.
package struct NodeStatus: Hashable, Sendable {
    /// The node's name.
    package var nodeID: String
    /// The cluster's id, which is fixed when the cluster forms.
    package var clusterID: String
    /// The role in the key-value group (`Follower`, `Candidate`, `Leader`), or else `forming`, `starting`,
    /// `unavailable` or `failed`.
    package var state: String
    /// The term of the key-value group.
    package var term: UInt64
    /// The commit index of the key-value group.
    package var commitIndex: UInt64
    /// Entries in the key-value group's log.
    package var logLength: UInt64
    /// The leader of the key-value group, or nil if none is known.
    package var leader: MemberAddress?
    /// Whether this node leads the key-value group.
    package var isLeader: Bool
    /// True when this node keeps up with a leader of the key-value group, and its disk and maintenance work.
    package var isHealthy: Bool
    /// The reason why the node can't serve, if any.
    package var problem: String?
    /// Groups that are out of service on this node.
    package var outages: [GroupOutage]
    /// The cluster's feature level, as far as this node knows; see ``FeatureLevel``.
    package var featureLevel: UInt32 = 0
    /// How much free space the node's disk has.
    package var disk = DiskRoom.enough
    /// Says what the node still lacks after its start; nil once it has caught up.
    package var lag: String?

    /// Whether the node is healthy and has caught up, so that another node may be restarted.
    package var isReady: Bool { isHealthy && lag == nil }

    /// Describes a node; its feature level and disk are set afterwards.
    package init(
        nodeID: String, clusterID: String, state: String, term: UInt64, commitIndex: UInt64, logLength: UInt64,
        leader: MemberAddress?, isLeader: Bool, isHealthy: Bool, problem: String?,
        outages: [GroupOutage] = []
    ) {
        self.nodeID = nodeID
        self.clusterID = clusterID
        self.state = state
        self.term = term
        self.commitIndex = commitIndex
        self.logLength = logLength
        self.leader = leader
        self.isLeader = isLeader
        self.isHealthy = isHealthy
        self.problem = problem
        self.outages = outages
    }
}

/// A source of a node's status.
package protocol NodeStatusService: AnyObject, Sendable {
    /// Returns the current status without blocking.
    func status() -> NodeStatus
}
