// Takes this node's steps towards the desired membership. Leaders reconcile their groups, a moved node reports its
// address, and a removed node finds the time to stop. A node replays the controller's log at startup, so a group
// ignores versions older than the one it has already acted on.
import Raft

/// A leader's report that its group has reached the desired membership.
package struct ReachedTarget: Hashable, Sendable {
    /// The maximum number of groups in one report. The others follow in the next report.
    package static let countMax: Int = 4096
    /// The group that reached its target.
    package var group: GroupID
    /// The ``GroupTarget/version`` that the group reached.
    package var version: UInt64

    /// Creates a report for one group.
    package init(group: GroupID, version: UInt64) {
        self.group = group
        self.version = version
    }
}

final class MembershipReconciler: HostPart {
    /// Nanoseconds between checks of the groups: while reconciling, and once all have reached their targets.
    static let interval: UInt64 = 50_000_000
    static let settledInterval: UInt64 = 1_000_000_000
    /// A check visits all groups, and a report changes a topic's record on all nodes. In a crowded cluster, a node that
    /// waits for processors does both this many times less often.
    static let busySlowdown: UInt64 = 3
    /// How long the controller group keeps a removed node, so that the node learns of its removal.
    static let farewellTime: UInt64 = 1_000_000_000
    /// How long a removed node waits for the answers to the writes that it has forwarded, before it stops. The outcome
    /// of an unanswered write is unknown.
    static let lastAnswersTime: UInt64 = 1_000_000_000
    /// The retry interval for reporting a new address or reached targets to the controller.
    static let recordInterval: UInt64 = 500_000_000
    /// The most new replicas on one node that a leader fills at the same time. The other partitions wait.
    static let fillingMax: Int = 4
    /// Nanoseconds for which a new replica that does not answer counts among those.
    static let openingTime: UInt64 = 3_000_000_000
    /// How long a group stays at its target before old replicas are deleted, so that all members learn of the change.
    static let settledTime: UInt64 = 1_000_000_000
    /// The most transfers to better leaders per check.
    static let yieldsMax: Int = 8

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    private let leaderships: Leaderships
    private let router: ProposalRouter
    private let scrubber: Scrubber
    // The earliest times of the next check, removal from the controller group, and reports, on the host's clock.
    private var nextCheck: UInt64 = 0
    private var removalsDue: UInt64 = 0
    private var nextMove: UInt64 = 0
    private var nextReport: UInt64 = 0
    private var steps: MoveSteps = MoveSteps()

    init(
        context: HostContext, groups: GroupTable, liveness: Liveness, leaderships: Leaderships, router: ProposalRouter,
        scrubber: Scrubber
    ) {
        (self.context, self.groups, self.liveness) = (context, groups, liveness)
        (self.leaderships, self.router, self.scrubber) = (leaderships, router, scrubber)
    }

    /// Adopts a desired membership. Returns true if it has just removed this node.
    func declare(_ membership: ClusterMembership) -> Bool {
        (nextCheck, removalsDue) = (now, now + Self.farewellTime)
        return desired.declare(membership, own: member.id, now: now)
    }

    /// Schedules a check soon, because a group has a new target or leader, or a member's disk has filled or emptied.
    func noteChange() { nextCheck = min(nextCheck, now + Self.interval * slowdown) }

    private var slowdown: UInt64 { liveness.isCrowded && context.isShortOfProcessors ? Self.busySlowdown : 1 }

    /// Checks the groups if that is due. Returns true once, when this node has been removed and may stop.
    /// - Parameter mayYield: whether leaderships may move to better leaders. A handover picks its own successors.
    func tick(mayYield: Bool) -> Bool {
        guard now >= nextCheck else { return false }
        nextCheck = now + Self.interval * slowdown
        let areSettled = reconcileGroups(mayYield: mayYield)
        reportReachedTargets()
        recordOwnAddress()
        guard desired.isRemoved else {
            if areSettled { nextCheck = now + Self.settledInterval }
            return false
        }
        let isGone = groups.all.allSatisfy { !$0.core.configuration.members.contains(member.id) }
        // Until new replicas catch up, a partition may have its only copy here or need this node for a majority.
        let isNeeded = groups.all.contains {
            $0.id >= .firstPartition && $0.core.leader != nil && $0.core.configuration.members.contains(member.id)
        }
        return desired.departs(now: now, isGone: isGone, isNeeded: isNeeded)
    }

    /// Takes the next step in each group led here. Only a few partitions change at a time, which spares the disk.
    /// - Returns: true if all groups led here have their desired members and none needs another leader.
    private func reconcileGroups(mayYield: Bool) -> Bool {
        let all = desired.target
        let led = groups.all.filter { $0.core.role == .leader }
        let hasPaused = liveness.stalls.pauseEnd > 0 && now < liveness.stalls.pauseEnd + Self.settledInterval
        steps.refresh(groups, isShort: context.isShortOfProcessors || hasPaused)
        var filling: [NodeID: Int] = [:]
        for node in led.filter({ $0.id >= .firstPartition && $0.slot.isAwake }).flatMap(\.fillingReplicas)
            + steps.newcomers
        {
            filling[node, default: 0] += 1
        }
        var yields = 0
        var areSettled = true
        for group in led {
            let hasTarget = group.members.assigned != nil || desired.declared.version > 0
            let hasReached = !hasTarget || group.members.hasReached(orElse: all)
            if !hasReached {
                areSettled = false
                advance(group, filling: &filling)
            }
            guard mayYield, yields < Self.yieldsMax, !group.isTransferring else { continue }
            // A new leader would begin the copy and the check of its files again.
            let mayPrefer = steps.admits(.transfer) && (hasReached || !isMovingOn(group))
            if leaderships.yieldIfDue(group, mayPrefer: mayPrefer) {
                yields += 1
                steps.note(group, change: nil)
            }
        }
        // So many are urgent, as when the disk is full.
        if yields == Self.yieldsMax { nextCheck = now + Self.interval }
        return areSettled && yields == 0 && steps.isIdle && !context.isDiskLow && !liveness.lags(member.id)
    }

    /// Whether a partition's move needs only nodes that are up.
    private func isMovingOn(_ group: Group) -> Bool {
        group.members.assigned?.voters.allSatisfy(liveness.isAlive) ?? false
    }

    /// Takes a group's next step, if the bounds allow it.
    /// - Parameter filling: the number of new replicas on each node that this leader fills.
    private func advance(_ group: Group, filling: inout [NodeID: Int]) {
        guard !group.isTransferring else { return }
        let isPartition = group.id >= .firstPartition
        func mayAdd(_ node: NodeID) -> Bool {
            !isPartition || steps.admits(.addition) && filling[node] ?? 0 < Self.fillingMax && liveness.isAlive(node)
        }
        guard !group.members.waitsToAdd(in: desired.declared.version, mayAdd: mayAdd) else { return }
        let declared = desired.declared
        let change = group.reconcile(
            orElse: desired.target, mayRemove: group.id != .controller || now >= removalsDue, mayAdd: mayAdd,
            mayBegin: { !isPartition || steps.admits($0) }, isGone: { declared.member($0) == nil },
            isAlive: liveness.isAlive, isFit: liveness.takesEntries,
            isWhole: { scrubber.proves(group, since: max(group.members.assignedAt, group.ledSince)) })
        guard isPartition else { return }
        let before = steps.newcomers.count
        steps.note(group, change: change)
        for node in steps.newcomers.dropFirst(before) { filling[node, default: 0] += 1 }
    }

    /// Tells the controller which groups have ended their moves.
    private func reportReachedTargets() {
        guard now >= nextReport else { return }
        let reached = groups.all.compactMap { group in
            group.targetToReport.map { ReachedTarget(group: group.id, version: $0.version) }
        }
        guard !reached.isEmpty, hasCurrentController() else { return }
        nextReport = now + Self.recordInterval * slowdown
        context.callbacks.targetsReached(Array(reached.prefix(ReachedTarget.countMax)))
    }

    /// Proposes this node's address to the controller until the membership records it. Only the node itself does so,
    /// because two observers could disagree. A lagging node may propose it once too often, which is harmless.
    private func recordOwnAddress() {
        guard now >= nextMove, let recorded = desired.declared.member(member.id)?.member,
            recorded.address != member.address, recorded.incarnation == member.incarnation, hasCurrentController(),
            inbox.allows(FeatureLevel.oldest)
        else { return }
        nextMove = now + Self.recordInterval
        let command = MembershipCommand.move(
            name: member.name, incarnation: member.incarnation, address: member.address)
        router.accept(Proposal(payload: command.encoded) { _ in }, for: .controller)
    }

    /// Whether the controller group has a leader, and this node has applied all that it knows to be committed.
    private func hasCurrentController() -> Bool {
        guard let controller = groups[.controller] else { return false }
        return controller.core.leader != nil && controller.applier.isCurrent
    }
}
