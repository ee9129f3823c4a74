// Accepts a data loss in the controller's state file or log. Topics are never guessed: a compacted log is useless
// without the state file.
import Broker
import Cluster
import FileIO
import Raft
import SegmentedLog

extension GroupRepair {
    /// Lets the controller go on with its state and the good frames of its log.
    ///
    /// Partitions that are created from then on may get the numbers of lost ones, whose files stay where they are: the
    /// node forgets that it ever had them. The ids of producers, topics and users jump.
    /// - Throws: ``NodeError/refused(replica:why:)`` when the state is damaged or gone and the log begins behind it.
    static func acceptLossOfController(
        in directory: String, cluster: FormedCluster?, gaps: NumberGaps, fileSystem: any FileSystem
    ) throws(NodeError) -> Report {
        let folder = "\(directory)/node/controller"
        let exists = try onDisk { () throws(FileIOError) in try fileSystem.exists(folder) }
        let snapshot = try readState(in: folder, fileSystem)
        let registry = try GroupRegistry.open(directory: directory, mustExist: false, fileSystem: fileSystem)
        var log: SegmentedLog
        let kept: String?
        let lost: ClosedRange<UInt64>?
        do throws(SegmentedLogError) {
            var options = SegmentedLog.Options()
            options.naming = .index
            kept = exists ? try DamagedFolder.keep(folder, fileSystem: fileSystem) : nil
            log =
                if let kept {
                    try SegmentedLog.salvage(kept, to: folder, fileSystem: fileSystem, options: options)
                } else {
                    try SegmentedLog.open(directory: folder, fileSystem: fileSystem, options: options, floor: nil)
                }
            lost = try place(snapshot, beside: log, fileSystem)
            try fitMembers("controller", in: directory, to: log, fileSystem)
        } catch {
            throw .log(error)
        }
        let lastKept = log.lastIndex
        // Without a state file, the log can be replayed only if the founders are known.
        if snapshot != nil || cluster != nil {
            let state = try ReplicaNames.controllerState(
                in: directory, founders: cluster?.founders ?? [], fileSystem: fileSystem)
            log = try cutLog(folder, of: "controller", initial: cluster?.founding, in: directory, fileSystem) { log in
                let point = SnapshotPoint(index: gaps.number(after: log.lastIndex), term: max(log.lastTerm, 1))
                try ControllerSnapshot(state.skipping(groups: { $0 }, producers: gaps.number), at: point)
                    .store(beside: folder, fileSystem)
                try log.reset(to: point.index, term: point.term, nextOffset: log.nextOffset)
            }
        }
        var report = try settle("controller", in: directory, on: log, gaps: gaps, fileSystem: fileSystem)
        report.lastIndex = lastKept
        report.lostFront = lost
        if let kept { report.kept = [kept] }
        let known = try ReplicaNames.all(in: directory, fileSystem: fileSystem).map(\.stem)
        try registry.forget(Array(Set(registry.names).subtracting(known + ["controller", "keyvalue"])))
        return report
    }

    /// Reads the state file before anything is changed. Nil if it is unusable but the log starts at entry 1.
    private static func readState(
        in folder: String, _ fileSystem: any FileSystem
    ) throws(NodeError) -> ControllerSnapshot? {
        var why = "its state is gone"
        do throws(ControllerSnapshotError) {
            if let snapshot = try ControllerSnapshot.load(beside: folder, fileSystem) { return snapshot }
        } catch {
            if case .newerVersion = error { throw .refused(replica: "controller", why: "\(error)") }
            why = "\(error)"
        }
        let first = try onDisk { () throws(FileIOError) in try firstIndex(ofLog: folder, fileSystem) }
        guard first > 1 else { return nil }
        throw .refused(
            replica: "controller",
            why: "\(why), and its log begins with entry \(first), so the list of topics is lost; restore \(folder) "
                + "from a backup")
    }

    /// The first entry of the controller's log, after which its first segment is named; 1 when there is none.
    static func firstIndex(ofLog folder: String, _ fileSystem: any FileSystem) throws(FileIOError) -> UInt64 {
        guard try fileSystem.exists(folder) else { return 1 }
        return try fileSystem.list(folder).filter { $0.hasSuffix(".log") }.compactMap { UInt64($0.dropLast(4)) }.min()
            ?? 1
    }

    /// Writes the state beside a salvaged log, and makes the log go on behind it.
    /// - Returns: entries between the two that are lost.
    private static func place(
        _ snapshot: ControllerSnapshot?, beside log: SegmentedLog, _ fileSystem: any FileSystem
    ) throws(SegmentedLogError) -> ClosedRange<UInt64>? {
        guard let snapshot else { return nil }
        let (point, front) = (snapshot.point, log.firstIndex - 1)
        if log.lastIndex < point.index { try log.reset(to: point.index, term: point.term, nextOffset: 0) }
        let isLost = front > point.index
        let next = isLost ? SnapshotPoint(index: front, term: log.term(at: front) ?? point.term) : point
        do throws(FileIOError) {
            try ControllerSnapshot(snapshot.state, at: next).store(beside: log.path, fileSystem)
        } catch {
            throw SegmentedLogError(.disk, "", path: error.path, cause: error)
        }
        return isLost ? point.index + 1...front : nil
    }
}
