// Lets a refused replica continue with its remaining data. It is meant only for data that no other node holds, and runs
// only when an operator names the replica. The damaged log is kept. Blocks; the node must not be running.
import Base
import Broker
package import Cluster
public import FileIO
import Raft
import SegmentedLog
public import Storage

/// Repairs a damaged replica offline by accepting the loss of data.
public enum GroupRepair {
    /// The outcome of a repair.
    public struct Report: Sendable {
        /// The last entry that was kept.
        public var lastIndex: UInt64
        /// The last entry that was recorded as durable before the repair.
        public var recordedIndex: UInt64
        /// The entries missing between the saved state and the log's start, if any.
        public internal(set) var lostFront: ClosedRange<UInt64>?
        /// The offsets of a compacted partition whose cleaned records are known to be lost.
        package internal(set) var lostOffsets: [Range<UInt64>] = []
        /// Where damaged folders are kept.
        public internal(set) var kept: [String] = []
    }

    /// Rebuilds a replica's log from the intact frames at its start.
    ///
    /// A missing hard state is derived from the log, which is safe only for a group's sole voter. Revisions and other
    /// counters jump ahead, by this machine's clock.
    ///
    /// `name` is the replica's name from the node's error message. `engine` selects the key-value store's engine; nil
    /// takes the one whose folder exists.
    public static func acceptLoss(
        of name: String, in directory: String, engine: StorageEngineKind? = nil, fileSystem: any FileSystem
    ) throws(NodeError) -> Report {
        try acceptLoss(of: name, in: directory, engine: engine, cluster: nil, fileSystem: fileSystem)
    }

    /// - Parameter cluster: as the node has stored it, if the node is its only voter.
    package static func acceptLoss(
        of name: String, in directory: String, engine: StorageEngineKind?, cluster: FormedCluster?,
        fileSystem: any FileSystem
    ) throws(NodeError) -> Report {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let gaps = NumberGaps(unixMilliseconds: WallClock.unixMilliseconds())
        if name == "keyvalue" {
            return try acceptLoss(
                ofStoreIn: "\(directory)/node/keyvalue", stem: "keyvalue", in: directory, engine: engine,
                initial: cluster?.founding, gaps: gaps, fileSystem: fileSystem
            ) { try $0.skipRevisions(gaps) }
        }
        if name == "controller" {
            return try acceptLossOfController(in: directory, cluster: cluster, gaps: gaps, fileSystem: fileSystem)
        }
        let names = try ReplicaNames.find(name, in: directory, fileSystem: fileSystem)
        if names.isCoordinator {
            return try acceptLoss(
                ofStoreIn: "\(directory)/\(names.title)", stem: names.stem, in: directory, engine: .lsm, initial: nil,
                gaps: gaps, fileSystem: fileSystem
            ) { store in
                if let group = names.group { try store.reconcileGroups(of: group, epoch: gaps.epoch) { _ in nil } }
            }
        }
        let (log, kept, lost) = try salvageRecords(of: names, in: directory, fileSystem)
        if cluster?.members.count == 1 {
            try lowerOffsets(of: names.title, to: log.nextOffset, in: directory, gaps: gaps, fileSystem)
        }
        var report = try settle(names.stem, in: directory, on: log, gaps: gaps, fileSystem: fileSystem)
        if let kept { report.kept = [kept] }
        report.lostOffsets = lost
        return report
    }

    /// Returns a partition's log with its good frames, the folder where the damaged one is kept, and the offsets that
    /// its base has lost.
    private static func salvageRecords(
        of names: ReplicaNames, in directory: String, _ fileSystem: any FileSystem
    ) throws(NodeError) -> (log: SegmentedLog, kept: String?, lost: [Range<UInt64>]) {
        let folder = "\(directory)/\(names.folder)"
        let exists = try onDisk { () throws(FileIOError) in try fileSystem.exists(folder) }
        do throws(SegmentedLogError) {
            let kept = exists ? try DamagedFolder.keep(folder, fileSystem: fileSystem) : nil
            let log =
                if let kept {
                    try SegmentedLog.salvage(kept, to: folder, fileSystem: fileSystem)
                } else {
                    try SegmentedLog.open(directory: folder, fileSystem: fileSystem, floor: nil)
                }
            let members = MembershipFile(path: "\(directory)/node/raft/\(names.stem).members", fileSystem: fileSystem)
            let base = BaseFolder(folder, of: names.group, beside: members, on: fileSystem)
            let lost = names.group == nil ? [] : try base.salvage(kept, before: log)
            do throws(SegmentedLogError) {
                try fitMembers(names.stem, in: directory, to: log, fileSystem)
            } catch {
                // Opening the replica rewrites a damaged membership file from the log, or reports it.
                guard error.isDamage else { throw error }
            }
            return (log, kept, lost)
        } catch {
            throw .log(error)
        }
    }

    /// Repairs a partition of a larger cluster, if the controller gives it to one node and no other node is known to
    /// have its records. Returns nil, and changes nothing, for any other replica.
    /// - Parameter founders: of the cluster, from which the controller's log computes the placement.
    package static func acceptLoss(
        ofSingleReplica name: String, on node: Member, founders: [Member], in directory: String,
        fileSystem: any FileSystem
    ) throws(NodeError) -> Report? {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let state = try ReplicaNames.controllerState(in: directory, founders: founders, fileSystem: fileSystem)
        guard let partition = state.partition(titled: name), partition.replicas.count == 1,
            partition.isHeld(by: node.id),
            !partition.founders.contains(where: { $0 != node.id && partition.isHeld(by: $0) })
        else { return nil }
        let report = try acceptLoss(of: name, in: directory, fileSystem: fileSystem)
        // If the partition came from another node, the lost entries may include those that made this one its voter.
        let isLostSource = partition.leaving == [node.id] && report.recordedIndex > report.lastIndex
        guard partition.leaving.isEmpty || isLostSource else { return report }
        let stem = try ReplicaNames.find(name, in: directory, fileSystem: fileSystem).stem
        let alone = GroupMembership(configuration: Configuration(voters: [node.id]), version: partition.initial.version)
        do throws(SegmentedLogError) {
            try MembershipFile(path: "\(directory)/node/raft/\(stem).members", fileSystem: fileSystem)
                .store(index: report.lastIndex, membership: alone)
        } catch {
            throw .log(error)
        }
        return report
    }

    /// Gives a replica its vote back, if it has none and its topic acknowledges records before they are synced. After a
    /// power loss on a majority, no replica of such a topic can catch up with another. Returns whether it did so.
    package static func acceptLoss(
        ofUnsyncedRecords name: String, founders: [Member], in directory: String, fileSystem: any FileSystem
    ) throws(NodeError) -> Bool {
        try JournalRepair.settle(directory, fileSystem: fileSystem)
        let state = try ReplicaNames.controllerState(in: directory, founders: founders, fileSystem: fileSystem)
        let topic = state.records.first { topic in topic.partitions.indices.contains { "\(topic.name)-\($0)" == name } }
        guard let topic, topic.settings.flush != .sync else { return false }
        let stem = try ReplicaNames.find(name, in: directory, fileSystem: fileSystem).stem
        let path = "\(directory)/node/raft/\(stem).state"
        do throws(SegmentedLogError) {
            guard var record = try HardStateFile.read(path: path, fileSystem: fileSystem), record.isRecovering else {
                return false
            }
            record.isRecovering = false
            try HardStateFile.replace(path: path, with: record, fileSystem: fileSystem)
            return true
        } catch {
            throw .log(error)
        }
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
    ) throws(NodeError) -> Report {
        let statePath = "\(directory)/node/raft/\(stem).state"
        let stored = try? HardStateFile.read(path: statePath, fileSystem: fileSystem)
        var record = stored ?? HardStateRecord()
        // Clients may have seen later terms than the log has.
        if stored == nil || record.term < log.lastTerm { record.term = max(log.lastTerm, UInt64(gaps.epoch)) }
        record.commit = min(record.commit, log.lastIndex)
        record.isRecovering = false
        record.unsyncedIn = 0
        let recorded = record.floor.index
        record.floor = log.durableEnd
        do throws(SegmentedLogError) {
            try HardStateFile.replace(path: statePath, with: record, fileSystem: fileSystem)
        } catch {
            throw .log(error)
        }
        return Report(lastIndex: log.lastIndex, recordedIndex: recorded)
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
