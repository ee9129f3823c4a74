// Types shared by the snapshot sender, the receiver and the log trimmer. Each changes only its own state and returns
// effects, which `GroupSnapshots` carries out.
import Raft

/// The files behind a group's state machine, and how they are sent.
struct SnapshotSource {
    let group: GroupID
    let store: any SnapshotStore
    let settings: SnapshotSettings
    let counters: SnapshotCounters
}

/// The actions that `GroupSnapshots` must carry out after a step of a transfer.
struct SnapshotEffects {
    var messages: [(peer: NodeID, message: SnapshotMessage)] = []
    var tasks: [SnapshotTask] = []
    /// Finished outgoing transfers, to report to the core. `index` is the member's new position, or 0 after a failure.
    var ended: [(peer: NodeID, index: LogIndex)] = []
    var problems: [(kind: Diagnostics.Kind, text: String)] = []
    /// A transfer has failed in a way that damage to this node's files would explain.
    var suspectsFiles: Bool = false
}
