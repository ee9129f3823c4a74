// The visible state of a group, copied out of the host's thread whenever it changes.
package import Raft

/// The state of one group's replica on this node.
package struct GroupStatus: Hashable, Sendable {
    /// This node's role in the group.
    package var role: Role
    /// The current term.
    package var term: Term
    /// The leader, or nil if none is known.
    package var leader: NodeID?
    /// The newest entry that this node knows to be committed and may apply.
    package var commitIndex: LogIndex
    /// The newest entry that the state machine has applied.
    package var appliedIndex: LogIndex
    /// The newest entry in the log.
    package var lastIndex: LogIndex
    /// The oldest entry that the log still holds. A follower that needs an earlier one gets a snapshot.
    package var firstIndex: LogIndex
    /// Bytes of entries held in memory.
    package var tailBytes: Int = 0
    /// Whether the replica has been behind its leader for so long that other nodes should serve its readers.
    package var isBehind: Bool = false
    /// Whether the replica's files are damaged, and it waits to be rebuilt.
    package var isDamaged: Bool = false
    /// Whether the replica is moving away. Once the group has removed it, it hears of no leader any more.
    package var isLeaving: Bool = false
}
