// Fits the sizes of a node's files to a small disk. Space comes back a file at a time, and the file that replaces one
// must fit into the reserve. The default sizes suit the full reserve, so a disk of 5 GiB or more keeps them.
import Cluster
import FileIO
import SegmentedLog
import Storage

extension Node.Options {
    /// These options for the disk of the data folder, which must exist.
    func fitted(to fileSystem: any FileSystem, budget: DiskBudget) -> Node.Options {
        var options = self
        options.storage.lsm.leavesSpaceForLogs = true
        options.storage.lsm.spaceObserver = DiskSpaceObserver(budget.restrict)
        guard let space = try? fileSystem.space(at: directory), space.totalBytes > 0,
            space.reserveBytes < DiskSpace.reserveBytesMax
        else { return options }
        let reserve = max(space.reserveBytes, 8 * UInt64(LSMOptions.memtableBytesMin))
        options.reserveBytes = reserve
        if let bytes = journal?.fileBytes { options.journal?.fileBytes = min(bytes, Int(reserve / 4) / 4096 * 4096) }
        options.log.segmentBytes = min(log.segmentBytes, reserve)
        options.storage.lsm.memtableBytes = min(storage.lsm.memtableBytes, Int(reserve / 4))
        // Smaller memtables are flushed more often. Use the saved memory to keep writers from waiting for each flush.
        options.storage.lsm.overlapBytes = storage.lsm.memtableBytes - options.storage.lsm.memtableBytes
        options.storage.lsm.tableBytes = min(storage.lsm.tableBytes, reserve / 4)
        options.storage.lsm.levelBaseBytes = min(storage.lsm.levelBaseBytes, reserve)
        options.storage.hashLog.fileBytes = min(storage.hashLog.fileBytes, Int(reserve / 4))
        options.storage.hashLog.writeBufferBytes = min(storage.hashLog.writeBufferBytes, Int(reserve / 16))
        options.settings.snapshots.logRetainedBytes = min(settings.snapshots.logRetainedBytes, reserve)
        options.settings.snapshots.logRetainedForLiveBytes = min(
            settings.snapshots.logRetainedForLiveBytes, 4 * reserve)
        return options
    }
}
