// Makes a new cluster from the folder of one surviving node. Each replica is first repaired, so that the only copy
// keeps no damage. Blocks; the node must not be running.
import Base
import Broker
package import Cluster
package import FileIO
import Raft
import SegmentedLog
import Storage

extension ClusterRestore {
    /// Turns the folder of a node whose peers are permanently lost into a single-node cluster.
    ///
    /// Uncommitted local entries become committed, and entries that only the peers had are lost. Damaged replicas
    /// keep what is readable. May be repeated after a failure.
    /// - Parameters:
    ///   - directory: the node's data folder. The node must not be running.
    ///   - member: the surviving node.
    ///   - founders: the members that the controller's log begins with.
    ///   - clusterID: the new cluster's id, which must differ from the old one.
    ///   - unixMilliseconds: the time of the takeover, which decides where the counters go on.
    ///   - fileSystem: holds the data folder.
    ///   - report: gets the lines about each replica's repair, as soon as that is done.
    /// - Returns: the new membership, and the partitions that had no replica on this node.
    package static func takeOver(
        _ directory: String, member: Member, founders: [Member], clusterID: String, unixMilliseconds: Int64,
        fileSystem: any FileSystem, report: (String) -> Void = { _ in }
    ) throws -> (membership: ClusterMembership, lost: [String]) {
        // What only a lost journal held is lost like the entries that only the peers had.
        if let damage = try JournalRepair.acceptLoss(in: directory, fileSystem: fileSystem) {
            report("LOST: the writes that only the journal had: \(damage)")
        }
        let registry = try GroupRegistry.open(directory: directory, mustExist: true, fileSystem: fileSystem)
        try ReplicaRemains.finishInstall(of: ReplicaNames("controller"), in: directory, fileSystem)
        let takeover = ClusterRestore(
            directory: directory, member: member, clusterID: clusterID,
            controller: try lastState(in: directory, founders: founders, fileSystem),
            unixMilliseconds: unixMilliseconds, isBackup: false, fileSystem: fileSystem)
        var ends: [GroupID: UInt64] = [:]
        var lost: [String] = []
        for (id, place) in takeover.places {
            let names = place.names(of: id)
            guard registry.contains(place.stem) else {
                lost.append(names.title)
                continue
            }
            try ReplicaRemains.finishInstall(of: names, in: directory, fileSystem)
            let remains = try ReplicaRemains(of: names, in: directory, fileSystem: fileSystem)
            let plan = try remains.requirePlan()
            var repair = try remains.carryOut(plan, members: ReplicaRemains.KnownMembers())
            if remains.mayHaveLostTopics(by: plan) {
                repair.forgottenGroups = try GroupRepair.forgetUnknownGroups(in: directory, fileSystem)
            }
            for line in repair.findings(about: names.title) + remains.doubts(about: plan) { report(line) }
            // An empty folder tells the engine of a store that is made anew.
            if let engine = remains.engine(of: plan) { try fileSystem.createDirectory(remains.storeFolder(engine)) }
            let log = try takeover.open(place)
            let term = max(remains.record?.term ?? 0, log.lastTerm, 1)
            try takeover.close(log, in: term)
            // A later term than any in which this node has voted.
            try takeover.settle(
                id, in: place, on: log, term: term + 1, lost: repair.lostEntries.first?.lowerBound, ends: &ends)
        }
        return (takeover.membership, lost)
    }

    /// The controller's state after the last entry that a survivor can keep.
    static func lastState(
        in directory: String, founders: [Member], _ fileSystem: any FileSystem
    ) throws -> ControllerSnapshot {
        let remains = try ReplicaRemains(of: ReplicaNames("controller"), in: directory, fileSystem: fileSystem)
        let plan = try remains.requirePlan()
        return ControllerSnapshot(
            try plan.controllerState(founders: founders),
            at: SnapshotPoint(index: plan.end.index, term: max(plan.end.term, 1)))
    }
}

extension ReplicaRemains {
    /// Whether this is a controller that may lack the entries by which topics were created.
    func mayHaveLostTopics(by plan: Plan) -> Bool {
        names.isController && (!plan.log.isWhole || record?.isRecovering != false)
    }

    /// The line about acknowledged entries that may be gone without a trace, as after a damaged journal; often none.
    func doubts(about plan: Plan) -> [String] {
        guard let record, plan.copies.isEmpty,
            record.isRecovering || record.unsyncedIn != 0 && record.unsyncedIn != fileSystem.powerCycle
        else { return [] }
        return ["LOST: perhaps entries of \(names.title) after \(plan.end.index), as this replica had not caught up"]
    }
}
