// Recovery of a member that lost log entries (a deleted folder, a tail that the disk dropped). It may have acknowledged
// those entries, so it neither votes nor campaigns; otherwise a majority could forget a commit. It follows the leader
// as usual, and its new acknowledgements count.
//
// The member asks the leader for its last index, the target, and has recovered once its durable log matches up to
// there. The target covers every entry that the member acknowledged and that is or can be committed. A message sent
// before the request must never count as the answer. This is the recovery of Viewstamped Replication Revisited, §4.3,
// with the log in place of the state.
//
// A member that knows where its lost log ended still votes, as if it had that log: only for a candidate whose log is
// at least as up to date. One intact replica can then lead a majority of damaged ones (Alagappan et al.,
// "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018).

/// The state of one recovery, which begins at startup or when the member detects the loss.
struct Recovery: Hashable, Sendable {
    /// The lower bits of a message's `context` count the leader's attempts (``Progress/attempt``).
    static let numberShift: UInt64 = 24

    /// A random nonzero id with zero lower bits, drawn anew at each start. The leader echoes it in appends. It is below
    /// `RaftCore.positionMax`, because it travels in the `commit` field and peers drop larger values.
    let number: UInt64
    /// The current leader's last index when it learned of this recovery; nil until it answers.
    var target: LogIndex?
    /// The log matches the current leader's up to this index.
    var matched: LogIndex = 0
    /// Whether the recovery flag was handed to storage.
    var isMarked = false
    /// Ticks without a leader since the member last asked all peers for a target.
    var leaderlessTicks = 0
    /// The lost log had no entry after this one; nil if that is unknown.
    var lostEnd: SnapshotPoint?

    init(drawnFrom random: inout SplitMix64) {
        let drawn = ((random.next() & (RaftCore.positionMax - 1)) >> Self.numberShift) << Self.numberShift
        number = drawn == 0 ? 1 << Self.numberShift : drawn
    }

    /// Resets the progress after a leader change, because a new leader has not seen the request.
    mutating func forgetLeader() {
        target = nil
        matched = 0
    }
}

extension RaftCore {
    /// Whether this member lost log entries and may not vote until a leader has restored them.
    ///
    /// A sole voter never recovers by itself. A leaderless group in which a majority is recovering does so only if
    /// they know where their logs ended, and an intact member has all those entries.
    public var isRecovering: Bool { recovery != nil }

    /// Tells a recovering member the last entry that its log had before the loss, or a later one.
    package mutating func noteLostEnd(_ end: SnapshotPoint) { recovery?.lostEnd = end }

    /// The last entry of this member's log, or of the one that it has lost; nil if that end is unknown.
    package var lastEverHeld: SnapshotPoint? {
        let last = SnapshotPoint(index: lastIndex, term: lastTerm)
        guard let recovery else { return last }
        return recovery.lostEnd.map { ($0.term, $0.index) > (last.term, last.index) ? $0 : last }
    }

    /// Whether an append shows that the current leader lacks an entry that is committed here. That takes a disk which
    /// has lost an acknowledged write unnoticed, or an operator who has accepted a loss.
    package func contradictsCommit(_ append: borrowing Message) -> Bool {
        guard append.index <= commitIndex, append.term >= term else { return false }
        let count = Int(min(commitIndex - append.index, UInt64(append.headers.count)))
        let other = count == 0 ? append.logTerm : append.headers[count - 1].term
        // The entry may be trimmed here. Its term was at most that of the last committed one.
        let own = log.term(at: append.index + UInt64(count)) ?? min(other, log.term(at: commitIndex) ?? other)
        return own != other && own < append.term
    }

    /// The voters that this leader is rebuilding.
    package var recoveringVoters: [NodeID] { progress.filter { $0.isVoter && $0.isRecovering }.map(\.id) }

    /// Whether a candidate has every committed entry that this member may have acknowledged and lost.
    func hasAllThatWasLost(_ request: Message) -> Bool {
        guard let recovery else { return true }
        return recovery.lostEnd.map { (request.logTerm, request.index) >= ($0.term, $0.index) } ?? false
    }

    /// Whether the other voters can commit without a follower while it is rebuilt. In a group of two, the leader is
    /// enough. The members must not be changing, because the next configuration may need the follower.
    /// - Parameter isFit: tells whether a node can take entries.
    package func canSpare(_ follower: NodeID, counting isFit: (NodeID) -> Bool) -> Bool {
        let able = progress.count { member in
            let follows = member.recentActive && member.state == .replicate && !member.isRecovering && isFit(member.id)
            return member.isVoter && member.id != follower && (member.id == id || follows)
        }
        return !configuration.isJoint && able >= min(voters.count / 2 + 1, voters.count - 1)
    }

    /// Starts a recovery if a heartbeat shows that this member acknowledged entries that it no longer has.
    mutating func noticeLoss(_ heartbeat: Message) {
        guard !heartbeat.force, max(heartbeat.commit, heartbeat.index) > lastIndex, recovery == nil else { return }
        recovery = Recovery(drawnFrom: &random)
    }

    /// Persists the recovery flag and returns whether it is durable. Until then the log must not grow, because that
    /// would hide the loss after a restart.
    mutating func hasDurableMark(_ ready: inout Ready) -> Bool {
        if durableHardState.isRecovering || Mutant.isOn(.recoveryUnmarked) { return true }
        if recovery?.isMarked == false {
            recovery?.isMarked = true
            emitHardState(&ready)
        }
        return false
    }

    /// Advances the recovery after an append or snapshot proved that the logs match up to `matched`.
    mutating func follow(_ message: Message, matched: LogIndex, _ ready: inout Ready) {
        guard var way = recovery else { return }
        way.matched = max(way.matched, matched)
        let isAnswer = message.context >> Recovery.numberShift == way.number >> Recovery.numberShift
        if message.kind == .append, message.rejectHint > 0, isAnswer || Mutant.isOn(.recoveryTakesAnyAnswer) {
            way.target = message.rejectHint
        }
        recovery = way
        finishRecovery(&ready)
    }

    /// Ends the recovery once the log is durable up to the target.
    mutating func finishRecovery(_ ready: inout Ready) {
        guard let way = recovery, let target = way.target, let leader, min(way.matched, durableIndex) >= target
        else { return }
        recovery = nil
        emitHardState(&ready)
        var answer = message(.appendResponse, to: leader)
        answer.index = min(way.matched, durableIndex)
        answer.context = way.number
        ready.afterDurable.append(answer)
    }

    /// Asks the leader for the end of its log, with every heartbeat until it is known.
    mutating func askForTarget(_ leader: NodeID, _ ready: inout Ready) {
        if let question = questionForTarget(to: leader) { ready.afterDurable.append(question) }
    }

    /// The message with which a recovering member asks for its target; nil if it needs none.
    package func questionForTarget(to leader: NodeID) -> Message? {
        guard let way = recovery, way.target == nil else { return nil }
        var question = message(.appendResponse, to: leader)
        question.reject = true
        question.rejectHint = lastIndex
        question.logTerm = lastTerm
        question.force = true
        question.commit = way.number
        return question
    }

    /// Asks all members for a target while no leader is known. The leader may be asleep, and this member can't wake it
    /// by campaigning.
    mutating func tickRecovery(_ ready: inout Ready) {
        guard leader == nil else {
            recovery?.leaderlessTicks = 0
            return
        }
        recovery?.leaderlessTicks += 1
        guard let ticks = recovery?.leaderlessTicks, ticks >= settings.lossTicks else { return }
        recovery?.leaderlessTicks = 0
        for member in configuration.members where member != id { askForTarget(member, &ready) }
    }

    /// Tracks a member's recovery on the leader. Returns true if `answer` must not be processed as a normal response.
    mutating func noteRecovery<Log: LogReader>(
        _ slot: Int, _ answer: Message, _ reader: borrowing Log, _ ready: inout Ready
    ) -> Bool {
        if !answer.force {
            // The answer predates the loss unless it echoes the recovery number. If it does, the member has recovered.
            guard progress[slot].isRecovering else { return false }
            let number = progress[slot].recovery >> Recovery.numberShift
            if answer.context >> Recovery.numberShift != number { return true }
            progress[slot].recoveryTarget = 0
            return false
        }
        if Mutant.isOn(.lossUnnoticed) { return false }
        let isQuestion = answer.reject && answer.index == 0
        if answer.commit != progress[slot].recovery {
            if transferTarget == answer.from { transferTarget = nil }
            let next = (answer.reject ? answer.rejectHint : answer.index) + 1
            progress[slot].beginRecovery(number: answer.commit, target: lastIndex, next: next)
        } else if isQuestion && progress[slot].isRecovering {
            // A probe from before the log's start would offer a member the snapshot that it has just installed.
            progress[slot].askAgain(after: answer.rejectHint >= snapshot.index ? snapshot.index : 0)
        } else {
            return isQuestion
        }
        _ = sendAppend(to: slot, evenIfEmpty: true, reader, &ready)
        return true
    }
}
