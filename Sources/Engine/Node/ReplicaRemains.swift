// Finds the most that a stopped node's folder can yield of one replica. A replica that is being rebuilt may have more
// in the copies that were set aside than in its new files. The copies of a store and of a log need not belong together:
// any state of a group can go on with any log that continues it. It reads every byte, and changes nothing. Blocks.
import Broker
import Cluster
import FileIO
import Raft
import SegmentedLog
import Storage

/// The logs and the states that are left of a replica.
struct ReplicaRemains {
    /// The replica's log, or a copy that was set aside.
    struct Log {
        let readable: ReadableLog
        let isCopy: Bool
        /// The last readable entry that is no part of a torn write.
        let lastIndex: UInt64
        /// Whether a node can run with these files as they are.
        let isWhole: Bool

        var folder: String { readable.folder }
    }

    /// A store, or the controller's state file.
    struct State {
        let folder: String
        let isCopy: Bool
        /// The last entry that it covers; nil if the store no longer says so.
        let position: LogPosition?
        var store: ReadableStore?
        var snapshot: ControllerSnapshot?

        var isWhole: Bool { store?.damaged.isEmpty ?? true }
    }

    /// What a state and a log yield together.
    struct Plan {
        let log: Log
        /// Nil for a partition, and for a group that begins with an empty state.
        let state: State?
        /// The entry after which the log is needed.
        let start: LogPosition
        var end: LogPosition
        /// The offset of a partition's next record.
        var nextOffset: UInt64 = 0
        /// The entries between the state's end and the log's start.
        var lostFront: ClosedRange<UInt64>?
        /// The damage in the log that the plan goes on behind.
        var gaps: [ReadableLog.Gap] = []
        /// Whether a partition's cleaned records are damaged, or don't fit the log.
        var hasDamagedBase: Bool = false

        var copies: [String] {
            let stateCopy = state.flatMap { $0.isCopy && $0.folder != log.folder ? $0.folder : nil }
            return [stateCopy, log.isCopy ? log.folder : nil].compactMap(\.self)
        }

        var lostEntries: [ClosedRange<UInt64>] {
            gaps.map { max($0.entries.lowerBound, start.index + 1)...$0.entries.upperBound }
        }

        /// Whether the result is what other replicas had at the same entry. Only then can it go on among them.
        var isExact: Bool { lostFront == nil && gaps.isEmpty && !hasDamagedBase && state?.isWhole ?? true }

        func isAhead(of other: Plan) -> Bool { (end.term, end.index) > (other.end.term, other.end.index) }

        /// The later end wins, then the smaller loss, then the replica's own files, and then the shorter replay.
        fileprivate func isBetter(than other: Plan) -> Bool { other.rank.lexicographicallyPrecedes(rank) }

        private var rank: [UInt64] {
            let lost = UInt64(lostEntries.reduce(lostFront?.count ?? 0) { $0 + $1.count })
            let isWhole = !hasDamagedBase && state?.isWhole ?? true
            return [end.term, end.index, ~lost, isWhole ? 1 : 0, copies.isEmpty ? 1 : 0, state?.position?.index ?? 0]
        }
    }

    let names: ReplicaNames
    let directory: String
    let fileSystem: any FileSystem
    /// Nil if the term and the vote can't be read.
    let record: HardStateRecord?
    /// The replica's own comes first, and then the newest copy.
    private(set) var logs: [Log] = []
    private(set) var states: [State] = []
    /// A partition's copies that are left out because they don't name their group.
    private(set) var unnamedCopies: [String] = []

    /// - Parameter engine: nil reads the stores of all engines.
    init(
        of names: ReplicaNames, in directory: String, engine: StorageEngineKind? = nil, fileSystem: any FileSystem
    ) throws {
        (self.names, self.directory, self.fileSystem) = (names, directory, fileSystem)
        do throws(SegmentedLogError) {
            record = try HardStateFile.read(path: "\(directory)/node/raft/\(names.stem).state", fileSystem: fileSystem)
        } catch {
            guard error.isUnreadable else { throw error }
            record = nil
        }
        let logCopies = try copies(of: logFolder)
        for folder in [logFolder] + logCopies {
            // A partition's copy may be that of a deleted topic with the same name.
            if folder != logFolder, names.holdsRecords {
                let owner = try LogOwner.read(in: folder, OverlayFileSystem(over: fileSystem))
                if owner == nil { unnamedCopies.append(folder) }
                guard let owner, owner.group == names.group else { continue }
            }
            let found = try log(in: folder)
            logs.append(found)
            if names.isController, let state = try controllerState(in: folder) { states.append(state) }
        }
        guard names.hasStore else { return }
        let wanted: StorageEngineKind? = names.isCoordinator ? .lsm : engine
        for kind in StorageEngineKind.allCases where kind == wanted ?? kind {
            let own = storeFolder(kind)
            for (age, folder) in try ([own] + copies(of: own)).enumerated() {
                let disk = OverlayFileSystem(over: fileSystem)
                // Only its number tells how old a store without a position is.
                guard let store = try ReadableStore(in: folder, engine: kind, fileSystem: disk),
                    store.position != nil || age <= 1
                else { continue }
                states.append(State(folder: folder, isCopy: age > 0, position: store.position, store: store))
            }
        }
    }

    var logFolder: String { "\(directory)/\(names.folder)" }
    var statePath: String { "\(directory)/node/raft/\(names.stem).state" }
    var membersFile: MembershipFile {
        MembershipFile(path: "\(directory)/node/raft/\(names.stem).members", fileSystem: fileSystem)
    }

    func storeFolder(_ engine: StorageEngineKind) -> String {
        "\(fileSystem.directory(of: logFolder))/\(engine.rawValue)"
    }

    /// The file in which a log that was set aside keeps its members. Version 0.19 wrote none.
    func membersFile(in copy: String) -> MembershipFile {
        MembershipFile(path: "\(copy)/members", fileSystem: fileSystem)
    }

    // MARK: reading

    /// The copies of a replica that has caught up are stale.
    private func copies(of folder: String) throws -> [String] {
        record?.isRecovering == false ? [] : try DamagedFolder.copies(of: folder, fileSystem: fileSystem)
    }

    private func log(in folder: String) throws -> Log {
        let disk = OverlayFileSystem(over: fileSystem)
        let readable = try ReadableLog(in: folder, fileSystem: disk)
        let isCopy = folder != logFolder
        var (lastIndex, isWhole) = (readable.lastIndex, false)
        do throws(SegmentedLogError) {
            let log = try SegmentedLog.open(
                directory: folder, fileSystem: OverlayFileSystem(over: fileSystem), options: names.logOptions)
            let isTorn = log.recovery.tornTail != nil
            if !isTorn || isCopy || log.lastIndex >= record?.floor.index ?? 0 {
                lastIndex = min(lastIndex, log.lastIndex)
                isWhole =
                    lastIndex == log.lastIndex && !readable.gaps.contains { $0.entries.lowerBound <= lastIndex }
                    && readable.damagedAfter.map { isTorn && $0 >= lastIndex } ?? true
            }
        } catch {
            guard error.code != .disk || error.cause?.reason == .device else { throw error }
        }
        // A start would finish the installation of a snapshot, whatever has become of the group since.
        if disk.hasMetBadSector || isCopy && (try? disk.exists("\(folder)/install")) != false { isWhole = false }
        return Log(readable: readable, isCopy: isCopy, lastIndex: lastIndex, isWhole: isWhole)
    }

    private func controllerState(in folder: String) throws -> State? {
        do throws(ControllerSnapshotError) {
            return try ControllerSnapshot.load(beside: folder, OverlayFileSystem(over: fileSystem)).map {
                State(
                    folder: folder, isCopy: folder != logFolder,
                    position: LogPosition(index: $0.point.index, term: $0.point.term), snapshot: $0)
            }
        } catch {
            switch error {
            case .damaged: return nil
            case .unreadable(let cause): throw cause
            case .newerVersion: throw NodeError.refused(replica: names.title, why: "\(error)")
            }
        }
    }

    // MARK: plans

    /// The plan that yields most; nil if the controller has lost its state.
    /// - Parameters:
    ///   - isExact: leaves out all that follows damage, and any plan that is not ``Plan/isExact`` even so.
    ///   - usesCopies: false considers only the replica's own files.
    func bestPlan(isExact: Bool = false, usesCopies: Bool = true) throws -> Plan? {
        let candidates: [State?] = states.filter { usesCopies || !$0.isCopy } + [nil]
        var best: Plan?
        for log in logs where usesCopies || !log.isCopy {
            for state in candidates {
                // The controller numbers topics as it applies them, so it can't skip an entry.
                let plan = try self.plan(log, state, bridges: !isExact && !names.isController)
                if isExact, !plan.isExact { continue }
                if names.isController, state == nil, log.readable.headIndex > 0 { continue }
                if best.map(plan.isBetter) ?? true { best = plan }
            }
        }
        return best
    }

    /// The plan that yields most.
    /// - Throws: ``NodeError/refused(replica:why:)`` if the controller has lost its state.
    func requirePlan() throws -> Plan {
        if let plan = try bestPlan() { return plan }
        throw NodeError.refused(
            replica: names.title,
            why: "its state is damaged or gone, and its log begins with entry \(logs[0].readable.headIndex + 1), so "
                + "the list of topics is lost; restore \(logFolder) from a backup")
    }

    private func plan(_ log: Log, _ state: State?, bridges: Bool) throws -> Plan {
        let (readable, head) = (log.readable, log.readable.headIndex)
        var start = state?.position ?? .zero
        if names.holdsRecords {
            start = LogPosition(index: head, term: readable.term(at: head))
        } else if state != nil, state?.position == nil {
            // A store with rows has applied at least a leader's first entry and one write.
            start = LogPosition(index: max(head, 2), term: max(readable.term(at: max(head, 2)), 1))
        }
        var plan = Plan(log: log, state: state, start: start, end: start)
        var (last, offsets) = (log.lastIndex, readable.offsets)
        for gap in readable.gaps where gap.entries.upperBound > start.index && gap.entries.lowerBound <= last {
            let endsRecords = names.holdsRecords && readable.lastIndexWithRecords < gap.entries.upperBound
            guard bridges, gap.isBridgeable, !endsRecords else {
                (last, offsets) = (gap.entries.lowerBound - 1, offsets.lowerBound..<gap.offsets.lowerBound)
                break
            }
            plan.gaps.append(gap)
        }
        if last > start.index, !contradicts(readable, start) {
            plan.end = LogPosition(index: last, term: readable.term(at: last))
            if head > start.index { plan.lostFront = start.index + 1...head }
        } else {
            plan.gaps = []
        }
        plan.nextOffset = offsets.upperBound
        if names.holdsRecords { plan.hasDamagedBase = try !isBaseWhole(of: log, before: offsets) }
        return plan
    }

    /// Whether a log has entries that were overruled before the state reached its position.
    private func contradicts(_ log: ReadableLog, _ position: LogPosition) -> Bool {
        let isKnown = position.index > log.headIndex && !log.gaps.contains { $0.entries.contains(position.index) }
        return isKnown ? log.term(at: position.index) != position.term : log.term(at: .max) < position.term
    }

    private func isBaseWhole(of log: Log, before offsets: Range<UInt64>) throws -> Bool {
        let members = log.isCopy ? membersFile(in: log.folder) : membersFile
        do throws(SegmentedLogError) {
            try BaseFolder(log.folder, of: names.group, beside: members, on: OverlayFileSystem(over: fileSystem))
                .verify(before: offsets)
            return true
        } catch {
            guard error.isDamage else { throw error }
            return false
        }
    }

    /// Whether the replica's own files are undamaged, and fit each other.
    func hasWholeFiles() throws -> Bool {
        guard let plan = try bestPlan(usesCopies: false), plan.isExact, plan.log.isWhole else { return false }
        return plan.end.index == plan.log.lastIndex && states.allSatisfy { $0.isCopy || $0.isWhole }
    }

    // MARK: members

    /// The members that a log began with, and its readable changes; nil if the former are unknown.
    /// - Parameter initial: the members that the group began with, if they are known.
    func history(of log: Log, initial: GroupMembership?) throws -> MembershipHistory? {
        var base = try Self.load(log.isCopy ? membersFile(in: log.folder) : membersFile)
        if base == nil, log.readable.headIndex == 0 {
            let own = try Self.load(membersFile)
            if let own, own.index == 0 { base = own }
            if let initial { base = (0, initial) }
        }
        guard let base else { return nil }
        let changes = try log.readable.membershipEntries.filter { $0.index > base.index }.map {
            (index, payload) -> (index: LogIndex, change: VersionedChange) in
            guard let change = ConfigurationCodec.decodeChange(payload[...]) else {
                throw NodeError.inconsistent("a newer version wrote entry \(index) of \(log.folder); run that version")
            }
            return (index: index, change: change)
        }
        return MembershipHistory(base: base, changes: changes)
    }

    /// Nil if the file is missing or damaged.
    private static func load(_ file: MembershipFile) throws -> (index: LogIndex, membership: GroupMembership)? {
        do throws(SegmentedLogError) {
            return try MembershipFile(path: file.path, fileSystem: OverlayFileSystem(over: file.fileSystem)).load()
        } catch {
            guard error.isDamage else { throw error }
            return nil
        }
    }
}
