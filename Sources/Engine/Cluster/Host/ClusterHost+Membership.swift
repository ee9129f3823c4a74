// Reconciles every group with the desired membership in the controller's log. A node replays that log at startup, so a
// group ignores versions older than the one it has already acted on.
public import Raft
import Synchronization

/// A leader's report that its group has reached the desired membership.
public struct ReachedTarget: Hashable, Sendable {
    /// The maximum number of groups in one report.
    public static let countMax = 4096
    /// The group that reached its target.
    public var group: GroupID
    /// The ``GroupTarget/version`` that the group reached.
    public var version: UInt64

    /// Creates a report for one group.
    public init(group: GroupID, version: UInt64) {
        self.group = group
        self.version = version
    }
}

extension ClusterHost {
    /// Adopts a new desired membership from the controller's log. Called on the host's thread, in log order.
    public func declare(_ declared: ClusterMembership) {
        let isRemoved = membership.declare(declared, own: member.id, now: now)
        // A joining node replays memberships from before it was added. It must not conclude that it is no member.
        let knowsThisNode = declared.member(member.id) != nil || declared.removed.contains { $0.id == member.id }
        if knowsThisNode {
            members.take(declared)
            membershipObserver(declared)
        }
        if isRemoved { handOver(patience: MembershipReconciler.departureTime) { _ in } }
    }

    /// Part of every tick.
    func reconcileMembership() {
        guard membership.isDue(now: now) else { return }
        let areSettled = reconcileGroups()
        reportReachedTargets()
        recordOwnAddress()
        guard membership.isDeparting else {
            if areSettled { membership.noteSettled(now: now) }
            return
        }
        let isGone = groups.allSatisfy { !$0.core.configuration.members.contains(member.id) }
        // Until new replicas catch up, a partition may have its only copy here or need this node for a majority.
        let isNeeded = groups.contains {
            $0.id >= .firstPartition && $0.core.leader != nil && $0.core.configuration.members.contains(member.id)
        }
        if membership.departs(now: now, isGone: isGone, isNeeded: isNeeded) {
            depart(by: now + MembershipReconciler.lastAnswersTime)
        }
    }

    /// Lets this removed node stop once its forwarded writes are answered, or at `deadline`.
    private func depart(by deadline: UInt64) {
        guard !forwarded.isEmpty, now < deadline else { return departed() }
        after(settings.tickInterval) { [unowned self] in depart(by: deadline) }
    }

    /// Takes the next step in each group led here. Only a few partitions add replicas at a time, to leave disk and
    /// network bandwidth for clients.
    /// - Returns: true if all groups led here have their desired members and none needs another leader.
    private func reconcileGroups() -> Bool {
        let (declared, all) = (membership.declared, membership.target)
        let led = groups.filter { $0.core.role == .leader }
        var filling = led.count { $0.id >= .firstPartition && $0.isFillingReplica(orElse: all) }
        var yields = 0
        var areSettled = true
        for group in led {
            let isPartition = group.id >= .firstPartition
            let mayAdd =
                !isPartition || filling < MembershipReconciler.fillingMax || group.isFillingReplica(orElse: all)
            if group.members.assigned != nil || declared.version > 0 {
                let isFilled = group.reconcile(
                    orElse: all, mayRemove: membership.mayRemove(from: group.id, now: now), mayAdd: mayAdd,
                    isGone: { declared.member($0) == nil },
                    isAlive: { $0 == member.id || peers.lastContact(of: $0) != nil })
                if isPartition, isFilled { filling += 1 }
                if !group.members.hasReached(group.target(orElse: all)) { areSettled = false }
            }
            guard handover == nil, yields < MembershipReconciler.yieldsMax else { continue }
            let delay = MembershipReconciler.preferredLeaderDelay
            if yieldForDiskSpace(group) || yieldForController(group)
                || group.yieldToPreferredLeader(after: delay, isAlive: canLead)
            {
                yields += 1
            }
        }
        return areSettled && yields == 0 && !context.isDiskLow
    }

    /// Hands a group to a voter that has the controller's leader, if this node lacks it. Returns whether it did.
    private func yieldForController(_ group: Group) -> Bool {
        guard lacksController, !group.isTransferring, now >= group.ledSince + Self.controllerLossTime,
            let successor = successor(of: group), canLead(successor)
        else { return false }
        return group.yield(to: successor)
    }

    /// Tells the controller which groups no longer need their old replicas.
    private func reportReachedTargets() {
        let reached = groups.compactMap { group in
            group.reachedTargetWithLeavers.map { ReachedTarget(group: group.id, version: $0.version) }
        }
        guard !reached.isEmpty, hasCurrentController(), membership.mayReport(now: now) else { return }
        targetsReached(Array(reached.prefix(ReachedTarget.countMax)))
    }

    /// Sets the desired members of a local group; nil means every member of the cluster. Call it on the host's thread.
    public func assign(_ target: GroupTarget?, to id: GroupID) {
        group(id)?.members.assign(target)
        membership.noteChange(now: now)
    }

    /// Who should lead after this node. A voter that stays, has missed no heartbeat and has disk space comes first.
    func successor(of group: Group) -> NodeID? {
        let target = group.target(orElse: membership.target)
        return group.successor(for: target) { isPunctual($0) && canLead($0) } ?? group.successor(
            for: target, where: isPunctual) ?? group.successor(for: target) ?? group.core.successor()
    }

    /// Proposes this node's address to the controller until the membership records it. Only the node itself does so,
    /// because two observers could disagree. A lagging node may propose it once too often, which is harmless.
    private func recordOwnAddress() {
        guard membership.mustMove(member, now: now), hasCurrentController(),
            inbox.featureLevel.load(ordering: .relaxed) >= FeatureLevel.memberMove
        else { return }
        membership.noteMove(now: now)
        let command = MembershipCommand.move(
            name: member.name, incarnation: member.incarnation, address: member.address)
        accept(Proposal(payload: command.encoded) { _ in }, for: .controller)
    }

    /// The controller group has a leader, and this node has applied all that it knows to be committed.
    private func hasCurrentController() -> Bool {
        guard let controller = group(.controller) else { return false }
        return controller.core.leader != nil && controller.applier.isCurrent
    }

    /// The leader, term and configuration of each group, as this node sees them.
    public var groupMemberships: [(group: GroupID, leader: NodeID?, term: Term, configuration: Configuration)] {
        groups.map { ($0.id, $0.core.leader, $0.core.term, $0.core.configuration) }
    }
}
