// Makes a plan's files the replica's own. Damaged files are first salvaged into drafts, and are then set aside, never
// deleted. Before a folder is renamed, the replica is marked as being rebuilt. So the next attempt after a crash finds
// the copies again. The caller ends that by settling the hard state. Blocks; the node must not be running.
import Broker
import Cluster
import FileIO
import GroupService
import KeyValue
import Raft
import ReplicatedStore
import SegmentedLog
import Storage

extension ReplicaRemains {
    /// No topic has this in its name.
    private static let draftSuffix: String = "~repair"

    /// Where the new log is built. A partition's name may be too long for a suffix.
    private var logDraft: String { "\(fileSystem.directory(of: logFolder))/log\(Self.draftSuffix)" }

    /// What is known of a group's members apart from its own files.
    struct KnownMembers {
        /// The members that the group began with.
        var initial: GroupMembership?
        /// The members that it has now.
        var current: GroupMembership?
    }

    /// Finishes the installation of a snapshot that a crash has interrupted, as a start would.
    static func finishInstall(of names: ReplicaNames, in directory: String, _ fileSystem: any FileSystem) throws {
        let folder = "\(directory)/\(names.folder)"
        let parent = fileSystem.directory(of: folder)
        let members = MembershipFile(path: "\(directory)/node/raft/\(names.stem).members", fileSystem: fileSystem)
        func openLog() throws -> SegmentedLog {
            try SegmentedLog.open(directory: folder, fileSystem: fileSystem, options: names.logOptions)
        }
        guard names.hasStore else {
            guard let manifest = try SnapshotFolder.recover(folder, fileSystem: fileSystem) else { return }
            if names.isController {
                return try ControllerSnapshots.finishInstall(
                    manifest, log: openLog(), membershipFile: members, fileSystem: fileSystem)
            }
            guard let group = names.group else { return }
            return try PartitionSnapshots.finishInstall(
                manifest, of: group, log: openLog(), membershipFile: members, fileSystem: fileSystem)
        }
        for kind in StorageEngineKind.allCases where try fileSystem.exists(parent) {
            guard let manifest = try StoreSnapshots.recover(directory: parent, kind: kind, fileSystem: fileSystem)
            else { continue }
            try StoreSnapshots.finishRecovery(
                manifest, log: openLog(), membershipFile: members, directory: parent, kind: kind,
                fileSystem: fileSystem)
        }
    }

    /// The engine of the store that a plan leads to.
    func engine(of plan: Plan) -> StorageEngineKind? { (plan.state ?? states.first)?.store?.engine }

    /// What a plan keeps and loses, as far as that is known before it is carried out.
    func report(of plan: Plan) throws -> GroupRepair.Report {
        let disk = OverlayFileSystem(over: fileSystem)
        let lostEnd = record?.isRecovering == true ? try LostLog.load(from: logFolder, fileSystem: disk) : nil
        var report = GroupRepair.Report(
            lastIndex: plan.end.index, recordedIndex: max(record?.floor.index ?? 0, lostEnd?.index ?? 0))
        report.lostFront = plan.lostFront
        report.lostEntries = plan.lostEntries
        report.lostOffsets = plan.gaps.map(\.offsets).filter { !$0.isEmpty }
        report.usedCopies = plan.copies
        report.unnamedCopies = unnamedCopies
        return report
    }

    /// Carries a plan out. Afterwards the log and the state open, and no file of theirs is damaged.
    func carryOut(_ plan: Plan, members: KnownMembers) throws -> GroupRepair.Report {
        var report = try self.report(of: plan)
        let base = try membersAtStart(of: plan, members)
        // Each folder that is replaced, with its replacement.
        var moves: [(own: String, new: String?, isEmpty: Bool)] = []
        if let kind = engine(of: plan), plan.state?.folder != storeFolder(kind) || plan.state?.isWhole == false {
            let own = states.first { $0.folder == storeFolder(kind) }
            let new = plan.state.map { $0.isWhole ? $0.folder : storeFolder(kind) + Self.draftSuffix }
            moves.append((storeFolder(kind), new, own.map { $0.isWhole && $0.position == .zero } ?? true))
        }
        if plan.log.isCopy || !keepsLog(of: plan) {
            let isEmpty = logs[0].isWhole && logs[0].lastIndex == 0 && !plan.hasDamagedBase
            moves.append((logFolder, keepsLog(of: plan) ? plan.log.folder : logDraft, isEmpty))
        }
        for move in moves where !move.isEmpty { try DamagedFolder.checkCopies(of: move.own, fileSystem: fileSystem) }

        if let store = plan.state?.store, !store.damaged.isEmpty {
            let draft = storeFolder(store.engine) + Self.draftSuffix
            report.lostRows = try salvage(store, of: plan, to: draft, on: fileSystem)
        }
        if !keepsLog(of: plan) { report.lostOffsets += try salvageLog(of: plan, to: logDraft) }
        if !moves.isEmpty, var record, !record.isRecovering {
            record.isRecovering = true
            try HardStateFile.replace(path: statePath, with: record, fileSystem: fileSystem)
        }
        for move in moves {
            if move.own == logFolder, !move.isEmpty { try keepMembersAndOwner(cluster: nil) }
            if move.isEmpty {
                try fileSystem.removeTree(move.own)
            } else if try fileSystem.exists(move.own) {
                report.kept.append(try DamagedFolder.keep(move.own, fileSystem: fileSystem))
            }
            if move.own == logFolder, let base { try membersFile.store(index: base.index, membership: base.membership) }
            if let new = move.new { try fileSystem.rename(new, to: move.own) }
            try fileSystem.syncDirectory(fileSystem.directory(of: move.own))
        }
        if let base { try membersFile.store(index: base.index, membership: base.membership) }
        try fitLog(to: plan)
        return report
    }

    /// Writes into the replica's log folder what its copy needs later: the members, and the name of its group.
    /// - Parameter cluster: the id for an owner file that is missing.
    func keepMembersAndOwner(cluster: String?) throws {
        guard try fileSystem.exists(logFolder) else { return }
        if let bytes = try fileSystem.scrubFile(membersFile.path, bytesMax: 1 << 20) {
            try fileSystem.replaceFile(membersFile(in: logFolder).path, with: bytes)
        }
        guard names.holdsRecords, let group = names.group else { return }
        // A node does not sync this file.
        let owner = try LogOwner.read(in: logFolder, OverlayFileSystem(over: fileSystem))
        let assumed = LogOwner(title: names.title, group: group, cluster: cluster ?? "unknown")
        try (owner ?? assumed).store(in: logFolder, fileSystem)
    }

    /// Whether the plan's log is used without being copied.
    private func keepsLog(of plan: Plan) -> Bool {
        plan.log.isWhole && !plan.hasDamagedBase && (plan.log.lastIndex == plan.end.index || plan.log.lastIndex == 0)
    }

    /// The entry after which the repaired log begins. A copy leaves out what the state covers, and so its damage.
    private func head(of plan: Plan) -> UInt64 {
        let head = plan.log.readable.headIndex
        if keepsLog(of: plan), plan.log.lastIndex == plan.end.index { return head }
        return plan.lostFront == nil ? plan.start.index : head
    }

    /// The content of the repaired replica's membership file; nil if its members are unknown.
    func membersAtStart(of plan: Plan, _ known: KnownMembers) throws -> (index: LogIndex, membership: GroupMembership)?
    {
        let head = self.head(of: plan)
        let history = try self.history(of: plan.log, initial: known.initial)
        let base = history?.base.index ?? 0
        let mayLackChange =
            base < plan.log.readable.headIndex
            || plan.log.readable.gaps.contains {
                $0.entries.upperBound > base && $0.entries.lowerBound <= plan.end.index
            }
        if let current = known.current, history == nil || mayLackChange { return (head, current) }
        return history.map { (min(max(base, head), plan.end.index), $0.membership(asOf: max(base, head))) }
    }

    /// Copies a damaged store's readable rows to `draft`, and describes the rest.
    func salvage(_ store: ReadableStore, of plan: Plan, to draft: String, on disk: any FileSystem) throws -> [String] {
        let keys = KeyspaceMender()
        if !names.isCoordinator {
            try plan.log.readable.forEachEntry(after: 0, through: .max) { frame in
                if frame.header(0).kind == .command { keys.note(command: frame.payload(0)) }
            }
        }
        let mender: any SalvageMender = names.isCoordinator ? CoordinatorMender() : keys
        try disk.removeTree(draft)
        return try StorageSalvage.salvage(
            store, on: OverlayFileSystem(over: fileSystem), to: draft, on: disk, orElse: plan.start, mender: mender,
            options: StoppedStore.options
        ).losses
    }

    /// Copies the plan's part of a log to `draft`, with the files that belong beside it.
    /// - Returns: the offsets whose cleaned records are lost.
    private func salvageLog(of plan: Plan, to draft: String) throws -> [Range<UInt64>] {
        try fileSystem.removeTree(draft)
        let log = try SegmentedLog.open(directory: draft, fileSystem: fileSystem, options: names.logOptions)
        let start: (index: UInt64, term: UInt64)? =
            names.holdsRecords || plan.lostFront != nil ? nil : (plan.start.index, plan.start.term)
        try plan.log.readable.copy(after: start, through: plan.end.index, to: log)
        try plan.state?.snapshot?.store(beside: draft, fileSystem)
        guard names.holdsRecords, let group = names.group else { return [] }
        let damaged = try fileSystem.exists(plan.log.folder) ? plan.log.folder : nil
        if let damaged { try PartitionSnapshots.copyTable(from: damaged, to: log, of: group, fileSystem) }
        return try BaseFolder(draft, of: group, beside: membersFile, on: fileSystem).salvage(damaged, before: log)
    }

    /// Makes the log that is now in place, and the small files beside it, agree with the state.
    private func fitLog(to plan: Plan) throws {
        let log = try SegmentedLog.open(directory: logFolder, fileSystem: fileSystem, options: names.logOptions)
        if let snapshot = plan.state?.snapshot {
            let front = plan.lostFront.map { SnapshotPoint(index: $0.upperBound, term: log.head.term) }
            try ControllerSnapshot(snapshot.state, at: front ?? snapshot.point).store(beside: logFolder, fileSystem)
        }
        if log.lastIndex < plan.end.index { try log.reset(to: plan.end.index, term: plan.end.term, nextOffset: 0) }
        let members = membersFile(in: logFolder).path
        if try fileSystem.exists(members) { try fileSystem.remove(members) }
        // The next start names the owner again, which may be a new cluster.
        if names.group != nil { try LogOwner.remove(in: "\(directory)/\(names.title)", fileSystem) }
        guard names.holdsRecords, let group = names.group else { return }
        try PartitionSnapshots.removeTable(ahead: log, of: group, fileSystem)
        try BaseFolder(logFolder, of: group, beside: membersFile, on: fileSystem).recordPresence()
    }
}
