// A node's status for operators and health probes.

/// How much free space a node's disk has.
public enum DiskRoom: String, Hashable, Sendable {
    /// The node's own disk causes no refusals.
    case enough
    /// The node refuses new records and keys in the groups that it leads.
    case low
    /// The node also drops new records and keys that leaders replicate to it, except those that may use its reserve.
    case full
}

/// A snapshot of one node, for `/status`, `/health` and the console.
public struct NodeStatus: Hashable, Sendable {
    /// The node's name.
    public var nodeID: String
    /// The cluster's id, which is fixed when the cluster forms.
    public var clusterID: String
    /// The role in the key-value group (`Follower`, `Candidate`, `Leader`), or else `forming`, `starting`,
    /// `unavailable` or `failed`.
    public var state: String
    /// The term of the key-value group.
    public var term: UInt64
    /// The commit index of the key-value group.
    public var commitIndex: UInt64
    /// Entries in the key-value group's log.
    public var logLength: UInt64
    /// The leader of the key-value group, or nil if none is known.
    public var leader: MemberAddress?
    /// Whether this node leads the key-value group.
    public var isLeader: Bool
    /// True when this node keeps up with a leader of the key-value group, and its disk and maintenance work.
    public var isHealthy: Bool
    /// The reason why the node can't serve, if any.
    public var problem: String?
    /// Groups that are out of service on this node.
    public var outages: [GroupOutage]
    /// The cluster's feature level, as far as this node knows; see ``FeatureLevel``.
    public var featureLevel: UInt32 = 0
    /// How much free space the node's disk has.
    public var disk = DiskRoom.enough
    /// Says what the node still lacks after its start; nil once it has caught up.
    package var lag: String?

    /// Whether the node is healthy and has caught up, so that another node may be restarted.
    package var isReady: Bool { isHealthy && lag == nil }

    /// Describes a node; its feature level and disk are set afterwards.
    public init(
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
public protocol NodeStatusService: AnyObject, Sendable {
    /// Returns the current status without blocking.
    func status() -> NodeStatus
}
