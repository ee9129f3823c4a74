// One Raft group on this node: its core and the parts that carry out the core's output. Each part owns its state; the
// group passes effects between them. After each step, `absorb` turns the output into log writes, messages and answers,
// in the order that the core's contract demands. Runs on the host's thread and does no I/O.
import Raft
import SegmentedLog

final class Group {
    let id: GroupID
    let machine: any StateMachine
    /// The same machine, if it stamps a command without a copy.
    let frameStamper: (any FrameStamper)?
    /// The machine, if its commands can reserve the log.
    let reserving: (any ReservingMachine)?
    let context: HostContext
    var slot = GroupSchedule.Slot()

    var core: RaftCore
    let log: LogPipeline
    var applier: Applier
    var members: GroupMembers
    var proposals = ProposalQueue()
    var writes = PendingWrites()
    var reads: ReadQueue
    var waiters = ApplyWaiters()
    var contact = LeaderContact()
    var seals = SealTimer()
    /// Nil for a machine without files of its own.
    var snapshots: GroupSnapshots?
    /// Before this time on the host's clock a tick finds nothing to do for ``snapshots``.
    var snapshotsDue: UInt64 = 0

    var ready = Ready()
    /// When this node last began to lead the group, or to hand it over, on the host's clock.
    private(set) var ledSince: UInt64 = 0
    /// The log is damaged, and the host periodically checks whether the replica can be rebuilt.
    private var isDamageWatched = false
    /// The status last sent to the host's observer.
    private var publishedStatus: GroupStatus?
    private var hasNewLeadership = true
    /// The leader last reported to the operator.
    private var announcedLeader: NodeID?
    /// See ``HostInbox/holdsKeysAlone``.
    private(set) var isReadUnconfirmed = false
    /// The newest write that was answered before this node had applied it, and how long reads may wait for it.
    var earlyAnswer: (index: LogIndex, deadline: UInt64)?

    init(
        id: GroupID, log: LogPipeline, history: MembershipHistory, machine: any StateMachine, core: RaftCore,
        context: HostContext, contextSeed: UInt64
    ) {
        self.id = id
        self.log = log
        self.machine = machine
        frameStamper = machine as? any FrameStamper
        reserving = machine as? any ReservingMachine
        self.core = core
        self.context = context
        members = GroupMembers(history: history)
        // The log may prove a commit index above the applied one. The node must apply up to it before it can lead.
        applier = Applier(applied: machine.appliedAtStart, committed: core.commitIndex)
        reads = ReadQueue(contextSeed: contextSeed)
        snapshots = machine.snapshotStore.map { store in
            var settings = context.settings.snapshots
            settings.logRetainedBytes = min(settings.logRetainedBytes, store.logRetainedBytesMax)
            return GroupSnapshots(
                source: SnapshotSource(
                    group: id, store: store, settings: settings, counters: context.snapshotCounters),
                seed: contextSeed)
        }
    }

    /// - Returns: false if the damage is already watched. Many reads may hit the same damage.
    func beginWatchingDamage() -> Bool {
        defer { isDamageWatched = true }
        return !isDamageWatched
    }

    func endWatchingDamage() { isDamageWatched = false }

    func setReadUnconfirmed(_ isAllowed: Bool) {
        isReadUnconfirmed = isAllowed
        context.setHoldsKeysAlone(isAllowed)
    }

    /// Feeds one input to the core and carries out its output.
    /// - Parameter frames: the frames of a received append's entries.
    func step(_ input: Input, frames: FrameBatch? = nil) {
        catchUpTicks()
        core.step(input, log: log, into: &ready)
        context.schedule.touch(self)
        absorb(frames: frames)
    }

    /// Feeds the core an input that mostly has no output, such as a tick. The turn then passes a partition over.
    func stepRoutinely(_ input: Input) {
        catchUpTicks()
        core.step(input, log: log, into: &ready)
        if slot.isAwake, isIdlePartition, Self.isEmpty(&ready) { return planTicks() }
        context.schedule.touch(self)
        absorb(frames: nil)
    }

    /// By address, because reading the property would copy all its arrays.
    private static func isEmpty(_ ready: inout Ready) -> Bool { ready.isEmpty }

    /// Asks the core by address, for the same reason.
    private func ask<Answer>(_ question: (inout RaftCore) -> Answer) -> Answer { question(&core) }

    private var isIdlePartition: Bool {
        id >= .firstPartition && proposals.isEmpty && reads.isEmpty && waiters.isEmpty
            && applier.applied >= applier.committed && !log.hasPendingRead
    }

    /// Lets the next ticks pass a partition over that has nothing to do at them. With hundreds of partitions, each
    /// visit misses the processor's caches.
    func planTicks() {
        let isQuiet = isIdlePartition && writes.isEmpty && !log.isReadingPaused
        slot.noteQuiet(ticks: isQuiet ? ask { $0.quietTicks } : 0)
    }

    /// Gives the core the ticks that passed the group over. Call it before any other input.
    func catchUpTicks() {
        for _ in 0..<slot.drainOwedTicks() { core.step(.tick, log: log, into: &ready) }
    }

    /// Tells the core that the process was paused. No output is processed yet: messages that arrived meanwhile come
    /// first.
    func pause() {
        core.step(.paused, log: EmptyLogView(), into: &ready)
    }

    /// Carries out what the core asked for. Order: entries reach the log in memory before messages that carry them are
    /// encoded, and messages that reveal durable state wait until it is durable.
    func absorb(frames: FrameBatch?) {
        reviewUnconfirmedReads()
        if ready.needsStorage { store(frames: frames) }
        if !ready.afterDurable.isEmpty {
            for message in log.hold(ready.afterDurable) { send(message) }
        }
        for message in ready.messages { send(message) }
        if let commit = ready.commit { applier.commit(through: commit) }
        for read in ready.reads { reads.confirm(read) }
        let lost = ready.droppedReads.isEmpty ? [] : ready.droppedReads.flatMap { reads.drop(context: $0) }
        if let softState = ready.softState { note(softState) }
        let needed = ready.snapshotsNeeded
        ready.removeAll()
        for request in lost { request.completion(.failure(.unavailable("the leader was lost"))) }
        if !needed.isEmpty { sendSnapshots(to: needed) }
    }

    private func store(frames: FrameBatch?) {
        if let point = ready.snapshot { beginInstalling(point) }
        if let from = ready.truncateFrom { truncate(from: from, for: frames) }
        if let hardState = ready.hardState { log.store(hardState) }
        guard let first = ready.entries.first, let last = ready.entries.last else { return }
        if let frames, !frames.isEmpty {
            log.append(
                frames.firstIndex == first.index && frames.lastIndex == last.index
                    ? frames : frames.slice(from: first.index, through: last.index))
        } else {
            log.append(framesOfCore())
        }
    }

    /// Entries that the core makes itself.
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
        guard let frames, index >= frames.firstIndex, index <= frames.lastIndex else {
            preconditionFailure("entries are only truncated for others that take their place")
        }
        log.truncate(from: index, offset: frames.headers[Int(index - frames.firstIndex)].baseOffset)
        members.truncate(from: index)
    }

    /// Reports a storage receipt to the core and releases the messages and answers that waited for it.
    /// - Returns: whether the receipt covered entries or a hard state.
    func stored(_ receipt: StorageReceipt) -> Bool {
        let releases = log.complete(through: receipt.sequence)
        let written = receipt.writtenAt ?? context.now
        for release in releases {
            if let hardState = release.hardState { step(.hardStateDurable(hardState)) }
            if let last = release.last {
                writes.noteDurable(through: last.index, at: written)
                step(.appendDurable(index: last.index, term: last.term))
                noteCommits(at: written)
            }
            if let point = release.installed { finishInstalling(point) }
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
        return releases.contains { $0.last != nil || $0.hardState != nil }
    }

    /// Dates the commits that the last input has caused, for the stages of their writes.
    func noteCommits(at time: UInt64) { writes.noteCommitted(through: applier.committed, at: time) }

    func evict() {
        guard log.memoryBytes > LogTail.spareBytes else { return }
        log.evict(applied: applier.applied, replicated: ask { $0.replicatedIndex }, keeping: context.schedule.tailBytes)
        // A leader slows its writers down for its own store, but not for a follower's. So a follower that is far
        // behind with applying reads its entries from disk, as after a restart.
        let bytesMax = min(LogTail.nodeBytesMax, context.memory.tailBytes)
        guard log.memoryBytes > bytesMax, core.role != .leader, machine.replay == .everyEntry else { return }
        log.evict(applied: applier.committed, replicated: 0, keeping: bytesMax)
    }

    // MARK: what others see

    private func note(_ softState: SoftState) {
        hasNewLeadership = true
        if softState.role == .candidate { HostCounters.add(to: context.counters.candidacies) }
        guard softState.role == .leader else { return }
        HostCounters.add(to: context.counters.leaderships)
        noteLeading()
    }

    /// Restarts the timer that measures how long this node has led.
    func noteLeading() { ledSince = context.now }

    /// Role or leader have changed since the last ``publish(_:)``.
    var hasNewLeader: Bool { hasNewLeadership }

    /// Tells `observer` the visible state when it has changed.
    /// - Returns: true when role or leader have changed since the last time.
    func publish(_ observer: (GroupID, GroupStatus) -> Void) -> Bool {
        let status = status
        guard status != publishedStatus else { return false }
        publishedStatus = status
        observer(id, status)
        defer { hasNewLeadership = false }
        return hasNewLeadership
    }

    /// Whether a leader change should be reported to the operator. True once per change.
    func hasNewsOfLeader() -> Bool {
        defer { announcedLeader = core.leader }
        return core.leader != announcedLeader
    }

    /// Decides, at the end of a turn, whether storage receipts must wake the host. A commit that still waits for
    /// followers needs no wake-up, because their answers wake the host.
    func expectReceipts() {
        guard log.isWriting else { return }
        log.expectReceipts(
            isAwaited: !proposals.isEmpty || applier.committed > core.durableIndex
                || ask { $0.awaitsOwnDisk || !$0.configurationEntries.isEmpty || $0.hardState.isRecovering })
    }

    /// Whether a log write, an apply task or a snapshot task is running. Log reads don't count.
    var isInUse: Bool { log.isWriting || applier.isWorking || snapshots?.hasTasks == true }

    /// True while the group sleeps, is not dirty, and has no queued proposal, pending write, read or apply waiter.
    var needsNoTicks: Bool {
        core.isAsleep && !slot.isDirty && proposals.isEmpty && writes.isEmpty && reads.isEmpty && waiters.isEmpty
    }
}

// MARK: - Messages to and from peers

extension Group {
    /// Hands a message to the outbox, with its frames when it carries entries.
    private func send(_ message: Message) {
        guard let first = message.entries.first, let last = message.entries.last else {
            var message = message
            if message.kind == .heartbeat { message.rejectHint = machine.startOffset }
            guard mustStayBehindEntries(message) else { return context.outbox.add(control: message, of: id) }
            return sendInOrder(message, frames: FrameBatch())
        }
        // Drop the message if its frames were evicted. The follower's next answer makes the core resend them.
        guard let frames = log.frames(from: first.index, through: last.index) else { return }
        sendInOrder(message, frames: frames)
    }

    private func sendInOrder(_ message: Message, frames: FrameBatch) {
        guard context.isShortOfProcessors, message.kind == .append, let delay = spareTime(for: message.to),
            ask({ $0.isSpare(message.to) })
        else { return context.outbox.add(message, of: id, frames: frames) }
        HostCounters.add(to: context.counters.spareAppends)
        context.outbox.add(spare: message, of: id, frames: frames, due: context.now + delay)
    }

    /// How long an append that no commit needs may wait; nil if requests on the follower may be waiting for it.
    private func spareTime(for follower: NodeID) -> UInt64? {
        guard machine.isReadOnFollowers else { return Outbox.spareTimeMax }
        return id == .keyValue && !context.outbox.isAsking(follower, now: context.now) ? Outbox.keysSpareTimeMax : nil
    }

    /// Whether a message without entries must not overtake those that carry some.
    private func mustStayBehindEntries(_ message: Message) -> Bool {
        var isAhead: Bool { message.index > ask { $0.matchIndex(of: message.to) } ?? 0 }
        switch message.kind {
        // A member obeys TimeoutNow only if it already has the log end that the message names.
        case .timeoutNow: return isAhead
        // The follower rejects an append or probe that overtakes entries still in transit, and the leader would then
        // resend those entries.
        case .append: return isAhead || ask { $0.isProbing(message.to) }
        default: return false
        }
    }

    /// Checks the record offsets of an append. Returns the problem, or nil if they fit or the core will reject the
    /// append anyway.
    ///
    /// The core checks only indexes and terms. The log would refuse wrong offsets on the writer's thread and treat that
    /// as damage, which a peer's mistake must not cause. The check uses the first entry whose offset is known in
    /// memory, provided that both logs match up to the entry before it.
    func contradiction(in frames: FrameBatch, of append: Message) -> String? {
        guard let first = frames.headers.first else { return nil }
        // The core skips entries that are committed here, and the preceding entry may be trimmed.
        let isBehind = append.index < core.commitIndex
        guard isBehind || ask({ $0.term(at: append.index) }) == append.logTerm else { return nil }
        // Entries before those in memory are committed, so every leader has the same.
        var place = max(first.index, min(log.firstInMemory ?? .max, core.lastIndex + 1))
        if isBehind { place = max(place, core.commitIndex + 1) }
        guard place <= frames.lastIndex else { return nil }
        let position = frames.firstPosition(atOrAbove: place)
        if place > first.index, core.term(at: place - 1) != frames.headers[position - 1].term { return nil }
        let (expected, offset) = (log.offset(at: place), frames.headers[position].baseOffset)
        guard offset != expected else { return nil }
        return "entry \(place) comes with offset \(offset) instead of \(expected)"
    }
}
