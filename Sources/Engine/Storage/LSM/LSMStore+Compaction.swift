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
        if try performFlush() { return true }
        return try compactionStep(defersLevel0: false)
    }

    /// Runs one compaction step beside the flushes of another thread; returns false if there is nothing to do now.
    ///
    /// If writes have arrived since the last call, level 0 may grow to twice its usual size first. Each byte of the
    /// level below is then rewritten half as often.
    public func performCompaction() throws(StorageError) -> Bool {
        superVersions.reclaim()
        return try compactionStep(defersLevel0: true)
    }

    private func compactionStep(defersLevel0: Bool) throws(StorageError) -> Bool {
        try compaction.withLock { (compaction) throws(StorageError) in
            let sequence = lastSequence
            let isWritten = exchange(&compaction.seenSequence, with: sequence) != sequence
            if let failure {
                if compaction.job == nil { return false }
                throw failure
            }
            if mayWait || flushLacksSpace.load(ordering: .relaxed) { return false }
            if compaction.job != nil {
                // Other writers may have taken the space that the compaction began with.
                if let space = diskSpace, space.freeBytes < space.reserveBytes {
                    compaction.job.take()?.abandon()
                } else {
                    try advance(&compaction)
                }
                return true
            }
            if compaction.pause > 0 {
                compaction.pause -= 1
                return false
            }
            return try beginNextWork(defersLevel0: defersLevel0 && isWritten, &compaction)
        }
    }

    /// While writes arrive, level 0 may grow to this multiple of its usual size.
    private static let deferralFactor: Double = 2

    private func dueCompaction(_ version: Version, defersLevel0: Bool) -> CompactionPlan? {
        let plan = CompactionPlan.next(version, options: options)
        guard defersLevel0, let plan, plan.level == 0, !plan.isMove(in: version, options: options),
            hasCapacity(toRewrite: plan.inputBytes * UInt64(Self.deferralFactor), in: directory, fileSystem)
        else { return plan }
        return CompactionPlan.next(version, options: options, level0Factor: Self.deferralFactor)
    }

    /// Begins a compaction, or frees disk space, or seals a memtable for its deletes. Returns false if none is due.
    private func beginNextWork(defersLevel0: Bool, _ compaction: inout Compaction) throws(StorageError) -> Bool {
        let version = currentSuperVersion().version
        let due = dueCompaction(version, defersLevel0: defersLevel0)
        let plan = due ?? planForDeletes(version, &compaction)
        let fits = plan.map {
            $0.isMove(in: version, options: options) || hasCapacity(toRewrite: $0.inputBytes, in: directory, fileSystem)
        }
        compactionLacksSpace.store(due != nil && fits == false, ordering: .relaxed)
        if let plan, fits == true {
            try begin(plan, version, &compaction)
            return true
        }
        // Calls with work don't advance the pace, so the check stays due until a purge has ended.
        if compaction.pace.isSpaceCheckDue {
            let isTight = diskSpace?.using(UInt64(memory.unwrittenBytes)).isTight == true
            if isTight || fits == false, try purgeStep(&compaction) { return true }
            if isTight, sealForSpace(&compaction) { return true }
        }
        compaction.purge.noteIdleCall()
        guard compaction.pace.endsPeriod(at: lastSequence) else { return false }
        return sealForDeletes(version, isQuiet: compaction.pace.isQuiet(at: lastSequence))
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

    /// Flushes, then compacts a key range down to the deepest level. There it loses versions that no reader can see.
    ///
    /// The range includes `from` and excludes `to`; nil means no end.
    public func compact(from: [UInt8] = [], to: [UInt8]? = nil) throws(StorageError) {
        try flush()
        let firstNew = nextFileNumber.load(ordering: .relaxed)
        for level in 0..<Version.levelCount - 1 {
            var more = true
            while more {
                more = try compaction.withLock { (compaction) throws(StorageError) in
                    if let failure { throw failure }
                    while compaction.job != nil { try advance(&compaction) }
                    let version = currentSuperVersion().version
                    guard let plan = CompactionPlan.range(version, level: level, from: from, to: to, options: options)
                    else { return false }
                    try begin(plan, version, &compaction)
                    while compaction.job != nil { try advance(&compaction) }
                    return true
                }
            }
        }
        while try rewriteOldBottomTable(from: from, to: to, before: firstNew) {}
    }

    /// Rewrites one table of the deepest level that may still hold versions for snapshots that have ended. Only such a
    /// table has sequences. Returns false if there is none with a number below `number`.
    private func rewriteOldBottomTable(from: [UInt8], to: [UInt8]?, before number: UInt64) throws(StorageError) -> Bool
    {
        try compaction.withLock { (compaction) throws(StorageError) in
            if let failure { throw failure }
            while compaction.job != nil { try advance(&compaction) }
            let (version, last) = (currentSuperVersion().version, Version.levelCount - 1)
            let table = version.levels[last].first {
                $0.metadata.number < number && $0.metadata.sequenceMax > 0 && $0.metadata.overlaps(from: from, to: to)
            }
            guard let table else { return false }
            try beginJob(
                CompactionPlan(level: last, outputLevel: last, inputs: [table], overlapping: []), version, &compaction)
            while compaction.job != nil { try advance(&compaction) }
            // On a full disk the table stays.
            return currentSuperVersion().version.levels[last].allSatisfy { $0 !== table }
        }
    }

    private func begin(
        _ plan: CompactionPlan, _ version: Version, _ compaction: inout Compaction
    ) throws(StorageError) {
        if plan.isMove(in: version, options: options) { return try move(plan) }
        try beginJob(plan, version, &compaction)
    }

    private func beginJob(
        _ plan: CompactionPlan, _ version: Version, _ compaction: inout Compaction
    ) throws(StorageError) {
        do throws(StorageError) {
            compaction.job = try CompactionJob(plan, version: version, snapshots: snapshots.all, space: space)
        } catch {
            try fail(error, &compaction)
        }
    }

    private func move(_ plan: CompactionPlan) throws(StorageError) {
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
        try publish(edit, adding: []) { view in
            view.with(version: view.version.applying(adding: installed, removing: removed))
        }
    }

    private func advance(_ compaction: inout Compaction) throws(StorageError) {
        let isDone: Bool?
        do throws(StorageError) {
            isDone = try compaction.job?.step(takeFileNumber)
        } catch {
            compaction.job.take()?.abandon()
            return try fail(error, &compaction)
        }
        if isDone == true, let job = compaction.job.take() { try install(job) }
    }

    private func install(_ job: consuming CompactionJob) throws(StorageError) {
        try replace(job.plan.inputs + job.plan.overlapping, with: job.outputs, in: job.plan.outputLevel)
    }

    /// Publishes new tables in place of others, and removes the files of those.
    func replace(_ inputs: [Table], with outputs: [Table], in level: Int) throws(StorageError) {
        var edit = VersionEdit()
        edit.added = outputs.map { $0.metadata }
        edit.removed = inputs.map { $0.metadata.number }
        let removed = edit.removed
        let installed = outputs.map { PlacedTable(level: level, table: $0) }
        try publish(edit, adding: outputs) { view in
            view.with(version: view.version.applying(adding: installed, removing: removed))
        }
        maintenance.withLock { $0.compactedBytes += outputs.fileBytes }
        // Readers hold the files open; a name that can't be removed now goes when the store is opened again.
        for number in removed { try? fileSystem.remove(path(.table(number))) }
    }

    /// A full disk only pauses compaction, unless a sync reported it. Anything else ends all writing.
    private func fail(
        _ error: StorageError, _ compaction: inout Compaction
    ) throws(StorageError) {
        if error.isOnlyLackOfSpace {
            compaction.pause = Self.compactionPauseCalls
            return
        }
        stop(error)
        throw error
    }

    /// Calls of maintenance to wait before another try when the disk was full.
    private static var compactionPauseCalls: Int { 100 }
}
