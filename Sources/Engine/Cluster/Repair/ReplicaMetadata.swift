// The small files of a replica that only a start reads: term and vote, members, manifests. A running replica has their
// content in memory, so it repairs them without a peer.
import SegmentedLog

struct ReplicaMetadata: Sendable {
    private let log: SegmentedLog
    private let hardState: HardStateFile
    private let store: any SnapshotStore
    private let members: MembershipHistory
    /// The files of the node itself are repaired with those of the controller.
    private let mendNodeFiles: (@Sendable () throws -> [String])?

    /// Nil while a snapshot arrives, because it may replace the files at any time.
    init?(of group: Group) {
        guard let snapshots = group.snapshots, !snapshots.receiver.isReceiving else { return nil }
        (log, hardState) = (group.log.file, group.log.hardStateFile)
        (store, members) = (snapshots.source.store, group.members.history)
        mendNodeFiles = group.id == .controller ? group.context.callbacks.mendNodeFiles : nil
    }

    /// Returns the files that were damaged. Term and vote are left to the log's next seal. Blocks.
    func mend() throws -> [String] {
        var damaged = try store.mendMetadata()
        damaged += try mendNodeFiles?() ?? []
        if try store.membershipFile.mend(from: members, log: log) { damaged.append(store.membershipFile.path) }
        if let path = try log.mendEmptySegment() { damaged.append(path) }
        if try hardState.findDamage() { damaged.append(hardState.path) }
        return damaged
    }
}
