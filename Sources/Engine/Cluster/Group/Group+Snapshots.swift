// Passes messages, ticks and task outcomes to a group's snapshot sender, receiver and log trimmer, and carries out
// their effects.
import Base
import Raft
import SegmentedLog

extension Group {
    /// A received snapshot is taking the place of log and state: nothing may be applied.
    var isInstalling: Bool { snapshots?.receiver.isInstalling == true }
    /// Whether a snapshot is being installed or waits to be.
    var expectsInstall: Bool { isInstalling || snapshots?.postponed != nil }

    private var leadership: SnapshotSender.Leadership? {
        guard core.role == .leader, let snapshots else { return nil }
        return SnapshotSender.Leadership(
            term: core.term, logStart: log.file.firstIndex, snapshotIndex: core.snapshot.index,
            isTrimming: snapshots.trimmer.isTrimming)
    }

    /// Queues snapshots for members that need entries the log no longer has.
    func sendSnapshots(to peers: [NodeID]) {
        guard snapshots != nil else {
            // Nothing drops entries of such a group, so nobody can need this.
            for peer in peers { step(.snapshotFinished(peer, index: 0)) }
            return
        }
        noteSnapshotWork()
        snapshots?.sender.need(peers)
    }

    /// Called with every tick if the group has a snapshot store.
    func tickSnapshots() {
        // There may be thousands of groups, and few of them send or receive a snapshot.
        guard context.now >= snapshotsDue else { return }
        defer { snapshotsDue = snapshots?.nextTick ?? .max }
        if core.isAsleep, snapshots?.idleAt == applier.applied, !needsDiskSpace {
            snapshots?.trimmer.postpone(now: context.now)
            return
        }
        var effects = SnapshotEffects()
        // Read this first: its getter reads `snapshots`, which the call below mutates.
        let leadership = leadership
        snapshots?.sender.tick(now: context.now, leadership: leadership, into: &effects)
        snapshots?.receiver.tick(now: context.now, into: &effects)
        if snapshots?.trimmer.isDue(now: context.now) == true { trimLog(into: &effects) }
        carryOut(effects)
    }

    /// A message of a transfer.
    func receive(_ message: SnapshotMessage, from peer: NodeID) {
        noteSnapshotWork()
        var effects = SnapshotEffects()
        switch message.content {
        case .offer(let term, let manifest):
            guard term >= core.term, core.role != .leader else { return }
            snapshots?.receiver.offered(
                manifest, term: term, transfer: message.transfer, from: peer, committed: applier.committed,
                capacity: context.snapshotBytesMax, now: context.now, into: &effects)
        case .chunk(let chunk):
            snapshots?.receiver.receive(
                chunk, transfer: message.transfer, from: peer, now: context.now, into: &effects)
        case .want, .received, .finished:
            snapshots?.sender.receive(message, from: peer, now: context.now, into: &effects)
        }
        carryOut(effects)
    }

    /// A background task has ended.
    func finished(_ outcome: SnapshotOutcome) {
        snapshots?.endTask()
        handle(outcome)
    }

    private func handle(_ outcome: SnapshotOutcome) {
        let (now, leadership) = (context.now, leadership)
        noteSnapshotWork()
        var effects = SnapshotEffects()
        switch outcome.content {
        case .trimmed(let failure):
            snapshots?.trimmer.trimmed(failure, into: &effects)
            noteTrimmed()
        case .checkpointed(let result):
            snapshots?.sender.checkpointed(
                result, now: now, members: members.history, leadership: leadership, into: &effects)
        case .sent(let transfer, let attempt, let result):
            let sent = snapshots?.sender.sent(
                transfer: transfer, attempt: attempt, result, now: now, into: &effects)
            if let sent { context.outbox.noteSent(sent.bytes, to: sent.peer) }
        case .prepared(let files, let result):
            snapshots?.receiver.prepared(files, result, now: now, into: &effects)
        case .written(let files, let result):
            snapshots?.receiver.written(files, result, now: now, into: &effects)
        case .verified where applier.isWorking:
            snapshots?.postponed = outcome
        case .verified(let files, let failure):
            let offer = snapshots?.receiver.verified(files, failure, by: core.id, now: now, into: &effects)
            if let offer {
                step(.receiveSnapshot(offer.message, offer.configuration))
                if !isInstalling {
                    snapshots?.receiver.decline(committed: applier.committed, now: now, into: &effects)
                }
            }
        case .removed(let failure):
            if let failure { effects.problems.append((.trimFailed, "\(failure)")) }
        }
        carryOut(effects)
    }

    /// Resumes an installation that waited for a worker to return the state machine.
    func resumeSnapshot() {
        guard let outcome = snapshots?.postponed else { return }
        snapshots?.postponed = nil
        handle(outcome)
    }

    /// Abandons transfers with a lost peer. Received files stay for the next attempt.
    func abandonSnapshots(with peer: NodeID) {
        snapshotsDue = 0
        var effects = SnapshotEffects()
        snapshots?.sender.abandon(peer, now: context.now, into: &effects)
        snapshots?.receiver.abandon(peer, now: context.now)
        carryOut(effects)
    }

    private func carryOut(_ effects: SnapshotEffects) {
        for (kind, text) in effects.problems { context.diagnostics.report(kind, text) }
        for (peer, message) in effects.messages {
            var writer = ByteWriter()
            PeerCodec.encode(message, into: &writer)
            context.outbox.sendSnapshot(writer.bytes, to: peer)
        }
        for task in effects.tasks {
            snapshots?.beginTask()
            context.environment.submit(task)
        }
        for (peer, index) in effects.ended { step(.snapshotFinished(peer, index: index)) }
    }

    // MARK: the log's beginning

    /// Makes the trimmer check the log again although nothing was applied.
    func resumeTrimming() { noteSnapshotWork() }

    /// The next tick may find something to do.
    private func noteSnapshotWork() {
        snapshots?.idleAt = nil
        snapshotsDue = 0
    }

    private func trimLog(into effects: inout SnapshotEffects) {
        guard let snapshots, !snapshots.sender.isCheckpointing, !snapshots.receiver.isReceiving else { return }
        let urgent = boundForSpace(snapshots)
        var bound = min(max(trimBound(snapshots), urgent), applier.applied + 1)
        if let sent = snapshots.sender.sentIndex { bound = min(bound, sent + 1) }
        let closesSegment = min(urgent, bound) > log.file.index(leaving: 0)
        if snapshots.isIdle, !closesSegment, !log.file.canTrim(before: bound) {
            self.snapshots?.idleAt = applier.applied
        } else {
            self.snapshots?.trimmer.trim(
                log.file, before: bound, closesSegment: closesSegment, members: members.history, into: &effects)
        }
    }

    /// The first entry that the settings keep.
    private func trimBound(_ snapshots: GroupSnapshots) -> LogIndex {
        let settings = snapshots.source.settings
        let first = snapshots.source.store.firstIndexKept ?? log.file.index(leaving: settings.logRetainedBytes)
        return min(first, firstNeededByLive(within: max(settings.logRetainedForLiveBytes, settings.logRetainedBytes)))
    }

    /// The first entry that a live member needs from this leader, among the log's last `bytes`.
    private func firstNeededByLive(within bytes: UInt64, except skipped: [NodeID] = []) -> LogIndex {
        guard core.role == .leader else { return .max }
        let live = core.progress.filter { $0.id != core.id && $0.recentActive && !skipped.contains($0.id) }
        return max(live.map { $0.match + 1 }.min() ?? .max, log.file.index(leaving: bytes))
    }

    private var needsDiskSpace: Bool { context.diskBudget.isTight || context.diskBudget.isAnyMemberLow }

    /// The entries before this one go whatever the settings say, because this node or a follower needs disk space.
    private func boundForSpace(_ snapshots: GroupSnapshots) -> LogIndex {
        guard needsDiskSpace, let store = snapshots.source.store as? any SizedSnapshotStore else { return 0 }
        let reserve = context.diskBudget.reserveBytes
        let kept = min(snapshots.source.settings.logRetainedBytes, reserve) / 8
        let bound = context.diskBudget.isTight ? log.file.index(leavingAtMost: kept) : 0
        // A full follower never gets to the deletions behind entries that it drops. Once they have made the state so
        // small that its reserve can take it, a snapshot frees its disk.
        let logBytes = log.file.extents.reduce(0) { $0 + $1.byteCount }
        let (bytes, applied) = (store.snapshotBytes, applier.applied)
        guard let last = self.snapshots?.trimmer.look(applied: applied, bytes: max(bytes, logBytes)),
            core.role == .leader, bytes < reserve / 3, last.bytesMax > 2 * bytes + kept / 8
        else { return min(bound, firstNeededByLive(within: reserve / 2)) }
        let stuck = core.progress.filter { context.lowMembers.contains($0.id) && $0.match < last.applied }
        let isInLog = stuck.contains { $0.match + 1 >= log.file.firstIndex }
        return min(isInLog ? applied + 1 : bound, firstNeededByLive(within: reserve / 2, except: stuck.map(\.id)))
    }

    private func noteTrimmed() {
        let dropped = log.file.firstIndex - 1
        members.fold(through: min(dropped, applier.applied))
        guard dropped > core.snapshot.index, !isInstalling else { return }
        core.compact(through: min(dropped, core.commitIndex))
        snapshots?.source.counters.noteCompaction()
        guard !context.lowMembers.isEmpty, snapshots?.source.store is any SizedSnapshotStore else { return }
        // A full follower drops appends without an answer. Only a probe shows the core that it needs a snapshot now.
        for member in core.progress where context.lowMembers.contains(member.id) && member.match < dropped {
            step(.unreachable(member.id))
        }
    }

    // MARK: installing a snapshot

    /// Drops the in-memory log after the core accepted a snapshot. The log writer installs the files.
    func beginInstalling(_ point: SnapshotPoint) {
        guard let (install, nextOffset) = snapshots?.receiver.beginInstalling(point) else {
            preconditionFailure("only a group with files of its own can receive a snapshot")
        }
        applier.discardFetched()
        // This node can't tell whether the snapshot includes these writes.
        for entry in writes.drain(through: point.index) {
            entry.fail(.unknown("the node fell behind and received a snapshot"))
        }
        log.install(install, at: point, nextOffset: nextOffset)
    }

    /// Updates the group once the installed snapshot is durable.
    func finishInstalling(_ point: SnapshotPoint) {
        var effects = SnapshotEffects()
        guard let membership = snapshots?.receiver.finishInstalling(into: &effects) else { return }
        members.replace(by: membership, asOf: point.index)
        applier.advance(to: point.index)
        wakeWaiters()
        machine.didInstallSnapshot(through: point.index)
        step(.applied(point.index))
        carryOut(effects)
    }
}
