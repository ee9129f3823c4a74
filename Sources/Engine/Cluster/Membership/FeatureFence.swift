// Fences commands that some member can't read yet. Members announce their feature levels in handshakes, and the
// controller's leader raises the cluster's level to the lowest of them. A fenced command waits for that among the
// ``ParkedProposals``, or fails.
import Raft
import Synchronization

final class FeatureFence: HostPart {
    /// Nanoseconds between two attempts to raise the level.
    static let raiseInterval: UInt64 = 500_000_000
    /// Nanoseconds that commands wait for members whose level is unknown. It is below the 3 s of the Swift client's
    /// attempt, so that the client learns the reason.
    static let handshakeTimeout: UInt64 = 2_000_000_000

    let context: HostContext
    /// The level that each node has announced. A node is missing until its first handshake.
    private(set) var supported: [NodeID: UInt32] = [:]
    private var nextRaise: UInt64 = 0
    /// The end of that wait. It runs once for all commands, so that a client's last retry gets the reason too.
    private var handshakesDue: UInt64?

    init(context: HostContext) {
        self.context = context
        supported[member.id] = settings.featureLevel
    }

    func note(_ level: UInt32, of node: NodeID) { supported[node] = level }

    /// Returns the command that raises the level, if this node leads the controller and every member can read more.
    func dueRaise(in groups: GroupTable) -> Proposal? {
        let current = inbox.featureLevel.load(ordering: .relaxed)
        guard current < FeatureLevel.supported, let controller = groups[.controller], controller.core.role == .leader,
            controller.applier.isCurrent, now >= nextRaise,
            let common = desired.declared.members.map({ supported[$0.member.id] ?? 0 }).min(), common > current
        else { return nil }
        nextRaise = now + Self.raiseInterval
        let command = FeatureLevel.command(raisingTo: min(common, FeatureLevel.supported))
        var proposal = Proposal(payload: command, mayForward: false) { _ in }
        proposal.isUnordered = true
        return proposal
    }

    /// Whether a command has to wait until the members can all read it.
    func isFenced(_ proposal: Proposal) -> Bool { !inbox.allows(proposal.requiredLevel) }

    /// Whether a peer can read a message of `level`. After a start, its handshake comes before the cluster's level.
    func canRead(_ level: UInt32, _ peer: NodeID) -> Bool {
        inbox.allows(level) || min(supported[peer] ?? 0, settings.featureLevel) >= level
    }

    /// Whether every member supports `level`, so that the controller will soon adopt it.
    func isLevelComing(_ level: UInt32) -> Bool { level <= FeatureLevel.supported && missing(level).isEmpty }

    /// Whether a member has said in a handshake that it can't read a level.
    private func isOneOlder(than level: UInt32) -> Bool {
        desired.declared.members.contains { (supported[$0.member.id] ?? level) < level }
    }

    /// Refuses a command that an older member can't read. Returns true if it refused.
    func refuseIfUnsupported(_ proposal: Proposal) -> Bool {
        guard isFenced(proposal), isOneOlder(than: proposal.requiredLevel) else { return false }
        // Once this node knows the cluster's level, a retry may get a form that all members can read.
        guard inbox.allows(FeatureLevel.oldest) else { return failIfFenced(proposal) }
        proposal.answer(.failure(.invalid(.unsupported, fenceReason(proposal.requiredLevel))))
        return true
    }

    /// Fails a fenced command if members have been missing for ``handshakeTimeout``, and returns whether it did. They
    /// are down, or so old that their handshake is refused.
    func failIfOverdue(_ proposal: Proposal, in groups: GroupTable) -> Bool {
        // A node that has just started may only lack the controller's entry with the level.
        guard isFenced(proposal), !isLevelComing(proposal.requiredLevel), let controller = groups[.controller],
            controller.core.leader != nil, controller.applier.isCurrent
        else { return false }
        let due = handshakesDue ?? (now + Self.handshakeTimeout)
        handshakesDue = due
        return now >= due && failIfFenced(proposal)
    }

    /// Fails a fenced command as not written, and returns whether it did.
    func failIfFenced(_ proposal: Proposal) -> Bool {
        guard isFenced(proposal) else { return false }
        proposal.answer(.failure(.unavailable(fenceReason(proposal.requiredLevel))))
        return true
    }

    /// The names of the members not known to support `level`.
    private func missing(_ level: UInt32) -> [String] {
        desired.declared.members.filter { (supported[$0.member.id] ?? 0) < level }.map(\.member.name)
    }

    /// The message for a refused fenced command. It names the members that are older or of unknown version.
    private func fenceReason(_ level: UInt32) -> String {
        let missing = missing(level)
        let which = missing.isEmpty ? "" : " (older or not reached: \(missing.joined(separator: ", ")))"
        let upgrade =
            inbox.allows(FeatureLevel.oldest)
            ? "upgrade those that are older"
            : "if one is below level \(FeatureLevel.oldest), \(FeatureLevel.upgradeAdvice)"
        return "this command needs feature level \(level), and not every member is known to support it\(which); "
            + "start the members that are down, or remove those that will not come back; \(upgrade)"
    }
}
