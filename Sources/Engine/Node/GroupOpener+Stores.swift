// Opens a group's store and log, after completing any interrupted snapshot installation. The log must continue where
// the store's files end. A lost store is rebuilt from the log if that starts at entry 1. Otherwise the replica
// stays closed. Blocks.
import Cluster
import FileIO
import ReplicatedStore
import SegmentedLog
import Storage

extension StorageError {
    /// Whether the store's files were read, and are not what was written.
    var isAltered: Bool { if case .io = self { false } else { isDamage } }
}

extension GroupOpener {
    /// The location and options of a group's store.
    struct StorePlace: Sendable {
        /// Holds the store and any incoming snapshot.
        var folder: String
        var engine: StorageEngineKind
        var options: StoreOptions
        /// The maximum bytes of log kept for lagging members.
        var logRetainedBytesMax = UInt64.max
        /// Checks that the group's state machine can load from a store.
        var check: @Sendable (any StorageEngine) throws(StorageError) -> Void

        /// The store that the group has run with, if it is opened again. Its holders keep it, and its content is
        /// replaced.
        var reused: SwitchableStore?

        var storeFolder: String { "\(folder)/\(engine.rawValue)" }
    }

    struct OpenedStore: Sendable {
        var store: SwitchableStore
        var snapshots: StoreSnapshots
        var group: OpenedGroup
    }

    /// Opens store and log.
    func open(
        _ files: GroupFiles, _ state: HardStateFile, with place: StorePlace, repair: ReplicaRepair?
    ) throws(NodeError) -> OpenedStore {
        // This also removes the checkpoints, whose links would hold the space of the old files.
        try finishInstall(files, store: (place, state)) { (manifest, log, members) throws(SnapshotFailure) in
            try StoreSnapshots.finishRecovery(
                manifest, log: log, membershipFile: members, directory: place.folder, kind: place.engine,
                fileSystem: fileSystem)
        }
        if case .rebuild(let damage) = repair {
            try beginRebuilding(files, state, because: damage)
            try setAside(place.storeFolder)
            let group = try openEmpty(files, state, lostEnd: damage.logEnd)
            return opened(files, place, try openStore(place), group)
        }
        let group: OpenedGroup
        switch try openLog(of: files, state) {
        case .whole(let whole): group = whole
        case .damaged(let error): throw damaged(files, state, by: error)
        }
        if case .replay(let damage) = repair, let replayed = try replay(files, place, group, because: damage) {
            return replayed
        }
        let (store, damage) = try openStoreIfWhole(place)
        guard let store else {
            if let replayed = try replay(files, place, group, because: damage) { return replayed }
            throw damaged(files, state, damage)
        }
        guard let gap = Self.gap(between: store, and: group.log) else { return opened(files, place, store, group) }
        let isShort = group.log.lastIndex < store.flushed.index
        store.discard()
        throw damaged(files, state, gap, mayLackEnd: isShort)
    }

    /// Sets a damaged store aside and opens an empty one, if the log on the device has every entry.
    private func replay(
        _ files: GroupFiles, _ place: StorePlace, _ group: OpenedGroup, because damage: String
    ) throws(NodeError) -> OpenedStore? {
        guard group.log.firstIndex == 1, try self.damage(in: group.log, from: 1) == nil else { return nil }
        diagnostics.report(
            .damagedReplica, "\(files.title): \(damage); the store is made anew from the log, which is complete")
        try setAside(place.storeFolder)
        return opened(files, place, try openStore(place), group)
    }

    /// Reads a log's entries from `first` on from the device, and describes their damage; nil if they are whole.
    func damage(in log: SegmentedLog, from first: UInt64) throws(NodeError) -> String? {
        do throws(SegmentedLogError) {
            var next = first
            while next <= log.lastIndex {
                next = try log.scrub(from: next, through: log.lastIndex, bytesMax: 1 << 20).next
            }
            return nil
        } catch {
            guard error.isDamage else { throw .log(error) }
            return "\(error)"
        }
    }

    private func opened(
        _ files: GroupFiles, _ place: StorePlace, _ store: SwitchableStore, _ group: OpenedGroup
    ) -> OpenedStore {
        let snapshots = StoreSnapshots(
            store: store, membershipFile: membershipFile(of: files.name), directory: place.folder, kind: place.engine,
            options: place.options, fileSystem: fileSystem, logRetainedBytesMax: place.logRetainedBytesMax,
            check: place.check)
        return OpenedStore(store: store, snapshots: snapshots, group: group)
    }

    func openStore(_ place: StorePlace) throws(NodeError) -> SwitchableStore {
        do throws(StorageError) {
            func open() throws(StorageError) -> any StorageEngine {
                try Storage.openStore(
                    kind: place.engine, directory: place.storeFolder, fileSystem: fileSystem, options: place.options)
            }
            guard let store = place.reused else { return SwitchableStore(try open()) }
            try store.replace(open)
            return store
        } catch {
            throw .storage(error)
        }
    }

    /// The store, or what is wrong with its files.
    private func openStoreIfWhole(_ place: StorePlace) throws(NodeError) -> (store: SwitchableStore?, damage: String) {
        do throws(NodeError) {
            return (try openStore(place), "")
        } catch {
            switch error {
            case .storage(.corruption), .storage(.missingFile): return (nil, "\(error)")
            default: throw error
            }
        }
    }

    /// Describes the gap between the store's files and the log; nil when the log goes on where they end.
    private static func gap(between store: any StorageEngine, and log: SegmentedLog) -> String? {
        let flushed = store.flushed.index
        if log.firstIndex > flushed + 1 {
            return
                "the store ends at entry \(flushed) and its log begins at \(log.firstIndex): entries between them are "
                + "lost, or another engine wrote the store"
        }
        if log.lastIndex < flushed {
            return
                "the store holds entries up to \(flushed) and its log ends at \(log.lastIndex): the log was "
                + "replaced or cut"
        }
        return nil
    }
}
