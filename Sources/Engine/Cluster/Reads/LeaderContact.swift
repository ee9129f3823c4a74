// Tracks the last time at which a follower had everything that its leader had committed. Bounded-staleness reads use it
// (like Consul's last contact). Heartbeats alone don't prove that a new or lagging node is fresh.
import Raft

struct LeaderContact {
    /// The arrival time of the newest leader message that this node has caught up with, on the host's clock; 0 for
    /// none.
    private(set) var last: UInt64 = 0
    /// A commit index of the leader and its arrival time, kept until this node has applied it.
    private var pending: (commit: LogIndex, at: UInt64)?
    /// The leader has committed more than this node's log holds, as far as known.
    private var isBehind = true

    /// Records a message from the leader.
    /// - Parameters:
    ///   - commit: this node's commit index after the message.
    ///   - lastIndex: the end of this node's log. The whole log may be committed, because a heartbeat's commit index
    ///     lags while an acknowledgement is in transit.
    ///   - isAsleep: the group sleeps, so all members are equal.
    mutating func note(
        _ message: Message, commit: LogIndex, lastIndex: LogIndex, isAsleep: Bool, applied: LogIndex, now: UInt64
    ) {
        if message.kind == .append {
            isBehind = commit < message.commit
        } else if isAsleep {
            isBehind = false
        }
        update(applied: applied)
        if isBehind { return }
        if pending == nil {
            pending = (message.kind == .append ? message.commit : max(message.leaderCommit, lastIndex), now)
        }
        update(applied: applied)
    }

    /// Entries of the leader were refused: they are going to be committed without this node.
    mutating func noteRefusal() { isBehind = true }

    /// Advances the last contact once the pending commit index is applied.
    mutating func update(applied: LogIndex) {
        guard let known = pending, applied >= known.commit else { return }
        last = max(last, known.at)
        pending = nil
    }
}

extension Message {
    /// The leader's commit index, as far as an append or a heartbeat shows it.
    var leaderCommit: LogIndex { kind == .heartbeat ? max(commit, logTerm) : commit }
}
