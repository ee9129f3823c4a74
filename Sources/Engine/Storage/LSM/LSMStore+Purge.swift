// Frees disk space when there is too little for compactions. A round visits each table once, the oldest first, so that
// values go before the deletes that hide them. Each step is published like a compaction.
internal import FileIO
internal import Synchronization

/// The tables that are left to visit, and when another round is worth its reads.
struct PurgeRound: Sendable {
    /// The oldest last.
    private var tables: [UInt64] = []
    /// The tables' newest sequence when the round began.
    private var sequence: UInt64?
    /// The least space that would do for a purge that did not fit.
    private var bytesWanted: UInt64?
    private var hasSealed: Bool = false

    /// The next table. A new round begins after a flush, or once a purge fits that did not before.
    mutating func next(in version: Version, sequence: UInt64, scratchBytes: UInt64) -> UInt64? {
        if tables.isEmpty, sequence != self.sequence || bytesWanted.map({ $0 <= scratchBytes }) == true {
            tables = version.levels.joined().map(\.metadata.number)
            (self.sequence, bytesWanted) = (sequence, nil)
        }
        return tables.popLast()
    }

    mutating func postpone(until bytes: UInt64) { bytesWanted = min(bytesWanted ?? .max, bytes) }

    /// Allows one early flush between two idle calls, so that a stream of deletes does not make a table of each.
    mutating func maySeal() -> Bool { !exchange(&hasSealed, with: true) }

    mutating func noteIdleCall() { hasSealed = false }
}

extension LSMStore {
    /// A table is purged if this part of it is dead.
    private static var deadPartMin: UInt64 { 64 }

    /// Nil if the disk has no limit, or does not answer. The next write reports a failing disk.
    var diskSpace: DiskSpace? { try? fileSystem.space(at: directory) }

    /// Seals the active memtable if a purge may gain from what it deletes or replaces. Returns whether it did.
    func sealForSpace(_ compaction: inout Compaction) -> Bool {
        let (table, deletes) = writer.withLock { ($0.active, $0.counts.deletes) }
        guard deletes > 0 || table.list.usedBytes > options.memtableBytes / 4 else { return false }
        return compaction.purge.maySeal() && sealEarly(table)
    }

    /// Visits one table, and purges it if that pays. Returns false if no visit is due.
    func purgeStep(_ compaction: inout Compaction) throws(StorageError) -> Bool {
        try flushing.withLock { (_) throws(StorageError) in try visitNextTable(&compaction) }
    }

    private func visitNextTable(_ compaction: inout Compaction) throws(StorageError) -> Bool {
        let (version, sequence) = (currentSuperVersion().version, maintenance.withLock { $0.state.lastSequence })
        guard compaction.job == nil, let scratch = diskSpace?.scratchBytes,
            SnapshotStripes(snapshots.all).isSeenByAll(sequence),
            let number = compaction.purge.next(in: version, sequence: sequence, scratchBytes: scratch)
        else { return false }
        guard let purge = Purge(table: number, in: version, joiningUpTo: min(scratch, options.tableBytes) / 2) else {
            return true
        }
        let bytes = purge.inputs.fileBytes
        do throws(StorageError) {
            if try purge.isBlocked() { return true }
            let dead = try purge.estimateDeadBytes()
            // Joining small tables keeps level 0 short while no compaction runs.
            if purge.inputs.count == 1, dead <= bytes / Self.deadPartMin, try !purge.blocksOthers() { return true }
            if bytes - dead <= scratch {
                try carryOut(purge, bytesMax: scratch)
            } else {
                compaction.purge.postpone(until: bytes - dead)
            }
        } catch {
            guard error.isOnlyLackOfSpace else {
                stop(error)
                throw error
            }
            compaction.purge.postpone(until: scratch + scratch / 8 + 1)
        }
        return true
    }

    private func carryOut(_ purge: Purge, bytesMax: UInt64) throws(StorageError) {
        let outputs = try writeTable(level: purge.level) { (builder) throws(StorageError) in
            guard try purge.copy(to: &builder, bytesMax: bytesMax) else { throw .exceedsScratchSpace(in: directory) }
        }
        try replace(purge.inputs, with: outputs, in: purge.level)
    }
}
