// Orders the candidates when many groups need a leader at once. If every node campaigned for every group, votes would
// split, and each vote costs a durable write. The order only delays: a later candidate campaigns if the first does not
// win in time.
import Raft

extension ClusterHost {
    /// Ticks that other members wait for a group's preferred leader. Nodes that start together open thousands of
    /// partitions at different speeds, and each group that elected another node would have to change its leader again.
    private static let openingTicks = 100

    /// Starts the first election of a newly opened partition.
    ///
    /// The preferred leader campaigns at once, and members in contact with it wait. An existing leader is not deposed.
    /// Call it on the host's thread.
    public func beginElection(of id: GroupID) {
        guard let group = group(id), group.core.leader == nil, let preferred = group.members.assigned?.preferredLeader,
            !context.lowMembers.contains(preferred)
        else { return }
        if preferred == member.id {
            group.step(.campaign)
        } else {
            leaveElection(of: group, to: preferred, for: Self.openingTicks)
        }
    }

    /// The most groups that hold quick elections after one node's loss. More groups' votes would queue for the disk.
    static let quickGroupsMax = 32
    /// Ticks between two candidates: enough for an election, including the writes of its votes.
    private static let turnTicks = 2

    /// Schedules elections after these groups lost their leader's node. Members campaign in turn, to avoid split votes.
    func seekLeaders(in groups: [Group]) {
        for group in groups {
            group.step(.forgetLeader)
            let order = heirs(of: group)
            guard let rank = order.firstIndex(of: member.id) else { continue }
            if groups.count > Self.quickGroupsMax {
                leaveElection(of: group, to: order.first, for: settings.raft.retryTicks.upperBound)
            } else {
                group.seekElection(after: 1 + rank * Self.turnTicks)
            }
        }
    }

    /// The order of candidates after the leader's node is lost. The preferred leader comes first. The rest is rotated
    /// by group, to spread leaderships evenly. Members with a nearly full disk come last.
    func heirs(of group: Group) -> [NodeID] {
        var others = group.core.voters.filter { $0 == member.id || peers.lastContact(of: $0) != nil }
        guard !others.isEmpty else { return [] }
        let number = (group.id.rawValue &* 0x9e37_79b9_7f4a_7c15) >> 32
        let first = Int(number % UInt64(others.count))
        others = Array(others[first...] + others[..<first])
        if let preferred = group.members.assigned?.preferredLeader, let place = others.firstIndex(of: preferred) {
            others.insert(others.remove(at: place), at: 0)
        }
        let low = context.lowMembers
        return others.filter { !low.contains($0) } + others.filter(low.contains)
    }

    /// Delays this node's campaign by `ticks` if `candidate` is another live node.
    func leaveElection(of group: Group, to candidate: NodeID?, for ticks: Int) {
        guard let candidate, candidate != member.id, peers.lastContact(of: candidate) != nil else { return }
        group.postponeElection(by: ticks)
    }
}
