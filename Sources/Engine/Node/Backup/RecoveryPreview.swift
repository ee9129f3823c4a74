// What `Server recover` would keep of a survivor's data folder, and what it would lose. It opens the folder as the
// recovery does, journal included, but through an overlay: it never changes a file. No node may run there. Blocks.
package import Cluster
import ConsumerGroups
package import FileIO
import GroupService
import SegmentedLog
import Storage

/// The replicas of one survivor, and the groups of which it has none. It covers the topics that the survivor knows.
package struct RecoveryPreview: Sendable {
    /// Where the log of one replica ends.
    package struct Replica: Hashable, Sendable {
        /// `controller`, `keyvalue`, or a partition's name such as `events-3`.
        package let title: String
        package let lastIndex: UInt64
        package let lastTerm: UInt64
        /// The offset of the next record; nil for a group that holds no records.
        package let nextOffset: UInt64?
    }

    /// Records read from a coordinator's store at a time.
    private static let pageCount: Int = 4096
    private static let readBytes: Int = 1 << 20

    /// The controller, the key-value store, the partitions, and then the coordinators.
    package private(set) var replicas: [Replica] = []
    /// The groups without a replica here, except for coordinators. They would begin empty.
    package private(set) var lost: [String] = []
    /// The coordinators without a replica here. Only they knew the names of their consumer groups.
    package private(set) var lostCoordinators: [String] = []
    /// How many coordinators the cluster has; 0 if it never had a consumer group or a transaction.
    package private(set) var coordinatorCount: Int = 0
    /// The consumer groups of the coordinators that are here, sorted.
    package private(set) var consumerGroups: [String] = []
    /// One message for each damage that was found. Old segments and the store of the keys are not checked.
    package private(set) var damage: [String] = []

    /// Reads a survivor's data folder. The parameters are those of `ClusterRestore.takeOver`.
    /// - Throws: if the controller or the registry can't be read. The recovery would then fail too.
    /// - Complexity: reads the journal, the last segment of each log, and the coordinators' stores.
    package init(of directory: String, member: Member, founders: [Member], fileSystem: any FileSystem) throws {
        let overlay = OverlayFileSystem(over: fileSystem)
        if let found = try JournalRepair.acceptLoss(in: directory, fileSystem: overlay) {
            damage.append("\(found); any log may lack its newest entries")
        }
        let takeover = ClusterRestore(
            directory: directory, member: member, clusterID: "",
            controller: try ClusterRestore.lastState(in: directory, founders: founders, overlay), fileSystem: overlay)
        let registry = try GroupRegistry.open(directory: directory, mustExist: true, fileSystem: overlay)
        for (id, place) in takeover.places {
            let title = place.title ?? place.stem
            if place.isCoordinator { coordinatorCount += 1 }
            guard registry.contains(place.stem) else {
                if place.isCoordinator { lostCoordinators.append(title) } else { lost.append(title) }
                continue
            }
            do {
                try add(id, at: place, with: takeover.open(place), in: directory, overlay)
            } catch {
                damage.append("\(title) can't be read: \(error)")
            }
        }
        consumerGroups.sort()
    }

    private mutating func add(
        _ id: GroupID, at place: ClusterRestore.Place, with log: SegmentedLog, in directory: String,
        _ overlay: OverlayFileSystem
    ) throws {
        let title = place.title ?? place.stem
        replicas.append(
            Replica(
                title: title, lastIndex: log.lastIndex, lastTerm: log.lastTerm,
                nextOffset: place.isIndexed ? nil : log.nextOffset))
        let record = try HardStateFile.read(path: "\(directory)/node/raft/\(place.stem).state", fileSystem: overlay)
        if let durable = record?.floor.index, durable > log.lastIndex {
            damage.append("\(title) ends at entry \(log.lastIndex), yet it had the entries up to \(durable)")
        }
        if place.isCoordinator {
            consumerGroups += try Self.consumerGroups(of: id, in: "\(directory)/\(place.stateFolder)", log, overlay)
        }
    }

    /// The names of a coordinator's consumer groups after the last entry of its log.
    private static func consumerGroups(
        of id: GroupID, in folder: String, _ log: SegmentedLog, _ overlay: OverlayFileSystem
    ) throws -> [String] {
        var options = StoreOptions()
        options.lsm.memtableBytes = 4 << 20
        options.lsm.memoryBudgetBytes = 16 << 20
        let store = try openStore(
            kind: .lsm, directory: "\(folder)/\(StorageEngineKind.lsm.rawValue)", fileSystem: overlay, options: options)
        defer { store.close() }
        guard log.firstIndex <= store.applied.index + 1 else {
            throw SnapshotFailure("its store ends at entry \(store.applied.index), before its log begins")
        }
        // The number serves only to route requests.
        let machine = GroupsMachine(coordinator: try Coordinator(number: 0, group: id, store: store, clock: { 0 }))
        var next = store.applied.index + 1
        while next <= log.lastIndex {
            let frames = try log.read(from: next, through: log.lastIndex, maxBytes: readBytes)
            guard !frames.isEmpty else { throw SnapshotFailure("entry \(next) is missing in \(log.path)") }
            for (position, header) in frames.headers.enumerated() where header.kind == machine.frameKind {
                _ = try machine.apply(CommittedEntry(header: header, payload: frames.payload(position)))
            }
            while store.needsBackpressure, try store.performMaintenance() {}
            next = frames.lastIndex + 1
        }
        return try groupNames(in: store)
    }

    /// Reads the records of the groups, whose keys begin with `g`; see Docs/Formats/consumer-groups.md.
    private static func groupNames(in store: any KeyValueStore) throws -> [String] {
        var names: [String] = []
        var from = [UInt8(ascii: "g")]
        while true {
            let page = try store.scan(from: from, to: [UInt8(ascii: "h")], limit: pageCount)
            names += try GroupCoordinator(limits: GroupLimits(), records: page).groupNames
            guard page.count == pageCount, let last = page.last else { return names }
            from = last.key + [0]
        }
    }
}
