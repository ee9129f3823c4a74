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
            HostCounters.add(UInt64(byLease.count), to: context.counters.leaseReads)
            confirm(byLease) { .leaseRead(context: $0) }
        }
        if !byQuorum.isEmpty { confirm(byQuorum) { .readIndex(context: $0) } }
    }

    private func confirm(_ requests: [ReadRequest], with input: (UInt64) -> Input) {
        HostCounters.add(UInt64(requests.count), to: context.counters.reads)
        step(input(reads.beginConfirming(requests)))
    }
}
