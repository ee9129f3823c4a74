// Keeps forwarded writes in order across a leader change. A connection pipelines its writes to one key, and the old
// leader could return the first after the second has gone to the new leader. So writes go to a new leader only after
// all writes to the previous one are answered, and returned writes go first.
import Raft

/// Tracks one group's forwarded proposals while any of them is unanswered.
struct ForwardOrder {
    /// The node that received the unanswered proposals.
    let leader: NodeID
    private var sent: UInt64 = 0
    private var unanswered: Int = 0 {
        didSet { assert(unanswered >= 0, "a forwarded proposal ends only once") }
    }
    /// The newest proposal that was carried out.
    private var newestDone: UInt64 = 0
    private var returned: [(position: UInt64, proposal: Proposal)] = []

    init(to leader: NodeID) {
        self.leader = leader
    }

    var isAnswered: Bool { unanswered == 0 }
    var hasReturned: Bool { !returned.isEmpty }

    /// Counts one more proposal. Returns its position among those that went to the same leader.
    mutating func send() -> UInt64 {
        sent += 1
        unanswered += 1
        return sent
    }

    /// Records a proposal's final answer. `isDone` means that it succeeded.
    mutating func end(_ position: UInt64, isDone: Bool) {
        unanswered -= 1
        if isDone { newestDone = max(newestDone, position) }
    }

    /// Keeps a proposal that the receiver returned, until the others are answered.
    mutating func takeBack(_ position: UInt64, _ proposal: Proposal) {
        unanswered -= 1
        returned.append((position, proposal))
    }

    /// The returned proposals in their original order. Those in `tooLate` must not be resent, because a later proposal
    /// has succeeded.
    consuming func drain() -> (again: [Proposal], tooLate: [Proposal]) {
        let ordered = returned.sorted { $0.position < $1.position }
        return (
            ordered.filter { $0.position > newestDone }.map(\.proposal),
            ordered.filter { $0.position < newestDone }.map(\.proposal)
        )
    }
}
