// Membership changes (thesis §4) take effect when they are applied, as in etcd-io/raft. Three rules make that safe
// (etcd #7625, #12359). A leader appends a change only after applying the previous one. A member does not campaign
// while a committed change is unapplied. A member with a change in its log knows that all earlier changes are
// committed. The core must never use the members of an unapplied entry.

extension RaftCore {
    /// The commit index that the log itself proves: the second-newest change, which the leader applied before it
    /// appended the newest. This also holds after a crash that left an older commit index on disk.
    static func provenCommit(by changes: [LogIndex]) -> LogIndex {
        for position in changes.indices.dropFirst() {
            precondition(changes[position - 1] < changes[position], "changes of the members are listed in log order")
        }
        if changes.count < 2 || Mutant.isOn(.restartForgetsCommit) { return 0 }
        return changes[changes.count - 2]
    }

    /// Whether a change is committed but not yet applied.
    var hasUnappliedChange: Bool { configurationEntries.first.map { $0 <= commitIndex } ?? false }

    /// The last committed entry that the host may apply.
    ///
    /// A membership change waits until its commit index is durable. Otherwise, after a restart of all nodes, no member
    /// could tell that the new configuration is in effect.
    public var applicableIndex: LogIndex {
        guard let held = configurationEntries.first(where: { $0 > durableCommit }), held <= commitIndex,
            !Mutant.isOn(.changeBeforeItsCommit)
        else { return commitIndex }
        return held - 1
    }

    /// Persists the commit index if a membership change waits for that. It is capped at the durable index, because a
    /// higher one could name an overwritten entry that a crash brings back.
    mutating func persistCommitOfChange(_ ready: inout Ready) {
        let bound = min(commitIndex, durableIndex)
        guard let change = configurationEntries.last(where: { $0 <= bound }), change > emittedCommit else { return }
        emitHardState(&ready)
    }

    mutating func noteDurableCommit(_ index: LogIndex, _ ready: inout Ready) {
        if index <= durableCommit { return }
        let before = applicableIndex
        durableCommit = index
        let now = applicableIndex
        if now > before { ready.commit = now }
    }

    /// Appends a change of the members, whose encoding takes `byteCount` bytes (0 for ``ConfigurationChange/leave`` and
    /// only for that). Returns its index; it acts once it is applied.
    public mutating func propose<Log: LogReader>(
        _ change: ConfigurationChange, byteCount: UInt32, log reader: borrowing Log, into ready: inout Ready
    ) throws(ConfigurationRefused) -> LogIndex {
        precondition(change.isLeave == (byteCount == 0), "only the change that leaves has no bytes")
        guard role == .leader else { throw .dropped(.notLeader(leader: leader)) }
        if transferTarget != nil { throw .dropped(.transferring) }
        if appliedIndex < configurationBarrier && !Mutant.isOn(.twoChangesInFlight) { throw .pending }
        let next = try configuration.applying(change)
        for member in progress where member.isRecovering && !member.isVoter {
            // A recovering member can't vote, so a majority that needs it could not elect a leader.
            if next.voters.contains(member.id) { throw .recovering(member.id) }
        }
        if isAsleep { wake(&ready) }
        return appendChange(byteCount: byteCount, reader, &ready)
    }

    private mutating func appendChange<Log: LogReader>(
        byteCount: UInt32, _ reader: borrowing Log, _ ready: inout Ready
    ) -> LogIndex {
        let index = lastIndex + 1
        ready.entries.append(EntryHeader(index: index, term: term, kind: .configuration, byteCount: byteCount))
        log.append(term: term, count: 1)
        configurationEntries.append(index)
        configurationBarrier = index
        idleTicks = 0
        broadcastAppend(reader, &ready)
        return index
    }

    /// The oldest unapplied change is applied, with everything before it.
    mutating func configurationApplied<Log: LogReader>(
        _ change: ConfigurationChange, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        guard let index = configurationEntries.first, index <= commitIndex else {
            preconditionFailure("the host applied a change of the members that is not committed in this log")
        }
        configurationEntries.removeFirst()
        appliedIndex = max(appliedIndex, index)
        if let next = try? configuration.applying(change) {
            become(next, &ready)
            if role == .leader { lead(next, reader, &ready) }
        }
        leaveJointIfDue(reader, &ready)
        if let order = heldOrder {
            heldOrder = nil
            receiveTimeoutNow(order, reader, &ready)
        }
    }

    /// Takes the members of an installed snapshot.
    mutating func adoptSnapshot(_ message: Message, _ members: Configuration, _ ready: inout Ready) {
        guard ready.snapshot == SnapshotPoint(index: message.index, term: message.logTerm), role == .follower,
            log.base.index == message.index, !Mutant.isOn(.snapshotWithoutMembers)
        else { return }
        become(members, &ready)
    }

    private mutating func become(_ next: Configuration, _ ready: inout Ready) {
        if next == configuration { return }
        configuration = next
        quorum = JointMajority(next)
        ready.configuration = next
        var members: [Progress] = []
        for node in next.members {
            var member = slot(of: node).map { progress[$0] } ?? newcomer(node)
            member.isVoter = quorum.contains(node)
            members.append(member)
        }
        progress = members
    }

    /// A new member starts as active, so that a group of two passes its quorum check before the newcomer first answers.
    private func newcomer(_ node: NodeID) -> Progress {
        var member = Progress(id: node, isVoter: false)
        // One back, so that there is something to send and its answer shows where its log ends.
        member.reset(next: max(lastIndex, 1))
        member.recentActive = true
        if node == id { member.match = durableIndex }
        return member
    }

    /// Adjusts the leader to a new configuration. A removed leader steps down here (thesis §4.2.2). Otherwise the new
    /// majority may already allow more commits and reads.
    private mutating func lead<Log: LogReader>(
        _ next: Configuration, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        voidLease()
        if !isVoter && !Mutant.isOn(.removedLeaderStays) {
            // Send the commit index to the followers, then ask one of them to take over.
            broadcastAppend(reader, &ready)
            resign(&ready)
            return
        }
        if let target = transferTarget, !quorum.contains(target) { transferTarget = nil }
        _ = commitByCounting(&ready)
        broadcastAppend(reader, &ready)
        confirmReads(&ready)
    }

    /// Proposes to leave an applied joint configuration. Any leader does so, because the one that entered it may be
    /// gone. A transfer may block it, so every `applied` input and quorum check retries.
    mutating func leaveJointIfDue<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        guard role == .leader, configuration.isJoint, configuration.leavesAutomatically, transferTarget == nil,
            appliedIndex >= configurationBarrier
        else { return }
        if Mutant.isOn(.autoLeaveOnce) && configurationBarrier == leadershipStart { return }
        _ = appendChange(byteCount: 0, reader, &ready)
    }
}
