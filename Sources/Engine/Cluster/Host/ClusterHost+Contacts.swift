// Reports which members are reachable, for the cluster overview.
public import Raft

extension ClusterHost {
    /// The members in recent contact with this node, including itself. Read it on the host's thread.
    public var heardMembers: Set<NodeID> { Set(peers.alive + [member.id]) }
}
