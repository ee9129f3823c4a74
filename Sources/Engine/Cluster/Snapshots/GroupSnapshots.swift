// The snapshot sender, snapshot receiver and log trimmer of a group that has a snapshot store. This type passes
// messages, ticks and task outcomes to them, and carries out their effects. It also keeps them out of each other's way:
// no trim begins while a checkpoint is made or a snapshot arrives, and no snapshot replaces a state that a worker has.
import Base
import Raft
import SegmentedLog

final class GroupSnapshots {
    private let context: HostContext
    /// Before this time on the host's clock, a tick finds nothing to do.
    private var nextTick: UInt64 = 0 {
        didSet { planTick() }
    }
    /// Whether the schedule lists the group for the next tick.
    private var isListed: Bool = false
    private let log: LogPipeline
    let source: SnapshotSource
    private(set) var sender: SnapshotSender
    private(set) var receiver: SnapshotReceiver
    private var trimmer: LogTrimmer
    /// A received snapshot was checked, and waits until no worker has the state machine.
    private var postponed: SnapshotOutcome?
    /// The applied index at which there was nothing to trim. Ticks skip a sleeping group that is still at this index.
    private var idleAt: LogIndex?
    /// Submitted tasks whose outcome has not arrived.
    private var taskCount: Int = 0
    /// Counts the installations that have begun. Each replaces the files, and the new ones may have the old numbers.
    private(set) var installCount: Int = 0
    /// The log is damaged at or before this entry, and is trimmed until it begins after it.
    private var damagedThrough: LogIndex = 0
    /// The members that are catching up after a snapshot: its last entry, and the log's size when it had arrived.
    private var catchingUp: [NodeID: (index: LogIndex, logBytes: UInt64)] = [:]

    /// - Parameter seed: differs between starts of a node.
    init(store: any SnapshotStore, log: LogPipeline, context: HostContext, seed: UInt64) {
        (self.log, self.context) = (log, context)
        var settings = context.settings.snapshots
        settings.logRetainedBytes = min(settings.logRetainedBytes, store.logRetainedBytesMax)
        source = SnapshotSource(group: log.group, store: store, settings: settings, counters: context.snapshotCounters)
        sender = SnapshotSender(source: source, seed: seed)
        receiver = SnapshotReceiver(source: source)
        trimmer = LogTrimmer(source: source)
    }

    /// Whether no transfer or trim is under way, and no files wait to be removed.
    private var isIdle: Bool { sender.isIdle && receiver.isIdle && !trimmer.isTrimming && postponed == nil }
    /// Whether a task is queued or running. A task can outlast its transfer.
    var hasTasks: Bool { taskCount > 0 }
    /// Whether a received snapshot is replacing the log and the state. Nothing may be applied meanwhile.
    var isInstalling: Bool { receiver.isInstalling }
    /// Whether a snapshot is being installed or waits to be.
    var expectsInstall: Bool { isInstalling || postponed != nil }

    private func leadership(of group: Group) -> SnapshotSender.Leadership? {
        guard group.core.role == .leader else { return nil }
        return SnapshotSender.Leadership(
            term: group.core.term, logStart: log.file.firstIndex, snapshotIndex: group.core.snapshot.index,
            isTrimming: trimmer.isTrimming, needsSpace: context.diskBudget.isTight && source.store.duplicatesLog)
    }

    /// Queues snapshots for members that need entries the log no longer has.
    func send(to peers: [NodeID]) {
        wake()
        sender.need(peers)
    }

    /// Makes the next tick check for work, even if nothing was applied since the last one.
    func wake() { (idleAt, nextTick) = (nil, 0) }

    /// The checks of idle groups are rounded up to common times, because finding the due ones visits them all.
    private func planTick() {
        guard nextTick > 0 else {
            if !exchange(&isListed, with: true) { context.schedule.noteBusySnapshots(of: source.group) }
            return
        }
        let step = max(source.settings.compactionInterval / 4, 1)
        context.schedule.noteSnapshots(dueAt: nextTick + (step - nextTick % step) % step)
    }

    /// Drives the transfers' timers and the trimmer.
    /// - Parameter wasListed: the schedule has just taken the group off its list.
    func tick(in group: Group, wasListed: Bool) {
        if wasListed { isListed = false } else if isListed { return }
        // There may be thousands of groups, and few of them send or receive a snapshot.
        guard context.now >= nextTick else { return planTick() }
        defer { nextTick = isIdle ? trimmer.nextCheck : 0 }
        if group.core.isAsleep, idleAt == group.applier.applied, !needsDiskSpace, !isLogDamaged {
            trimmer.postpone(now: context.now)
            return
        }
        var effects = SnapshotEffects()
        atPace(in: group) { sender.tick(now: context.now, leadership: leadership(of: group), into: &effects) }
        receiver.tick(now: context.now, into: &effects)
        if trimmer.isDue(now: context.now) { trimLog(of: group, into: &effects) }
        carryOut(effects, in: group)
    }

    /// Passes a peer's message to the receiver or to the sender.
    func receive(_ message: SnapshotMessage, from peer: NodeID, in group: Group) {
        wake()
        var effects = SnapshotEffects()
        switch message.content {
        case .offer(let term, let manifest):
            guard term >= group.core.term, group.core.role != .leader else { return }
            receiver.offered(
                manifest, term: term, transfer: message.transfer, from: peer, committed: group.applier.committed,
                capacity: context.snapshotBytesMax, now: context.now, into: &effects)
        case .chunk(let chunk):
            receiver.receive(chunk, transfer: message.transfer, from: peer, now: context.now, into: &effects)
        case .want, .received, .finished:
            atPace(in: group) { sender.receive(message, from: peer, now: context.now, into: &effects) }
        }
        carryOut(effects, in: group)
    }

    /// Lets the sender take a step within the node's ``CopyPace``.
    private func atPace(in group: Group, _ step: () -> Void) {
        let peer = pacedPeer(in: group)
        sender.allowedBytes = group.followers.credit(of: peer)
        step()
        group.followers.keep(credit: exchange(&sender.allowedBytes, with: .max), of: peer, in: group)
    }

    /// The member of the running transfer. The pace gives way if a voter waits behind it, or the disk needs the space
    /// of the log that it holds.
    @inline(never)  // The optimiser of Swift 6.3 crashes on it in `atPace`.
    private func pacedPeer(in group: Group) -> NodeID? {
        guard let peer = sender.peer else { return nil }
        if context.diskBudget.isTight, source.store.duplicatesLog { return nil }
        let voters = Set(group.ask { $0.configuration.allVoters })
        return voters.isDisjoint(with: sender.waiting) ? peer : nil
    }

    /// Handles the outcome of a background task.
    func finish(_ outcome: SnapshotOutcome, in group: Group) {
        endTask()
        handle(outcome, in: group)
    }

    /// Runs a task on the group's files. They stay in place until its outcome has arrived.
    func submit(_ task: SnapshotTask) {
        taskCount += 1
        context.environment.submit(task)
    }

    func endTask() { if hasTasks { taskCount -= 1 } }

    private func handle(_ outcome: SnapshotOutcome, in group: Group) {
        let (now, leadership) = (context.now, leadership(of: group))
        wake()
        var effects = SnapshotEffects()
        switch outcome.content {
        case .trimmed(let failure):
            trimmer.trimmed(failure, into: &effects)
            noteTrimmed(in: group)
        case .checkpointed(let result):
            sender.checkpointed(
                result, now: now, members: group.members.history, leadership: leadership, into: &effects)
        case .sent(let transfer, let attempt, let result):
            let sent = sender.sent(transfer: transfer, attempt: attempt, result, now: now, into: &effects)
            if let sent { context.outbox.noteSent(sent.bytes, to: sent.peer) }
        case .prepared(let files, let result):
            receiver.prepared(files, result, now: now, into: &effects)
            if case .failure(let failure) = result, let bytes = failure.lackingBytes {
                context.request(.freeSpace(bytes: bytes), for: source.group)
            }
        case .written(let files, let result):
            receiver.written(files, result, now: now, into: &effects)
        case .verified where group.applier.isWorking:
            postponed = outcome
        case .verified(let files, let failure):
            let offer = receiver.verified(files, failure, by: group.core.id, now: now, into: &effects)
            if let offer {
                group.step(.receiveSnapshot(offer.message, offer.configuration))
                if !isInstalling { receiver.decline(committed: group.applier.committed, now: now, into: &effects) }
            }
        case .removed(let failure):
            if let failure { effects.problems.append((.trimFailed, "\(failure)")) }
        case .scrubbed, .discardedCopies:
            break
        }
        carryOut(effects, in: group)
    }

    /// Resumes an installation that waited for a worker to return the state machine.
    func resumeInstalling(in group: Group) {
        if let outcome = postponed.take() { handle(outcome, in: group) }
    }

    /// Abandons transfers with a lost peer. Received files stay for the next attempt.
    func abandonTransfers(with peer: NodeID, in group: Group) {
        nextTick = 0
        var effects = SnapshotEffects()
        sender.abandon(peer, now: context.now, into: &effects)
        receiver.abandon(peer, now: context.now)
        carryOut(effects, in: group)
    }

    private func carryOut(_ effects: SnapshotEffects, in group: Group) {
        assert(!trimmer.isTrimming || !sender.isCheckpointing, "the log is not trimmed while a checkpoint is made")
        for (kind, text) in effects.problems { context.diagnostics.report(kind, text) }
        for (peer, message) in effects.messages {
            var writer = ByteWriter()
            PeerCodec.encode(message, into: &writer)
            context.outbox.sendSnapshot(writer.bytes, to: peer)
        }
        for task in effects.tasks { submit(task) }
        if effects.suspectsFiles { context.request(.verify, for: source.group) }
        for (peer, index) in effects.ended {
            if index > 0, source.store.duplicatesLog { catchingUp[peer] = (index, logBytes) }
            group.step(.snapshotFinished(peer, index: index))
        }
    }

    // MARK: the log's beginning

    /// Has the log trimmed past an entry, as soon as the state's files can cover it.
    func discardLog(through index: LogIndex) {
        damagedThrough = max(damagedThrough, index)
        wake()
    }

    /// Takes that order back, because the log has turned out to be whole.
    func keepLog() { damagedThrough = 0 }

    var isLogDamaged: Bool { log.file.firstIndex <= damagedThrough }

    private func trimLog(of group: Group, into effects: inout SnapshotEffects) {
        guard !sender.isCheckpointing, !receiver.isReceiving else { return }
        let urgent = isLogDamaged ? group.applier.applied + 1 : boundForSpace(of: group)
        var bound = min(max(trimBound(of: group), urgent), group.applier.applied + 1)
        if let sent = sender.sentIndex { bound = min(bound, sent + 1) }
        let closesSegment = min(urgent, bound) > log.file.index(leaving: 0)
        if isIdle, !closesSegment, !log.file.canTrim(before: bound) {
            idleAt = group.applier.applied
        } else {
            trimmer.trim(
                log.file, before: bound, closesSegment: closesSegment, members: group.members.history, into: &effects)
        }
    }

    /// The first entry that the settings keep.
    private func trimBound(of group: Group) -> LogIndex {
        let first = source.store.firstIndexKept ?? log.file.index(leaving: source.settings.logRetainedBytes)
        let bytes = max(source.settings.logRetainedForLiveBytes, source.settings.logRetainedBytes)
        return min(first, firstNeededByLive(of: group, within: bytes), firstNeededToCatchUp(in: group, beyond: bytes))
    }

    /// The first entry that a member needs after its snapshot, unless it falls behind by `bytes` more. Without the
    /// entries that were written during a long transfer, it would get one snapshot after another.
    private func firstNeededToCatchUp(in group: Group, beyond bytes: UInt64) -> LogIndex {
        var first = LogIndex.max
        for (member, start) in catchingUp {
            let needed = max(start.index, group.core.matchIndex(of: member) ?? 0) + 1
            let oldest = log.file.index(leaving: start.logBytes + min(bytes, .max / 2))
            let isKept = group.core.role == .leader && needed >= oldest && needed < log.file.index(leaving: bytes)
            if isKept { first = min(first, needed) } else { catchingUp[member] = nil }
        }
        return first
    }

    private var logBytes: UInt64 { log.file.extents.reduce(0) { $0 + $1.byteCount } }

    /// The first entry that a live member needs from this leader, among the log's last `bytes`.
    private func firstNeededByLive(of group: Group, within bytes: UInt64, except skipped: [NodeID] = []) -> LogIndex {
        guard group.core.role == .leader else { return .max }
        var first = LogIndex.max
        for member in group.core.progress where member.isLive && member.id != group.core.id {
            if !skipped.contains(member.id) { first = min(first, member.match + 1) }
        }
        return max(first, log.file.index(leaving: bytes))
    }

    private var needsDiskSpace: Bool { context.diskBudget.isTight || context.diskBudget.isAnyMemberLow }

    /// The entries before this one go whatever the settings say, because this node or a follower needs disk space.
    private func boundForSpace(of group: Group) -> LogIndex {
        guard needsDiskSpace, source.store.duplicatesLog else { return 0 }
        let reserve = context.diskBudget.reserveBytes
        let kept = min(source.settings.logRetainedBytes, reserve) / 8
        let bound = context.diskBudget.isTight ? log.file.index(leavingAtMost: kept) : 0
        // A full follower never gets to the deletions behind entries that it drops. Once they have made the state so
        // small that its reserve can take it, a snapshot frees its disk.
        let (bytes, applied) = (source.store.stateBytes, group.applier.applied)
        let last = trimmer.record(applied: applied, bytes: max(bytes, logBytes))
        guard group.core.role == .leader, bytes < reserve / 3, last.bytesMax > 2 * bytes + kept / 8
        else { return min(bound, firstNeededByLive(of: group, within: reserve / 2)) }
        let stuck = group.core.progress.filter { context.lowMembers.contains($0.id) && $0.match < last.applied }
        let isInLog = stuck.contains { $0.match + 1 >= log.file.firstIndex }
        return min(
            isInLog ? applied + 1 : bound, firstNeededByLive(of: group, within: reserve / 2, except: stuck.map(\.id)))
    }

    private func noteTrimmed(in group: Group) {
        let dropped = log.file.firstIndex - 1
        group.members.fold(through: min(dropped, group.applier.applied))
        guard dropped > group.core.snapshot.index, !isInstalling else { return }
        group.compact(through: dropped)
        // A sleeping group would go on showing the log's old start.
        context.schedule.touch(group)
        source.counters.noteCompaction()
        guard !context.lowMembers.isEmpty, source.store.duplicatesLog else { return }
        // A full follower drops appends without an answer. Only a probe shows the core that it needs a snapshot now.
        for member in group.core.progress where context.lowMembers.contains(member.id) && member.match < dropped {
            group.step(.unreachable(member.id))
        }
    }

    // MARK: installing a snapshot

    /// Drops the in-memory log after the core accepted a snapshot. The log writer installs the files.
    func beginInstalling(_ point: SnapshotPoint, in group: Group) {
        assert(!group.applier.isWorking && !isInstalling, "an installation has the state machine to itself")
        let (install, nextOffset) = receiver.beginInstalling(point)
        installCount += 1
        group.applier.discardFetched()
        // This node can't tell whether the snapshot includes these writes.
        group.proposer.giveUp(through: point.index, because: "the node fell behind and received a snapshot")
        log.install(install, at: point, nextOffset: nextOffset)
    }

    /// Updates the group once the installed snapshot is durable.
    func finishInstalling(_ point: SnapshotPoint, in group: Group) {
        var effects = SnapshotEffects()
        guard let membership = receiver.finishInstalling(into: &effects) else { return }
        group.members.replace(by: membership, asOf: point.index)
        group.applier.adoptSnapshot(through: point.index)
        group.step(.applied(point.index))
        carryOut(effects, in: group)
    }
}
