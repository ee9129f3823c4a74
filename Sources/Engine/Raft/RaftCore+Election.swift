// Elections: timers, PreVote (thesis §9.6), votes, the change of role, CheckQuorum (thesis §6.2), leadership transfer
// (thesis §3.10). A vote must never leave the node before it is durable, and never be cleared within its term.

extension RaftCore {
    mutating func tick<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        if stallTicksLeft > 0 { stallTicksLeft -= 1 }
        if recovery != nil { tickRecovery(&ready) }
        if settings.leaseReads { promiseElapsed = min(promiseElapsed + 1, settings.lossTicks) }
        if isAsleep { return }
        electionElapsed += 1
        if role == .leader {
            tickLeader(reader, &ready)
            return
        }
        expireForwardedReads(&ready)
        if electionElapsed >= electionDeadline { electionTimedOut(reader, &ready) }
    }

    /// See ``Pace/patienceTicks``.
    var patienceTicks: Int { leader == nil ? 0 : pace.patienceTicks }

    /// What an idle leader adds between its heartbeats to patient followers, unless a lease depends on them.
    private var idleGapTicks: Int { settings.leaseReads ? 0 : patienceTicks / 3 }

    private var heartbeatTicks: Int { settings.heartbeatTicks + (pace.isPatienceShared && isIdle ? idleGapTicks : 0) }

    /// The silence at which the election timer fires. An idle leader's gap must not use up the patience.
    private var electionDeadline: Int {
        electionTimeout + patienceTicks + (commitIndex == lastIndex ? idleGapTicks : 0)
    }

    /// Handles the election timeout, which is at least the loss time if a leader is known. A member that may not
    /// campaign forgets its leader; otherwise it would refuse other candidates forever.
    private mutating func electionTimedOut<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        // Another try would only put one more write behind the one that is late.
        if role == .candidate && isVoteUnderWay { return }
        electionElapsed = 0
        if mayCampaign && !isPromised && !isVoteUnderWay {
            campaign(reader, &ready)
        } else if (leader != nil || role != .follower) && !Mutant.isOn(.bystanderKeepsLeader) {
            becomeFollower(term, leader: nil, &ready)
        }
    }

    /// Whether the term or vote is not yet durable. Thousands of groups may sync votes at once. The disk's queue then
    /// takes longer than an election timeout, and each retry would lengthen it.
    private var isVoteUnderWay: Bool { durableHardState.term != term || durableHardState.vote != vote }

    /// Extends the timeout after a slow vote write, assuming that other disks are as busy. If a candidate's write took
    /// more than one tick, it waits twice that time for other votes, and at least the loss time. A voter restarts its
    /// timer when its vote can be sent.
    private mutating func allowForBusyDisks() {
        if role == .candidate {
            let wait = electionElapsed > 1 ? max(2 * electionElapsed, pace.lossTicks) : 0
            electionTimeout = max(electionTimeout, electionElapsed + min(wait, settings.stallTicks))
        } else if leader == nil {
            electionElapsed = 0
        }
    }

    /// Delays a leaderless follower's next campaign by `ticks`, to let a better candidate go first.
    public mutating func postponeElection(by ticks: Int) {
        if role == .follower, leader == nil { electionTimeout += max(0, ticks) }
    }

    /// Makes a leaderless follower campaign after `ticks`. The host uses this to stagger candidates.
    public mutating func seekElection(after ticks: Int) {
        if role == .follower, leader == nil { electionTimeout = electionElapsed + max(1, ticks) }
    }

    private mutating func tickLeader<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        heartbeatElapsed += 1
        lease.tick(settings)
        if electionElapsed >= pace.lossTicks + patienceTicks {
            electionElapsed = 0
            transferTarget = nil
            if settings.checkQuorum && !checkQuorum() && !Mutant.isOn(.noQuorumCheck) {
                resignUnheard(&ready)
                return
            }
            leaveJointIfDue(reader, &ready)
        } else if electionElapsed >= pace.lossTicks, transferTarget != nil {
            transferLeadership(to: id, reader, &ready)
        }
        if sleepIfIdle(&ready) { return }
        if heartbeatElapsed >= heartbeatTicks { broadcastHeartbeat(&ready) }
        if settings.announcesCommits { return }
        let before = ready.messages.count
        for slot in progress.indices where progress[slot].id != id { announceCommit(to: slot, reader, &ready) }
        // Every member has just acknowledged the whole log, and hears of its commit now. A heartbeat would say no more.
        let isToldToAll = progress.count > 1 && ready.messages.count - before == progress.count - 1
        if isToldToAll, isIdle, !settings.leaseReads { heartbeatElapsed = 0 }
    }

    /// How many of the next ticks only advance timers. A host may hold them back until the next input.
    package var quietTicks: Int {
        guard !isAsleep, recovery == nil, stallTicksLeft == 0, !settings.leaseReads, reads.count == 0 else { return 0 }
        guard role == .leader else { return max(electionDeadline - electionElapsed - 1, 0) }
        for slot in progress.indices where progress[slot].id != id && progress[slot].canBumpCommit(commitIndex) {
            return 0
        }
        let untilSleep = settings.quiesceTicks == 0 ? Int.max : settings.quiesceTicks - idleTicks
        let untilCheck = pace.lossTicks + (transferTarget == nil ? patienceTicks : 0) - electionElapsed
        return max(min(heartbeatTicks - heartbeatElapsed, untilCheck, untilSleep) - 1, 0)
    }

    /// True when a majority was heard from since the last check.
    private mutating func checkQuorum() -> Bool {
        let isActive = quorum.result { node in
            guard node != id, let slot = slot(of: node) else { return .granted }
            return progress[slot].recentActive ? .granted : .rejected
        }
        for slot in progress.indices {
            progress[slot].wasActive = exchange(&progress[slot].recentActive, with: false)
        }
        return isActive == .won
    }

    /// Draws a new timeout: the loss time while a leader is known or none was sought yet, else the shorter retry time.
    /// The retry time doubles with each try, three times at most and up to the loss time, to allow for slow disks and
    /// links.
    mutating func resetElectionTimer() {
        electionElapsed = 0
        let loss = pace.lossTicks..<pace.lossTicks * 2
        if leader != nil || campaigns == 0 {
            electionTimeout = random.next(in: loss) + settings.priorityDelayTicks
            return
        }
        let scale = 1 << min(campaigns - 1, 3)
        let lower = min(pace.retryTicks.lowerBound * scale, loss.lowerBound)
        let upper = min(pace.retryTicks.upperBound * scale, loss.upperBound)
        electionTimeout = random.next(in: lower..<max(upper, lower + 1))
    }

    mutating func becomeFollower(_ newTerm: Term, leader newLeader: NodeID?, _ ready: inout Ready) {
        precondition(newTerm >= term, "terms never fall")
        dropReads(&ready)
        if newTerm > term || Mutant.isOn(.voteClearedInTerm) {
            term = newTerm
            vote = nil
            emitHardState(&ready)
        }
        role = .follower
        leader = newLeader
        isAsleep = false
        lease = Lease()
        heldOrder = nil
        recovery?.forgetLeader()
        if newLeader != nil { campaigns = 0 }
        transferTarget = nil
        uncommitted.removeAll()
        resetElectionTimer()
    }

    /// Starts an election, with a PreVote round where that is on.
    mutating func campaign<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        guard role != .leader, mayCampaign, !isPromised else { return }
        if settings.preVote && !quorum.isSole(id) {
            startPreVote(&ready)
        } else {
            startElection(force: false, &ready)
        }
    }

    private mutating func startPreVote(_ ready: inout Ready) {
        startCandidacy(.preCandidate, &ready)
        setAnswer(of: id, .granted)
        requestVotes(.preVote, term: term + 1, force: false, into: &ready.messages)
    }

    private mutating func startElection(force: Bool, _ ready: inout Ready) {
        startCandidacy(.candidate, &ready)
        term += 1
        vote = id
        emitHardState(&ready)
        // The requests wait until the log and the vote are durable. Otherwise a late answer could elect a restarted
        // node whose log is shorter than it claimed. The node's own vote counts in `hardStateDurable`.
        if Mutant.isOn(.voteRequestBeforeDurable) {
            requestVotes(.vote, term: term, force: force, into: &ready.messages)
        }
        requestVotes(.vote, term: term, force: force, into: &ready.afterDurable)
    }

    private mutating func startCandidacy(_ newRole: Role, _ ready: inout Ready) {
        dropReads(&ready)
        heldOrder = nil
        // PreVote and the election after it are one try.
        if role != .preCandidate || newRole == .preCandidate { campaigns += 1 }
        role = newRole
        if newRole != .preCandidate || !Mutant.isOn(.preCandidateKeepsLeader) { leader = nil }
        for slot in progress.indices { progress[slot].answer = .none }
        resetElectionTimer()
    }

    private func requestVotes(_ kind: Message.Kind, term: Term, force: Bool, into messages: inout [Message]) {
        for member in progress where member.isVoter && member.id != id {
            var request = Message(kind, from: id, to: member.id, term: term)
            request.index = lastIndex
            request.logTerm = lastTerm
            request.commit = commitIndex
            request.context = log.term(at: commitIndex) ?? 0
            request.force = force
            messages.append(request)
        }
    }

    /// Votes for the first candidate of a term whose log is at least as up to date (paper §5.2, §5.4.1). A learner
    /// votes too: it may have been promoted without knowing it yet (etcd #10998).
    mutating func answerVote(_ request: Message, _ ready: inout Ready) {
        let isPre = request.kind == .preVote
        let isFree = vote == request.from || (vote == nil && leader == nil) || (isPre && request.term > term)
        // A recovering member may have lost entries that it acknowledged.
        let isWhole = hasAllThatWasLost(request) || Mutant.isOn(.recoveringVotes)
        // The promise to the last leader holds even if the term has advanced since.
        let isPromisedAway = isPromised && !request.force
        let isUpToDate =
            request.logTerm > lastTerm || (request.logTerm == lastTerm && request.index >= lastIndex)
        let isGranted = isFree && isUpToDate && isWhole && !isPromisedAway
        var answer =
            isGranted ? message(isPre ? .preVoteResponse : .voteResponse, to: request.from) : refusal(of: request)
        if isPre {
            if isGranted { answer.term = request.term }
            if !isUpToDate && !isPromisedAway { outrun(request) }
            // Delay the answer while a vote is being written: a real vote could not be sent sooner either.
            if isVoteUnderWay { ready.afterDurable.append(answer) } else { ready.messages.append(answer) }
            return
        }
        if !isUpToDate && !isPromisedAway { outrun(request) }
        if isGranted {
            // If a leader is known, only its appends and heartbeats reset the timer.
            if leader == nil { electionElapsed = 0 }
            if vote != request.from {
                vote = request.from
                emitHardState(&ready)
            }
        }
        if Mutant.isOn(.voteBeforeDurable) { ready.messages.append(answer) } else { ready.afterDurable.append(answer) }
    }

    /// Builds a refusal that carries the commit index, because the candidate's configuration may be outdated.
    func refusal(of request: Message) -> Message {
        var answer = message(request.kind == .preVote ? .preVoteResponse : .voteResponse, to: request.from)
        answer.reject = true
        if Mutant.isOn(.refusalHidesCommit) { return answer }
        answer.commit = commitIndex
        answer.logTerm = log.term(at: commitIndex) ?? 0
        return answer
    }

    /// Campaigns soon after refusing a candidate with a shorter log, if no leader is known and this node's vote is
    /// free. Otherwise a handover to a lagging member would cost a whole loss time.
    private mutating func outrun(_ request: Message) {
        let isFree = vote == nil || request.term > term
        guard role == .follower, leader == nil, isFree, quorum.contains(request.from), !isRecovering else { return }
        electionTimeout = min(electionTimeout, electionElapsed + 1 + random.next(in: settings.forgetTicks))
    }

    mutating func receiveVote<Log: LogReader>(
        _ message: Message, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        let isPre = message.kind == .preVoteResponse
        if message.reject && learnCommit(message.commit, message.logTerm, &ready) { return }
        guard role == (isPre ? .preCandidate : .candidate) else { return }
        if isPre && !message.reject && message.term != term + 1 { return }
        setAnswer(of: message.from, message.reject ? .rejected : .granted)
        countVotes(reader, &ready)
    }

    /// Adopts the commit index from a vote request or refusal of any term (tikv/raft-rs, `maybe_commit_by_vote`).
    ///
    /// Without this a group can be stuck forever: one member may not campaign under its configuration, yet refuses all
    /// others because its log is longer. One example is a leader that removed itself, whose followers missed the commit
    /// and still need its vote. Another is a restarted newcomer that missed its promotion.
    /// - Returns: true if this ended a candidacy under an outdated configuration.
    mutating func learnCommit(_ index: LogIndex, _ entryTerm: Term, _ ready: inout Ready) -> Bool {
        guard role != .leader, index > commitIndex, log.term(at: index) == entryTerm else { return false }
        advanceCommit(to: index, &ready)
        guard hasUnappliedChange, role != .follower else { return false }
        becomeFollower(term, leader: nil, &ready)
        return true
    }

    private mutating func setAnswer(of node: NodeID, _ answer: VoteAnswer) {
        guard let slot = slot(of: node), progress[slot].answer == .none else { return }
        progress[slot].answer = answer
    }

    private mutating func countVotes<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        let result = quorum.result { node in
            guard let slot = slot(of: node) else { return .none }
            return progress[slot].answer
        }
        switch result {
        case .pending: break
        case .lost: becomeFollower(term, leader: nil, &ready)
        case .won where role == .preCandidate: startElection(force: false, &ready)
        case .won: becomeLeader(reader, &ready)
        }
    }

    /// The node's own vote counts once it is on disk: "quorum = self" must not skip the fsync (etcd #14370).
    mutating func hardStateDurable<Log: LogReader>(
        _ state: HardState, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        if state.term < durableHardState.term { return }
        let wasUnderWay = isVoteUnderWay
        durableHardState = state
        if wasUnderWay && !isVoteUnderWay { allowForBusyDisks() }
        noteDurableCommit(state.commit, &ready)
        guard role == .candidate, state.term == term, state.vote == vote else { return }
        setAnswer(of: id, .granted)
        countVotes(reader, &ready)
    }

    private mutating func becomeLeader<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        role = .leader
        leader = id
        campaigns = 0
        electionElapsed = 0
        heartbeatElapsed = 0
        transferTarget = nil
        uncommitted.removeAll()
        reads = PendingReads()
        lease = Lease()
        idleTicks = 0
        leadershipStart = lastIndex + 1
        // Thesis §4.1, Ongaro 2015: no change before an entry of the own term is committed (and here, applied).
        configurationBarrier = leadershipStart
        for slot in progress.indices {
            progress[slot].reset(next: leadershipStart)
            if progress[slot].id == id { progress[slot].match = durableIndex }
        }
        ready.entries.append(EntryHeader(index: leadershipStart, term: term, kind: .noop, byteCount: 0))
        log.append(term: term, count: 1)
        broadcastAppend(reader, &ready)
    }

    /// Handles a broken link to the leader. With PreVote and CheckQuorum a false alarm is harmless: members in contact
    /// with the leader refuse to vote.
    mutating func forgetLeader(_ ready: inout Ready) {
        guard role == .follower, leader != nil else { return }
        becomeFollower(term, leader: nil, &ready)
        electionTimeout = 1 + random.next(in: settings.forgetTicks)
    }

    /// A leader whose disk is stuck must go (hashicorp/raft #666, etcd #13527), and helps its best follower to take
    /// over. A sole voter stays: nobody else could lead.
    mutating func storageStalled(_ ready: inout Ready) {
        if quorum.isSole(id) || Mutant.isOn(.stalledLeaderStays) { return }
        stallTicksLeft = settings.stallTicks
        resign(&ready)
    }

    /// Ends a candidacy or leadership. A leader asks the target of its transfer, or else its best follower, to take
    /// over, if that has all committed entries.
    mutating func resign(_ ready: inout Ready) {
        let chosen = transferTarget.flatMap { slot(of: $0) }.flatMap { progress[$0].match >= commitIndex ? $0 : nil }
        if role == .leader, let successor = chosen ?? mostCompletePeer, progress[successor].match >= commitIndex {
            // This TimeoutNow names no log end: the leadership ends here, so the message can't become stale.
            ready.messages.append(message(.timeoutNow, to: progress[successor].id))
        }
        if role != .follower { becomeFollower(term, leader: nil, &ready) }
    }

    /// Steps down after a failed quorum check, and asks the most up-to-date voter to campaign at once. If the link is
    /// cut in one direction only, followers still receive heartbeats and would otherwise wait another loss time.
    private mutating func resignUnheard(_ ready: inout Ready) {
        let others = progress.indices.filter {
            progress[$0].isVoter && progress[$0].id != id && !progress[$0].isRecovering
        }
        if let slot = others.max(by: { progress[$0].match < progress[$1].match }) {
            ready.messages.append(message(.timeoutNow, to: progress[slot].id))
        }
        becomeFollower(term, leader: nil, &ready)
    }

    /// Returns the best successor of this leader, or nil if there is none.
    ///
    /// It is the recently active voter with the highest match index or, in an idle group, a voter that has the whole
    /// log.
    public func successor(where isWelcome: (NodeID) -> Bool = { _ in true }) -> NodeID? {
        guard role == .leader else { return nil }
        let candidates = progress.filter { $0.isVoter && $0.id != id && !$0.isRecovering && isWelcome($0.id) }
        return candidates.filter(\.recentActive).max { $0.match < $1.match }?.id
            ?? candidates.first { $0.match == lastIndex }?.id
    }

    /// The slot of the voter, other than this node, that is alive and matches furthest.
    private var mostCompletePeer: Int? {
        var best: Int?
        for slot in progress.indices where progress[slot].isVoter && progress[slot].id != id {
            guard progress[slot].recentActive, !progress[slot].isRecovering else { continue }
            if let known = best, progress[known].match >= progress[slot].match { continue }
            best = slot
        }
        return best
    }

    mutating func transferLeadership<Log: LogReader>(
        to target: NodeID, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        guard role == .leader else { return }
        if target == id {
            // The host cancels the transfer. A TimeoutNow already sent may still take effect.
            transferTarget = nil
            leaveJointIfDue(reader, &ready)
            return
        }
        guard target != transferTarget, quorum.contains(target), let slot = slot(of: target),
            !progress[slot].isRecovering
        else { return }
        transferTarget = target
        electionElapsed = 0
        if progress[slot].match < lastIndex { replicate(to: slot, reader, &ready) }
        if progress[slot].match == lastIndex || isNearlyThere(slot) { sendTimeoutNow(to: slot, &ready) }
    }

    /// Whether TimeoutNow may follow the last few entries at once, so that one sync covers them and the target's vote.
    /// If it overtakes them, the target ignores it, and the acknowledgement triggers another. Behind many entries it
    /// would arrive after the transfer timed out.
    private func isNearlyThere(_ slot: Int) -> Bool {
        let member = progress[slot]
        return member.state == .replicate && member.next > lastIndex && member.window.bytes <= settings.appendBytesMax
    }

    mutating func sendTimeoutNow(to slot: Int, _ ready: inout Ready) {
        var order = message(.timeoutNow, to: progress[slot].id)
        order.index = lastIndex
        order.logTerm = lastTerm
        lease.voidThrough = order.index
        ready.messages.append(order)
    }

    /// Campaigns at once, without PreVote. Nothing is appended during a transfer, so a message that names another log
    /// end is from an abandoned one (raft-rs #234). The message waits for an unapplied committed change, because a
    /// leader that removes itself sends both together.
    mutating func receiveTimeoutNow<Log: LogReader>(
        _ message: Message, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        guard role != .leader else { return }
        guard mayCampaign else {
            if hasUnappliedChange && !Mutant.isOn(.earlyOrderIsLost) { heldOrder = message }
            return
        }
        let isUnconditional = message.index == 0 || Mutant.isOn(.staleTimeoutNow)
        guard isUnconditional || (message.index == lastIndex && message.logTerm == lastTerm) else { return }
        startElection(force: true, &ready)
    }
}
