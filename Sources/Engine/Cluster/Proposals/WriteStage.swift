// Where a client's write spends its time in a node. The stages follow each other without a gap or an overlap, so their
// means add up. Docs/Run/Metrics.md describes them for operators.

/// One part of a write's way.
package enum WriteStage: Int, CaseIterable, Sendable {
    /// From the write's arrival until it is an entry of the leader's log in memory.
    case queue
    /// Until the entry is on the leader's disk, behind any write that was under way.
    case log
    /// The further wait for a majority. Followers write while the leader does, so it is zero if they finish first.
    case replication
    /// Until the state machine has applied the entry.
    case apply
    /// On a follower, in place of the four stages above, which it includes: until the leader's answer is passed on.
    case forward
    /// Until the client's event loop has encoded the answer.
    case answer
}

/// The kind of data that a write stores.
package enum WriteKind: Int, CaseIterable, Sendable {
    case keys, records
}

/// The clock and the metrics of the stages. Any thread may call it.
package protocol WriteTimer: AnyObject, Sendable {
    /// Nanoseconds on the host's clock; above zero.
    func now() -> UInt64
    func record(_ stage: WriteStage, of kind: WriteKind, nanoseconds: UInt64, writes: Int)
}

/// When an entry passed the steps before apply, on the host's clock; 0 for a step that it has not passed.
struct EntryTimes {
    var proposed: UInt64 = 0
    var durable: UInt64 = 0
    var committed: UInt64 = 0
}

extension WriteTimer {
    /// Records the stages of a proposal that is answered at `end`, if it is a client's.
    func record(_ proposal: borrowing Proposal, of group: GroupID, _ times: EntryTimes, end: UInt64) {
        // A duplicate that shares an entry's answer has no times.
        guard proposal.arrival > 0, times.proposed > 0 else { return }
        let kind: WriteKind = group == .keyValue ? .keys : .records
        // A client waits for each command on keys, but for a batch of records as a whole.
        let writes = kind == .keys ? proposal.commandCount : 1
        var start = proposal.arrival
        func pass(_ stage: WriteStage, until time: UInt64) {
            record(stage, of: kind, nanoseconds: time - min(start, time), writes: writes)
            start = max(start, time)
        }
        pass(.queue, until: times.proposed)
        pass(.log, until: times.durable)
        pass(.replication, until: times.committed)
        pass(.apply, until: end)
    }
}
