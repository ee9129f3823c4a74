// Lets a refused replica continue with its remaining data. It is meant only for data that no other node holds, and runs
// only when an operator names the replica. The damaged files are kept. Blocks; the node must not be running.
import Base
import Broker
package import Cluster
package import FileIO
import Raft
import SegmentedLog
package import Storage

/// Repairs a damaged replica offline by accepting the loss of data.
package enum GroupRepair {
    /// The outcome of a repair.
    package struct Report: Sendable {
        /// The last entry that was kept.
        package var lastIndex: UInt64
        /// The last entry that was recorded as durable before the repair.
        package var recordedIndex: UInt64
        /// The entries missing between the saved state and the log's start, if any.
        package internal(set) var lostFront: ClosedRange<UInt64>?
        /// The damaged entries of the log that were skipped.
        package internal(set) var lostEntries: [ClosedRange<UInt64>] = []
        /// The offsets of a partition whose records are known to be lost.
        package internal(set) var lostOffsets: [Range<UInt64>] = []
        /// The parts of a store that could not be read.
        package internal(set) var lostRows: [String] = []
        /// Where damaged folders are kept.
        package internal(set) var kept: [String] = []
        /// The folders that were set aside earlier, and from which the replica continues.
        package internal(set) var usedCopies: [String] = []
        /// Such folders that have more than the replica, but that only `Server recover` can use.
        package internal(set) var unusedCopies: [String] = []
        /// Such folders that are not used because they don't name their group.
        package internal(set) var unnamedCopies: [String] = []
        /// The partitions, by their names in the registry, that a repaired controller no longer knows.
        var forgottenGroups: [String] = []
        /// Whether the replica has peers, and has got its vote back.
        package internal(set) var votesAgain: Bool = false
    }

    /// Does what `storage repair --accept-loss` does: repairs a replica that has no peers, or lets one that is being
    /// rebuilt take part in elections again.
    ///
    /// `name` is the replica's name from the node's error message. `engine` selects the key-value store's engine; nil
    /// takes the one whose folder exists.
    /// - Parameter stored: the node and its cluster, as the node has stored them; nil if it belongs to none.
    /// - Throws: ``NodeError/inconsistent(_:)`` for any other replica.
    package static func acceptLoss(
        of name: String, on stored: (member: Member, cluster: FormedCluster)?, in directory: String,
        engine: StorageEngineKind? = nil, fileSystem: any FileSystem
    ) throws(NodeError) -> Report {
        try repairing {
            guard let (member, cluster) = stored, cluster.membership.voters.count > 1 else {
                return try acceptLoss(ofOnly: name, in: directory, engine: engine, cluster: stored?.cluster, fileSystem)
            }
            if let report = try acceptLoss(ofSingleReplica: name, on: member, of: cluster, in: directory, fileSystem) {
                return report
            }
            if let report = try acceptLoss(ofRebuilt: name, of: cluster, in: directory, fileSystem) { return report }
            let replica = "\(name) --data \(directory.shellWord)"
            throw NodeError.inconsistent(
                "the cluster has \(cluster.membership.voters.count) voters, and \(name) is not on this node alone: "
                    + "start this node, and follow its log; if a partition's other replicas never caught up, first "
                    + "assign it to this node alone with Server topics reassign; to rebuild the replica from the "
                    + "others, run: Server storage repair --rebuild \(replica)")
        }
    }

    /// Rebuilds a replica that has no peers from all that is readable in its log and its store. If it was being
    /// rebuilt, that includes the folders that were set aside.
    ///
    /// A missing hard state is derived from the log, which is safe only for a group's sole voter. Revisions and other
    /// counters jump ahead, by this machine's clock.
    /// - Parameters:
    ///   - cluster: as the node has stored it, if the node is its only voter.
    ///   - members: of a partition that is on one node of a larger cluster.
    private static func acceptLoss(
        ofOnly name: String, in directory: String, engine: StorageEngineKind?, cluster: FormedCluster?,
        members: ReplicaRemains.KnownMembers? = nil, _ fileSystem: any FileSystem
    ) throws -> Report {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let gaps = NumberGaps(unixMilliseconds: WallClock.unixMilliseconds())
        let names = try ReplicaNames.find(name, in: directory, fileSystem: fileSystem)
        let known = try members ?? cluster.map { try soleMember(of: names, in: $0, directory, fileSystem) }
        if names.hasStore, !names.isCoordinator {
            // Fails if the folders leave the engine open.
            _ = try kindOfStore(in: "\(directory)/node/keyvalue", engine, fileSystem)
        }
        try ReplicaRemains.finishInstall(of: names, in: directory, fileSystem)
        let remains = try ReplicaRemains(of: names, in: directory, engine: engine, fileSystem: fileSystem)
        let plan = try remains.requirePlan()
        var report = try remains.carryOut(plan, members: known ?? ReplicaRemains.KnownMembers())
        var log = try SegmentedLog.open(directory: remains.logFolder, fileSystem: fileSystem, options: names.logOptions)
        if names.isController {
            if plan.state != nil || cluster != nil { log = try skipNumbers(in: directory, cluster, gaps, fileSystem) }
        } else if names.hasStore {
            let kind = engine ?? remains.engine(of: plan) ?? .lsm
            log = try skipNumbers(of: remains, kind, lost: report.lostEntries.first?.lowerBound, gaps)
        } else if cluster?.members.count == 1 {
            try lowerOffsets(of: names.title, to: log.nextOffset, in: directory, gaps: gaps, fileSystem)
        }
        try settle(names.stem, in: directory, on: log, gaps: gaps, fileSystem: fileSystem)
        if names.isController { report.forgottenGroups = try forgetUnknownGroups(in: directory, fileSystem) }
        return report
    }

    /// The members of a group in a cluster with one voter.
    private static func soleMember(
        of names: ReplicaNames, in cluster: FormedCluster, _ directory: String, _ fileSystem: any FileSystem
    ) throws -> ReplicaRemains.KnownMembers {
        let topics = try ReplicaNames.controllerState(in: directory, founders: cluster.founders, fileSystem: fileSystem)
        let partition = topics.partition(titled: names.title)
        let isPlaced = partition?.replicas.isEmpty == false
        let configuration = Configuration(
            voters: cluster.membership.voters, learners: isPlaced ? [] : cluster.membership.learners)
        let version = isPlaced ? partition?.version ?? 0 : cluster.membership.version
        return ReplicaRemains.KnownMembers(
            initial: partition?.initial ?? (names.group == nil ? cluster.founding : nil),
            current: GroupMembership(configuration: configuration, version: version))
    }

    /// Repairs a partition of a larger cluster, if the controller gives it to one node and no other node is known to
    /// have its records. Returns nil, and changes nothing, for any other replica.
    private static func acceptLoss(
        ofSingleReplica name: String, on node: Member, of cluster: FormedCluster, in directory: String,
        _ fileSystem: any FileSystem
    ) throws -> Report? {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let state = try ReplicaNames.controllerState(in: directory, founders: cluster.founders, fileSystem: fileSystem)
        guard let partition = state.partition(titled: name), partition.replicas.count == 1,
            partition.isHeld(by: node.id),
            !partition.founders.contains(where: { $0 != node.id && partition.isHeld(by: $0) })
        else { return nil }
        let alone = GroupMembership(configuration: Configuration(voters: [node.id]), version: partition.initial.version)
        let report = try acceptLoss(
            ofOnly: name, in: directory, engine: nil, cluster: nil,
            members: ReplicaRemains.KnownMembers(initial: partition.initial, current: alone), fileSystem)
        // If the partition came from another node, the lost entries may include those that made this one its voter.
        let hasLost = report.recordedIndex > report.lastIndex || !report.lostEntries.isEmpty
        guard partition.leaving.isEmpty || partition.leaving == [node.id] && hasLost else { return report }
        let names = try ReplicaNames.find(name, in: directory, fileSystem: fileSystem)
        // A coordinator's log may have been cut behind the last entry that was kept.
        let log = try SegmentedLog.open(
            directory: "\(directory)/\(names.folder)", fileSystem: fileSystem, options: names.logOptions)
        try MembershipFile(path: "\(directory)/node/raft/\(names.stem).members", fileSystem: fileSystem)
            .store(index: log.lastIndex, membership: alone)
        return report
    }

    /// Moves the stored membership to the log's start if its index lies outside the log.
    static func fitMembers(
        _ stem: String, in directory: String, to log: SegmentedLog, _ fileSystem: any FileSystem
    ) throws(SegmentedLogError) {
        let members = MembershipFile(path: "\(directory)/node/raft/\(stem).members", fileSystem: fileSystem)
        let begin = log.firstIndex - 1
        if let base = try members.load(), base.index < begin || base.index > log.lastIndex {
            try members.store(index: begin, membership: base.membership)
        }
    }

    /// Updates the hard state to match the repaired log, and creates it if it is missing.
    static func settle(
        _ stem: String, in directory: String, on log: SegmentedLog, gaps: NumberGaps, fileSystem: any FileSystem
    ) throws {
        let statePath = "\(directory)/node/raft/\(stem).state"
        let stored = try? HardStateFile.read(path: statePath, fileSystem: fileSystem)
        var record = stored ?? HardStateRecord()
        // Clients may have seen later terms than the log has.
        if stored == nil || record.term < log.lastTerm { record.term = max(log.lastTerm, UInt64(gaps.epoch)) }
        record.commit = min(record.commit, log.lastIndex)
        record.isRecovering = false
        record.unsyncedIn = 0
        record.floor = log.durableEnd
        try HardStateFile.replace(path: statePath, with: record, fileSystem: fileSystem)
    }

    /// Runs a repair, and gives its error the type that the callers expect.
    static func repairing<Value>(_ body: () throws -> Value) throws(NodeError) -> Value {
        do {
            return try body()
        } catch {
            switch error {
            case let error as NodeError: throw error
            case let error as SegmentedLogError: throw .log(error)
            case let error as StorageError: throw .storage(error)
            case let error as FileIOError: throw .files(error)
            case let error as SnapshotFailure: throw .snapshot(error)
            default: throw .inconsistent("\(error)")
            }
        }
    }
}

extension FormedCluster {
    /// The members with which the logs of the controller and of the keys begin.
    var founding: GroupMembership { ClusterMembership(founders: founders).initial }
}

extension ControllerState {
    /// The partition with a name such as `events-3`.
    func partition(titled title: String) -> PartitionRecord? {
        records.flatMap { topic in
            topic.partitions.enumerated().filter { "\(topic.name)-\($0.offset)" == title }.map(\.element)
        }.first
    }
}
