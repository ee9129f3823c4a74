// A group's membership history, and the leader's next step towards the desired membership. Changes happen one at a
// time. A newcomer starts as a learner and votes only once it has nearly caught up, so that no majority waits for an
// empty log.
import Raft

/// A leader's next step in changing its group's members.
enum MembershipStep: Equatable {
    case nothing
    case change(ConfigurationChange)
    /// The leader must hand over before it can be removed or demoted.
    case stepAside
}

final class GroupMembers {
    /// The most entries that a learner may lack when it is promoted.
    static let promotionEntriesMax: UInt64 = 256

    /// The base membership and the later changes that were in the log at startup or were applied since.
    private(set) var history: MembershipHistory
    /// The desired members; nil means all members of the cluster.
    private(set) var assigned: GroupTarget?
    /// When this node learned of them, on the host's clock.
    private(set) var assignedAt: UInt64 = 0
    /// The version of the target that the group has reached; nil if it must be checked again.
    private var observedVersion: UInt64? {
        didSet { wait = nil }
    }
    /// Set while the group can do nothing but add one of these nodes, as of a version of the cluster's members.
    /// Thousands of partitions may wait for their turn, and each check must pass them quickly.
    private var wait: (newcomers: [NodeID], version: UInt64)?
    /// When the last change of the members was applied, on the host's clock.
    private(set) var changedAt: UInt64 = 0
    /// When the group was found to have reached that version, on the host's clock.
    private(set) var reachedAt: UInt64 = 0

    init(history: MembershipHistory) { self.history = history }

    /// Sets the desired members that the controller has assigned to the group.
    func assign(_ target: GroupTarget?, now: UInt64) {
        if target != assigned { assignedAt = now }
        assigned = target
        observedVersion = nil
    }

    /// The index of the newest membership change, or of the history's base.
    var lastChange: LogIndex { history.changes.last?.index ?? history.base.index }

    /// Whether the group has the members that it should have.
    func hasReached(_ target: GroupTarget) -> Bool { observedVersion == target.version }

    /// The same for the assigned target, or else for `all`.
    func hasReached(orElse all: GroupTarget) -> Bool { observedVersion == assigned?.version ?? all.version }

    /// Records that the leader has found no step to take.
    func noteWait(in version: UInt64, from current: Configuration, mayRemove: Bool) {
        guard let assigned, mayRemove, current.learners.isEmpty, !current.isJoint, assigned.learners.isEmpty else {
            return
        }
        let newcomers = assigned.voters.filter { !current.voters.contains($0) }
        wait = newcomers.isEmpty ? nil : (newcomers, version)
    }

    /// Whether the group's only next step is to add a node, and none of them may be added now.
    func waitsToAdd(in version: UInt64, mayAdd: (NodeID) -> Bool) -> Bool {
        guard let wait, wait.version == version else { return false }
        return !wait.newcomers.contains(where: mayAdd)
    }

    /// A committed change was applied.
    func apply(_ change: VersionedChange, at index: LogIndex, now: UInt64) {
        changedAt = now
        if index > history.base.index { history.add(change, at: index) }
        observedVersion = nil
    }

    func truncate(from index: LogIndex) { history.truncate(from: index) }

    func fold(through index: LogIndex) { history.fold(through: index) }

    /// A snapshot took the place of the log.
    func replace(by membership: GroupMembership, asOf index: LogIndex) {
        history = MembershipHistory(base: (index, membership))
        observedVersion = nil
    }

    /// Returns the leader's next step towards `target`. Ignores a target older than the one that the group last acted
    /// on.
    /// - Parameters:
    ///   - applied: the applied index, which determines the current members.
    ///   - mayRemove: whether a removal may be proposed yet.
    ///   - mayAdd: tells whether a replica on a node may start to catch up.
    ///   - isGone: tells whether a node has left the cluster. Its removal need not wait for a replacement.
    ///   - isAlive: tells whether a node is this one or in contact with it.
    ///   - isFit: tells whether a node can take entries now.
    func nextStep(
        towards target: GroupTarget, core: RaftCore, applied: LogIndex, mayRemove: Bool, mayAdd: (NodeID) -> Bool,
        now: UInt64, isGone: (NodeID) -> Bool, isAlive: (NodeID) -> Bool, isFit: (NodeID) -> Bool
    ) -> MembershipStep {
        guard !hasReached(target), target.version >= history.membership(asOf: applied).version else { return .nothing }
        // With a short log, every learner would count as nearly caught up. So a learner must also have all entries up
        // to the last membership change, because this leader's copy of them may be damaged.
        let lastChange = min(lastChange, core.lastIndex)
        let step = Self.nextStep(
            from: core.configuration, to: target, leader: core.id, mayRemove: mayRemove, mayAdd: mayAdd, isGone: isGone,
            isAlive: isAlive
        ) { node in
            // Don't promote a node that can't take entries, if the other voters would then be no majority.
            let (fit, voters) = (core.voters.count(where: isFit), core.voters.count)
            if !isFit(node), fit > voters / 2, fit <= (voters + 1) / 2 { return false }
            let match = core.matchIndex(of: node)
            return Self.isCaughtUp(match: match, lastIndex: core.lastIndex) && match ?? 0 >= lastChange
        }
        if step == .nothing, mayRemove, core.configuration == target.configuration {
            observedVersion = target.version
            reachedAt = now
        }
        return step
    }

    /// A learner that never answered is not caught up, however short the log: it might never vote.
    static func isCaughtUp(match: LogIndex?, lastIndex: LogIndex) -> Bool {
        guard let match, match > 0 else { return false }
        return match + promotionEntriesMax >= lastIndex
    }

    /// Chooses the next step from a configuration towards the target. Newcomers come one by one; promotions, demotions
    /// and removals that are due go together, through a joint configuration when there are several. A replica that only
    /// moves away stays until its replacement votes. A member keeps its vote while the voters that stay have no live
    /// majority.
    static func nextStep(
        from current: Configuration, to target: GroupTarget, leader: NodeID, mayRemove: Bool,
        mayAdd: (NodeID) -> Bool = { _ in true }, isGone: (NodeID) -> Bool = { _ in true },
        isAlive: (NodeID) -> Bool = { _ in true },
        isCaughtUp: (NodeID) -> Bool
    ) -> MembershipStep {
        if current.isJoint { return .nothing }
        let present = current.members
        if let newcomer = (target.voters + target.learners).first(where: { !present.contains($0) && mayAdd($0) }) {
            return .change(ConfigurationChange([.init(.addLearner, newcomer)]))
        }
        var steps: [ConfigurationChange.Step] = []
        var mustStepAside = false
        for node in target.voters where current.learners.contains(node) && isCaughtUp(node) {
            steps.append(.init(.addVoter, node))
        }
        let staying = target.voters.filter { current.voters.contains($0) || isCaughtUp($0) }
        let keepsMajority = staying.count(where: isAlive) > staying.count / 2
        let isReplaced = staying.count == target.voters.count && keepsMajority
        for node in target.learners where current.voters.contains(node) && keepsMajority {
            if node == leader { mustStepAside = true } else { steps.append(.init(.addLearner, node)) }
        }
        for node in present where !target.contains(node) && mayRemove && (isReplaced || isGone(node)) {
            if node == leader { mustStepAside = true } else { steps.append(.init(.remove, node)) }
        }
        let change = ConfigurationChange(steps)
        if !steps.isEmpty, (try? current.applying(change)) != nil { return .change(change) }
        return mustStepAside ? .stepAside : .nothing
    }
}
