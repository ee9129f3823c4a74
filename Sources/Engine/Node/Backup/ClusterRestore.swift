// Builds the data folder of a new cluster's first node from a backup. Each group starts from the backup's state or log,
// with this node as its only member. Nodes added later get their replicas as usual. The groups were copied at different
// times, so every counter jumps ahead (NumberGaps.swift), and no committed offset stays beyond its log's end. The
// folder must be empty and unused, and the caller must have verified the files' checksums. Blocks.
import Base
package import Broker
package import Cluster
import ConsumerGroups
package import FileIO
package import Raft
import SegmentedLog
import Storage

/// Restores a cluster's groups from a backup into a data folder.
package struct ClusterRestore {
    /// One group in the backup.
    package struct Group: Sendable {
        /// The Raft group's id.
        package var id: GroupID
        /// The format of the files; see ``GroupBackup/format``.
        package var format: String
        /// The entry after which the restored log starts; see ``GroupBackup/point``.
        package var point: SnapshotPoint
        /// The offset of the first record after `point`.
        package var nextOffset: UInt64
        /// The folder that holds the group's backup files.
        package var folder: String
        /// The names of the files in `folder`.
        package var files: [String]

        /// Describes one group of a backup.
        package init(
            id: GroupID, format: String, point: SnapshotPoint, nextOffset: UInt64, folder: String, files: [String]
        ) {
            self.id = id
            self.format = format
            self.point = point
            self.nextOffset = nextOffset
            self.folder = folder
            self.files = files
        }
    }

    /// Where a group's files belong.
    struct Place {
        /// The base name of its files in `node/raft`, and its name in the registry.
        var stem: String
        /// Relative to the data folder.
        var logFolder: String
        /// Relative to the data folder.
        var stateFolder: String
        var isIndexed = true
        var segmentBytes: UInt64?
        var membership: GroupMembership
        /// A partition's name, such as `events-3`.
        var title: String?

        var isCoordinator: Bool { isIndexed && title != nil }

        func names(of id: GroupID) -> ReplicaNames {
            title.map { ReplicaNames(title: $0, stem: stem, group: id) } ?? ReplicaNames(stem)
        }
    }

    private static let copyBytes = 1 << 20

    private let directory: String
    private let member: Member
    private let clusterID: String
    private let fileSystem: any FileSystem
    private let gaps: NumberGaps
    /// The controller's state with the new node as its only member.
    private let state: ControllerSnapshot

    /// The members that the new cluster begins with.
    package var membership: ClusterMembership { state.state.membership }

    /// Prepares a restore without writing anything.
    /// - Parameters:
    ///   - directory: the new data folder.
    ///   - member: the node that will own the folder.
    ///   - clusterID: the new cluster's id. It must differ from the old one, so that old and new nodes never connect.
    ///   - controller: the old controller's state.
    ///   - unixMilliseconds: the time of the restore, which decides where the counters go on.
    ///   - isBackup: whether the records come from a backup, and so begin to age again at this time.
    ///   - fileSystem: holds the backup and the data folder.
    package init(
        directory: String, member: Member, clusterID: String, controller: ControllerSnapshot,
        unixMilliseconds: Int64 = WallClock.unixMilliseconds(), isBackup: Bool = true, fileSystem: any FileSystem
    ) {
        self.directory = directory
        self.member = member
        self.clusterID = clusterID
        self.fileSystem = fileSystem
        let gaps = NumberGaps(unixMilliseconds: unixMilliseconds)
        self.gaps = gaps
        // The logs keep the old cluster's changes of members. A version above theirs makes later replicas skip them.
        let index = gaps.number(after: controller.point.index)
        let old = isBackup ? controller.state.countingAges(from: unixMilliseconds) : controller.state
        state = ControllerSnapshot(
            old.restored(on: member, version: index).skipping(groups: gaps.number, producers: gaps.number),
            at: SnapshotPoint(index: index, term: controller.point.term))
    }

    /// Writes the groups that the controller's state knows; durable on return. After a failure the folder is of no use.
    package func run(_ groups: [Group]) throws {
        try GroupOpener.prepare(directory, fileSystem)
        let registry = try GroupRegistry.open(directory: directory, mustExist: false, fileSystem: fileSystem)
        let copies = Dictionary(groups.map { ($0.id, $0) }) { $1 }
        var ends: [GroupID: UInt64] = [:]
        var names: [String] = []
        for (id, place) in places {
            // A group that was created during the backup begins anew, as does a coordinator that was never used.
            guard let group = copies[id], group.point.index > 0 || !place.isCoordinator else { continue }
            let log = try restore(group, to: place)
            try settle(id, in: place, on: log, term: log.lastTerm, ends: &ends)
            names.append(place.stem)
        }
        try registry.note(names)
        for folder in [directory + "/node", directory, fileSystem.directory(of: directory)] {
            try fileSystem.syncDirectory(folder)
        }
    }

    // MARK: places

    /// The file locations of all groups in the new cluster. Coordinators come after the partitions that they refer to.
    var places: [(id: GroupID, place: Place)] {
        var places: [(id: GroupID, place: Place)] = [(.controller, controller), (.keyValue, keyValue)]
        for topic in state.state.records {
            for number in 0..<topic.partitionCount {
                guard let held = HeldPartition(number, of: topic, on: member.id) else { continue }
                places.append((held.group, place(of: held)))
            }
        }
        return places.filter { !$0.place.isCoordinator } + places.filter(\.place.isCoordinator)
    }

    private func members(as version: UInt64) -> GroupMembership {
        GroupMembership(configuration: Configuration(voters: [member.id]), version: version)
    }

    private var controller: Place {
        Place(
            stem: "controller", logFolder: "node/controller", stateFolder: "node/controller",
            segmentBytes: ControllerSnapshots.segmentBytesMax, membership: members(as: membership.version))
    }

    private var keyValue: Place {
        Place(
            stem: "keyvalue", logFolder: "node/keyvalue/log", stateFolder: "node/keyvalue",
            membership: members(as: membership.version))
    }

    private func place(of partition: HeldPartition) -> Place {
        let title = partition.title
        return Place(
            stem: partition.stem, logFolder: partition.isCoordinator ? "\(title)/log" : title, stateFolder: title,
            isIndexed: partition.isCoordinator, segmentBytes: partition.settings.segmentBytes,
            membership: partition.initial, title: title)
    }

    // MARK: one group

    /// Copies a group's files, and returns its log.
    private func restore(_ group: Group, to place: Place) throws -> SegmentedLog {
        let folder = "\(directory)/\(place.stateFolder)"
        try fileSystem.createDirectory(folder)
        let log = try openLog(of: group, in: place)
        switch group.format {
        case GroupBackup.partitionFormat:
            for name in group.files where name != GroupBackup.framesName {
                try copy("\(group.folder)/\(name)", to: "\(folder)/\(name)")
            }
            try append(framesOf: "\(group.folder)/\(GroupBackup.framesName)", to: log)
            try PartitionSnapshots.removeTable(ahead: log, of: group.id, fileSystem)
        case "controller":
            // Its state is written when the group is settled.
            break
        default:
            let store = "\(folder)/\(group.format)"
            try fileSystem.createDirectory(store)
            for name in group.files { try copy("\(group.folder)/\(name)", to: "\(store)/\(name)") }
            try fileSystem.syncDirectory(store)
        }
        return log
    }

    /// Makes a group's state agree with the other groups, and with numbers that the old cluster gave out later.
    /// - Parameter ends: the next offset of each partition so far.
    private func reconcile(
        _ id: GroupID, in place: Place, on log: SegmentedLog, lost: UInt64?, ends: inout [GroupID: UInt64]
    ) throws {
        let folder = "\(directory)/\(place.stateFolder)"
        if id == .controller {
            try state.store(beside: folder, fileSystem)
            try log.reset(to: state.point.index, term: state.point.term, nextOffset: log.nextOffset)
        } else if id == .keyValue {
            try store(in: folder, on: log).skipRevisions(gaps, lost: lost)
        } else if place.isCoordinator {
            try store(in: folder, on: log).reconcileGroups(of: id, epoch: gaps.epoch) { [ends] partition in
                // The coordinator itself drops the offsets of unknown topics. A partition without a log begins empty.
                state.state.record(partition.topic).map { $0.group(of: partition.partition).flatMap { ends[$0] } ?? 0 }
            }
        } else {
            ends[id] = log.nextOffset
        }
    }

    /// A group's store. It is created if it is missing, because the numbers of one that a node creates would not jump.
    private func store(in folder: String, on log: SegmentedLog) throws -> StoppedStore {
        if let store = try StoppedStore(in: folder, log: log, fileSystem: fileSystem) { return store }
        let kind = try GroupRepair.kindOfStore(in: folder, nil, fileSystem)
        let created = try openStore(
            kind: kind, directory: "\(folder)/\(kind.rawValue)", fileSystem: fileSystem, options: StoppedStore.options)
        return StoppedStore(created, log: log)
    }

    /// Makes this node the only member of a group whose log is complete.
    /// - Parameter lost: the first entry of the log that only stands in for a lost one.
    func settle(
        _ id: GroupID, in place: Place, on log: SegmentedLog, term: UInt64, lost: UInt64? = nil,
        ends: inout [GroupID: UInt64]
    ) throws {
        try reconcile(id, in: place, on: log, lost: lost, ends: &ends)
        _ = try log.markEnd()
        // The new membership applies from the log's end, which overrides older membership entries.
        try MembershipFile(path: "\(directory)/node/raft/\(place.stem).members", fileSystem: fileSystem)
            .store(index: log.lastIndex, membership: place.membership)
        try HardStateFile.replace(
            path: "\(directory)/node/raft/\(place.stem).state",
            with: HardStateRecord(
                term: max(term, log.lastTerm, UInt64(gaps.epoch)), commit: log.lastIndex, floor: log.durableEnd),
            fileSystem: fileSystem)
        let folder = "\(directory)/\(place.stateFolder)"
        if let title = place.title {
            try LogOwner(title: title, group: id, cluster: clusterID).note(in: folder, fileSystem)
        }
        try fileSystem.syncDirectory(folder)
    }

    /// An empty log that goes on where the group's state ends.
    private func openLog(of group: Group, in place: Place) throws -> SegmentedLog {
        let log = try open(place)
        if group.point.index > 0 {
            try log.reset(to: group.point.index, term: group.point.term, nextOffset: group.nextOffset)
        }
        return log
    }

    func open(_ place: Place) throws -> SegmentedLog {
        var options = SegmentedLog.Options()
        options.naming = place.isIndexed ? .index : .offset
        if let segmentBytes = place.segmentBytes { options.segmentBytes = segmentBytes }
        return try SegmentedLog.open(
            directory: "\(directory)/\(place.logFolder)", fileSystem: fileSystem, options: options, floor: nil)
    }

    /// Appends a partition's entries and then a no-op. A starting node replays the log's last entry, so that entry must
    /// not be a membership change of the old cluster.
    private func append(framesOf path: String, to log: SegmentedLog) throws {
        let file = try fileSystem.open(path, .read)
        let size = try file.size()
        var position: UInt64 = 0
        while position < size {
            var length = ByteReader(try file.read(count: 4, at: position)[...])
            guard let count = length.read(UInt32.self), UInt64(count) + 4 <= size - position else {
                throw SnapshotFailure("\(path) ends in the middle of an entry: make the backup again")
            }
            guard count <= GroupBackup.chunkBytes + SegmentedLog.Options().frameBytesMax else {
                throw SnapshotFailure("\(path) has an entry of \(count) bytes, which no log has: make the backup again")
            }
            let batch = try FrameBatch(validating: try file.read(count: Int(count), at: position + 4))
            try log.append(batch, durability: .process)
            position += 4 + UInt64(count)
        }
        try close(log, in: max(log.lastTerm, 1))
    }

    /// Appends a no-op entry and syncs the log.
    func close(_ log: SegmentedLog, in term: UInt64) throws {
        var end = FrameBatch()
        end.append(
            kind: .noop, index: log.lastIndex + 1, term: term, baseOffset: log.nextOffset, recordCount: 0, payload: [])
        try log.append(end, durability: .process)
        try log.sync()
    }

    private func copy(_ source: String, to target: String) throws {
        let (from, to) = (try fileSystem.open(source, .read), try fileSystem.open(target, .create))
        var position: UInt64 = 0
        while true {
            let bytes = try from.read(count: Self.copyBytes, at: position)
            if bytes.isEmpty { break }
            try to.write(bytes: bytes, at: position)
            position += UInt64(bytes.count)
        }
        try to.sync()
    }
}
