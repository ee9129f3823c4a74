// One Raft group on this node. The group owns the Raft core, and is the only one to give it input. After each input,
// `absorb` turns the core's output into log writes, messages and answers, in the order that the core demands.
//
// The rest belongs to the group's parts, each of which owns its state. A write passes through `proposer`, `log` and
// `applier`. A part keeps no reference to its group, and gets it as an argument when it needs the core or another part.
// Everything here runs on the host's thread and does no I/O.
import Raft
import SegmentedLog

final class Group {
    /// The idle ticks after which a partition sleeps. A single record costs the heartbeats of this time.
    static let partitionQuiesceTicks: Int = 30

    let id: GroupID
    let context: HostContext
    /// Copies of the context's references. Reaching these objects through the context would retain them each time.
    private let schedule: GroupSchedule
    let outbox: Outbox
    /// The schedule's state for this group. It is stored here so that a tick needs no lookup.
    var slot: GroupSchedule.Slot = GroupSchedule.Slot()

    /// Nil for a state machine without files of its own.
    let snapshots: GroupSnapshots?
    let proposer: Proposer
    let log: LogPipeline
    let followers: FollowerLinks
    let applier: Applier
    let reads: GroupReads
    let members: GroupMembers
    let machine: any StateMachine

    private(set) var core: RaftCore
    /// The core's output, until `absorb` has carried it out.
    private var ready: Ready = Ready()
    private(set) var seals: SealTimer = SealTimer()
    private(set) var lag: ApplyLag = ApplyLag()
    /// When this node last began to lead the group, or to hand it over, on the host's clock.
    private(set) var ledSince: UInt64 = 0
    /// What is wrong with the replica's files, while it waits to be rebuilt.
    private(set) var damage: String?
    /// Whether the replica has applied entries that its group has lost. No pass of the scrub can show that.
    private(set) var isDivergent: Bool = false
    /// Set while the replica can't apply entries. It still votes and stores entries, but refuses requests.
    private(set) var halt: RequestError?
    /// Whether the controller has moved the replica to another node.
    private var isLeaving: Bool = false
    var evidence: ReplicaEvidence = ReplicaEvidence()
    /// Whether the log was written since the last ``sweep()``; nil if there is nothing to give back.
    private(set) var isWrittenSinceSweep: Bool?
    /// The status last sent to the host's observer.
    private var publishedStatus: GroupStatus?
    /// Whether the role or the leader has changed since the last ``publish(_:)``.
    private(set) var hasNewLeader: Bool = true
    /// The leader last reported to the operator.
    private var announcedLeader: NodeID?

    /// Restores a group from its opened files.
    /// - Parameter seed: seeds election timeouts, and the numbers of reads and transfers. It differs between starts.
    init(
        log: LogPipeline, hardState: HardState, history: MembershipHistory, machine: any StateMachine,
        context: HostContext, seed: UInt64
    ) {
        (id, self.log, self.machine, self.context) = (log.group, log, machine, context)
        (schedule, outbox) = (context.schedule, context.outbox)
        let (recovery, applied) = (log.file.recovery, machine.appliedAtStart)
        let restored = RaftCore.Restored(
            hardState: hardState, snapshot: SnapshotPoint(index: recovery.firstIndex - 1, term: recovery.previousTerm),
            lastIndex: log.file.lastIndex,
            termStarts: recovery.termStarts.map { TermStart(index: $0.index, term: $0.term) }, commit: applied,
            applied: applied, configurationEntries: history.changes.map(\.index).filter { $0 > applied })
        var settings = context.settings.raft
        settings.announcesCommits = machine.isReadOnFollowers
        if id >= .firstPartition { settings.quiesceTicks = min(settings.quiesceTicks, Self.partitionQuiesceTicks) }
        core = RaftCore(
            id: context.member.id, configuration: history.membership(asOf: applied).configuration, restored: restored,
            settings: settings, seed: seed ^ id.rawValue)
        members = GroupMembers(history: history)
        followers = FollowerLinks(context: context)
        proposer = Proposer(log: log, machine: machine, context: context)
        // The log may prove a commit index above the applied one. The node must apply up to it before it can lead.
        applier = Applier(committed: core.commitIndex, log: log, machine: machine, context: context)
        let base = (seed >> 32) << 32
        reads = GroupReads(group: id, core: core, applied: applied, context: context, seed: base)
        snapshots = machine.snapshotStore.map { GroupSnapshots(store: $0, log: log, context: context, seed: base) }
        // Live consumers and followers are served from memory. A start reads the newest commands again.
        log.file.limitCache(toBytes: machine.frameKind == .records ? 512 << 10 : 8 << 20)
    }

    // MARK: the core's input

    /// Feeds one input to the core and carries out its output.
    /// - Parameter frames: the frames of a received append's entries.
    func step(_ input: Input, frames: FrameBatch? = nil) {
        feed(input)
        schedule.touch(self)
        absorb(frames: frames)
    }

    /// Feeds the core an input that mostly causes nothing but messages, such as a tick or a heartbeat. An idle
    /// partition then needs no turn.
    func stepRoutinely(_ input: Input) {
        feed(input)
        let isRoutine = slot.isAwake && isIdlePartition && Self.hasOnlyMessages(&ready)
        if !isRoutine { schedule.touch(self) }
        absorb(frames: nil)
        if isRoutine { planTicks() }
    }

    private func feed(_ input: Input) {
        followers.limit(&core)
        catchUpTicks()
        core.step(input, log: log, into: &ready)
        followers.count(&core, of: self)
    }

    /// Appends entries as the leader.
    /// - Parameter frame: makes their frames, once the core has chosen the first index.
    func propose(_ entries: [ProposedEntry], frame: (LogIndex) -> FrameBatch) throws(ProposalDropped) {
        followers.limit(&core)
        catchUpTicks()
        let first = try core.propose(entries, log: log, into: &ready)
        followers.noteAppended(entries)
        followers.count(&core, of: self)
        schedule.touch(self)
        absorb(frames: frame(first))
    }

    /// Appends a change of the members, unless the core refuses it for the moment.
    func propose(_ change: ConfigurationChange, version: UInt64) {
        let payload = ConfigurationCodec.encode(VersionedChange(change, version: version))
        let byteCount = UInt32(FrameHeader.byteCount + payload.count)
        followers.limit(&core)
        catchUpTicks()
        guard let index = try? core.propose(change, byteCount: byteCount, log: log, into: &ready) else { return }
        followers.count(&core, of: self)
        var frames = FrameBatch()
        frames.append(
            kind: .membership, index: index, term: core.term, baseOffset: log.nextOffset, recordCount: 0,
            payload: payload)
        schedule.touch(self)
        absorb(frames: frames)
    }

    /// Tells the core that the log has lost its entries up to `index`.
    func compact(through index: LogIndex) { core.compact(through: min(index, core.commitIndex)) }

    /// Takes the output by address, because reading the property would copy all its arrays.
    private static func hasOnlyMessages(_ ready: inout Ready) -> Bool { ready.hasOnlyMessages }

    /// Lends the core to `question` by address, because reading the property would copy all its arrays.
    func ask<Answer>(_ question: (inout RaftCore) -> Answer) -> Answer { question(&core) }

    // MARK: time

    /// Advances the core's timers, retries what has failed, and gives up on requests whose time is over.
    func tick() {
        let now = context.now
        if !awaitsItsTurn { stepRoutinely(.tick) }
        if core.leader != nil { reads.retryDropped() }
        if followers.resumesReading(now: now) { step(.entriesAvailable) }
        proposer.expire(now: now, isLeader: core.role == .leader)
        reads.expire(now: now)
        applier.expireWaiters(now: now)
    }

    private var hasNoQueuedRequests: Bool { proposer.queue.isEmpty && reads.isEmpty && !applier.hasWaiters }

    /// Whether the group sleeps, needs no turn, and has no request that could time out.
    var needsNoTicks: Bool {
        (core.isAsleep || awaitsItsTurn) && !slot.isDirty && hasNoQueuedRequests && proposer.writes.isEmpty
            && !applier.waitsForStore
    }

    /// Whether this is a new replica that no leader has addressed yet. Its timers stand still, or it would ask for a
    /// leader and keep the whole group awake. A leader that adds it calls until it answers.
    private var awaitsItsTurn: Bool { core.term == 0 && id >= .firstPartition && core.isRecovering }

    private var isIdlePartition: Bool {
        id >= .firstPartition && hasNoQueuedRequests && applier.applied >= applier.committed
    }

    /// Lets the next ticks skip a partition if they would only advance its timers. With hundreds of partitions, each
    /// visit misses the processor's caches.
    func planTicks() {
        let isQuiet = isIdlePartition && proposer.writes.isEmpty && !followers.isReadingPaused
        slot.noteQuiet(ticks: isQuiet ? ask { $0.quietTicks } : 0)
    }

    /// Gives the core the ticks that have skipped the group. Call it before any other input.
    private func catchUpTicks() {
        for _ in 0..<slot.drainOwedTicks() { core.step(.tick, log: log, into: &ready) }
    }

    /// Tells the core that the process was paused. No output is processed yet: messages that arrived meanwhile come
    /// first.
    func pause() {
        core.step(.paused, log: log, into: &ready)
    }

    func setPace(_ pace: RaftCore.Pace) {
        catchUpTicks()
        core.setPace(pace)
    }

    func seekElection(after ticks: Int) { core.seekElection(after: ticks) }

    func postponeElection(by ticks: Int) { core.postponeElection(by: ticks) }

    func noteLostEnd(_ end: SnapshotPoint) { core.noteLostEnd(end) }

    // MARK: the core's output

    /// Carries out what the core has asked for. Entries reach the log in memory before the messages that carry them are
    /// encoded, and messages that reveal durable state wait until it is durable.
    private func absorb(frames: FrameBatch?) {
        // This comes before any message leaves, because another member may show an entry before this node applies it.
        reads.forbidUnconfirmed(unless: leadsAlone)
        if ready.needsStorage { store(frames: frames) }
        assert(log.lastInMemory ?? core.lastIndex == core.lastIndex, "the log ends where the core believes it does")
        if !ready.afterDurable.isEmpty {
            for message in log.hold(ready.afterDurable) { send(message) }
        }
        for place in ready.messages.indices { send(ready.messages[place]) }
        if let commit = ready.commit { applier.commit(through: commit) }
        assert(applier.committed <= core.commitIndex, "the core never takes a commit back")
        for place in ready.reads.indices { reads.noteConfirmed(ready.reads[place]) }
        if let softState = ready.softState { note(softState) }
        if ready.droppedReads.isEmpty, ready.snapshotsNeeded.isEmpty { return ready.removeAll() }
        let (lost, needed) = (reads.drop(ready.droppedReads), ready.snapshotsNeeded)
        ready.removeAll()
        for request in lost { request.completion(.failure(.unavailable("the leader was lost"))) }
        guard !needed.isEmpty else { return }
        if let snapshots { return snapshots.send(to: needed) }
        // The log of a group without snapshots is never trimmed, so no member can need one.
        for peer in needed { step(.snapshotFinished(peer, index: 0)) }
    }

    private func store(frames: FrameBatch?) {
        if let point = ready.snapshot {
            guard let snapshots else { preconditionFailure("only a group with a store can receive a snapshot") }
            snapshots.beginInstalling(point, in: self)
        }
        if let from = ready.truncateFrom { truncate(from: from, for: frames) }
        if let hardState = ready.hardState { log.store(hardState) }
        guard let first = ready.entries.first, let last = ready.entries.last else { return }
        guard let frames, !frames.isEmpty else { return log.append(framesOfCore()) }
        let isReceived = core.role != .leader
        if frames.firstIndex == first.index, frames.lastIndex == last.index {
            return log.append(frames, isReceived: isReceived)
        }
        log.append(frames.slice(from: first.index, through: last.index), isReceived: isReceived)
    }

    /// Frames the entries that the core has made itself, which have no payload.
    private func framesOfCore() -> FrameBatch {
        var batch = FrameBatch()
        for entry in ready.entries {
            precondition(
                entry.kind == .noop || entry.kind == .configuration,
                "only a no-op, and the change that leaves a joint configuration, may come without its frame")
            batch.append(
                kind: entry.kind == .noop ? .noop : .membership, index: entry.index, term: entry.term,
                baseOffset: log.nextOffset, recordCount: 0, payload: [])
        }
        return batch
    }

    private func truncate(from index: LogIndex, for frames: FrameBatch?) {
        precondition(
            index > applier.applied, "an applied entry must never be truncated (group \(id), index \(index))")
        assert(index > applier.committed, "a committed entry is never truncated")
        guard let frames, index >= frames.firstIndex, index <= frames.lastIndex else {
            preconditionFailure("entries are only truncated for others that take their place")
        }
        log.truncate(from: index, offset: frames.headers[Int(index - frames.firstIndex)].baseOffset)
        members.truncate(from: index)
    }

    // MARK: the log

    /// The bytes of commands that the log may take now. The controller never waits, as its commands delete topics.
    var grantedBytes: Int { id == .controller ? .max : context.diskBudget.remainingBytes }

    /// Reports a storage receipt to the core and releases the messages and answers that waited for it.
    /// - Returns: whether the receipt covered entries or a hard state.
    func stored(_ receipt: StorageReceipt) -> Bool {
        let written = receipt.writtenAt ?? context.now
        let hasWritten = log.complete(through: receipt.sequence) { release in
            if let hardState = release.hardState { step(.hardStateDurable(hardState)) }
            if let last = release.last {
                assert(release.installed == nil || snapshots?.isInstalling == true, "an installation is never given up")
                proposer.noteDurable(through: last.index, at: written)
                step(.appendDurable(index: last.index, term: last.term))
                noteCommits(at: written)
            }
            if let point = release.installed { snapshots?.finishInstalling(point, in: self) }
            for message in release.messages { send(message) }
            for (proposal, base, proposed) in release.answers {
                if let timer = context.timer {
                    timer.record(proposal, of: id, EntryTimes(proposed: proposed, durable: written), end: timer.now())
                }
                proposal.answer(.success(base))
            }
        }
        for message in receipt.answers { send(message) }
        evict()
        return hasWritten
    }

    /// Records the time of the commits that the last input has caused, for the metrics of a write's stages.
    func noteCommits(at time: UInt64) { proposer.noteCommitted(through: applier.committed, at: time) }

    /// Decides, at the end of a turn, whether storage receipts must wake the host. A commit that still waits for
    /// followers needs no wake-up, because their answers wake the host.
    func expectReceipts() {
        guard log.isWriting else { return }
        log.expectReceipts(
            isAwaited: !proposer.queue.isEmpty || applier.committed > core.durableIndex
                || ask { $0.awaitsOwnDisk || !$0.configurationEntries.isEmpty || $0.hardState.isRecovering })
    }

    /// Frees the memory of entries that neither the state machine nor a follower is likely to need.
    func evict() {
        guard log.memoryBytes > LogTail.spareBytes else { return }
        let kept = context.logMemory.hasSpace ? schedule.tailBytes : 0
        log.evict(applied: applier.applied, replicated: ask { $0.replicatedIndex }, keeping: kept)
        // A leader slows its writers down for its own store, but not for a follower's. So a follower that is far
        // behind with applying reads its entries from disk, as after a restart.
        guard core.role != .leader, machine.replay == .everyEntry else { return }
        let bytesMax = context.logMemory.unappliedBytesMax
        if log.memoryBytes > bytesMax { log.evict(applied: applier.committed, replicated: 0, keeping: bytesMax) }
    }

    func noteUnswept() { isWrittenSinceSweep = true }

    /// Gives back the group's memory, if its log has been idle since the last sweep.
    func sweep() {
        guard exchange(&isWrittenSinceSweep, with: false) == false else { return }
        log.evict(applied: applier.applied, replicated: 0, keeping: 0)
        log.releaseCapacity()
        proposer.releaseCapacity()
        if ready.isEmpty { ready = Ready() }
        if log.memoryBytes == 0 { isWrittenSinceSweep = nil }
    }

    /// Handles entries that were read back from disk, for a follower or for the state machine.
    func fetched(_ result: LogFetchResult) throws(StateMachineFailure) {
        if let failure = result.failure {
            let purpose = result.fetch.purpose == .apply ? "committed entries" : "entries for a follower"
            context.diagnostics.report(.logReadFailed, "\(id): \(purpose) can't be read: \(failure)")
        }
        guard result.fetch.purpose == .replication else { return try applier.finish(result, in: self) }
        followers.finish(result, in: self)
    }

    func noteUnsealed() { seals.noteWrite(now: context.now) }

    /// Requests the seal that is due, if the log is idle, and returns it.
    func sealIfDue(allowsBusy: Bool) -> StorageRequest.Seal? {
        let now = context.now
        guard seals.isDue(now: now, allowsBusy: allowsBusy), log.isIdle, let seal = seals.due(now: now) else {
            return nil
        }
        log.seal(seal, commit: sealedCommit)
        schedule.touch(self)
        return seal
    }

    /// The commit index to store with a seal. After a restart without a majority, the node can then apply that much,
    /// and serve stale reads of keys.
    var sealedCommit: LogIndex { id == .keyValue ? min(core.commitIndex, core.durableIndex) : 0 }

    // MARK: damage

    func setDamage(_ reason: String?) {
        damage = reason
        schedule.touch(self)
    }

    func noteDivergence() { isDivergent = true }

    /// Halts the replica, which the rest of the node sees as an outage. Nil ends that.
    func setHalt(because reason: String?) {
        guard reason != nil || halt != nil else { return }
        let name = context.callbacks.nameOfGroup(id)
        let outage = reason.map { GroupOutage(group: id, name: name, reason: $0, isRetried: true) }
        if let reason, halt == nil {
            context.diagnostics.report(.groupUnavailable, "\(name) is out of service on this node: \(reason)")
            context.request(.mend, for: id)
        }
        (halt, publishedStatus) = (outage?.error, nil)
        context.callbacks.outageObserver(id, outage)
        schedule.touch(self)
    }

    // MARK: leadership

    /// Sets the desired members that the controller has assigned to the group.
    func assign(_ target: GroupTarget?) {
        members.assign(target, now: context.now)
        let wasLeaving = exchange(&isLeaving, with: target?.leaving.contains(core.id) ?? false)
        if wasLeaving != isLeaving { schedule.touch(self) }
    }

    private func note(_ softState: SoftState) {
        hasNewLeader = true
        if softState.role == .candidate { HostCounters.add(to: context.counters.candidacies) }
        guard softState.role == .leader else { return }
        HostCounters.add(to: context.counters.leaderships)
        ledSince = context.now
        lag.note(leaderCommit: 0)
    }

    /// Records what an append or a heartbeat of the leader says about this replica.
    func note(fromLeader message: borrowing Message) { lag.note(leaderCommit: message.leaderCommit) }

    /// Whether the replica lags too far to serve.
    var isBehind: Bool { lag.nanoseconds >= ApplyLag.unfitToServe }

    func measureLag() {
        let wasBehind = isBehind
        lag.sample(committed: applier.committed, applied: applier.applied, now: context.now)
        if isBehind != wasBehind { schedule.touch(self) }
    }

    /// Starts ``ledSince`` again, so that a transfer that fails is not repeated at once.
    func restartTenure() { ledSince = context.now }

    /// Transfers the leadership if `successor` has nearly caught up, and returns whether it did.
    func yield(to successor: NodeID) -> Bool {
        guard GroupMembers.isCaughtUp(match: core.matchIndex(of: successor), lastIndex: core.lastIndex) else {
            return false
        }
        restartTenure()
        step(.transferLeadership(to: successor))
        return true
    }

    /// Whether the newest entry that is known to be committed is of this term.
    func hasCommitted(in term: Term) -> Bool { ask { $0.term(at: $0.commitIndex) } == term }

    /// Whether this node leads the group without any other member, learners included, and no change is under way.
    var leadsAlone: Bool {
        core.progress.count == 1 && core.role == .leader && core.configurationEntries.isEmpty
    }

    /// Tells `observer` the visible state when it has changed.
    /// - Returns: true when role or leader have changed since the last time.
    func publish(_ observer: (GroupID, GroupStatus) -> Void) -> Bool {
        var status = GroupStatus(
            role: core.role, term: core.term, leader: core.leader, commitIndex: applier.committed,
            appliedIndex: applier.applied, lastIndex: core.lastIndex, firstIndex: core.snapshot.index + 1,
            tailBytes: log.memoryBytes)
        (status.isBehind, status.isDamaged, status.isLeaving) = (isBehind, damage != nil, isLeaving)
        guard status != publishedStatus else { return false }
        publishedStatus = status
        observer(id, status)
        defer { hasNewLeader = false }
        return hasNewLeader
    }

    /// Whether a leader change should be reported to the operator. True once per change.
    func hasNewsOfLeader() -> Bool {
        defer { announcedLeader = core.leader }
        return core.leader != announcedLeader
    }

    // MARK: closing

    /// Fails all waiting requests because the group closes on this node.
    /// - Parameters:
    ///   - refusal: the error for commands that were not proposed.
    ///   - unknown: the reason given for proposed commands, whose outcome is unknown.
    func failRequests(_ refusal: RequestError, unknown: String) {
        reads.forbidUnconfirmed()
        proposer.close(refusal, unknown: unknown)
        reads.expire(now: .max)
        applier.expireWaiters(now: .max)
        assert(proposer.queue.isEmpty && proposer.writes.isEmpty && reads.isEmpty, "every request is answered")
    }

    /// Whether a log write, an apply task or a snapshot task is running. Log reads don't count.
    var isInUse: Bool { log.isWriting || applier.isWorking || snapshots?.hasTasks == true }
}
