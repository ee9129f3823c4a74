// Fences commands that some member can't read yet. A fenced command waits for the cluster's feature level to rise and
// blocks later commands. It fails instead if the level may never be reached.
public import Raft
import Synchronization

extension ClusterHost {
    /// Records the feature level that a member announced in a handshake. Call it on the host's thread.
    public func noteSupport(of node: NodeID, level: UInt32) { featureLevels.note(level, of: node) }

    /// Adopts a feature level from the controller's log. Called on the host's thread, in log order.
    public func adoptFeatureLevel(_ level: UInt32) {
        guard level > inbox.featureLevel.load(ordering: .relaxed) else { return }
        inbox.featureLevel.store(level, ordering: .relaxed)
        diagnostics.report(.featureLevelRaised, "the cluster has feature level \(level)")
        retryParked()
    }

    /// The feature level that each member announced. Omits members without contact since startup.
    public var supportedLevels: [NodeID: UInt32] { featureLevels.supported }

    /// Part of every tick: the controller's leader raises the level once every member can read more.
    func raiseFeatureLevel() {
        let current = inbox.featureLevel.load(ordering: .relaxed)
        guard current < FeatureLevel.supported, let controller = group(.controller), controller.core.role == .leader,
            controller.applier.isCurrent,
            let next = featureLevels.nextLevel(above: current, members: membership.declared.members, now: now)
        else { return }
        var proposal = Proposal(payload: FeatureLevel.command(raisingTo: next), mayForward: false) { _ in }
        proposal.isUnordered = true
        accept(proposal, for: .controller)
    }

    /// Whether a command has to wait until the members can all read it.
    func isFenced(_ proposal: Proposal) -> Bool {
        proposal.requiredLevel > inbox.featureLevel.load(ordering: .relaxed)
    }

    /// Whether a proposal must wait behind the group's parked proposals. It does not wait for a level that may never be
    /// reached. In that case the earlier fenced commands fail as not written, so that none is applied after it.
    func mustWaitBehindParked(_ proposal: Proposal, of id: GroupID) -> Bool {
        guard parked.holds(id), !proposal.isUnordered else { return false }
        if !isFenced(proposal), group(id)?.core.leader != nil { failFencedForGood(of: id) }
        return parked.holds(id)
    }

    /// Answers the fenced commands of a group whose level may never come.
    private func failFencedForGood(of id: GroupID) {
        guard inbox.featureLevel.load(ordering: .relaxed) < FeatureLevel.supported,
            let fenced = parked.proposals(of: id).first(where: isFenced), !isLevelComing(fenced.requiredLevel)
        else { return }
        let left = parked.take(of: id).filter { !failIfFenced($0) }
        parked.putInFront(left, for: id)
    }

    private func failIfFenced(_ proposal: Proposal) -> Bool {
        guard isFenced(proposal) else { return false }
        proposal.answer(.failure(fenceError(proposal.requiredLevel)))
        return true
    }

    /// Returns the waiting proposals that may proceed, in order. Fails the others or parks them again.
    func passFence(_ waiting: [Proposal], of id: GroupID) -> [Proposal] {
        guard let first = waiting.firstIndex(where: isFenced) else { return waiting }
        if isLevelComing(waiting[first].requiredLevel) {
            parked.putInFront(Array(waiting[first...]), for: id)
            return Array(waiting[..<first])
        }
        let last = waiting.lastIndex { !isFenced($0) } ?? -1
        parked.putInFront(Array(waiting[(last + 1)...]), for: id)
        return waiting[..<(last + 1)].filter { !failIfFenced($0) }
    }

    /// Whether every member supports `level`, so that the controller will soon adopt it.
    private func isLevelComing(_ level: UInt32) -> Bool {
        level <= FeatureLevel.supported
            && featureLevels.missing(level, among: membership.declared.members).isEmpty
    }

    /// Nanoseconds that a command waits for members of unknown version before it falls back to its older form.
    private static let olderFormDelay: UInt64 = 1_000_000_000

    /// Returns the proposal's older form, if it has one and some member is or may be too old for the new form.
    func orOlderForm(_ proposal: Proposal) -> Proposal {
        guard isFenced(proposal), let older = proposal.older else { return proposal }
        let level = proposal.requiredLevel
        let hasWaited = now + settings.requestTimeout >= proposal.deadline + Self.olderFormDelay
        return isOneOlder(than: level) || hasWaited && !isLevelComing(level) ? older : proposal
    }

    /// A member said in a handshake that it can't read a level.
    private func isOneOlder(than level: UInt32) -> Bool {
        membership.declared.members.contains { (featureLevels[$0.member.id] ?? level) < level }
    }

    /// Refuses a command that an older member can't read, unless it waits for upgrades. Returns true if it refused.
    func refuseIfUnsupported(_ proposal: Proposal) -> Bool {
        guard !proposal.waitsForLevel, isFenced(proposal), isOneOlder(than: proposal.requiredLevel) else {
            return false
        }
        proposal.answer(.failure(.invalid(.unsupported, fenceReason(proposal.requiredLevel))))
        return true
    }

    func fenceError(_ level: UInt32) -> RequestError { .unavailable(fenceReason(level)) }

    /// The message for a refused fenced command. It names the members that are older or of unknown version.
    private func fenceReason(_ level: UInt32) -> String {
        let missing = featureLevels.missing(level, among: membership.declared.members)
        let which = missing.isEmpty ? "" : " (not known of \(missing.joined(separator: ", ")))"
        return "not every member is known to be of a version that can read this command, feature level "
            + "\(level)\(which); start the members that are down, upgrade those that are older, or remove those that "
            + "will not come back"
    }
}
