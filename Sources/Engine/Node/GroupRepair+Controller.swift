// Lets the controller go on with its repaired state and log. Partitions that are created from then on may get the
// numbers of lost ones, whose files stay where they are.
import Broker
import Cluster
import FileIO
import Raft
import SegmentedLog

extension GroupRepair {
    /// Makes the ids of producers, topics and users jump. Without a state file, `cluster` must name the founders.
    /// - Returns: the log, opened anew.
    static func skipNumbers(
        in directory: String, _ cluster: FormedCluster?, _ gaps: NumberGaps, _ fileSystem: any FileSystem
    ) throws -> SegmentedLog {
        let folder = "\(directory)/node/controller"
        let state = try ReplicaNames.controllerState(
            in: directory, founders: cluster?.founders ?? [], fileSystem: fileSystem)
        return try cutLog(folder, of: "controller", initial: cluster?.founding, in: directory, fileSystem) { log in
            let point = SnapshotPoint(index: gaps.number(after: log.lastIndex), term: max(log.lastTerm, 1))
            try ControllerSnapshot(state.skipping(groups: { $0 }, producers: gaps.number), at: point)
                .store(beside: folder, fileSystem)
            try log.reset(to: point.index, term: point.term, nextOffset: log.nextOffset)
        }
    }

    /// Makes the node forget the partitions that the controller has lost. It would otherwise delete their files.
    /// - Returns: their names in the registry.
    static func forgetUnknownGroups(in directory: String, _ fileSystem: any FileSystem) throws -> [String] {
        let registry = try GroupRegistry.open(directory: directory, mustExist: false, fileSystem: fileSystem)
        let known = try ReplicaNames.all(in: directory, fileSystem: fileSystem).map(\.stem)
        let unknown = Set(registry.names).subtracting(known + ["controller", "keyvalue"]).sorted()
        try registry.forget(unknown)
        return unknown
    }

    /// The first entry of the controller's log, after which its first segment is named; 1 when there is none.
    static func firstIndex(ofLog folder: String, _ fileSystem: any FileSystem) throws(FileIOError) -> UInt64 {
        guard try fileSystem.exists(folder) else { return 1 }
        return try fileSystem.list(folder).filter { $0.hasSuffix(".log") }.compactMap { UInt64($0.dropLast(4)) }.min()
            ?? 1
    }
}
