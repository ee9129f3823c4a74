// What is wrong with a replica's files, and the two repairs that give files up.
import Raft
import SegmentedLog

/// The damage of a replica that has peers. Its files stay in place until a peer has checked its own.
package struct ReplicaDamage: Sendable {
    let reason: String
    let term: Term
    /// The last entry that the replica has had; nil if that is unknown. A replica that knows it can still vote while it
    /// is rebuilt. If it were too low, that vote could cost acknowledged entries.
    let logEnd: LogFloor?
    /// Whether opening the log has failed. What is left of it may open once the replica has no vote.
    var isInLog: Bool = false
}

enum ReplicaRepair: Sendable {
    /// Sets the files aside and begins empty. It needs a peer's permission.
    case rebuild(ReplicaDamage)
    /// Sets the store aside if the log is whole from the first entry on, and otherwise opens the files as they are.
    case replay(damage: String)
}
