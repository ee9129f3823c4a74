// Gives memory and disk space back after many deletes. Merges by dead share alone leave three things behind: a large
// index that every scan walks, the active file, and deletes that an older, mostly live file keeps in force.
internal import FileIO
internal import Synchronization

extension HashLogStore {
    /// Fewer bytes are not worth a merge of their own.
    static let deletedBytesMin: UInt64 = 64 << 10
    /// Live bytes that may be copied for each byte of deletes that is dropped.
    static let copiesPerDelete: UInt64 = 4
    /// On a tight disk, a file with this share of dead bytes is merged.
    private static let deadShareWhileTight: Double = 1.0 / 32

    /// Nil if the disk has no limit, or does not answer. The next write reports a failing disk.
    var diskSpace: DiskSpace? { try? fileSystem.space(at: directory) }

    /// The share of dead bytes from which a file is merged.
    func deadShareMin(on space: DiskSpace?) -> Double {
        space?.isTight == true ? min(options.mergeDeadShare, Self.deadShareWhileTight) : options.mergeDeadShare
    }

    /// Shrinks the index by one step, or seals a mostly dead active file; returns false if neither is due.
    func giveBack(_ maintenance: inout Maintenance) -> Bool {
        guard maintenance.failure == nil, !isMergePutOff.load(ordering: .relaxed) else { return false }
        do throws(StorageError) {
            let didShrink = try state.withLock { (state) throws(StorageError) -> Bool in
                try state.index.shrink()
            }
            if didShrink { return true }
            let isQuiet = maintenance.pace.endsPeriod(at: lastSequence) && maintenance.pace.isQuiet(at: lastSequence)
            guard maintenance.pace.isSpaceCheckDue else { return false }
            let space = diskSpace
            guard isQuiet || space?.isTight == true, let file = state.withLock({ $0.files[$0.active] }),
                isWorthSealing(file, on: space)
            else { return false }
            try closeActiveFile()
            return true
        } catch {
            // This work can wait for memory or space. The next write reports any other failure of the disk.
            return false
        }
    }

    private func isWorthSealing(_ file: FileState, on space: DiskSpace?) -> Bool {
        let dead = file.bytes - file.liveBytes
        return (file.tombstoneBytes > 0 || space?.isTight == true) && dead >= Self.deletedBytesMin
            && Double(dead) >= deadShareMin(on: space) * Double(file.bytes)
    }

    /// The result of `pickFileToPurge`, if the disk has room for its copy: a purge may free nothing at first.
    func fileToPurge() -> UInt32? {
        let file = state.withLock { state in pickFileToPurge(state).flatMap { state.files[$0] } }
        guard let file, file.liveBytes + file.tombstoneBytes <= diskSpace?.scratchBytes ?? .max else { return nil }
        return file.data.number
    }

    /// The next file to merge so that deletes can be dropped; nil if they are too few.
    ///
    /// The goal is the file with the most deletes. Each file that may hold what they hide is merged first, once.
    func pickFileToPurge(_ state: borrowing State) -> UInt32? {
        let files: [FileState] = state.files.values.sorted { $0.data.number < $1.data.number }
        let settled: [FileState] = files.filter { $0.isSettled }
        let deletes = settled.reduce(0) { $0 + $1.tombstoneBytes }
        let live = settled.reduce(0) { $0 + $1.liveBytes }
        guard deletes >= Self.deletedBytesMin, deletes * Self.copiesPerDelete >= live,
            let goal = settled.max(by: { $0.tombstoneBytes < $1.tombstoneBytes })
        else { return nil }
        let older: [FileState] = files.filter {
            $0.data.number != goal.data.number && $0.firstHidingSequence <= goal.sequenceMax
        }
        let next: FileState = older.min(by: { $0.firstHidingSequence < $1.firstHidingSequence }) ?? goal
        return next.isSettled ? next.data.number : nil
    }
}
