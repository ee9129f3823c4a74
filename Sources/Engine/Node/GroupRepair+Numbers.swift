// Keeps a repaired replica from giving out the numbers of its lost entries again (NumberGaps.swift). A jump is in no
// log entry, so it cuts the log. It comes before the hard state is settled, so an interrupted repair can be repeated.
import Broker
import Cluster
import ConsumerGroups
import FileIO
import Raft
import SegmentedLog
import Storage

extension GroupRepair {
    /// Lets `change` cut a log, and keeps the members that the log's entries have named.
    /// - Parameter initial: the members if their file is missing. Without either, the log is left whole, because only
    ///   its entries tell the members.
    /// - Returns: the log, opened anew.
    static func cutLog(
        _ folder: String, of stem: String, initial: GroupMembership?, in directory: String,
        _ fileSystem: any FileSystem, change: (SegmentedLog) throws -> Void
    ) throws -> SegmentedLog {
        var options = SegmentedLog.Options()
        options.naming = .index
        // Only opening finds the membership entries of a salvaged log.
        let log = try SegmentedLog.open(directory: folder, fileSystem: fileSystem, options: options, floor: nil)
        let members = MembershipFile(path: "\(directory)/node/raft/\(stem).members", fileSystem: fileSystem)
        guard let base = try members.load() ?? initial.map({ (index: 0, membership: $0) }) else { return log }
        let first = log.firstIndex
        let last = try members.open(initial: base.membership, log: log).membership(asOf: log.lastIndex)
        try members.store(index: log.lastIndex, membership: last)
        try change(log)
        if log.firstIndex == first { try members.store(index: base.index, membership: base.membership) }
        try fitMembers(stem, in: directory, to: log, fileSystem)
        return log
    }

    /// Moves a lone node's committed offsets of a partition back to its end, so that no group skips the new records.
    /// A coordinator that is damaged too is left as it is.
    static func lowerOffsets(
        of title: String, to end: UInt64, in directory: String, gaps: NumberGaps, _ fileSystem: any FileSystem
    ) throws {
        let replicas = try ReplicaNames.all(in: directory, fileSystem: fileSystem)
        guard let repaired = replicas.first(where: { $0.title == title })?.partition else { return }
        for names in replicas where names.isCoordinator {
            guard let group = names.group, isWhole(names, in: directory, fileSystem) else { continue }
            let log = try cutLog(
                "\(directory)/\(names.folder)", of: names.stem, initial: nil, in: directory, fileSystem
            ) { log in
                try StoppedStore(in: "\(directory)/\(names.title)", log: log, fileSystem: fileSystem)?
                    .reconcileGroups(of: group, epoch: 0) { $0 == repaired ? end : nil }
            }
            try settle(names.stem, in: directory, on: log, gaps: gaps, fileSystem: fileSystem)
        }
    }

    /// Whether a coordinator's hard state, log and members agree.
    private static func isWhole(_ names: ReplicaNames, in directory: String, _ fileSystem: any FileSystem) -> Bool {
        var options = SegmentedLog.Options()
        options.naming = .index
        let stem = "\(directory)/node/raft/\(names.stem)"
        guard let record = try? HardStateFile.read(path: stem + ".state", fileSystem: fileSystem), !record.isRecovering,
            let log = try? SegmentedLog.open(
                directory: "\(directory)/\(names.folder)", fileSystem: fileSystem, options: options, floor: record.floor
            ), let base = try? MembershipFile(path: stem + ".members", fileSystem: fileSystem).load()
        else { return false }
        return log.lastTerm <= record.term && base.index >= log.firstIndex - 1 && base.index <= log.lastIndex
    }
}
