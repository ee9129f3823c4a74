// Compactions run one bounded step per call and are published in the same order as a flush. Input files are removed
// only after the manifest no longer names them; readers keep theirs open. An error other than a full disk makes the
// store read-only.
internal import FileIO
internal import Synchronization

extension LSMStore {
    /// Flushes one sealed memtable or runs one compaction step; returns false if there is nothing to do now.
    ///
    /// Keep calling it while the store is idle: every 128th call without work looks for deletes in the memtable.
    public func performMaintenance() throws(StorageError) -> Bool {
        try maintenance.withLock { (maintenance) throws(StorageError) in
            superVersions.reclaim()
            let view = currentSuperVersion()
            if let failure = maintenance.failure {
                if view.sealed.isEmpty, maintenance.job == nil { return false }
                throw failure
            }
            if let oldest = view.sealed.first {
                if maintenance.flushLacksSpace, try purgeStep(&maintenance) { return true }
                try writeOut(oldest, &maintenance)
                return true
            }
            if mayWait { return false }
            if maintenance.job != nil {
                // Other writers may have taken the space that the compaction began with.
                if let space = diskSpace, space.freeBytes < space.reserveBytes {
                    maintenance.job.take()?.abandon()
                } else {
                    try advance(&maintenance)
                }
                return true
            }
            if maintenance.compactionPause > 0 {
                maintenance.compactionPause -= 1
                return false
            }
            return try beginNextWork(view.version, &maintenance)
        }
    }

    /// Begins a compaction, or frees disk space, or seals a memtable for its deletes. Returns false if none is due.
    private func beginNextWork(_ version: Version, _ maintenance: inout Maintenance) throws(StorageError) -> Bool {
        let due = CompactionPlan.next(version, options: options)
        let plan = due ?? planForDeletes(version, &maintenance)
        let fits = plan.map {
            $0.isMove(in: version, options: options) || hasRoom(toRewrite: $0.inputBytes, in: directory, fileSystem)
        }
        compactionLacksSpace.store(due != nil && fits == false, ordering: .relaxed)
        if let plan, fits == true {
            try begin(plan, version, &maintenance)
            return true
        }
        // Calls with work don't advance the pace, so the check stays due until a purge has ended.
        if maintenance.pace.isSpaceCheckDue {
            let isTight = diskSpace?.using(UInt64(memory.unwrittenBytes)).isTight == true
            if isTight || fits == false, try purgeStep(&maintenance) { return true }
            if isTight, sealForSpace(&maintenance) { return true }
        }
        maintenance.purge.noteIdleCall()
        guard maintenance.pace.endsPeriod(at: lastSequence) else { return false }
        return sealForDeletes(version, isQuiet: maintenance.pace.isQuiet(at: lastSequence))
    }

    /// Postpones or resumes compaction.
    ///
    /// Compaction still runs if its debt throttles writers or level 0 reaches twice ``LSMOptions/level0Trigger``.
    public func putOffCompaction(_ isPutOff: Bool) {
        isCompactionPutOff.store(isPutOff, ordering: .relaxed)
    }

    /// Compaction was put off, and neither readers nor writers suffer much from it yet.
    private var mayWait: Bool {
        isCompactionPutOff.load(ordering: .relaxed)
            && level0Count.load(ordering: .relaxed) < Self.putOffFactor * options.level0Trigger
            && delayPerByte.load(ordering: .relaxed) == 0
    }

    /// While compaction is postponed, level 0 may grow to this multiple of `level0Trigger`.
    private static var putOffFactor: Int { 2 }

    /// Flushes, then compacts a key range down to the deepest level. Rewritten tables lose versions no reader can see.
    ///
    /// The range includes `from` and excludes `to`; nil means no end.
    public func compact(from: [UInt8] = [], to: [UInt8]? = nil) throws(StorageError) {
        try flush()
        for level in 0..<Version.levelCount - 1 {
            var more = true
            while more {
                more = try maintenance.withLock { (maintenance) throws(StorageError) in
                    if let failure = maintenance.failure { throw failure }
                    while maintenance.job != nil { try advance(&maintenance) }
                    let version = currentSuperVersion().version
                    guard let plan = CompactionPlan.range(version, level: level, from: from, to: to, options: options)
                    else { return false }
                    try begin(plan, version, &maintenance)
                    while maintenance.job != nil { try advance(&maintenance) }
                    return true
                }
            }
        }
    }

    private func begin(
        _ plan: CompactionPlan, _ version: Version, _ maintenance: inout Maintenance
    ) throws(StorageError) {
        if plan.isMove(in: version, options: options) { return try move(plan, &maintenance) }
        let space = TableSpace(
            directory: directory, fileSystem: fileSystem, options: options, store: maintenance.state.store,
            cache: cache)
        do throws(StorageError) {
            maintenance.job = try CompactionJob(plan, version: version, snapshots: snapshots.all, space: space)
        } catch {
            try fail(error, &maintenance)
        }
    }

    private func move(_ plan: CompactionPlan, _ maintenance: inout Maintenance) throws(StorageError) {
        var edit = VersionEdit()
        var installed: [PlacedTable] = []
        for table in plan.inputs {
            var metadata = table.metadata
            metadata.level = plan.outputLevel
            edit.added.append(metadata)
            installed.append(PlacedTable(level: plan.outputLevel, table: table))
        }
        edit.removed = plan.inputs.map { $0.metadata.number }
        let removed = edit.removed
        try publish(edit, adding: [], &maintenance) { view in
            view.with(version: view.version.applying(adding: installed, removing: removed))
        }
    }

    private func advance(_ maintenance: inout Maintenance) throws(StorageError) {
        var number = maintenance.state.nextNumber
        let isDone: Bool?
        do throws(StorageError) {
            isDone = try maintenance.job?.step {
                number += 1
                return number - 1
            }
            maintenance.state.nextNumber = number
        } catch {
            maintenance.state.nextNumber = number
            maintenance.job.take()?.abandon()
            return try fail(error, &maintenance)
        }
        if isDone == true, let job = maintenance.job.take() { try install(job, &maintenance) }
    }

    private func install(_ job: consuming CompactionJob, _ maintenance: inout Maintenance) throws(StorageError) {
        try replace(job.plan.inputs + job.plan.overlapping, with: job.outputs, in: job.plan.outputLevel, &maintenance)
    }

    /// Publishes new tables in place of others, and removes the files of those.
    func replace(
        _ inputs: [Table], with outputs: [Table], in level: Int, _ maintenance: inout Maintenance
    ) throws(StorageError) {
        var edit = VersionEdit()
        edit.added = outputs.map { $0.metadata }
        edit.removed = inputs.map { $0.metadata.number }
        let removed = edit.removed
        let installed = outputs.map { PlacedTable(level: level, table: $0) }
        try publish(edit, adding: outputs, &maintenance) { view in
            view.with(version: view.version.applying(adding: installed, removing: removed))
        }
        maintenance.compactedBytes += outputs.fileBytes
        // Readers hold the files open; a name that can't be removed now goes when the store is opened again.
        for number in removed { try? fileSystem.remove(path(.table(number))) }
    }

    /// A full disk only pauses compaction, unless a sync reported it. Anything else ends all writing.
    private func fail(
        _ error: StorageError, _ maintenance: inout Maintenance
    ) throws(StorageError) {
        if error.isOnlyLackOfSpace {
            maintenance.compactionPause = Self.compactionPauseCalls
            return
        }
        stop(error, &maintenance)
        throw error
    }

    /// Calls of maintenance to wait before another try when the disk was full.
    private static var compactionPauseCalls: Int { 100 }
}
