// Opens the controller's log and its state file, which covers the compacted entries. The log must continue where the
// state ends. A lost state is rebuilt from the log if that starts at entry 1. Otherwise the replica stays
// closed. Blocks.
import Broker
import Cluster
import FileIO
import Raft
import SegmentedLog

extension GroupOpener {
    struct OpenedController: Sendable {
        var snapshots: ControllerSnapshots
        var group: OpenedGroup
    }

    /// - Parameters:
    ///   - view: has the state before any command, and gets the saved one.
    ///   - initial: the members that the group began with.
    func openController(into view: ControllerView, initial: GroupMembership, repair: ReplicaRepair?) throws(NodeError)
        -> OpenedController
    {
        let files = GroupFiles(
            name: "controller", folder: "node/controller", isIndexed: true, initial: initial,
            segmentBytes: min(options.log.segmentBytes, ControllerSnapshots.segmentBytesMax))
        let (group, snapshot) = try allowingForBadSectors(in: files) { () throws(NodeError) in
            try finishInstall(files) { (manifest, log, members) throws(SnapshotFailure) in
                try ControllerSnapshots.finishInstall(
                    manifest, log: log, membershipFile: members, fileSystem: fileSystem)
            }
            return try openWithState(files, repair: repair)
        }
        if let snapshot { view.replace(by: snapshot) }
        return OpenedController(
            snapshots: ControllerSnapshots(
                view: view, log: group.log, membershipFile: membershipFile(of: files.name), fileSystem: fileSystem),
            group: group)
    }

    /// Opens the log and loads the saved state. With a nil state, the log is replayed from entry 1.
    private func openWithState(_ files: GroupFiles, repair: ReplicaRepair?) throws(NodeError) -> (
        OpenedGroup, ControllerSnapshot?
    ) {
        let group = try open(files, repair: repair)
        let snapshot: ControllerSnapshot?
        do throws(ControllerSnapshotError) {
            snapshot = try ControllerSnapshot.load(beside: directory(of: files), fileSystem)
        } catch {
            switch error {
            case .unreadable(let error): throw .files(error)
            case .newerVersion: throw .refused(replica: files.title, why: "\(error)")
            case .damaged: break
            }
            guard group.log.firstIndex == 1, try damage(in: group.log, from: 1) == nil else {
                throw damaged(files, group.hardStateFile, "\(error)")
            }
            diagnostics.report(
                .damagedReplica, "\(files.title): \(error); it is made anew from the log, which is complete")
            return (group, nil)
        }
        if let gap = Self.gap(between: snapshot?.point, and: group.log) {
            throw damaged(files, group.hardStateFile, gap, mayLackEnd: true)
        }
        // The entries to replay are read now, because the controller can't be rebuilt once it runs.
        if let found = try damage(in: group.log, from: (snapshot?.point.index ?? 0) + 1) {
            throw damaged(files, group.hardStateFile, found)
        }
        return (group, snapshot)
    }

    /// Describes the gap between the state and the log; nil when the log goes on where the state ends.
    private static func gap(between state: SnapshotPoint?, and log: SegmentedLog) -> String? {
        guard let state else {
            return log.firstIndex == 1
                ? nil : "its log begins at entry \(log.firstIndex), and the earlier state is missing"
        }
        if log.firstIndex > state.index + 1 {
            return "its state ends at entry \(state.index) and its log begins at \(log.firstIndex): an older copy of "
                + "the state was put in its place"
        }
        if log.lastIndex < state.index {
            return "its state covers entries up to \(state.index) and its log ends at \(log.lastIndex): the log was "
                + "replaced or cut"
        }
        return log.term(at: state.index) == state.term
            ? nil
            : "its log and its state disagree about the term of entry \(state.index): one of them is another "
                + "cluster's"
    }

    /// Finds partitions that have files here but are no longer assigned to this node. The commands that removed them
    /// may have been compacted away before the files were deleted.
    func leftovers(beside state: ControllerState, on node: NodeID) throws(NodeError) -> [HeldPartition] {
        let held = state.records.flatMap { topic in
            (0..<topic.partitionCount).compactMap { HeldPartition($0, of: topic, on: node) }
        }
        let names = Set(registry.names)
        let left = names.subtracting(held.map(\.stem) + ["controller", "keyvalue"]).sorted()
        guard !left.isEmpty else { return [] }
        // These folders belong to newer topics with the same names.
        let taken = Set(held.filter { names.contains($0.stem) }.map(\.title))
        let owners = try onDisk { () throws(FileIOError) in
            var owners: [LogOwner] = []
            for name in try fileSystem.listContents(options.directory) {
                let owner = try LogOwner.read(in: "\(options.directory)/\(name)", fileSystem)
                if let owner, owner.title == name, owner.cluster == clusterID { owners.append(owner) }
            }
            return owners
        }
        return left.compactMap { HeldPartition(leftAs: $0, owners: owners) }.filter {
            state.hasNumbered($0.group) && !taken.contains($0.title)
        }
    }
}
