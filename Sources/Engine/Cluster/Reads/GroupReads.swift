// A group's reads. The reads of one turn share one ReadIndex confirmation, or use the leader's lease. Two kinds of read
// need no confirmation, and this type keeps the evidence for both: a follower's bounded-staleness read, and any read of
// the keys on their only member.
import Raft

final class GroupReads {
    private(set) var queue: ReadQueue
    /// See ``HostInbox/holdsKeysAlone``.
    private var isAlone: Bool = false {
        didSet { context.setHoldsKeysAlone(isAlone) }
    }
    private var contact: LeaderContact = LeaderContact()
    /// The newest write that was answered before this node had applied it, and how long reads may wait for it.
    private var earlyAnswer: (index: LogIndex, deadline: UInt64)?
    private let id: GroupID
    private let context: HostContext

    init(group: GroupID, context: HostContext, seed: UInt64) {
        (id, self.context, queue) = (group, context, ReadQueue(contextSeed: seed))
    }

    // MARK: confirmed reads

    func append(_ request: ReadRequest) { queue.append(request) }

    /// Asks for confirmation of the reads that came in this turn.
    func confirmWaiting(in group: Group) {
        guard queue.hasWaiting else { return }
        // These reads arrived before the turn read the clock. A lease that holds at that time therefore covers all of
        // them.
        let (byLease, byQuorum) = queue.drain(holdsLease: group.core.holdsLease)
        if !byLease.isEmpty {
            HostCounters.add(byLease.reduce(0) { $0 + $1.count }, to: context.counters.leaseReads)
            confirm(byLease, in: group) { .leaseRead(context: $0) }
        }
        if !byQuorum.isEmpty { confirm(byQuorum, in: group) { .readIndex(context: $0) } }
    }

    private func confirm(_ requests: [ReadRequest], in group: Group, with input: (UInt64) -> Input) {
        HostCounters.add(requests.reduce(0) { $0 + $1.count }, to: context.counters.reads)
        group.step(input(queue.beginConfirming(requests)))
    }

    func noteConfirmed(_ read: ReadState) { queue.confirm(read) }

    /// Handles confirmations that the core has given up. Returns the reads that don't wait for ``retryDropped()``.
    func drop(_ contexts: [UInt64]) -> [ReadRequest] { contexts.flatMap { queue.drop(context: $0) } }

    func retryDropped() { queue.retry() }

    /// Answers confirmed reads whose index is applied.
    func serve(in group: Group) {
        allowUnconfirmed(in: group)
        assert(!isAlone || group.leadsAlone, "only a sole member reads without a confirmation")
        for request in queue.drainServable(applied: group.applier.applied) { request.completion(.success(())) }
    }

    func expire(now: UInt64) {
        for request in queue.drainExpired(now: now) {
            request.completion(.failure(.unavailable("no leader confirmed the read in time")))
        }
    }

    // MARK: stale reads on a follower

    /// Records a message of the leader, after the core has handled it.
    func noteContact(_ message: Message, in group: Group) {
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
            let why = "this node has not heard its leader within \(limit) ms; ask another node or allow more staleness"
            return request.completion(.failure(.unavailable(why)))
        }
        afterEarlyAnswers(in: group) { request.completion(.success(())) }
    }

    /// Whether to pass the leader's answer on before this node has applied the write. After a start it first replays
    /// its log, and writers should not wait for that. Reads that need no confirmation then wait in their place.
    func answersEarly(_ held: HeldAnswer) -> Bool {
        guard id == .keyValue, contact.last == 0 else { return false }
        earlyAnswer = (max(held.applied, earlyAnswer?.index ?? 0), max(held.deadline, earlyAnswer?.deadline ?? 0))
        context.setHasAnsweredEarly(true)
        return true
    }

    /// Calls `body` once the store shows the writes that were answered early, or else at their deadline.
    func afterEarlyAnswers(in group: Group, _ body: @escaping @Sendable () -> Void) {
        guard id == .keyValue else { return body() }
        if let (index, deadline) = earlyAnswer, index > group.applier.applied, deadline > context.now {
            return group.applier.whenApplied(index, in: group, deadline: deadline) { _ in body() }
        }
        earlyAnswer = nil
        context.setHasAnsweredEarly(false)
        body()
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
