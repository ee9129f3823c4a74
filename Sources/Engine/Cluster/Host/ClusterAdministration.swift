// Operator requests: list, add and remove members, change roles, transfer leadership. Any node accepts them. A
// membership change is a controller command, which every node applies.
package import Raft

/// The leader and members of one group, as one node sees them.
package struct GroupOverview: Hashable, Sendable {
    /// The group.
    package var group: GroupID
    /// The leader, or nil if none is known.
    package var leader: NodeID?
    /// The newest term that is known here.
    package var term: Term
    /// The group's voters and learners.
    package var configuration: Configuration
    /// Describes a group.
    package init(group: GroupID, leader: NodeID?, term: Term, configuration: Configuration) {
        self.group = group
        self.leader = leader
        self.term = term
        self.configuration = configuration
    }
}

/// The cluster as one node sees it.
package struct ClusterOverview: Hashable, Sendable {
    /// The cluster's id, which is fixed when the cluster forms.
    package var clusterID: String
    /// The current and removed members, with their addresses.
    package var membership: ClusterMembership
    /// The groups, sorted by id.
    package var groups: [GroupOverview]
    /// Groups that are out of service on the node that answers.
    package var outages: [GroupOutage]
    /// The members in recent contact with the answering node, including itself.
    package var heard: Set<NodeID>
    /// Members whose disks are nearly full.
    package var lackingRoom: Set<NodeID>
    /// The cluster's feature level; see ``FeatureLevel``.
    package var featureLevel: UInt32
    /// The feature level that each member supports. Omits members without contact since the answering node started.
    package var supportedLevels: [NodeID: UInt32]
    /// The bytes a second at which each node copies to new replicas.
    package var copyRate: UInt64 = MoveProgress.usualRate
    package var moves: MoveProgress = MoveProgress()
    /// Describes the cluster.
    package init(
        clusterID: String, membership: ClusterMembership, groups: [GroupOverview], outages: [GroupOutage] = [],
        heard: Set<NodeID> = [], lackingRoom: Set<NodeID> = [], featureLevel: UInt32 = 0,
        supportedLevels: [NodeID: UInt32] = [:]
    ) {
        self.featureLevel = featureLevel
        self.supportedLevels = supportedLevels
        self.heard = heard
        self.lackingRoom = lackingRoom
        self.clusterID = clusterID
        self.membership = membership
        self.groups = groups
        self.outages = outages
    }
}

/// Administrative operations on a cluster, available at any node.
package protocol ClusterAdministration: AnyObject, Sendable {
    /// Reports the cluster as this node sees it.
    func overview(completion: @escaping @Sendable (Result<ClusterOverview, RequestError>) -> Void)

    /// Changes the desired membership and answers with the command's log index. The groups reconcile in the background.
    func change(_ command: MembershipCommand, completion: @escaping @Sendable (Result<UInt64, RequestError>) -> Void)

    /// Sends leadership of one group, or of all, to a member; answers how many transfers this node has started or
    /// passed on.
    func transfer(
        group: GroupID?, to name: String, completion: @escaping @Sendable (Result<Int, RequestError>) -> Void)
}
