// The operator's two steps for a replica that has peers. Giving it up loses nothing by itself, because it keeps its
// files and votes for no replica that lacks its entries. Accepting the loss lifts that, and puts those files back if
// they have more than the new ones. Blocks; the node must not run.
import Base
import Broker
package import Cluster
package import FileIO
package import Raft
import SegmentedLog
import Storage

extension GroupRepair {
    /// Sets a replica's files aside, so that it is rebuilt from its peers after the next start.
    /// - Parameters:
    ///   - cluster: as the node has stored it.
    ///   - node: this node. Without it, a learner of a group with one voter is refused.
    /// - Returns: the folders in which the files are kept. None if the replica is being rebuilt already and its new
    ///   files are whole, or if its files are gone.
    package static func giveUp(
        _ name: String, of cluster: FormedCluster, on node: NodeID? = nil, in directory: String,
        fileSystem: any FileSystem
    ) throws(NodeError) -> [String] {
        try repairing {
            try JournalRepair.settle(directory, fileSystem: fileSystem)
            let names = try ReplicaNames.find(name, in: directory, fileSystem: fileSystem)
            let partition = try ReplicaNames.controllerState(
                in: directory, founders: cluster.founders, fileSystem: fileSystem
            ).partition(titled: names.title)
            guard partition != nil || ["keyvalue", "controller"].contains(name) else {
                throw NodeError.inconsistent(
                    "the controller's files in \(directory) don't name \(name); start the node first")
            }
            let remains = try ReplicaRemains(of: names, in: directory, fileSystem: fileSystem)
            guard let record = remains.record, record.term >= remains.logs[0].readable.term(at: .max) else {
                throw NodeError.inconsistent(
                    "\(directory) has no replica of \(names.title), or has lost its term and vote; in that case, "
                        + "remove this member from the cluster and add it again with an empty data folder")
            }
            let initial = partition?.initial ?? cluster.founding
            let history = try remains.history(of: remains.logs[0], initial: initial)
            let isWhole = try remains.hasWholeFiles() && history != nil
            if record.isRecovering, isWhole { return [] }
            // The group's own members count, because those that it should get may have nothing yet.
            let own = history?.membership(asOf: .max).configuration
            var hasPeers = own.map { hasOtherVoter($0, than: node) } ?? false
            if own == nil || record.isRecovering || remains.logs[0].readable.damagedAfter != nil {
                let wanted = partition.flatMap { $0.replicas.isEmpty ? nil : $0.replicas } ?? cluster.membership.voters
                hasPeers = hasPeers || record.isRecovering || wanted.count > 1 && partition?.isMoving != true
            }
            guard hasPeers else {
                throw NodeError.inconsistent(
                    "\(names.title) has no other replica to be rebuilt from; restore a backup, or use --accept-loss")
            }
            let end = try lastEntry(of: remains, record, membersAt: history?.base.index ?? 0, cluster: cluster.id)
            return try setAside(remains, record, lostEnd: end, initial: initial, cluster: cluster.id)
        }
    }

    private static func hasOtherVoter(_ members: Configuration, than node: NodeID?) -> Bool {
        if let node, !(members.voters + members.outgoing).contains(node) { return true }
        return members.voters.count > 1 && members.outgoing.count != 1
    }

    /// The last entry that a replica has had, in its log or in one that it has lost before; nil if that is unknown.
    private static func lastEntry(
        of remains: ReplicaRemains, _ record: HardStateRecord, membersAt index: UInt64, cluster: String
    ) throws -> LogFloor? {
        let (folder, disk) = (remains.logFolder, OverlayFileSystem(over: remains.fileSystem))
        if let group = remains.names.group {
            let owner = LogOwner(title: remains.names.title, group: group, cluster: cluster)
            if try owner.problem(in: "\(remains.directory)/\(owner.title)", disk) != nil { return nil }
        }
        var end: LogFloor?
        do throws(SegmentedLogError) {
            let log = try SegmentedLog.open(
                directory: folder, fileSystem: remains.fileSystem, options: remains.names.logOptions,
                floor: record.floor)
            end = LogFloor(index: log.lastIndex, term: log.lastTerm)
        } catch {
            guard error.isUnreadable else { throw error }
            // Files of an incomplete log were deleted, cut or replaced.
            guard error.code != .incomplete else { return nil }
            end = LostLog.findEnd(in: folder, floor: record.floor, fileSystem: remains.fileSystem)
        }
        let covered = remains.states.filter { !$0.isCopy }.compactMap(\.position?.index).max() ?? 0
        guard let end, record.unsyncedIn == 0, end.index >= max(covered, index) else { return nil }
        guard record.isRecovering else { return end }
        return try LostLog.load(from: folder, fileSystem: disk).map {
            ($0.term, $0.index) > (end.term, end.index) ? $0 : end
        }
    }

    private static func setAside(
        _ remains: ReplicaRemains, _ record: HardStateRecord, lostEnd: LogFloor?, initial: GroupMembership,
        cluster: String
    ) throws -> [String] {
        let (folder, fileSystem) = (remains.logFolder, remains.fileSystem)
        let stores = remains.names.hasStore ? StorageEngineKind.allCases.map(remains.storeFolder) : []
        let folders = try (stores + [folder]).filter(fileSystem.exists)
        for folder in folders { try DamagedFolder.checkCopies(of: folder, fileSystem: fileSystem) }

        // If this is interrupted, the replica has no vote until it has caught up.
        try LostLog.store(nil, in: folder, fileSystem: fileSystem)
        var record = record
        (record.isRecovering, record.commit, record.floor, record.unsyncedIn) = (true, 0, .none, 0)
        try HardStateFile.replace(path: remains.statePath, with: record, fileSystem: fileSystem)
        try remains.keepMembersAndOwner(cluster: cluster)
        let kept = try folders.map { try DamagedFolder.keep($0, fileSystem: fileSystem) }
        try remains.membersFile.store(index: 0, membership: initial)
        try createLogFolder(of: remains)
        try LostLog.store(lostEnd, in: folder, fileSystem: fileSystem)
        return kept
    }

    private static func createLogFolder(of remains: ReplicaRemains) throws {
        let (folder, fileSystem) = (remains.logFolder, remains.fileSystem)
        try fileSystem.createDirectory(folder)
        try fileSystem.syncDirectory(fileSystem.directory(of: folder))
        try fileSystem.syncDirectory(remains.directory)
        guard remains.names.isCoordinator else { return }
        // An owner file of another group would make the next start set the new files aside too.
        try LogOwner.remove(in: fileSystem.directory(of: folder), fileSystem)
    }

    // MARK: accepting the loss

    /// Like ``acceptLoss(of:on:in:engine:fileSystem:)`` for a replica that has peers. Returns false, and changes
    /// nothing, if it has lost nothing.
    package static func acceptLoss(ofRebuilt name: String, in directory: String, fileSystem: any FileSystem)
        throws(NodeError) -> Bool
    {
        try repairing { try acceptLoss(ofRebuilt: name, of: nil, in: directory, fileSystem) != nil }
    }

    /// Lets a replica that has lost its log vote for a candidate that lacks some of the lost entries.
    ///
    /// If a copy has more than the new files, its entries before any damage are put back, and the replica may lead
    /// again. A store that has lost keys is never put back, because its peers would not notice that it differs.
    /// - Returns: nil, with nothing changed, for a replica that has lost nothing.
    static func acceptLoss(
        ofRebuilt name: String, of cluster: FormedCluster?, in directory: String, _ fileSystem: any FileSystem
    ) throws -> Report? {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let names = try ReplicaNames.find(name, in: directory, fileSystem: fileSystem)
        let path = "\(directory)/node/raft/\(names.stem).state"
        guard var record = try HardStateFile.read(path: path, fileSystem: fileSystem), record.isRecovering else {
            return nil
        }
        try ReplicaRemains.finishInstall(of: names, in: directory, fileSystem)
        let topics = try ReplicaNames.controllerState(
            in: directory, founders: cluster?.founders ?? [], fileSystem: fileSystem)
        let remains = try ReplicaRemains(of: names, in: directory, fileSystem: fileSystem)
        let (own, best) = (try remains.bestPlan(usesCopies: false), try remains.bestPlan())
        let members = cluster.map { knownMembers(of: topics.partition(titled: names.title), in: $0) }
        var report = Report(lastIndex: own?.end.index ?? 0, recordedIndex: 0)
        var used = own
        if let plan = try planToPutBack(remains, instead: own, members: members ?? ReplicaRemains.KnownMembers()) {
            report = try remains.carryOut(plan, members: members ?? ReplicaRemains.KnownMembers())
            used = plan
        }
        if let best, used.map(best.isAhead) ?? true { report.unusedCopies = best.copies }
        (report.votesAgain, report.unnamedCopies) = (true, remains.unnamedCopies)
        let mayHoldMore = !report.unusedCopies.isEmpty || !report.unnamedCopies.isEmpty
        // After a power loss on a majority, no replica of a topic with unsynced records can catch up with another.
        let topic = topics.records.first { $0.partitions.contains { $0.group == names.group } }
        let isUnsynced = cluster != nil && (topic?.settings.flush ?? .sync) != .sync
        if !report.usedCopies.isEmpty || isUnsynced && !mayHoldMore {
            let log = try SegmentedLog.open(
                directory: remains.logFolder, fileSystem: fileSystem, options: names.logOptions)
            let gaps = NumberGaps(unixMilliseconds: WallClock.unixMilliseconds())
            try settle(names.stem, in: directory, on: log, gaps: gaps, fileSystem: fileSystem)
            return report
        }
        // Otherwise the next start would mistake these fields for signs of another loss.
        (record.unsyncedIn, record.floor) = (0, .none)
        try HardStateFile.replace(path: path, with: record, fileSystem: fileSystem)
        // While a copy holds data, an empty replica gets no vote.
        let end = mayHoldMore ? LogFloor(index: 1, term: 1) : LogFloor.none
        try LostLog.store(end, in: remains.logFolder, fileSystem: fileSystem)
        return report
    }

    private static func planToPutBack(
        _ remains: ReplicaRemains, instead own: ReplicaRemains.Plan?, members: ReplicaRemains.KnownMembers
    ) throws -> ReplicaRemains.Plan? {
        guard let plan = try remains.bestPlan(isExact: true), !plan.copies.isEmpty, own.map(plan.isAhead) ?? true,
            try remains.membersAtStart(of: plan, members) != nil
        else { return nil }
        return plan
    }

    /// The current members of a group with peers are certain only if they are those that it began with.
    private static func knownMembers(
        of partition: PartitionRecord?, in cluster: FormedCluster
    ) -> ReplicaRemains.KnownMembers {
        let initial = partition?.initial ?? cluster.founding
        var wanted = cluster.membership.voters + cluster.membership.learners
        if let partition, !partition.replicas.isEmpty { wanted = partition.isMoving ? [] : partition.replicas }
        let isUnchanged = wanted.sorted() == initial.configuration.voters && cluster.membership.learners.isEmpty
        return ReplicaRemains.KnownMembers(initial: initial, current: isUnchanged ? initial : nil)
    }
}
