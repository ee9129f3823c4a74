// The gate of every step by which a peer gives up files: the side that grants the permission. It must never grant it
// without a pass over its own files that began after the request, nor to two members at once
// (Docs/Decisions/0034-a-cluster-heals-itself.md).
import Raft

final class Witness: HostPart {
    /// A permission is reserved for this many times as long as its holder may use it. By then the leader sees that the
    /// holder is away or recovers.
    private static let reservationFactor: UInt64 = 3

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    private let scrubber: Scrubber

    init(context: HostContext, groups: GroupTable, liveness: Liveness, scrubber: Scrubber) {
        (self.context, self.groups, self.liveness, self.scrubber) = (context, groups, liveness, scrubber)
    }

    /// Nanoseconds after its request for which a member may use a permission.
    var permissionTime: UInt64 { max(1_000_000_000, 2 * liveness.lossTime) }

    /// Answers a request. A node that has not tried to open its replica yet knows nothing, and stays silent.
    func answer(_ request: RebuildRequest, from peer: NodeID) {
        let group = groups[request.group]
        guard group != nil || groups.outages.closed(request.group) != nil else { return }
        let answer = RebuildAnswer(
            group: request.group, time: request.time, term: group?.core.term ?? 0,
            verdict: group.map { judge(request, of: peer, in: $0) } ?? .halted)
        outbox.add(answer, to: peer)
    }

    private func judge(_ request: RebuildRequest, of peer: NodeID, in group: Group) -> RebuildAnswer.Verdict {
        let firstAsked = group.evidence.noteRequest(of: peer, ticket: request.ticket, now: now)
        if group.halt != nil { return .halted }
        if group.damage != nil { return .damaged }
        guard !group.core.isRecovering, group.core.configuration.allVoters.contains(member.id) else {
            return .incomplete
        }
        if group.core.role == .leader {
            // A leader of an older term may lack entries that the peer has acknowledged.
            guard group.core.term >= request.term else { return .follows }
            guard isTurn(of: peer, for: request, in: group) else { return .wait }
        } else {
            // An election may need the vote of a closed replica, which gets its vote back only when it is rebuilt.
            guard group.core.leader == nil, !request.isServing else { return .follows }
            guard let end = request.logEnd, (group.core.lastTerm, group.core.lastIndex) >= (end.term, end.index) else {
                return .older
            }
        }
        guard scrubber.proves(group, since: firstAsked),
            group.evidence.reserve(for: peer, now: now, until: now + Self.reservationFactor * permissionTime)
        else { return .wait }
        return .granted
    }

    /// Whether this leader is rebuilding no other voter, and can commit without the peer.
    private func isTurn(of peer: NodeID, for request: RebuildRequest, in group: Group) -> Bool {
        func takesEntries(_ node: NodeID) -> Bool { liveness.isAlive(node) && !context.lowMembers.contains(node) }
        if request.isRecovering { return true }
        if group.core.recoveringVoters.contains(where: { $0 != peer && takesEntries($0) }) { return false }
        return !request.isServing || group.core.canSpare(peer, counting: takesEntries)
    }
}
