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
            if let verdict = objection(to: request, of: peer, in: group, since: firstAsked) { return verdict }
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
        // The peer counts for no majority until it answers again.
        if request.isServing { group.step(.unreachable(peer)) }
        return .granted
    }

    /// Why a leader can't let the peer go now; nil if it rebuilds no other voter, and can commit without the peer.
    private func objection(to request: RebuildRequest, of peer: NodeID, in group: Group, since firstAsked: UInt64)
        -> RebuildAnswer.Verdict?
    {
        func takesEntries(_ node: NodeID) -> Bool { liveness.isAlive(node) && !context.lowMembers.contains(node) }
        if request.isRecovering { return nil }
        if group.core.recoveringVoters.contains(where: { $0 != peer && takesEntries($0) }) { return .wait }
        guard request.isServing else { return nil }
        // A sleeping leader does not notice that a replica has closed. The read keeps it awake until it would have.
        inbox.post(.read(group.id, ReadRequest(patience: liveness.lossTime) { _ in }))
        if now < firstAsked + 2 * liveness.lossTime { return .wait }
        return group.core.canSpare(peer, counting: takesEntries) ? nil : .needed
    }
}
