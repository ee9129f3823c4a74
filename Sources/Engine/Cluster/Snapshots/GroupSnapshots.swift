// The snapshot sender, snapshot receiver and log trimmer of a group that has a snapshot store.
import Raft

struct GroupSnapshots {
    let source: SnapshotSource
    var sender: SnapshotSender
    var receiver: SnapshotReceiver
    var trimmer: LogTrimmer
    /// A received snapshot was checked, and waits until no worker has the state machine.
    var postponed: SnapshotOutcome?
    /// The applied index at which there was nothing to trim. Ticks skip a sleeping group that is still at this index.
    var idleAt: LogIndex?
    /// Submitted tasks whose outcome has not arrived.
    private var taskCount = 0

    /// - Parameter seed: differs between starts of a node.
    init(source: SnapshotSource, seed: UInt64) {
        self.source = source
        sender = SnapshotSender(source: source, seed: seed)
        receiver = SnapshotReceiver(source: source)
        trimmer = LogTrimmer(source: source)
    }

    /// When the next tick is needed, on the host's clock: at once unless idle, otherwise at the trimmer's next check.
    var nextTick: UInt64 { isIdle ? trimmer.nextLook : 0 }

    /// No transfer is under way, and no files wait to be removed.
    var isIdle: Bool { sender.isIdle && receiver.isIdle && !trimmer.isTrimming && postponed == nil }

    /// Whether a task is queued or running. A task can outlast its transfer.
    var hasTasks: Bool { taskCount > 0 }

    mutating func beginTask() { taskCount += 1 }

    mutating func endTask() { if hasTasks { taskCount -= 1 } }
}
