// A group's reads. The reads of one turn share one ReadIndex confirmation, or use the leader's lease.
import Raft

extension Group {
    /// Asks for confirmation of the reads that came in this turn.
    func confirmReads() {
        guard reads.hasWaiting else { return }
        // These reads arrived before the turn read the clock. A lease that holds at that time therefore covers all of
        // them.
        let (byLease, byQuorum) = reads.drain(holdsLease: core.holdsLease)
        if !byLease.isEmpty {
            HostCounters.add(byLease.reduce(0) { $0 + $1.count }, to: context.counters.leaseReads)
            confirm(byLease) { .leaseRead(context: $0) }
        }
        if !byQuorum.isEmpty { confirm(byQuorum) { .readIndex(context: $0) } }
    }

    private func confirm(_ requests: [ReadRequest], with input: (UInt64) -> Input) {
        HostCounters.add(requests.reduce(0) { $0 + $1.count }, to: context.counters.reads)
        step(input(reads.beginConfirming(requests)))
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
    func afterEarlyAnswers(_ body: @escaping @Sendable () -> Void) {
        guard id == .keyValue else { return body() }
        if let (index, deadline) = earlyAnswer, index > applier.applied, deadline > context.now {
            return whenApplied(index, deadline: deadline) { _ in body() }
        }
        earlyAnswer = nil
        context.setHasAnsweredEarly(false)
        body()
    }

    /// Whether this node leads the group without any other member, learners included, and no change is under way.
    private var leadsAlone: Bool {
        core.progress.count == 1 && core.role == .leader && core.configurationEntries.isEmpty
    }

    /// Lets other threads read without a confirmation, once all that a former member may have shown is applied here.
    func allowUnconfirmedReads() {
        guard id == .keyValue, !isReadUnconfirmed, applier.isCurrent, leadsAlone else { return }
        if core.hasCommittedInTerm, core.progress[0].id == core.id { setReadUnconfirmed(true) }
    }

    /// Call it after each step, before a message leaves: another member may show an entry before this node applies it.
    func reviewUnconfirmedReads() {
        if isReadUnconfirmed, !leadsAlone { setReadUnconfirmed(false) }
    }
}
