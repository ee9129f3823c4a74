// Opens consumer group coordinators: the partitions of an internal topic, each with a store. A node has many of these
// small stores, so each gets little memory. Blocks.
import Cluster
import ConsumerGroups
import FileIO
import GroupService
import ReplicatedStore
import SegmentedLog
import Storage

extension GroupOpener {
    /// The size of each of a coordinator's up to three memtables. Untouched pages use no memory.
    private static let memtableBytes = 4 << 20
    /// The least size on a node with little memory. Smaller memtables would make many flushes.
    private static let memtableBytesMin: Int = 128 << 10
    /// Bytes of log kept for lagging members. A member that lags further receives a snapshot. The value is small,
    /// because a coordinator's snapshot is quick to send.
    private static let logRetainedBytes: UInt64 = 16 << 20

    struct OpenedCoordinator: Sendable {
        var coordinator: Coordinator
        var snapshots: StoreSnapshots
        var group: OpenedGroup
    }

    func openCoordinator(
        _ partition: HeldPartition, _ files: GroupFiles, repair: ReplicaRepair?
    ) throws(NodeError) -> OpenedCoordinator {
        var stores = options.storage
        // All coordinators together must fit into the reserve of a small disk.
        let share = max(Int(options.reserveBytes / 64), LSMOptions.memtableBytesMin)
        // With their caches, 16 coordinators take at most a sixteenth of the node's memory.
        let memtableBytes = min(max(memory.totalBytes / 1024, Self.memtableBytesMin), Self.memtableBytes)
        stores.lsm.memtableBytes = min(stores.lsm.memtableBytes, memtableBytes, share)
        stores.lsm.memoryBudgetBytes = 4 * memtableBytes
        (stores.lsm.memtableHashIndex, stores.lsm.preparesMemory) = (false, false)
        // Coordinators always use the LSM engine, whichever engine the key-value group uses.
        let place = StorePlace(
            folder: "\(options.directory)/\(partition.title)", engine: .lsm, options: stores,
            logRetainedBytesMax: min(Self.logRetainedBytes, options.reserveBytes / 16), check: Coordinator.check)
        try onDisk { () throws(FileIOError) in
            try fileSystem.createDirectory(place.folder)
            try fileSystem.syncDirectory(options.directory)
        }
        let opened = try open(files, openState(of: files), with: place, repair: repair)
        do throws(StorageError) {
            let coordinator = try Coordinator(
                number: partition.number, group: partition.group, store: opened.store, clock: clock)
            return OpenedCoordinator(coordinator: coordinator, snapshots: opened.snapshots, group: opened.group)
        } catch {
            opened.store.close()
            guard error.isAltered else { throw .storage(error) }
            guard repair == nil else { throw damaged(files, opened.group.hardStateFile, "\(error)") }
            return try openCoordinator(partition, files, repair: .replay(damage: "\(error)"))
        }
    }
}
