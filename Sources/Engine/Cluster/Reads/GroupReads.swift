// A group's reads. The reads of one turn share one ReadIndex confirmation, or use the leader's lease. Three kinds of
// read need no confirmation, and this type keeps the evidence for them: a stale read, a follower's bounded-staleness
// read, and any read of the keys on their only member. None of them may miss what this node has shown or acknowledged.
import Raft

final class GroupReads {
    /// The most stale reads that wait until this node has applied all that it has shown or acknowledged. Further reads
    /// fail as unavailable. All reads of one pass of an event loop count as one.
    static let heldMax: Int = 16_384

    private(set) var queue: ReadQueue
    /// See ``HostInbox/holdsKeysAlone``.
    private var isAlone: Bool = false {
        didSet { context.setHoldsKeysAlone(isAlone) }
    }
    private var contact: LeaderContact = LeaderContact()
    /// The newest entry that this node may have shown before its start. It applies only entries that are on its own
    /// disk, so the log's end is a bound. Nil once that is applied.
    private var shownBefore: LogIndex?
    private var wasRecovering: Bool = false
    /// The newest write that was answered before this node had applied it. Nil once it is applied.
    private var answeredEarly: LogIndex?
    private var answeredAt: UInt64 = 0
    /// Stale reads that wait for `shownBefore` and `answeredEarly`, each with the newest write that was answered before
    /// it came.
    private var held: [(request: ReadRequest, answered: LogIndex)] = []
    private let id: GroupID
    private let context: HostContext

    init(group: GroupID, core: borrowing RaftCore, applied: LogIndex, context: HostContext, seed: UInt64) {
        (id, self.context, queue) = (group, context, ReadQueue(contextSeed: seed))
        guard id == .keyValue else { return }
        if core.lastIndex > applied || core.isRecovering { shownBefore = core.lastIndex }
        wasRecovering = core.isRecovering
        context.setLagsAnswers(shownBefore != nil)
    }

    var isEmpty: Bool { queue.isEmpty && held.isEmpty }

    // MARK: confirmed reads

    func append(_ request: consuming ReadRequest) { queue.append(request) }

    /// Asks for confirmation of the reads that came in this turn.
    func confirmWaiting(in group: Group) {
        // These reads arrived before the turn read the clock. A lease that holds at that time therefore covers all of
        // them.
        if group.ask({ $0.holdsLease }), let (number, count) = queue.beginConfirming(byLease: true) {
            HostCounters.add(count, to: context.counters.leaseReads)
            HostCounters.add(count, to: context.counters.reads)
            group.step(.leaseRead(context: number))
        }
        guard let (number, count) = queue.beginConfirming() else { return }
        HostCounters.add(count, to: context.counters.reads)
        group.step(.readIndex(context: number))
    }

    func noteConfirmed(_ read: ReadState) { queue.confirm(read) }

    /// Handles confirmations that the core has given up. Returns the reads that don't wait for ``retryDropped()``.
    func drop(_ contexts: [UInt64]) -> [ReadRequest] { contexts.flatMap { queue.drop(context: $0) } }

    func retryDropped() { queue.retry() }

    /// Answers confirmed reads whose index is applied.
    func serve(in group: Group) {
        allowUnconfirmed(in: group)
        assert(!isAlone || group.leadsAlone, "only a sole member reads without a confirmation")
        if lagsAnswers { serveHeld(in: group) }
        queue.drainServable(applied: group.applier.applied) { $0.completion(.success(())) }
    }

    func expire(now: UInt64) {
        queue.releaseCapacity()
        guard !isEmpty else { return }
        for request in queue.drainExpired(now: now) {
            request.completion(.failure(.unavailable("no leader confirmed the read in time")))
        }
        guard !held.isEmpty else { return }
        let expired = held.map(\.request).filter { $0.deadline <= now }
        held.removeAll { $0.request.deadline <= now }
        let why =
            "this node has not yet applied all writes that its clients may have seen; try again, or ask another "
            + "node"
        for request in expired { request.completion(.failure(.unavailable(why))) }
    }

    // MARK: stale reads on a follower

    /// Records a message of the leader, after the core has handled it.
    func noteContact(_ message: Message, in group: Group) {
        // A new leader does not know what is committed until an entry of its own term is.
        guard id != .keyValue || group.hasCommitted(in: message.term) else { return }
        contact.note(
            message, commit: group.core.commitIndex, lastIndex: group.core.lastIndex, isAsleep: group.core.isAsleep,
            applied: group.applier.applied, now: context.now)
    }

    func noteRefusedEntries() { contact.noteRefusal() }

    /// Serves a read if this node had all of its leader's commits at most `bound` nanoseconds ago.
    /// - Parameter nodeContact: the last contact with the leader's node. That is enough for a sleeping group, which is
    ///   equal on all members.
    func serve(_ request: ReadRequest, stalenessBound bound: UInt64, nodeContact: UInt64, in group: Group) {
        contact.update(applied: group.applier.applied)
        let (now, last) = (context.now, max(contact.last, group.core.isAsleep ? nodeContact : 0))
        let isReceiving = group.snapshots?.receiver.isReceiving == true
        guard group.core.leader != nil, !isReceiving, last > 0, now - min(last, now) <= bound else {
            let limit = bound / 1_000_000
            let why =
                "this node has not been up to date with its leader in the last \(limit) ms; ask another node or "
                + "allow more staleness"
            return request.completion(.failure(.unavailable(why)))
        }
        serveLocally(request, in: group)
    }

    /// Whether the replica of the keys has not caught up since its start. Writers should not wait for that.
    var isReplaying: Bool { id == .keyValue && contact.last == 0 }

    /// Records that a write was answered before this node has applied it.
    func noteAnswered(through index: LogIndex) {
        (answeredEarly, answeredAt) = (max(index, answeredEarly ?? 0), context.now)
    }

    private var lagsAnswers: Bool { shownBefore != nil || answeredEarly != nil }

    /// Serves a read once the store shows all that this node has shown or acknowledged. It fails at its deadline.
    func serveLocally(_ request: ReadRequest, in group: Group) {
        guard lagsAnswers else { return request.completion(.success(())) }
        guard held.count < Self.heldMax else { return request.completion(.failure(.tooManyReads)) }
        held.append((request, answeredEarly ?? 0))
        context.schedule.touch(group)
    }

    private func serveHeld(in group: Group) {
        let (applied, last) = (group.applier.applied, group.core.lastIndex)
        if let shown = shownBefore {
            // A replica that has lost entries has them again when its recovery ends. A leader may also cut the log.
            let bound = wasRecovering ? last : min(shown, last)
            wasRecovering = group.core.isRecovering
            shownBefore = wasRecovering || applied < bound ? bound : nil
        }
        // If an operator has accepted a loss, the answered write may never arrive. So it counts as lost once this node
        // is up to date more than a request timeout after the answer.
        contact.update(applied: applied)
        let leads = group.core.role == .leader && group.applier.isCurrent && group.core.hasCommittedInTerm
        let isLost = (leads ? context.now : contact.last) > answeredAt + context.settings.requestTimeout
        if applied >= answeredEarly ?? 0 || isLost { answeredEarly = nil }
        guard shownBefore == nil else { return }
        if !lagsAnswers { context.setLagsAnswers(false) }
        let due = held.prefix { $0.answered <= applied || isLost }.map(\.request)
        held.removeFirst(due.count)
        for request in due { request.completion(.success(())) }
    }

    // MARK: reads on the only member

    /// Lets other threads read without a confirmation, once all that a former member may have shown is applied here.
    private func allowUnconfirmed(in group: Group) {
        guard id == .keyValue, !isAlone, group.applier.isCurrent, group.leadsAlone else { return }
        if group.core.hasCommittedInTerm, group.core.progress[0].id == group.core.id { isAlone = true }
    }

    /// Makes all reads ask for a confirmation again, unless this node still leads alone.
    func forbidUnconfirmed(unless leadsAlone: @autoclosure () -> Bool = false) {
        if isAlone, !leadsAlone() { isAlone = false }
    }
}
