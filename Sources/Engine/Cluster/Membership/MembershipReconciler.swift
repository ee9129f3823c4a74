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
    /// How long the controller group keeps a removed node, so that the node learns of its removal.
    static let farewellTime: UInt64 = 1_000_000_000
    /// How long a removed node waits for the answers to the writes that it has forwarded, before it stops. The outcome
    /// of an unanswered write is unknown.
    static let lastAnswersTime: UInt64 = 1_000_000_000
    /// The retry interval for reporting a new address or reached targets to the controller.
    static let recordInterval: UInt64 = 500_000_000
    /// The most new replicas on one node that a leader fills at the same time. The other partitions wait.
    static let fillingMax: Int = 4
    /// The most partitions whose changes of members a leader has in flight. Each costs several syncs on each replica.
    static let changesMax: Int = 16
    /// Nanoseconds after which a change no longer counts as in flight, as its group may be unable to commit.
    static let changeTime: UInt64 = 1_000_000_000
    /// How long a group stays at its target before old replicas are deleted, so that all members learn of the change.
    static let settledTime: UInt64 = 1_000_000_000
    /// The most transfers to preferred leaders per check.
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
    /// The partitions' changes that are in flight, with the nodes that they add.
    private var changes: [(group: GroupID, since: UInt64, newcomer: NodeID?)] = []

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
    func noteChange() { nextCheck = min(nextCheck, now + Self.interval) }

    /// Checks the groups if that is due. Returns true once, when this node has been removed and may stop.
    /// - Parameter mayYield: whether leaderships may move to better leaders. A handover picks its own successors.
    func tick(mayYield: Bool) -> Bool {
        guard now >= nextCheck else { return false }
        nextCheck = now + Self.interval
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
        let (declared, all) = (desired.declared, desired.target)
        let led = groups.all.filter { $0.core.role == .leader }
        changes.removeAll { now >= $0.since + Self.changeTime || groups[$0.group]?.isChangingMembers != true }
        var filling: [NodeID: Int] = [:]
        for node in led.lazy.filter({ $0.id >= .firstPartition }).flatMap(\.fillingReplicas) {
            filling[node, default: 0] += 1
        }
        for node in changes.compactMap(\.newcomer) { filling[node, default: 0] += 1 }
        var yields = 0
        var areSettled = true
        for group in led {
            let isPartition = group.id >= .firstPartition
            func mayAdd(_ node: NodeID) -> Bool {
                !isPartition || filling[node] ?? 0 < Self.fillingMax && liveness.isAlive(node)
            }
            if isPartition, changes.count >= Self.changesMax {
                areSettled = false
            } else if group.members.assigned != nil || declared.version > 0 {
                let change = group.reconcile(
                    orElse: all, mayRemove: group.id != .controller || now >= removalsDue, mayAdd: mayAdd,
                    isGone: { declared.member($0) == nil }, isAlive: liveness.isAlive, isFit: liveness.takesEntries,
                    isWhole: { scrubber.proves(group, since: max(group.members.assignedAt, group.ledSince)) })
                if isPartition, let change, group.isChangingMembers {
                    let newcomer = change.steps.first { !group.core.configuration.members.contains($0.node) }?.node
                    changes.append((group.id, now, newcomer))
                    if let newcomer { filling[newcomer, default: 0] += 1 }
                }
                if !group.members.hasReached(group.target(orElse: all)) { areSettled = false }
            }
            if mayYield, yields < Self.yieldsMax, leaderships.yieldIfDue(group) { yields += 1 }
        }
        return areSettled && yields == 0 && !context.isDiskLow && !liveness.lags(member.id)
    }

    /// Tells the controller which groups have ended their moves.
    private func reportReachedTargets() {
        let reached = groups.all.compactMap { group in
            group.targetToReport.map { ReachedTarget(group: group.id, version: $0.version) }
        }
        guard !reached.isEmpty, hasCurrentController(), now >= nextReport else { return }
        nextReport = now + Self.recordInterval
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
