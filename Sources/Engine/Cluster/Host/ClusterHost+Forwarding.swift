// Proposals on their way into a group: appended here, sent on to the leader, or parked until there is one.
import Raft

extension ClusterHost {
    /// Ticks to wait for answers from a replaced leader that has fallen silent but is not lost yet.
    private static var replacedGraceTicks: UInt64 { 2 }
    /// Ticks in which the answers that reached this node during a long pause are read from their sockets.
    private static var unreadAnswersTicks: UInt64 { 5 }

    /// A proposal of this node or of its clients.
    func accept(_ proposal: Proposal, for id: GroupID) {
        if proposal.findsLeader { return findLeader(for: proposal, of: id) }
        guard let leader = proposal.addressee else {
            return enqueue(proposal.accepted(at: now, timeout: settings.requestTimeout), for: id)
        }
        let proposal = proposal.accepted(at: now, timeout: min(settings.requestTimeout, Proposal.addressedTimeout))
        if leader == member.id {
            enqueue(proposal, for: id)
        } else if environment.canReach(leader), !peers.isInDoubt(leader, now: now) {
            send(proposal, of: id, to: leader)
        } else {
            proposal.answer(.failure(.unavailable("the leader of \(id) can't be reached; try again")))
        }
    }

    /// Two nodes whose link has failed may both keep their majorities, so the failure can last.
    private func findLeader(for proposal: Proposal, of id: GroupID) {
        var proposal = proposal
        (proposal.findsLeader, proposal.addressee) = (false, leaderOf(id))
        let isDirect = proposal.addressee.map { $0 == member.id || isLinked(to: $0) } ?? false
        let others = isDirect ? [] : peers.alive.filter { $0 != proposal.addressee && isLinked(to: $0) }
        guard !others.isEmpty, inbox.allows(FeatureLevel.relays) else {
            guard proposal.addressee != nil else { return proposal.answer(.failure(.notLeader(leader: nil))) }
            return accept(proposal, for: id)
        }
        let relay = others[peers.nextRelay() % others.count]
        proposal.addressee = relay
        let timeout = min(settings.requestTimeout, Proposal.addressedTimeout)
        send(proposal.accepted(at: now, timeout: timeout), of: id, to: relay, isRelayed: true)
    }

    private func isLinked(to peer: NodeID) -> Bool {
        environment.canReach(peer) && peers.lastContact(of: peer) != nil && !peers.isPassedOver(peer, now: now)
    }

    private func enqueue(_ proposal: Proposal, for id: GroupID) {
        guard let group = group(id) else {
            if let outage = outages.outage(of: id) { return proposal.answer(.failure(outage.error)) }
            return park(proposal, for: id)
        }
        if refuseIfUnsupported(proposal) { return }
        let proposal = orOlderForm(proposal)
        if isFenced(proposal) || mustWaitBehindParked(proposal, of: id) { return park(proposal, for: id) }
        group.proposer.enqueue(proposal)
        schedule.touch(group)
    }

    /// Forwards or parks proposals that this node can't append. Once one is parked, later ones are not forwarded
    /// either.
    func route(_ proposals: [Proposal], to group: Group) {
        var waiting: [Proposal] = []
        var bytes = 0
        for proposal in proposals where !forward(proposal, to: group, mustWait: !waiting.isEmpty) {
            guard hasCapacity(for: proposal, besideCount: waiting.count, bytes: bytes) else { continue }
            waiting.append(proposal)
            bytes += proposal.payload.count
        }
        if !waiting.isEmpty { noteRights() }
        // The proposals already parked are newer.
        parked.putInFront(waiting, for: group.id)
    }

    /// Forwards or answers a proposal; false when it has to wait.
    private func forward(_ proposal: Proposal, to group: Group, mustWait: Bool) -> Bool {
        guard proposal.mayForward else {
            // Redirect the proposer to the leader, or wait while none is known.
            if group.core.leader == nil, now < proposal.leaderDeadline { return false }
            proposal.answer(.failure(.notLeader(leader: member(group.core.leader)?.memberAddress)))
            return true
        }
        guard !membership.hasDeparted else {
            proposal.answer(.failure(.unavailable("this node was removed from the cluster; ask another one")))
            return true
        }
        // On a new node or connection, the leader's messages may arrive before this node can send to it. A proposal
        // sent then would be lost.
        guard !mustWait, let leader = group.core.leader, leader != member.id, environment.canReach(leader),
            !peers.isInDoubt(leader, now: now)
        else { return false }
        send(proposal, of: group.id, to: leader)
        return true
    }

    private func send(_ proposal: Proposal, of id: GroupID, to leader: NodeID, isRelayed: Bool = false) {
        let request = forwarded.add(proposal, of: id, to: leader)
        outbox.add(
            ForwardedProposal(
                request: request, group: id, operations: proposal.operations, payload: proposal.payload,
                wantsEach: proposal.eachCompletion != nil, isRelayed: isRelayed),
            to: leader)
    }

    /// Keeps a proposal until it can go on its way.
    private func park(_ proposal: Proposal, for id: GroupID) {
        noteRights()
        if hasCapacity(for: proposal, besideCount: 0, bytes: 0) { parked.append(proposal, for: id) }
    }

    /// Whether one more proposal may wait here; refuses it when it may not.
    private func hasCapacity(for proposal: Proposal, besideCount count: Int, bytes: Int) -> Bool {
        guard parked.count + count < settings.parkedMax,
            parked.bytes + bytes + proposal.payload.count <= settings.parkedBytesMax
        else {
            proposal.answer(.failure(.unavailable("no leader, and too many writes wait for one")))
            return false
        }
        return true
    }

    /// Accepts a proposal from a peer that believes this node leads.
    func accept(_ forward: ForwardedProposal, from peer: NodeID) {
        let inbox = inbox
        let (request, id) = (forward.request, forward.group)
        // Count the operations here instead of trusting the peer: the count assigns the answers of a joined entry.
        let operations = group(forward.group)?.machine.answerCount(of: forward.payload) ?? 1
        var proposal = Proposal(payload: forward.payload, operations: operations, mayForward: false) { result in
            let result = ForwardedResult(request: request, result: result)
            inbox.post(.run { $0.send(result, of: id, to: peer) }, lane: .control)
        }
        if forward.wantsEach {
            proposal.eachCompletion = { answers in
                let result = ForwardedResult(request: request, answers: answers)
                inbox.post(.run { $0.send(result, of: id, to: peer) }, lane: .control)
            }
        }
        proposal.isUnordered = true
        // What peers forward to other groups is the cluster's own work.
        if id == .keyValue {
            proposal.arrival = now
            outbox.noteAsking(peer, now: now)
        }
        if forward.isRelayed, let leader = leaderOf(id), leader != peer { proposal.addressee = leader }
        guard group(id) != nil || proposal.addressee ?? member.id != member.id else {
            return proposal.answer(.failure(.notLeader(leader: nil)))
        }
        guard let admitted = proposal.admitted(by: context.counters, within: inbox.memory) else {
            return proposal.answer(.failure(.unavailable("too many writes are waiting on the leader; slow down")))
        }
        accept(admitted, for: forward.group)
    }

    // MARK: answers

    /// Answers a peer's proposal, and tells it how far it must apply the log to show the effect.
    private func send(_ result: ForwardedResult, of id: GroupID, to peer: NodeID) {
        var result = result
        if case .success = result.result, inbox.allows(FeatureLevel.appliedAnswers) {
            result.applied = group(id)?.applier.applied ?? 0
        }
        outbox.add(result, to: peer)
    }

    /// The leader answered a forwarded proposal.
    func finish(_ result: ForwardedResult) {
        guard let sent = forwarded.remove(request: result.request) else { return }
        if sent.proposal.addressee != nil {
            sent.proposal.answer(result.result)
        } else if case .failure(.notLeader) = result.result {
            release(forwarded.takeBack(sent), of: sent.group)
        } else {
            forwarded.hold(HeldAnswer(result, to: sent, now: now))
            var isDone = false
            if case .success = result.result { isDone = true }
            release(forwarded.end(sent, isDone: isDone), of: sent.group)
        }
    }

    /// Passes on the leaders' answers whose effect this node can show, so that a client reads its own write here even
    /// without a confirmation. A node that can't get the entry soon passes the answer on without it.
    func deliverHeldAnswers() {
        let due = forwarded.drainHeld { held in
            guard let group = group(held.group) else { return true }
            return held.applied <= group.applier.applied || held.deadline <= now || lacksEntries(group)
                || handover != nil || membership.isDeparting || group.reads.answersEarly(held)
        }
        for answer in due { answer.deliver(timedBy: context.timer) }
    }

    /// Answers "unknown" to forwarded proposals whose result will never arrive.
    func giveUp(_ lost: [SentProposal], because why: String) {
        for sent in lost {
            sent.proposal.answer(.failure(.unknown(why)))
            release(forwarded.end(sent, isDone: false), of: sent.group)
        }
    }

    /// Answers "unknown" to the proposals that were forwarded on a connection that has ended.
    func giveUpForwarded(to peer: NodeID) {
        let (why, newest) = ("the leader was lost before it answered", now + settings.requestTimeout)
        guard peers.isInDoubt(peer, now: now) else {
            return giveUp(forwarded.drain { $0.leader == peer }, because: why)
        }
        // Answers come on another connection. After a pause, the news of this one's end may overtake them.
        after(Self.unreadAnswersTicks * settings.tickInterval) { [unowned self] in
            giveUp(forwarded.drain { $0.leader == peer && $0.proposal.deadline <= newest }, because: why)
        }
    }

    /// Whether to stop waiting for the answers of a leader that was replaced at `time`.
    ///
    /// A leader that has handed over answers once its successor has committed and its own disk has written. The wait
    /// ends with the loss time, because later writes queue behind it, and a leader may have resigned over a stuck disk.
    private func isOverdue(_ leader: NodeID, replacedAt time: UInt64) -> Bool {
        let (waited, unread) = (now - time, Self.unreadAnswersTicks * settings.tickInterval)
        if peers.isInDoubt(leader, now: now), now - stalls.pauseEnd < unread { return false }
        guard let contact = peers.lastContact(of: leader) else { return true }
        let isAlive = contact >= time || isPunctual(leader)
        return waited >= (isAlive ? lossTime : Self.replacedGraceTicks * settings.tickInterval)
    }

    /// Answers "unknown" to forwarded proposals that timed out or whose leader was replaced. The second case spares the
    /// client the full timeout. A leader that is merely silent may still answer.
    func expireForwarded() {
        guard !forwarded.isEmpty else { return }
        let replaced = forwarded.drainReplaced(now: now, isOverdue: isOverdue) { group($0)?.core.leader }
        giveUp(replaced, because: "the leader was replaced before it answered")
        let late = forwarded.drain { $0.proposal.deadline <= now }
        // A link that has failed in one direction shows only here.
        for sent in late where sent.proposal.addressee != nil { peers.passOver(sent.leader, now: now) }
        giveUp(late, because: "the leader did not answer in time")
    }

    /// Requeues returned proposals once the previous leader has no unanswered ones left.
    private func release(_ released: (again: [Proposal], tooLate: [Proposal])?, of id: GroupID) {
        guard let (again, tooLate) = released else { return }
        tooLate.fail(.unavailable("the leader changed, and a later write was carried out before this one"))
        guard let group = group(id) else {
            for proposal in again { enqueue(proposal, for: id) }
            return
        }
        group.proposer.requeue(again)
        schedule.touch(group)
    }

    // MARK: parked proposals

    /// Queues parked proposals whose group now has a leader. They go behind the group's queued proposals, which are
    /// older.
    func retryParked() {
        guard !parked.isEmpty else { return }
        for id in parked.groups { retryParked(of: id) }
    }

    /// Retries one group only, because thousands of groups may find a leader at once.
    func retryParked(of id: GroupID) {
        guard parked.holds(id) else { return }
        let group = group(id)
        let hasLeader = group?.core.leader != nil
        var waiting = parked.take(of: id)
        waiting.removeAll { proposal in
            expire(proposal, hasLeader: hasLeader) || refuseIfUnsupported(proposal)
        }
        waiting = waiting.map { orOlderForm($0) }
        guard let group, hasLeader, mayRelease(&waiting) else { return parked.putInFront(waiting, for: id) }
        let released = passFence(waiting, of: id)
        guard !released.isEmpty else { return }
        for proposal in released { group.proposer.enqueue(proposal) }
        schedule.touch(group)
    }

    /// Fails a parked proposal if it has timed out, and returns whether it did.
    private func expire(_ proposal: Proposal, hasLeader: Bool) -> Bool {
        let limit =
            proposal.mayForward || hasLeader
            ? proposal.deadline : min(proposal.deadline, proposal.leaderDeadline)
        guard limit <= now else { return false }
        proposal.answer(
            .failure(
                isFenced(proposal)
                    ? fenceError(proposal.requiredLevel) : .unavailable("no leader was found in time")))
        return true
    }
}
