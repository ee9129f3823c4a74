// Proposes and applies a group's membership changes.
import Raft

extension Group {
    /// Applies a committed membership change.
    func applyMembership(_ payload: ArraySlice<UInt8>, at index: LogIndex) throws(StateMachineFailure) {
        guard let change = ConfigurationCodec.decodeChange(payload) else {
            throw StateMachineFailure(
                "entry \(index) changes the members in a way that this version does not know; upgrade this node",
                scope: .group(passes: false))
        }
        // A group that was restored, or taken over by a survivor, still has changes of its old members in its log.
        guard index > members.history.base.index else { return }
        // Replicas that are added later receive those old changes too. The core must be told of every change, so it
        // gets an empty change in place of an outdated one.
        let isOutdated = members.history.membership(asOf: index - 1).outdates(change)
        members.apply(change, at: index, now: context.now)
        step(.configurationApplied(isOutdated ? ConfigurationChange([]) : change.change))
    }

    /// The desired members: the group's assigned nodes, or else all members of the cluster.
    func target(orElse all: GroupTarget) -> GroupTarget { members.assigned ?? all }

    /// Takes the next step towards the desired members, if this node leads.
    /// - Parameters:
    ///   - all: the target of a group without assigned nodes.
    ///   - mayRemove: whether a removal may be proposed yet.
    ///   - mayAdd: tells whether a replica on a node may start to catch up.
    ///   - mayBegin: tells whether another step of a kind may begin.
    ///   - isGone: tells whether a node has left the cluster.
    ///   - isAlive: tells whether a node is this one or in contact with it.
    ///   - isFit: tells whether a node can take entries now.
    ///   - isWhole: tells whether this replica's files were checked since it leads and the move began.
    /// - Returns: the change that was proposed, if any.
    func reconcile(
        orElse all: GroupTarget, mayRemove: Bool, mayAdd: (NodeID) -> Bool, mayBegin: (MoveSteps.Kind) -> Bool,
        isGone: (NodeID) -> Bool,
        isAlive: (NodeID) -> Bool,
        isFit: (NodeID) -> Bool, isWhole: () -> Bool
    ) -> ConfigurationChange? {
        guard core.role == .leader, !isTransferring, !isChangingMembers else { return nil }
        let target = target(orElse: all)
        // A damaged leader drops no replica. It still promotes the new ones, as one may be the last that is whole.
        let mayRemove = mayRemove && (damage == nil || target.leaving.isEmpty)
        let step = members.nextStep(
            towards: target, core: core, applied: applier.applied, mayRemove: mayRemove, mayAdd: mayAdd,
            now: context.now, isGone: isGone, isAlive: isAlive, isFit: isFit)
        switch step {
        case .nothing:
            members.noteWait(in: context.desired.declared.version, from: core.configuration, mayRemove: mayRemove)
        case .change(let change):
            // A node that has left a partition deletes its files, which may be the last whole ones.
            let dropsReplica = change.steps.contains { $0.operation == .remove && target.leaving.contains($0.node) }
            if dropsReplica, snapshots != nil, !isWhole() { break }
            guard change.steps.contains(where: { !core.configuration.members.contains($0.node) }) || mayBegin(.change)
            else { break }
            propose(change, version: target.version)
            return change
        case .stepAside:
            guard mayBegin(.transfer) else { break }
            let preferred = successor(for: target) { $0 == target.preferredLeader && isFit($0) }
            if let successor = preferred ?? successor(for: target, where: isAlive) {
                self.step(.transferLeadership(to: successor))
            }
        }
        return nil
    }

    /// Whether a change of the members is in the log, and is not applied yet.
    var isChangingMembers: Bool { ask { !$0.configurationEntries.isEmpty } }

    /// The new replicas to which this leader copies its log. One that does not answer is left out, once its node has
    /// had the time to open it.
    var fillingReplicas: [NodeID] {
        guard ask({ !$0.configuration.learners.isEmpty }) else { return [] }
        let isNew = context.now < members.changedAt + MembershipReconciler.openingTime
        return core.progress.filter { ($0.isLive || isNew) && followers.isCopying(to: $0.id) }.map(\.id)
    }

    /// The target, if this node leads, the group has reached it, and the controller waits for that. A majority of
    /// the voters must have the last change and enough time to learn of its commit. Any later majority then has a
    /// candidate that needs no vote of a deleted replica.
    var targetToReport: GroupTarget? {
        guard core.role == .leader, let target = members.assigned, target.isAwaited || !target.leaving.isEmpty,
            members.hasReached(target),
            context.now >= members.reachedAt + MembershipReconciler.settledTime,
            target.voters.count(where: { core.matchIndex(of: $0) ?? 0 >= members.lastChange }) > target.voters.count / 2
        else { return nil }
        return target
    }

    /// Transfers leadership to the preferred leader once this node has led for `delay` and that member has nearly
    /// caught up. A failed transfer is retried after the same delay.
    /// - Returns: true if a transfer started.
    func yieldToPreferredLeader(after delay: UInt64, isAlive: (NodeID) -> Bool) -> Bool {
        guard core.role == .leader, !isTransferring, let preferred = members.assigned?.preferredLeader,
            preferred != core.id, context.now >= ledSince + delay, core.voters.contains(preferred), isAlive(preferred),
            !evidence.isTroubled(preferred, now: context.now), core.successor(where: { $0 == preferred }) != nil
        else { return false }
        return self.yield(to: preferred)
    }

    /// The best successor among the voters that stay in the group, and don't wait to be rebuilt.
    func successor(for target: GroupTarget, where isWelcome: (NodeID) -> Bool = { _ in true }) -> NodeID? {
        core.successor { node in
            (target.version == 0 || target.voters.contains(node)) && !evidence.isTroubled(node, now: context.now)
                && isWelcome(node)
        }
    }

    // MARK: handing over

    /// Whether a leadership transfer is in progress. Proposals wait for its outcome.
    var isTransferring: Bool { core.transferTarget != nil }

    /// Whether the group can do without this node. A sole voter has nobody to hand over to.
    func isHandedOver(mustKnowLeader: Bool) -> Bool {
        if core.role == .leader { return core.voters == [core.id] && proposer.writes.isEmpty }
        return proposer.writes.isEmpty && (core.leader != nil || !mustKnowLeader)
    }
}
