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
    /// One message for each damage that was found.
    package private(set) var damage: [String] = []
    /// The lines about the copies that the recovery would use, and about the entries and records that it would lose.
    package private(set) var findings: [String] = []

    /// Reads a survivor's data folder. The parameters are those of `ClusterRestore.takeOver`.
    /// - Throws: if the controller or the registry can't be read. The recovery would then fail too.
    /// - Complexity: reads the journal, and every byte of each replica.
    package init(of directory: String, member: Member, founders: [Member], fileSystem: any FileSystem) throws {
        let overlay = OverlayFileSystem(over: fileSystem)
        if let found = try JournalRepair.acceptLoss(in: directory, fileSystem: overlay) {
            damage.append("\(found); any log may lack its newest entries")
        }
        let takeover = ClusterRestore(
            directory: directory, member: member, clusterID: "",
            controller: try ClusterRestore.lastState(in: directory, founders: founders, overlay), fileSystem: overlay)
        let registry = try GroupRegistry.open(directory: directory, mustExist: true, fileSystem: overlay)
        let unknown = Set(registry.names).subtracting(takeover.places.map(\.1.stem)).sorted()
        for (id, place) in takeover.places {
            let title = place.title ?? place.stem
            if place.isCoordinator { coordinatorCount += 1 }
            guard registry.contains(place.stem) else {
                if place.isCoordinator { lostCoordinators.append(title) } else { lost.append(title) }
                continue
            }
            do {
                let remains = try ReplicaRemains(of: place.names(of: id), in: directory, fileSystem: overlay)
                try add(remains, forgetting: remains.names.isController ? unknown : [])
            } catch {
                damage.append("\(title) can't be read: \(error)")
            }
        }
        consumerGroups.sort()
    }

    /// - Parameter unknown: the registry's groups that the controller does not name.
    private mutating func add(_ remains: ReplicaRemains, forgetting unknown: [String]) throws {
        let (plan, title) = (try remains.requirePlan(), remains.names.title)
        replicas.append(
            Replica(
                title: title, lastIndex: plan.end.index, lastTerm: plan.end.term,
                nextOffset: remains.names.holdsRecords ? plan.nextOffset : nil))
        var report = try remains.report(of: plan)
        if remains.mayHaveLostTopics(by: plan) { report.forgottenGroups = unknown }
        findings += report.findings(about: title) + remains.doubts(about: plan)
        if report.recordedIndex > report.lastIndex {
            damage.append(
                "\(title) ends at entry \(report.lastIndex), yet it had the entries up to \(report.recordedIndex)")
        } else if !remains.doubts(about: plan).isEmpty {
            damage.append("\(title) has not caught up with its peers")
        }
        if !plan.log.isWhole { damage.append("the log of \(title), \(plan.log.folder)") }
        if plan.hasDamagedBase { damage.append("the cleaned records of \(title); the readable ones would be kept") }
        for path in plan.state?.store?.damaged ?? [] {
            damage.append("\(path) of \(title); its readable keys would be kept")
        }
        if remains.names.isCoordinator, let id = remains.names.group {
            consumerGroups += try Self.consumerGroups(of: id, remains, plan)
        }
    }

    /// The names of a coordinator's consumer groups at the end of a plan.
    private static func consumerGroups(
        of id: GroupID, _ remains: ReplicaRemains, _ plan: ReplicaRemains.Plan
    ) throws -> [String] {
        let overlay = OverlayFileSystem(over: remains.fileSystem)
        // The folder of a store that is salvaged or new exists only in the overlay.
        var folder = remains.storeFolder(.lsm) + "~preview"
        if let store = plan.state?.store {
            if store.damaged.isEmpty {
                folder = store.folder
            } else {
                _ = try remains.salvage(store, of: plan, to: folder, on: overlay)
            }
        }
        let store = try openStore(kind: .lsm, directory: folder, fileSystem: overlay, options: StoppedStore.options)
        defer { store.close() }
        // The number serves only to route requests.
        let machine = GroupsMachine(coordinator: try Coordinator(number: 0, group: id, store: store, clock: { 0 }))
        try plan.log.readable.forEachEntry(after: plan.start.index, through: plan.end.index) { frame in
            guard frame.header(0).kind == machine.frameKind else { return }
            _ = try machine.apply(CommittedEntry(header: frame.header(0), payload: frame.payload(0)))
            while store.needsBackpressure, try store.performMaintenance() {}
        }
        return try groupNames(in: store)
    }

    /// Reads the records of the groups, whose keys begin with `g`; see Docs/Formats/consumer-groups.md.
    private static func groupNames(in store: any StorageEngine) throws -> [String] {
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
