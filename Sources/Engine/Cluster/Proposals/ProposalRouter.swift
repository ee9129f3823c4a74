// Takes a proposal to its group's leader. A client's proposal normally enters the group's queue. If the turn finds
// that another node leads, the proposal is forwarded; if it can go nowhere yet, it is parked. A forwarded proposal is
// sent again only if it was certainly not applied, because a second copy could be applied too.
//
// A follower forwards only a window of writes of keys. The others wait in the group's queue, which slows their clients
// down. A leader that has no room returns a write and all behind it, and the follower sends them again after a pause.
import Raft

final class ProposalRouter: HostPart {
    /// Ticks to wait for answers from a replaced leader that has fallen silent but is not lost yet.
    private static let replacedGraceTicks: UInt64 = 2
    /// Ticks in which the answers that reached this node during a long pause are read from their sockets.
    private static let unreadAnswersTicks: UInt64 = 5
    /// Nanoseconds for which a leader gets no writes after it has returned one for lack of room.
    private static let pauseTime: UInt64 = 10_000_000

    let context: HostContext
    private let groups: GroupTable
    private let liveness: Liveness
    private let fence: FeatureFence
    let parked: ParkedProposals
    private(set) var forwarded: ForwardedProposals
    private var session: ForwardSession
    private var batch: ProposalBatch = ProposalBatch()
    /// Makes the relays take turns, as one of them may not reach the leader either.
    private var relayCount: Int = 0
    private var pausedUntil: UInt64 = 0

    init(context: HostContext, groups: GroupTable, liveness: Liveness, fence: FeatureFence, seed: UInt64) {
        (self.context, self.groups, self.liveness, self.fence) = (context, groups, liveness, fence)
        parked = ParkedProposals(context: context, groups: groups, fence: fence)
        forwarded = ForwardedProposals(seed: seed &* 0x9e37_79b9_7f4a_7c15)
        session = ForwardSession(of: context.member.id)
    }

    /// Accepts a proposal of this node or of its clients, and starts its timeout.
    func accept(_ proposal: consuming Proposal, for id: GroupID) {
        if proposal.findsLeader { return findLeader(for: proposal, of: id) }
        guard let leader = proposal.addressee else {
            return enqueue(proposal.accepted(at: now, timeout: settings.requestTimeout), for: id)
        }
        proposal = proposal.accepted(at: now, timeout: min(settings.requestTimeout, Proposal.addressedTimeout))
        if leader == member.id {
            enqueue(proposal, for: id)
        } else if environment.canReach(leader), !liveness.peers.isInDoubt(leader, now: now) {
            send(proposal, of: id, to: leader)
        } else {
            proposal.answer(.failure(.unavailable("the leader of \(id) can't be reached; try again")))
        }
    }

    /// Sends a proposal to its group's leader, by a third node if the direct link has failed. Both ends of that link
    /// may keep their majorities, so the failure can last.
    private func findLeader(for proposal: Proposal, of id: GroupID) {
        var proposal = proposal
        (proposal.findsLeader, proposal.addressee) = (false, context.callbacks.leaderOf(id))
        let isDirect = proposal.addressee.map { $0 == member.id || isLinked(to: $0) } ?? false
        let others = isDirect ? [] : liveness.peers.alive.filter { $0 != proposal.addressee && isLinked(to: $0) }
        guard !others.isEmpty else {
            guard proposal.addressee != nil else { return proposal.answer(.failure(.notLeader(leader: nil))) }
            return accept(proposal, for: id)
        }
        relayCount = (relayCount + 1) % 5040
        let relay = others[relayCount % others.count]
        proposal.addressee = relay
        let timeout = min(settings.requestTimeout, Proposal.addressedTimeout)
        send(proposal.accepted(at: now, timeout: timeout), of: id, to: relay, isRelayed: true)
    }

    private func isLinked(to peer: NodeID) -> Bool {
        environment.canReach(peer) && liveness.peers.lastContact(of: peer) != nil
            && !liveness.peers.isPassedOver(peer, now: now)
    }

    private func enqueue(_ proposal: consuming Proposal, for id: GroupID) {
        guard let group = groups[id] else {
            if let outage = groups.outages.outage(of: id) { return proposal.answer(.failure(outage.error)) }
            return parked.append(proposal, for: id)
        }
        if let halt = group.halt { return proposal.answer(.failure(halt)) }
        if fence.refuseIfUnsupported(proposal) { return }
        if fence.isFenced(proposal) || parked.blocks(proposal, of: id) { return parked.append(proposal, for: id) }
        group.proposer.enqueue(proposal)
        schedule.touch(group)
    }

    /// Proposes a group's queued commands, or forwards or parks them if this node does not lead. Once one is parked,
    /// later ones are not forwarded either.
    func dispatch(in group: Group) {
        guard !group.proposer.queue.isEmpty, !forwarded.mustKeepOrder(group.id, leader: group.core.leader) else {
            return
        }
        let bytes = group.id == .keyValue && group.core.role != .leader ? paceForwarding(in: group) : .max
        guard bytes > 0 else { return }
        defer { batch.removeAll() }
        group.proposer.proposeWaiting(in: group, batch: &batch, forwardableBytes: bytes)
        if bytes < .max, !group.proposer.queue.isEmpty { group.proposer.postpone(in: group) }
        guard !batch.proposals.isEmpty else { return }
        parked.prepend(batch.proposals, for: group.id) { proposal, isBehind in
            !forward(proposal, to: group, mustWait: isBehind)
        }
    }

    /// Returns the bytes of writes that may leave the queue now. Those that would be parked all leave, to keep their
    /// order. A write that has waited for most of its time is refused, because its outcome could not be settled.
    private func paceForwarding(in group: Group) -> Int {
        let sentBytes = forwarded.byteCount(of: group.id)
        let window = WriteAccount.forwardedBytes(in: inbox.memory) / max(1, context.otherMembers.count)
        guard reachableLeader(of: group) != nil, takesWrites(in: group) else { return .max }
        if sentBytes > 0 || pausedUntil > 0, group.proposer.queue.firstDeadline <= now + settlingTime {
            group.proposer.expireQueued(dueBy: now + settlingTime, .leaderIsBehind)
        }
        if now >= pausedUntil { pausedUntil = 0 }
        if pausedUntil == 0, sentBytes == 0 || sentBytes + group.proposer.queue.firstBytes <= window {
            return max(1, window - sentBytes)
        }
        group.proposer.postpone(in: group)
        return 0
    }

    /// On a new node or connection, the leader's messages may arrive before this node can send to it. A proposal sent
    /// then would be lost.
    private func reachableLeader(of group: Group) -> NodeID? {
        guard let leader = group.core.leader, leader != member.id, environment.canReach(leader),
            !liveness.peers.isInDoubt(leader, now: now)
        else { return nil }
        return leader
    }

    /// Forwards or answers a proposal; false when it has to wait.
    private func forward(_ proposal: Proposal, to group: Group, mustWait: Bool) -> Bool {
        if proposal.refuseIfBehindRefusal() { return true }
        guard proposal.mayForward else {
            // Redirect the proposer to the leader, or wait while none is known.
            if group.core.leader == nil, now < proposal.leaderDeadline { return false }
            proposal.answer(.failure(.notLeader(leader: context.member(group.core.leader)?.memberAddress)))
            return true
        }
        guard !desired.hasDeparted else {
            proposal.answer(.failure(.unavailable("this node was removed from the cluster; ask another one")))
            return true
        }
        guard !mustWait, let leader = reachableLeader(of: group) else { return false }
        guard group.id == .keyValue, fence.canRead(FeatureLevel.forwardSessions, leader) else {
            send(proposal, of: group.id, to: leader)
            return true
        }
        return sendInSession(proposal, to: leader, in: group)
    }

    private func send(
        _ proposal: Proposal, of id: GroupID, to leader: NodeID, isRelayed: Bool = false,
        inSession: SentProposal.InSession? = nil
    ) {
        let request = forwarded.add(proposal, of: id, to: leader, inSession: inSession)
        outbox.add(
            ForwardedProposal(
                request: request, group: id, operations: proposal.operations, payload: proposal.payload,
                wantsEach: proposal.eachCompletion != nil, isRelayed: isRelayed,
                session: inSession.map { _ in header(firstOpen: forwarded.firstOpenRequest(of: id) ?? request) }),
            to: leader)
    }

    /// Accepts a proposal from a peer that believes this node leads.
    func accept(_ forward: ForwardedProposal, from peer: NodeID) {
        let inbox = inbox
        let (request, id) = (forward.request, forward.group)
        // Only forwarded writes of keys come from clients. Proposals for other groups are the cluster's own work.
        if id == .keyValue { outbox.noteAsking(peer, now: now) }
        var place: WriteLane.Place?
        if let session = forward.session {
            guard let group = groups[id], let lane = group.proposer.note(session, from: peer, in: group) else {
                return outbox.add(
                    ForwardedResult(request: request, result: .failure(.notLeader(leader: nil))), to: peer)
            }
            if forward.payload.isEmpty {
                return outbox.add(ForwardedResult(request: request, result: .success(group.core.lastIndex)), to: peer)
            }
            place = WriteLane.Place(request &- session.id, in: lane)
        }
        // Count the operations here instead of trusting the peer: the count assigns the answers of a joined entry.
        let operations = groups[forward.group]?.machine.answerCount(of: forward.payload) ?? 1
        var proposal = Proposal(payload: forward.payload, operations: operations, mayForward: false) { result in
            let result = ForwardedResult(request: request, result: result)
            inbox.post(.run { $0.router.send(result, of: id, to: peer) }, lane: .control)
        }
        if forward.wantsEach {
            proposal.eachCompletion = { answers in
                let result = ForwardedResult(request: request, answers: answers)
                inbox.post(.run { $0.router.send(result, of: id, to: peer) }, lane: .control)
            }
        }
        (proposal.isUnordered, proposal.place) = (true, place)
        proposal.origin = forward.session.map { ForwardOrigin(node: peer, request: request, session: $0) }
        if id == .keyValue { proposal.arrival = now }
        if forward.isRelayed, let leader = context.callbacks.leaderOf(id), leader != peer {
            proposal.addressee = leader
        }
        guard groups[id] != nil || proposal.addressee ?? member.id != member.id else {
            return proposal.answer(.failure(.notLeader(leader: nil)))
        }
        guard !proposal.isBehindRefusal, inbox.forwardAccount.admit(proposal.countedBytes) else {
            return proposal.answer(.failure(.noRoom(.leaderIsFull)))
        }
        proposal.noteCharged(to: inbox.forwardAccount)
        accept(proposal, for: forward.group)
    }

    // MARK: answers

    /// Answers a peer's proposal, and tells it how far it must apply the log to show the effect.
    private func send(_ result: ForwardedResult, of id: GroupID, to peer: NodeID) {
        var result = result
        if case .success = result.result { result.applied = groups[id]?.applier.applied ?? 0 }
        outbox.add(result, to: peer)
    }

    /// Handles a leader's answer to a forwarded proposal.
    func finish(_ result: ForwardedResult) {
        if session.note(result) { return returnSettled() }
        if result.isUnknown, forwarded.isInSession(request: result.request) { return doubt() }
        if let sent = forwarded.remove(request: result.request) { finish(sent, with: result) }
    }

    private func finish(_ sent: SentProposal, with result: ForwardedResult) {
        if sent.proposal.addressee != nil {
            sent.proposal.answer(result.result)
        } else if case .failure(.notLeader) = result.result {
            release(forwarded.takeBack(sent), of: sent.group)
        } else if case .failure(let error) = result.result, error.isLackOfRoom, sent.inSession != nil {
            pausedUntil = now + Self.pauseTime
            release(forwarded.takeBack(sent), of: sent.group)
        } else {
            forwarded.hold(HeldAnswer(result, to: sent, now: now))
            var isDone = false
            if case .success = result.result { isDone = true }
            release(forwarded.end(sent, isDone: isDone), of: sent.group)
        }
    }

    /// Passes on the leaders' answers whose effect this node can show, so that a client reads its own write here even
    /// without a confirmation. A node that can't get the entry soon passes the answer on without it, and its stale
    /// reads wait instead.
    func deliverHeldAnswers(isStopping: Bool, dropsEntries: (Group) -> Bool) {
        let due = forwarded.drainHeld { held in
            if let group = groups[held.group] {
                // A full disk can last for hours, and the node serves what it has meanwhile.
                if held.applied <= group.applier.applied || dropsEntries(group) { return true }
                // Held answers count as waiting writes, and would keep those of other groups out.
                let isBehind = group.reads.isReplaying || group.lag.nanoseconds >= ApplyLag.unfitToLead
                guard isStopping || held.deadline <= now || desired.isRemoved || isBehind else { return false }
            }
            holdStaleReads(behind: held)
            return true
        }
        for answer in due { answer.deliver(timedBy: context.timer) }
    }

    private func holdStaleReads(behind answer: HeldAnswer) {
        guard answer.group == .keyValue else { return }
        // The store stays readable also when its group does not run.
        context.setLagsAnswers(true)
        groups[.keyValue]?.reads.noteAnswered(through: answer.applied)
    }

    /// Answers "unknown" to forwarded proposals whose result will never arrive.
    private func giveUp(_ lost: [SentProposal], because why: String) {
        for sent in lost {
            sent.proposal.answer(.failure(.unknown(why)))
            release(forwarded.end(sent, isDone: false), of: sent.group)
        }
    }

    /// Settles the proposals that were forwarded on a connection that has ended, or answers them with "unknown".
    func noteDisconnected(_ peer: NodeID) {
        if forwarded.oldestInSession?.leader == peer { doubt() }
        let (why, newest) = ("the leader was lost before it answered", now + settings.requestTimeout)
        guard liveness.peers.isInDoubt(peer, now: now) else {
            return giveUp(forwarded.drain { $0.leader == peer && $0.inSession == nil }, because: why)
        }
        // Answers come on another connection. After a pause, the news of this one's end may overtake them.
        context.after(Self.unreadAnswersTicks * settings.tickInterval) { [unowned self] in
            let lost = forwarded.drain { $0.leader == peer && $0.inSession == nil && $0.proposal.deadline <= newest }
            giveUp(lost, because: why)
        }
    }

    /// Whether to stop waiting for the answers of a leader that was replaced at `time`.
    ///
    /// A leader that has handed over answers once its successor has committed and its own disk has written. The wait
    /// ends with the loss time, because later writes queue behind it, and a leader may have resigned over a stuck disk.
    private func isOverdue(_ leader: NodeID, replacedAt time: UInt64) -> Bool {
        let (waited, unread) = (now - time, Self.unreadAnswersTicks * settings.tickInterval)
        if liveness.peers.isInDoubt(leader, now: now), now - liveness.stalls.pauseEnd < unread { return false }
        guard let contact = liveness.peers.lastContact(of: leader) else { return true }
        let isAlive = contact >= time || liveness.isPunctual(leader)
        return waited >= (isAlive ? liveness.lossTime : Self.replacedGraceTicks * settings.tickInterval)
    }

    /// Answers "unknown" to forwarded proposals that timed out or whose leader was replaced. The second case spares the
    /// client the full timeout. A leader that is merely silent may still answer.
    func expireForwarded(dropsEntries: (Group) -> Bool) {
        guard !forwarded.isEmpty else { return }
        watchSession(dropsEntries: dropsEntries)
        let replaced = forwarded.drainReplaced(now: now, isOverdue: isOverdue) { groups[$0]?.core.leader }
        giveUp(replaced, because: "the leader was replaced before it answered")
        let late = forwarded.drain { $0.proposal.deadline <= now }
        // A link that has failed in one direction shows only here.
        for sent in late where sent.proposal.addressee != nil { liveness.passOver(sent.leader) }
        giveUp(late, because: "the leader did not answer in time")
    }

    /// Requeues returned proposals once the previous leader has no unanswered ones left.
    private func release(_ released: (again: [Proposal], tooLate: [Proposal])?, of id: GroupID) {
        guard let (again, tooLate) = released else { return }
        tooLate.fail(.unavailable("the leader changed, and a later write was carried out before this one"))
        guard let group = groups[id] else {
            for proposal in again { enqueue(proposal, for: id) }
            return
        }
        group.proposer.requeue(again)
        // Later writes may be parked, because they had to wait for these.
        parked.retry(of: id)
        // An applied entry may have led here, inside the group's turn.
        if !group.proposer.queue.isEmpty { group.slot.noteMore() }
        schedule.touch(group)
    }

    /// Answers all parked and forwarded proposals, because the node stops.
    func close(because reason: String) {
        parked.drainAll().fail(.unavailable(reason))
        forwarded.drain { _ in true }.map(\.proposal).fail(.unknown(reason))
        deliverHeldAnswers(isStopping: true) { _ in false }
        forwarded.drainReturned().fail(.unavailable(reason))
    }
}

// MARK: the session

extension ProposalRouter {
    /// The last part of a proposal's time, in which it is settled instead of being sent again.
    private var settlingTime: UInt64 { settings.requestTimeout / 5 }

    private func header(firstOpen: UInt64) -> SessionHeader {
        SessionHeader(id: forwarded.sessionID, term: session.term, firstOpen: firstOpen)
    }

    /// False while the open writes must be settled first.
    private func takesWrites(in group: Group) -> Bool {
        !session.isInDoubt && session.term == group.core.term || forwarded.oldestInSession == nil
    }

    /// Sends a write of keys; false if it must wait until the open ones are settled.
    private func sendInSession(_ proposal: Proposal, to leader: NodeID, in group: Group) -> Bool {
        if forwarded.oldestInSession == nil {
            session.begin(in: group.core.term, applied: group.applier.applied)
            if context.keysObserver == nil { context.observeKeys { [unowned self] in search($0) } }
        }
        guard takesWrites(in: group) else { return false }
        let doubtTime = max(now + settlingTime / 2, proposal.deadline - min(proposal.deadline, settlingTime))
        send(
            proposal, of: group.id, to: leader,
            inSession: SentProposal.InSession(doubtTime: doubtTime, rightsVersion: parked.rightsVersion))
        return true
    }

    /// Answers the open writes that an applied entry holds, and returns those that it shows to be lost.
    private func search(_ entry: AppliedEntry) {
        guard forwarded.oldestInSession != nil else { return context.observeKeys(with: nil) }
        guard case .holds(let marks) = session.search(entry) else {
            return leaveSession(because: "the node fell behind and received a snapshot")
        }
        for mark in marks {
            guard let sent = forwarded.remove(request: mark.request) else { continue }
            finish(sent, with: ForwardedResult(mark, in: entry, to: sent.proposal))
        }
        returnSettled()
    }

    /// Queues the open writes again, once they are known not to be applied.
    private func returnSettled() {
        guard session.isSettled else { return }
        let settled = forwarded.drain { $0.inSession != nil }
        guard !settled.isEmpty else { return }
        for sent in settled {
            let isLate = sent.proposal.deadline <= now + settlingTime
            guard isLate || sent.inSession?.rightsVersion != parked.rightsVersion else {
                release(forwarded.takeBack(sent), of: sent.group)
                continue
            }
            sent.proposal.answer(
                .failure(isLate ? .noRoom(.leaderIsBehind) : ParkedProposals.rightsChanged))
            release(forwarded.end(sent, isDone: false), of: sent.group)
        }
        // This node may have been cut off while a right was taken away.
        if parked.doubtsRights(), let group = groups[.keyValue] {
            parked.prepend(group.proposer.drainQueue(), for: group.id) { _, _ in true }
        }
    }

    /// Begins an inquiry, because an answer of the leader may be lost.
    private func doubt() {
        if !session.isInDoubt { session.beginInquiry(forwarded.nextRequest()) }
    }

    /// Sends the inquiry that is due, or ends the session if this node does not get the log.
    private func watchSession(dropsEntries: (Group) -> Bool) {
        guard let oldest = forwarded.oldestInSession else { return }
        guard let group = groups[.keyValue], group.halt == nil, !desired.isRemoved, !dropsEntries(group) else {
            return leaveSession(because: "the leader was lost before it answered, and this node can't follow the log")
        }
        if oldest.doubtTime <= now || group.core.term != session.term { doubt() }
        // A new leader can't answer the inquiry. But it learns that this node waits for its first entry.
        guard let leader = group.core.leader, leader != member.id, environment.canReach(leader),
            let request = session.dueInquiry(now: now, isUrgent: group.hasNewLeader)
        else { return }
        outbox.add(
            ForwardedProposal(
                request: request, group: group.id, operations: 0, payload: [], session: header(firstOpen: request)),
            to: leader)
    }

    /// Leaves the open writes to the leader's answers, or answers "unknown" if those may be lost.
    private func leaveSession(because why: String) {
        if session.isInDoubt { giveUp(forwarded.drain { $0.inSession != nil }, because: why) }
        forwarded.leaveSession()
    }
}
