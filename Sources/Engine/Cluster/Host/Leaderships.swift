// Decides which node should lead a group.
//
// When many groups need a leader at once, the candidates take turns. If every node campaigned for every group, votes
// would split, and each vote costs a durable write. The order only delays: a later candidate campaigns if the first
// does not win in time.
import Raft

final class Leaderships: HostPart {
    /// Ticks that other members wait for a group's preferred leader. Nodes that start together open thousands of
    /// partitions at different speeds, and each group that elected another node would have to change its leader again.
    private static let openingTicks: Int = 100
    /// The most groups that hold quick elections after one node's loss. More groups' votes would queue for the disk.
    static let quickGroupsMax: Int = 32
    /// Ticks between two candidates: enough for an election, including the writes of its votes.
    private static let staggerTicks: Int = 2
    /// How long a node leads a partition before it yields to the preferred leader.
    static let preferredLeaderDelay: UInt64 = 10_000_000_000

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness

    init(context: HostContext, groups: GroupTable, liveness: Liveness) {
        (self.context, self.groups, self.liveness) = (context, groups, liveness)
    }

    // MARK: elections

    /// Lets the preferred leader of a newly opened partition campaign first.
    func beginElection(of id: GroupID) {
        guard let group = groups[id], group.core.leader == nil, let preferred = group.members.assigned?.preferredLeader,
            !context.lowMembers.contains(preferred), !liveness.hasWrongClock(preferred)
        else { return }
        if preferred == member.id {
            group.step(.campaign)
        } else {
            leaveElection(of: group, to: preferred, for: Self.openingTicks)
        }
    }

    /// Schedules elections in those of the groups that a lost peer has led.
    func replace(_ peer: NodeID, in groups: [Group]) {
        let orphans = groups.filter { $0.core.leader == peer }
        for group in orphans {
            group.step(.forgetLeader)
            let order = heirs(of: group)
            guard let rank = order.firstIndex(of: member.id) else { continue }
            if orphans.count > Self.quickGroupsMax {
                leaveElection(of: group, to: order.first, for: settings.raft.retryTicks.upperBound)
            } else {
                group.seekElection(after: 1 + rank * Self.staggerTicks)
            }
        }
    }

    /// The order of candidates after the leader's node is lost. The preferred leader comes first. The rest is rotated
    /// by group, to spread leaderships evenly. Members with a lag, a wrong clock or a nearly full disk come last.
    private func heirs(of group: Group) -> [NodeID] {
        var others = group.core.voters.filter(liveness.isAlive)
        guard !others.isEmpty else { return [] }
        let number = (group.id.rawValue &* 0x9e37_79b9_7f4a_7c15) >> 32
        let first = Int(number % UInt64(others.count))
        others = Array(others[first...] + others[..<first])
        if let preferred = group.members.assigned?.preferredLeader, let place = others.firstIndex(of: preferred) {
            others.insert(others.remove(at: place), at: 0)
        }
        let low = context.lowMembers.union(others.filter(liveness.isPoorLeader))
        return others.filter { !low.contains($0) } + others.filter(low.contains)
    }

    /// Delays this node's campaign by `ticks` if `candidate` is another live node.
    private func leaveElection(of group: Group, to candidate: NodeID?, for ticks: Int) {
        guard let candidate, candidate != member.id, liveness.peers.lastContact(of: candidate) != nil else { return }
        group.postponeElection(by: ticks)
    }

    // MARK: transfers

    /// Picks the next leader. A voter that stays, has missed no heartbeat and is fit to lead comes first.
    func successor(of group: Group) -> NodeID? {
        let target = group.target(orElse: desired.target)
        return group.successor(for: target) { liveness.isPunctual($0) && liveness.canLead($0) }
            ?? group.successor(for: target) { liveness.isPunctual($0) && !liveness.isPoorLeader($0) }
            ?? group.successor(for: target, where: liveness.isPunctual)
            ?? group.successor(for: target) ?? group.core.successor()
    }

    /// Starts a transfer to the best successor, if this node leads and there is one. Returns whether it did.
    func resign(from group: Group) -> Bool {
        guard group.core.role == .leader, let successor = successor(of: group) else { return false }
        group.step(.transferLeadership(to: successor))
        return true
    }

    /// Hands over a group that this node leads, if another member would lead it better. Returns whether it did.
    /// - Parameter mayPrefer: whether it may go to its preferred leader although this node is fit to lead.
    func yieldIfDue(_ group: Group, mayPrefer: Bool) -> Bool {
        yieldForDiskSpace(group) || yieldForController(group) || yieldForLag(group) || yieldForClock(group)
            || mayPrefer && group.yieldToPreferredLeader(after: Self.preferredLeaderDelay, isAlive: liveness.canLead)
    }

    /// Hands a group over if this node's disk is nearly full and the other voters can write without it.
    private func yieldForDiskSpace(_ group: Group) -> Bool {
        guard context.isDiskLow, !group.isTransferring, now >= group.ledSince + liveness.lossTime else { return false }
        let able = group.core.voters.filter { $0 != member.id && liveness.canLead($0) }
        guard able.count > group.core.voters.count / 2, let successor = successor(of: group), able.contains(successor)
        else { return false }
        return group.yield(to: successor)
    }

    /// Hands a group to a voter that reaches the controller's leader, if this node does not.
    private func yieldForController(_ group: Group) -> Bool {
        guard liveness.lacksController, !group.isTransferring, now >= group.ledSince + Liveness.controllerLossTime,
            let successor = successor(of: group), liveness.canLead(successor)
        else { return false }
        return group.yield(to: successor)
    }

    /// Hands a group to a voter that keeps up with applying, if this node does not.
    private func yieldForLag(_ group: Group) -> Bool {
        guard group.lag.nanoseconds >= ApplyLag.unfitToLead, !group.isTransferring,
            now >= group.ledSince + ApplyLag.unfitToServe,
            let successor = group.successor(for: group.target(orElse: desired.target), where: liveness.hasKeptUp)
        else { return false }
        // The log of a successor that keeps up is long enough, however many entries this node has proposed meanwhile.
        group.restartTenure()
        group.step(.transferLeadership(to: successor))
        return true
    }

    /// Hands a group to a voter with the majority's time, if this node's clock has another.
    private func yieldForClock(_ group: Group) -> Bool {
        guard liveness.hasWrongClock(member.id), !group.isTransferring, now >= group.ledSince + liveness.lossTime,
            let successor = successor(of: group), liveness.canLead(successor)
        else { return false }
        return group.yield(to: successor)
    }

    /// Starts a transfer that an operator has asked for. A node with a wrong clock would hand the group back at once.
    private func transfer(_ group: Group, to target: NodeID) {
        guard liveness.hasWrongClock(target) else { return group.step(.transferLeadership(to: target)) }
        context.diagnostics.report(
            .clockSkew,
            "\(context.callbacks.nameOfGroup(group.id)) is not handed to \(context.member(target)?.name ?? "\(target)")"
                + ", whose clock disagrees with the majority: set it with NTP")
    }

    /// See ``ClusterHost/requestTransfer(of:to:)``.
    func requestTransfer(of id: GroupID?, to target: NodeID) -> Int {
        var count = 0
        for group in groups.all where id == nil || group.id == id {
            guard let leader = group.core.leader, leader != target, group.core.voters.contains(target) else { continue }
            if leader == member.id {
                transfer(group, to: target)
            } else {
                outbox.add(TransferRequest(group: group.id, target: target), to: leader)
            }
            count += 1
        }
        return count
    }

    /// See ``ClusterHost/requestTransfers(ofRemote:to:)``.
    func requestTransfers(ofRemote ids: [GroupID], to target: NodeID) -> Int {
        var count = 0
        for id in ids {
            guard let leader = context.callbacks.leaderOf(id), leader != target, leader != member.id else { continue }
            outbox.add(TransferRequest(group: id, target: target), to: leader)
            count += 1
        }
        return count
    }

    /// Handles a transfer request that another node passed on.
    func accept(_ request: TransferRequest) {
        guard let group = groups[request.group], group.core.role == .leader else { return }
        transfer(group, to: request.target)
    }
}
