// A group's desired membership from the controller's log: all members of the cluster, or a partition's assigned
// replicas. The group's leader reconciles its configuration with it step by step.
package import Raft

/// The desired members of one group.
package struct GroupTarget: Hashable, Sendable {
    /// The index of the controller entry that set this target; 0 for the founders.
    package var version: UInt64
    /// The desired voters, in ascending order.
    package var voters: [NodeID]
    /// The desired learners, in ascending order.
    package var learners: [NodeID]
    /// Nodes that still hold a replica and give it up once no configuration has them any more.
    package var leaving: [NodeID]
    /// The node that should lead whenever it can; nil means any voter.
    package var preferredLeader: NodeID?
    /// Whether the controller must learn that the target is reached, even if no node is leaving.
    package var isAwaited: Bool = false

    /// Creates a target and sorts its voters and learners.
    package init(
        version: UInt64, voters: [NodeID], learners: [NodeID] = [], leaving: [NodeID] = [],
        preferredLeader: NodeID? = nil
    ) {
        self.version = version
        self.voters = voters.sorted()
        self.learners = learners.sorted()
        self.leaving = leaving
        self.preferredLeader = preferredLeader
    }

    /// The configuration of a group that has reached this target.
    package var configuration: Configuration { Configuration(voters: voters, learners: learners) }

    func contains(_ node: NodeID) -> Bool { voters.contains(node) || learners.contains(node) }
}

extension ClusterMembership {
    /// The target of groups that have a replica on every member.
    package var target: GroupTarget { GroupTarget(version: version, voters: voters, learners: learners) }
}
