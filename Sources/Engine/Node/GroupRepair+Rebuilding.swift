// The operator's two steps for a replica that has peers. Giving it up loses nothing by itself, because it keeps its
// files and votes for no replica that lacks its entries. Accepting the loss lifts that. Blocks; the node must not run.
import Broker
package import Cluster
package import FileIO
import Raft
import SegmentedLog
import Storage

extension GroupRepair {
    /// Sets a replica's files aside, so that it is rebuilt from its peers after the next start.
    /// - Parameter cluster: as the node has stored it.
    /// - Returns: the folders in which the files are kept. None if the replica is being rebuilt already, or if the
    ///   start will find its damage.
    package static func giveUp(
        _ name: String, of cluster: FormedCluster, in directory: String, fileSystem: any FileSystem
    )
        throws(NodeError) -> [String]
    {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let names = try names(of: name, in: directory, fileSystem)
        let topics = try ReplicaNames.controllerState(in: directory, founders: cluster.founders, fileSystem: fileSystem)
        let partition = topics.partition(titled: names.title)
        guard partition != nil || ["keyvalue", "controller"].contains(name) else {
            throw .inconsistent("the controller's files in \(directory) don't name \(name); start the node first")
        }
        do {
            return try giveUp(names, initial: partition?.initial ?? cluster.founding, in: directory, fileSystem)
        } catch {
            throw error as? NodeError ?? .inconsistent("\(error)")
        }
    }

    private static func giveUp(
        _ names: ReplicaNames, initial: GroupMembership, in directory: String, _ fileSystem: any FileSystem
    ) throws -> [String] {
        let (folder, stem) = ("\(directory)/\(names.folder)", "\(directory)/node/raft/\(names.stem)")
        guard var record = try HardStateFile.read(path: "\(stem).state", fileSystem: fileSystem) else {
            throw NodeError.inconsistent("\(directory) has no replica of \(names.title)")
        }
        guard !record.isRecovering else { return [] }
        var options = SegmentedLog.Options()
        options.naming = names.folder == names.title ? .offset : .index
        let log: SegmentedLog
        do throws(SegmentedLogError) {
            log = try SegmentedLog.open(
                directory: folder, fileSystem: fileSystem, options: options, floor: record.floor)
        } catch {
            guard error.isDamage else { throw error }
            return []
        }
        // The group's own members count, because those that it should get may have nothing yet.
        let members = MembershipFile(path: "\(stem).members", fileSystem: fileSystem)
        let configuration = try members.open(initial: initial, log: log).membership(asOf: log.lastIndex).configuration
        guard configuration.voters.count > 1, configuration.outgoing.count != 1 else {
            throw NodeError.inconsistent(
                "\(names.title) has no other replica to be rebuilt from; restore a backup, or use --accept-loss")
        }
        let stores = names.title == "keyvalue" || names.isCoordinator ? StorageEngineKind.allCases : []
        let parent = fileSystem.directory(of: folder)
        let folders = try stores.map { "\(parent)/\($0.rawValue)" }.filter(fileSystem.exists) + [folder]
        for folder in folders { try DamagedFolder.checkCopies(of: folder, fileSystem: fileSystem) }

        let end = record.unsyncedIn == 0 ? LogFloor(index: log.lastIndex, term: log.lastTerm) : nil
        // If this is interrupted, the replica has no vote until it has caught up.
        try LostLog.store(nil, in: folder, fileSystem: fileSystem)
        (record.isRecovering, record.commit, record.floor, record.unsyncedIn) = (true, 0, .none, 0)
        try HardStateFile.replace(path: "\(stem).state", with: record, fileSystem: fileSystem)
        let kept = try folders.map { try DamagedFolder.keep($0, fileSystem: fileSystem) }
        try members.store(index: 0, membership: initial)
        try fileSystem.createDirectory(folder)
        try fileSystem.syncDirectory(parent)
        try LostLog.store(end, in: folder, fileSystem: fileSystem)
        return kept
    }

    /// Lets a replica that has lost its log vote for any candidate, also for one that lacks some of the lost entries.
    /// It still can't lead before it has caught up. Returns false, and changes nothing, for a replica that has lost
    /// nothing.
    package static func acceptLoss(ofRebuilt name: String, in directory: String, fileSystem: any FileSystem)
        throws(NodeError) -> Bool
    {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let names = try names(of: name, in: directory, fileSystem)
        do throws(SegmentedLogError) {
            let path = "\(directory)/node/raft/\(names.stem).state"
            guard var record = try HardStateFile.read(path: path, fileSystem: fileSystem), record.isRecovering else {
                return false
            }
            // Otherwise the next start would mistake these fields for signs of another loss.
            (record.unsyncedIn, record.floor) = (0, .none)
            try HardStateFile.replace(path: path, with: record, fileSystem: fileSystem)
        } catch {
            throw .log(error)
        }
        try onDisk { () throws(FileIOError) in
            try LostLog.store(LogFloor.none, in: "\(directory)/\(names.folder)", fileSystem: fileSystem)
        }
        return true
    }

    private static func names(of name: String, in directory: String, _ fileSystem: any FileSystem) throws(NodeError)
        -> ReplicaNames
    {
        if ["keyvalue", "controller"].contains(name) { return ReplicaNames(name) }
        return try ReplicaNames.find(name, in: directory, fileSystem: fileSystem)
    }
}
