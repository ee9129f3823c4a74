// Opens a group's log, hard state and membership, and checks them against each other. A replica with missing data
// counts as damaged, never as new. It stays closed until a peer grants its rebuild, or is refused with an error that
// names it; a term is never invented. Used at startup and when a topic appears. Blocks, so the host never calls it.
import Base
import Broker
import Cluster
import FileIO
import Raft
import SegmentedLog

struct GroupOpener: Sendable {
    let clusterID: String
    let options: Node.Options
    let fileSystem: any FileSystem
    let registry: GroupRegistry
    /// The cluster's members. A replica without peers can't be rebuilt.
    let members: MembershipTable
    let diagnostics: Diagnostics
    let budget: GroupBudget
    /// Returns monotonic nanoseconds.
    let clock: @Sendable () -> UInt64
    var journal: LogJournal?
    var cleaning: CleaningCounters = CleaningCounters()
    var memory: MemoryBudget = .unlimited
    let replayed: ReplayedEnds

    var raftFolder: String { options.directory + "/node/raft" }

    /// Makes the folders that hold groups.
    static func prepare(_ directory: String, _ fileSystem: any FileSystem) throws(NodeError) {
        try onDisk { () throws(FileIOError) in
            for folder in [directory + "/node/raft", directory + "/node/keyvalue"] {
                try fileSystem.createDirectory(folder)
                try fileSystem.syncDirectory(fileSystem.directory(of: folder))
            }
            try fileSystem.syncDirectory(directory)
        }
    }

    /// Where a group's files are and what it begins with.
    struct GroupFiles: Sendable {
        /// The group's name in the registry, and the base name of its files in `node/raft`.
        var name: String
        /// The log's folder, relative to the data folder.
        var folder: String
        /// Segments are named after Raft indexes, for groups whose entries hold no records.
        var isIndexed: Bool
        /// The members that the group began with.
        var initial: GroupMembership
        /// Overrides the node's default segment size.
        var segmentBytes: UInt64?
        /// The controller has placed the group on this node alone.
        var isOnlyReplica = false
        /// False while the controller may have placed it anew.
        var isConfirmed: Bool = true
        /// The name used in messages.
        var title: String { isIndexed ? name : folder }
    }

    struct OpenedGroup: Sendable {
        var log: SegmentedLog
        var hardStateFile: HardStateFile
        var hardState: HardState { HardState(hardStateFile.record) }
        var history: MembershipHistory
        /// The last entry of the log that a recovering replica has lost, if it is known.
        var lostEnd: LogFloor?

        func start(_ id: GroupID, on host: ClusterHost, machine: any StateMachine, durability: WriteDurability) {
            host.addGroup(
                id, log: log, hardStateFile: hardStateFile, hardState: hardState, history: history,
                machine: machine, durability: durability)
            if let lostEnd { host.noteLostEnd(SnapshotPoint(index: lostEnd.index, term: lostEnd.term), of: id) }
        }
    }

    /// The state in which a group's files were found.
    enum Outcome {
        case whole(OpenedGroup)
        /// The files contradict each other, or some are gone.
        case damaged(SegmentedLogError)
    }

    /// Opens a group that has no store.
    /// - Throws: ``NodeError/damaged(_:)``, or ``NodeError/refused(replica:why:)`` if it has no peers.
    func open(_ files: GroupFiles, repair: ReplicaRepair?) throws(NodeError) -> OpenedGroup {
        let state = try openState(of: files)
        if case .rebuild(let damage) = repair {
            try beginRebuilding(files, state, because: damage)
            if damage.isInLog, case .whole(let group) = try openLog(of: files, state) {
                return try note(damage.logEnd, in: group)
            }
            return try openEmpty(files, state, lostEnd: damage.logEnd)
        }
        switch try openLog(of: files, state) {
        case .whole(let group): return group
        case .damaged(let error): throw damaged(files, state, by: error)
        }
    }

    /// Runs `open`, and reports a sector that can't be read like damage. The error may pass, so the replica is opened
    /// again and again. If it does not, a peer's copy helps.
    func allowingForBadSectors<Opened>(in files: GroupFiles, _ open: () throws(NodeError) -> Opened) throws(NodeError)
        -> Opened
    {
        do throws(NodeError) {
            return try open()
        } catch {
            guard error.isBadSector, hasPeers(files) else { throw error }
            throw damaged(files, try openState(of: files), "\(error)")
        }
    }

    // MARK: term and vote

    /// Opens the hard state. Creates it only if nothing shows that the group was on this node before.
    ///
    /// It first records how far the journal has brought the log, because each later step of opening may fail.
    func openState(of files: GroupFiles) throws(NodeError) -> HardStateFile {
        let path = "\(raftFolder)/\(files.name).state"
        do throws(SegmentedLogError) {
            if try !HardStateFile.exists(path: path, fileSystem: fileSystem), let evidence = try evidence(of: files) {
                throw SegmentedLogError(.corruption, "term and vote are missing, yet \(evidence)", path: path)
            }
            let state = try HardStateFile.open(path: path, fileSystem: fileSystem)
            // The folder of a new group may have held a deleted topic's log.
            if let end = replayed.detach(of: directory(of: files)), registry.contains(files.name),
                !state.mayHaveLostWrites
            {
                try state.raiseFloor(to: end)
            }
            return state
        } catch {
            guard error.isDamage else { throw .log(error) }
            throw stateRefusal(
                files,
                "\(error.path): \(error.message); the replica may have voted, and a guessed term could let it vote "
                    + "twice"
            )
        }
    }

    /// Refuses a replica whose term and vote can't be trusted.
    private func stateRefusal(_ files: GroupFiles, _ why: String) -> NodeError {
        refusal(files, why, hasPeers(files) ? .replaceMember : .acceptLoss)
    }

    /// Describes the evidence that a group was on this node before; nil for a new group.
    private func evidence(of files: GroupFiles) throws(SegmentedLogError) -> String? {
        if registry.contains(files.name) { return "this node has held the group before" }
        if try membershipFile(of: files.name).exists {
            return "the list of its members is there"
        }
        let folder = directory(of: files)
        return try SegmentedLog.holdsEntries(directory: folder, fileSystem: fileSystem)
            ? "its log \(folder) holds entries" : nil
    }

    // MARK: log and members

    /// Opens the log and the membership, and checks them against the hard state and each other.
    func openLog(of files: GroupFiles, _ state: HardStateFile) throws(NodeError) -> Outcome {
        do throws(SegmentedLogError) {
            let record = state.record
            let isNew = !registry.contains(files.name) && state.load() == nil
            let log = try openLog(of: files, floor: isNew || record.isRecovering ? nil : record.floor)
            if let torn = log.recovery.tornTail { diagnostics.report(.tornTail, torn.description) }
            guard log.lastTerm <= record.term else {
                throw SegmentedLogError(
                    .corruption,
                    "its term is \(record.term), yet the log has entries of term \(log.lastTerm): an older copy "
                        + "was put in "
                        + "its place", path: state.path)
            }
            let history = try members(of: files, log)
            // A stored end of a lost log is valid only during the same recovery, and only if nothing more was lost.
            let isCovered = record.isRecovering && !state.mayHaveLostWrites && log.lastIndex >= record.floor.index
            let lostEnd = try lostEnd(of: files, isCovered: isCovered)
            var reached = record
            // Opening has synced the log.
            reached.unsyncedIn = 0
            if !record.isRecovering {
                // Record the log's durable end, so that later damage there is not mistaken for a torn write. The sync
                // marker and the state file's other slot are written once the log is idle.
                reached.floor = log.durableEnd
                if state.mayHaveLostWrites { noteLostWrites(of: files, log, history, in: &reached) }
            }
            if reached != record { try state.store(reached) }
            return .whole(OpenedGroup(log: log, hardStateFile: state, history: history, lostEnd: lostEnd))
        } catch {
            guard error.isDamage else { throw .log(error) }
            if error.path == state.path { throw stateRefusal(files, "\(error)") }
            return .damaged(error)
        }
    }

    /// Reads the file with the end of a lost log, or removes it unless it `isCovered`.
    private func lostEnd(of files: GroupFiles, isCovered: Bool) throws(SegmentedLogError) -> LogFloor? {
        do throws(FileIOError) {
            if isCovered { return try LostLog.load(from: directory(of: files), fileSystem: fileSystem) }
            try LostLog.store(nil, in: directory(of: files), fileSystem: fileSystem)
            return nil
        } catch {
            throw SegmentedLogError(.disk, "", path: error.path, cause: error)
        }
    }

    /// Handles a power loss with unsynced log writes. The replica may lack entries that it acknowledged, so it can't
    /// vote until it has caught up. A group's only voter continues with the entries it has.
    private func noteLostWrites(
        of files: GroupFiles, _ log: SegmentedLog, _ history: MembershipHistory, in record: inout HardStateRecord
    ) {
        let members = history.membership(asOf: log.lastIndex).configuration
        record.isRecovering = Set(members.voters + members.outgoing).count > 1
        record.commit = min(record.commit, log.lastIndex)
        diagnostics.report(
            .damagedReplica,
            "\(files.title): the machine went down before all records were on disk; "
                + (record.isRecovering
                    ? "the replica has no vote until it has caught up"
                    : "it has no other replica and continues after entry \(log.lastIndex)"))
    }

    func openLog(of files: GroupFiles, floor: LogFloor?) throws(SegmentedLogError) -> SegmentedLog {
        var logOptions = options.log
        logOptions.naming = files.isIndexed ? .index : .offset
        if let segmentBytes = files.segmentBytes { logOptions.segmentBytes = segmentBytes }
        return try SegmentedLog.open(
            directory: directory(of: files), fileSystem: fileSystem, options: logOptions, floor: floor, journal: journal
        )
    }

    /// Loads the membership from its file and the log. A missing or damaged file is recreated if the log starts at
    /// entry 1, because the log then holds every membership change.
    private func members(of files: GroupFiles, _ log: SegmentedLog) throws(SegmentedLogError) -> MembershipHistory {
        let file = membershipFile(of: files.name)
        do throws(SegmentedLogError) {
            let isMissing = try file.load() == nil
            if isMissing, log.firstIndex > 1 { throw SegmentedLogError(.incomplete, "it is missing", path: file.path) }
            if isMissing, registry.contains(files.name) {
                diagnostics.report(
                    .damagedReplica, "\(files.title): \(file.path) was missing and is written anew from the log")
            }
            return try file.open(initial: files.initial, log: log)
        } catch {
            guard error.isDamage, error.path == file.path, log.firstIndex == 1 else { throw error }
            diagnostics.report(
                .damagedReplica, "\(files.title): \(error); it is written anew from the log, which is complete")
            try file.store(index: 0, membership: files.initial)
            return try file.open(initial: files.initial, log: log)
        }
    }

    // MARK: rebuilding

    /// Whether the cluster has several voters and the group is not placed on this node alone.
    func hasPeers(_ files: GroupFiles) -> Bool { !files.isOnlyReplica && members.current.voters.count > 1 }

    private func knowsPeers(_ files: GroupFiles) -> Bool { files.isConfirmed || members.current.voters.count == 1 }

    private func refusal(_ files: GroupFiles, _ why: String, _ remedy: Remedy) -> NodeError {
        guard knowsPeers(files) else {
            diagnostics.note(Advice(replica: files.title, remedy: .startNodes))
            return .refused(
                replica: files.title,
                why: "\(why): the remedy depends on where its replicas are now, and is logged once a majority is up")
        }
        diagnostics.note(Advice(replica: files.title, remedy: remedy))
        return .refused(replica: files.title, why: "\(why): \(remedy.words(for: files.title, in: options.directory))")
    }

    /// The error for a replica whose log did not open.
    func damaged(_ files: GroupFiles, _ state: HardStateFile, by error: SegmentedLogError) -> NodeError {
        damaged(files, state, "\(error)", mayLackEnd: error.code == .incomplete, isInLog: true)
    }

    /// The error for a replica whose files are damaged. It changes neither the log nor the store.
    /// - Parameter mayLackEnd: files of the log were deleted, cut or replaced, so they don't show where it ended.
    func damaged(
        _ files: GroupFiles, _ state: HardStateFile, _ why: String, mayLackEnd: Bool = false, isInLog: Bool = false
    ) -> NodeError {
        guard hasPeers(files) else {
            let isCertain = knowsPeers(files)
            let state = isCertain ? "there is no other replica to rebuild it from, so it" : "it"
            return refusal(files, "\(why); \(state) stays closed", .acceptLoss)
        }
        // A file that can't be read leaves the end unknown.
        let end = mayLackEnd ? nil : try? lastEntry(of: files, state)
        do throws(SegmentedLogError) {
            // Files that an operator puts back may lack entries, such as those that only the journal had.
            if mayLackEnd, !state.mayHaveLostWrites { try state.noteLostWrites() }
            if isInLog, let end, !state.record.isRecovering { try state.raiseFloor(to: end) }
        } catch {
            return .log(error)
        }
        return .damaged(ReplicaDamage(reason: why, term: state.record.term, logEnd: end, isInLog: isInLog))
    }

    /// Durably records that the replica can't vote until it has caught up. Call it before replacing the log.
    func beginRebuilding(_ files: GroupFiles, _ state: HardStateFile, because damage: ReplicaDamage) throws(NodeError) {
        let vote = damage.logEnd == nil ? "has no vote" : "votes only for replicas that have all the entries it had"
        diagnostics.report(
            .damagedReplica,
            "\(files.title): \(damage.reason); it is rebuilt from its peers and \(vote) until it has caught up")
        try onDisk { () throws(FileIOError) in try LostLog.store(nil, in: directory(of: files), fileSystem: fileSystem)
        }
        var record = state.record
        record.isRecovering = true
        record.commit = 0
        record.floor = .none
        do throws(SegmentedLogError) {
            try state.store(record)
        } catch {
            throw .log(error)
        }
    }

    /// The last entry that a replica has had, in its log or in one that it has lost before; nil if that is unknown.
    private func lastEntry(of files: GroupFiles, _ state: HardStateFile) throws(NodeError) -> LogFloor? {
        let (folder, record) = (directory(of: files), state.record)
        guard !state.mayHaveLostWrites,
            let end = LostLog.findEnd(in: folder, floor: record.floor, fileSystem: fileSystem)
        else { return nil }
        guard record.isRecovering else { return end }
        let earlier = try onDisk { () throws(FileIOError) in try LostLog.load(from: folder, fileSystem: fileSystem) }
        return earlier.map { ($0.term, $0.index) > (end.term, end.index) ? $0 : end }
    }

    private func note(_ lostEnd: LogFloor?, in group: OpenedGroup) throws(NodeError) -> OpenedGroup {
        try onDisk { () throws(FileIOError) in try LostLog.store(lostEnd, in: group.log.path, fileSystem: fileSystem) }
        var group = group
        group.lostEnd = lostEnd
        return group
    }

    /// Sets a damaged log aside and begins with an empty one.
    func openEmpty(_ files: GroupFiles, _ state: HardStateFile, lostEnd: LogFloor?) throws(NodeError) -> OpenedGroup {
        do throws(SegmentedLogError) {
            // The newest entries may be durable in the journal alone, which knows the folder by its old name.
            try journal?.release([directory(of: files)])
        } catch {
            throw .log(error)
        }
        // An operator's repair needs the copy's members, and its owner to tell it from that of a deleted topic.
        try onDisk { () throws(FileIOError) in
            let (list, folder) = (membershipFile(of: files.name).path, directory(of: files))
            guard try fileSystem.exists(folder) else { return }
            try LogOwner.sync(in: folder, fileSystem)
            if try fileSystem.exists(list) {
                if try fileSystem.exists(folder + "/members") { try fileSystem.remove(folder + "/members") }
                try fileSystem.link(list, to: folder + "/members")
            }
            try fileSystem.syncDirectory(folder)
        }
        try setAside(directory(of: files))
        do throws(SegmentedLogError) {
            try membershipFile(of: files.name).store(index: 0, membership: files.initial)
        } catch {
            throw .log(error)
        }
        switch try openLog(of: files, state) {
        case .whole(let group): return try note(lostEnd, in: group)
        case .damaged(let error): throw .log(error)
        }
    }

    /// Keeps a damaged folder under a name that no topic can have.
    func setAside(_ folder: String) throws(NodeError) {
        do throws(SegmentedLogError) {
            let kept = try DamagedFolder.setAside(folder, fileSystem: fileSystem)
            if let kept { diagnostics.report(.damagedReplica, "what was left of \(folder) is kept as \(kept)") }
        } catch {
            throw .log(error)
        }
    }

    func directory(of files: GroupFiles) -> String { options.directory + "/" + files.folder }

    func membershipFile(of name: String) -> MembershipFile {
        MembershipFile(path: "\(raftFolder)/\(name).members", fileSystem: fileSystem)
    }
}

extension HardState {
    /// Converts a state file's record.
    init(_ record: HardStateRecord) {
        self.init(
            term: record.term, vote: record.vote == 0 ? nil : NodeID(record.vote), commit: record.commit,
            isRecovering: record.isRecovering)
    }
}
