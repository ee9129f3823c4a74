// The leader's side of replication: sending appends and heartbeats, reading the answers, committing by counting durable
// copies, and the completions of the node's own storage. It must never count an entry of an earlier term (paper §5.4.2,
// figure 8), nor its own copy before its disk has it.

extension RaftCore {
    // MARK: Sending

    mutating func broadcastAppend<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        for slot in progress.indices where progress[slot].id != id { replicate(to: slot, reader, &ready) }
    }

    /// Sends all that may be sent now: entries while the window has capacity, else the commit index if that is news and
    /// ``Settings/announcesCommits`` says so.
    mutating func replicate<Log: LogReader>(to slot: Int, _ reader: borrowing Log, _ ready: inout Ready) {
        var hasSent = false
        while sendAppend(to: slot, evenIfEmpty: false, reader, &ready) { hasSent = true }
        if !hasSent, settings.announcesCommits || !configurationEntries.isEmpty {
            announceCommit(to: slot, reader, &ready)
        }
    }

    /// Tells a member the commit index if that is news.
    mutating func announceCommit<Log: LogReader>(to slot: Int, _ reader: borrowing Log, _ ready: inout Ready) {
        guard progress[slot].state == .replicate, progress[slot].canBumpCommit(commitIndex) else { return }
        // Wait for the member's last acknowledgement or for the next entries: it applies only durable entries anyway.
        // Don't wait during a membership change, which may remove this leader first.
        guard progress[slot].window.sent.isEmpty || !configurationEntries.isEmpty else { return }
        // The member need not answer if it has already acknowledged everything.
        let needsNoAnswer = progress[slot].window.sent.isEmpty && !progress[slot].isRecovering
        if sendAppend(to: slot, evenIfEmpty: true, reader, &ready), needsNoAnswer {
            ready.messages[ready.messages.count - 1].force = true
        }
    }

    /// The most entry bytes in a probe. They may be wasted, because a probe can name the wrong position or arrive late.
    static let probeBytesMax = 4096

    /// Sends one append. True when a message left.
    mutating func sendAppend<Log: LogReader>(
        to slot: Int, evenIfEmpty: Bool, _ reader: borrowing Log, _ ready: inout Ready
    ) -> Bool {
        if progress[slot].isWaiting || progress[slot].awaitsEntries || progress[slot].state == .snapshot {
            return false
        }
        if extendUndrained(slot, &ready) { return true }
        let previous = progress[slot].next - 1
        guard let previousTerm = log.term(at: previous) else {
            requireSnapshot(slot, &ready)
            return false
        }
        var entries = EntryHeaders()
        var bytes = 0
        let isProbe = progress[slot].state == .probe
        if previous < lastIndex && (isProbe || !progress[slot].isWindowFull(settings)) {
            let open = progress[slot].openBytes
            let bytesMax = min(isProbe ? Self.probeBytesMax : max(open, Self.unheldBytesMax), settings.appendBytesMax)
            let undrained = ready.entries.first?.index ?? lastIndex + 1
            if previous + 1 >= undrained {
                entries = undrainedEntries(from: Int(previous + 1 - undrained), bytesMax: bytesMax, ready)
            } else {
                switch reader.entries(from: previous + 1, through: undrained - 1, maxBytes: bytesMax) {
                case .entries(let found):
                    precondition(found.first?.index == previous + 1, "the log reader answered with other entries")
                    entries = EntryHeaders(found)
                case .pending:
                    // A probe works just as well without entries.
                    if isProbe { break }
                    progress[slot].awaitsEntries = true
                    if open > 0 { return false }
                case .compacted:
                    requireSnapshot(slot, &ready)
                    return false
                }
            }
            for entry in entries { bytes += Int(entry.byteCount) }
            if isProbe && bytes > Self.probeBytesMax { (entries, bytes) = (EntryHeaders(), 0) }
            if !isProbe, open <= 0,
                progress[slot].allowedBytes < 0 || progress[slot].window.bytes + bytes > Self.unheldBytesMax
            {
                (entries, bytes, progress[slot].awaitsEntries) = (EntryHeaders(), 0, true)
            }
            // While entries are throttled, an empty append is only needed to reveal the loss of earlier ones.
            if progress[slot].awaitsEntries, progress[slot].window.sent.isEmpty { return false }
        }
        if entries.isEmpty && !evenIfEmpty && !(isProbe && previous < lastIndex) { return false }
        let last = previous + UInt64(entries.count)
        progress[slot].noteSent(
            count: entries.count, bytes: bytes, commit: min(commitIndex, last), settings: settings)
        var append = message(.append, to: progress[slot].id)
        append.index = previous
        append.logTerm = previousTerm
        append.commit = commitIndex
        append.headers = entries
        append.context = progress[slot].context
        append.rejectHint = progress[slot].recoveryTarget
        ready.messages.append(append)
        return true
    }

    /// Adds the newest entries to the append that the host has not drained yet: the proposals of one turn, up to
    /// `appendBytesMax`, leave as one message to each member, and come back as one acknowledgement. Only if that append
    /// is the last message to the member, so that nothing overtakes it.
    private mutating func extendUndrained(_ slot: Int, _ ready: inout Ready) -> Bool {
        let next = progress[slot].next
        guard progress[slot].state == .replicate, next <= lastIndex, let undrained = ready.entries.first?.index,
            next >= undrained, let place = lastUndrained(to: progress[slot].id, ready)
        else { return false }
        let count = ready.messages[place].headers.count
        guard ready.messages[place].kind == .append, ready.messages[place].term == term, count > 0,
            ready.messages[place].index + UInt64(count) + 1 == next
        else { return false }
        var capacity = settings.appendBytesMax - progress[slot].window.newestBytes(endingAt: next - 1)
        capacity = min(capacity, progress[slot].openBytes)
        var added = 0
        var bytes = 0
        let start = Int(next - undrained)
        for position in start..<ready.entries.count {
            let size = Int(ready.entries[position].byteCount)
            if size > capacity { break }
            capacity -= size
            bytes += size
            added += 1
        }
        if added == 0 { return false }
        ready.messages[place].headers.append(contentsOf: ready.entries[start..<start + added])
        ready.messages[place].commit = commitIndex
        let last = next + UInt64(added) - 1
        progress[slot].noteExtended(last: last, bytes: bytes, commit: min(commitIndex, last), settings: settings)
        return true
    }

    /// The newest message to `member` among the last few that were not drained.
    private func lastUndrained(to member: NodeID, _ ready: borrowing Ready) -> Int? {
        var place = ready.messages.count - 1
        let lowest = max(0, ready.messages.count - progress.count)
        while place >= lowest {
            if ready.messages[place].to == member { return place }
            place -= 1
        }
        return nil
    }

    /// Headers that the host has not drained yet, from a position in `ready` on: at least one, and otherwise at most
    /// `bytesMax`.
    private func undrainedEntries(from start: Int, bytesMax: Int, _ ready: borrowing Ready) -> EntryHeaders {
        var end = start
        var bytes = 0
        while end < ready.entries.count {
            bytes += Int(ready.entries[end].byteCount)
            if end > start && bytes > bytesMax { break }
            end += 1
        }
        return EntryHeaders(ready.entries[start..<end])
    }

    /// Requests a snapshot for an active member. For a silent one, its next heartbeat response triggers the request.
    private mutating func requireSnapshot(_ slot: Int, _ ready: inout Ready) {
        if !progress[slot].recentActive { return }
        progress[slot].becomeSnapshot()
        ready.snapshotsNeeded.append(progress[slot].id)
    }

    /// Heartbeats carry min(match, commit): a higher index could commit entries that the member got from another
    /// leader.
    mutating func broadcastHeartbeat(_ ready: inout Ready) {
        heartbeatElapsed = 0
        if settings.leaseReads {
            // Each round gets a number of its own, so that its echo proves this round and no older one.
            reads.newestSequence += 1
            lease.noteRound(reads.newestSequence)
        }
        reads.noteRoundSent()
        for slot in progress.indices where progress[slot].id != id {
            var heartbeat = message(.heartbeat, to: progress[slot].id)
            heartbeat.commit = Mutant.isOn(.heartbeatFullCommit) ? commitIndex : min(progress[slot].match, commitIndex)
            // The match index lets the member detect that its disk lost acknowledged entries.
            heartbeat.index = progress[slot].match
            progress[slot].mayResend = true
            heartbeat.context = reads.newestSequence
            progress[slot].sentCommit = max(progress[slot].sentCommit, heartbeat.commit)
            ready.messages.append(heartbeat)
        }
    }

    // MARK: Answers

    mutating func receiveAppendResponse<Log: LogReader>(
        _ message: Message, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        guard role == .leader, let slot = slot(of: message.from) else { return }
        progress[slot].recentActive = true
        if noteRecovery(slot, message, reader, &ready) { return }
        if message.reject {
            receiveRejection(slot, message, reader, &ready)
            return
        }
        guard message.index <= lastIndex else {
            // The member has committed more than this log holds. A probe without entries could not show it that, but
            // one at the log's end does; see ``contradictsCommit(_:)``.
            if progress[slot].state == .probe { progress[slot].next = lastIndex + 1 }
            return
        }
        let isProbeAnswer = progress[slot].state == .probe && progress[slot].isProbeAnswer(message)
        let isNews = progress[slot].update(match: message.index, endsWait: isProbeAnswer)
        guard isNews || isProbeAnswer else { return }
        switch progress[slot].state {
        case .probe: if isProbeAnswer { progress[slot].becomeReplicate() }
        case .snapshot:
            if progress[slot].match >= log.base.index { progress[slot].becomeReplicate() }
        case .replicate: progress[slot].window.free(through: message.index)
        }
        if commitByCounting(&ready) { broadcastAppend(reader, &ready) }
        replicate(to: slot, reader, &ready)
        if transferTarget == message.from && progress[slot].match == lastIndex { sendTimeoutNow(to: slot, &ready) }
    }

    private mutating func receiveRejection<Log: LogReader>(
        _ slot: Int, _ message: Message, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        if progress[slot].isLate(message.context) && !Mutant.isOn(.lateAnswersResend) { return }
        // Skip whole terms, as the follower did for its hint. If the terms at the hint are equal, the logs match up to
        // there.
        var hint = message.rejectHint
        if message.logTerm > 0 { hint = log.lastPosition(atMost: hint, term: message.logTerm).index }
        let isExact = hint == message.rejectHint && log.term(at: hint) == message.logTerm
        guard progress[slot].decrease(rejected: message.index, hint: hint, isExact: isExact) else { return }
        replicate(to: slot, reader, &ready)
    }

    /// A heartbeat response proves that the link works, so the leader sends an append, possibly empty, whose answer
    /// reveals lost messages. It does so once per heartbeat round, because many responses arrive together after a
    /// pause.
    mutating func receiveHeartbeatResponse<Log: LogReader>(
        _ message: Message, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        guard role == .leader, let slot = slot(of: message.from) else { return }
        progress[slot].recentActive = true
        if progress[slot].mayResend || Mutant.isOn(.lateAnswersResend) {
            progress[slot].mayResend = false
            if !Mutant.isOn(.probeNeverResumes) { progress[slot].isWaiting = false }
            progress[slot].awaitsEntries = false
            let isKnown = progress[slot].match >= lastIndex && progress[slot].state != .probe
            if !isKnown || progress[slot].isRecovering {
                _ = sendAppend(to: slot, evenIfEmpty: true, reader, &ready)
            }
        }
        confirmReads(slot, message.context, &ready)
    }

    mutating func entriesAvailable<Log: LogReader>(_ reader: borrowing Log, _ ready: inout Ready) {
        if role != .leader { return }
        for slot in progress.indices where progress[slot].awaitsEntries {
            progress[slot].awaitsEntries = false
            replicate(to: slot, reader, &ready)
        }
    }

    mutating func unreachable(_ peer: NodeID) {
        guard role == .leader, let slot = slot(of: peer) else { return }
        progress[slot].noteUnreachable()
        // A leader that hears nobody must not fall asleep before its next check of the quorum.
        if settings.quiesceTicks > 0, settings.quiesceTicks <= pace.lossTicks + patienceTicks {
            progress[slot].recentActive = false
        }
        guard patienceTicks > 0 else { return }
        // The host has been patient with the member already. Without a majority, the next check must not wait again.
        (progress[slot].recentActive, progress[slot].wasActive) = (false, false)
        let majority = quorum.result { node in
            node == id || self.slot(of: node).map { progress[$0].isLive } ?? true ? .granted : .rejected
        }
        guard majority != .won else { return }
        (electionElapsed, heartbeatElapsed) = (max(electionElapsed, patienceTicks), patienceTicks)
    }

    mutating func snapshotFinished(_ peer: NodeID, _ index: LogIndex) {
        guard role == .leader, let slot = slot(of: peer), progress[slot].state == .snapshot else { return }
        progress[slot].snapshotFinished(index: min(index, lastIndex))
    }

    // MARK: Commit

    /// The newest entry that this member need not send to another.
    package var replicatedIndex: LogIndex {
        guard role == .leader else { return lastIndex }
        return progress.indices.reduce(lastIndex) { min($0, progress[$1].match) }
    }

    /// Whether the next commit can do without a member: this leader and the voters that come before the member are a
    /// majority, and none of them is behind it. Voters count upwards from the leader's id and wrap around, so that
    /// leaders on different nodes treat different members as spare.
    package func isSpare(_ member: NodeID) -> Bool {
        guard role == .leader, transferTarget == nil, configurationEntries.isEmpty, !configuration.isJoint,
            let spare = slot(of: member), isFollowing(spare)
        else { return false }
        let distance = member.rawValue &- id.rawValue
        let result = quorum.result { node in
            guard node != id else { return .granted }
            guard node.rawValue &- id.rawValue < distance, let slot = slot(of: node) else { return .rejected }
            return isFollowing(slot) && progress[slot].match >= progress[spare].match ? .granted : .rejected
        }
        return result == .won
    }

    private func isFollowing(_ slot: Int) -> Bool { progress[slot].state == .replicate && !progress[slot].isRecovering }

    /// Whether only this leader's own log write delays a commit.
    public var awaitsOwnDisk: Bool {
        guard role == .leader, durableIndex < lastIndex else { return false }
        let agreed = quorum.agreed { node in
            node == id ? lastIndex : slot(of: node).map { progress[$0].match } ?? 0
        }
        return agreed > commitIndex
    }

    /// Moves the commit index to the newest entry of the own term that a majority holds durably. True when it moved.
    mutating func commitByCounting(_ ready: inout Ready) -> Bool {
        let agreed = quorum.agreed { node in
            guard let slot = slot(of: node) else { return 0 }
            return node == id && Mutant.isOn(.leaderCountsUndurable) ? lastIndex : progress[slot].match
        }
        let isOwn = log.term(at: agreed) == term || Mutant.isOn(.commitEarlierTerm)
        guard agreed > commitIndex, isOwn else { return false }
        let isFirst = !hasCommittedInTerm
        advanceCommit(to: agreed, &ready)
        uncommitted.release(through: agreed)
        if isFirst { admitWaitingReads(&ready) }
        return true
    }

    /// Records that the log is durable up to `index`, whose entry had `entryTerm` when it was submitted.
    ///
    /// Two guards reject a write that was overwritten meanwhile (etcd-io/raft `rawnode.go`, ABA). The entry must still
    /// have that term. And after a truncation in term T, completions count only once a hard state of term T or newer is
    /// durable. Storage is FIFO and a log is truncated at most once per term, so all earlier writes were reported by
    /// then.
    mutating func appendDurable<Log: LogReader>(
        _ index: LogIndex, _ entryTerm: Term, _ reader: borrowing Log, _ ready: inout Ready
    ) {
        let isBehindFence = durableHardState.term < truncationTerm && !Mutant.isOn(.appendFence)
        let isSameEntry = log.term(at: index) == entryTerm || (Mutant.isOn(.appendABA) && index <= lastIndex)
        guard isSameEntry, !isBehindFence || Mutant.isOn(.appendABA), index > durableIndex else { return }
        durableIndex = index
        if !configurationEntries.isEmpty { persistCommitOfChange(&ready) }
        if isRecovering { finishRecovery(&ready) }
        guard role == .leader, let slot = slot(of: id) else { return }
        progress[slot].match = index
        if commitByCounting(&ready) { broadcastAppend(reader, &ready) }
    }
}
