// Work is chosen in this order: a level that is too large, deletes that are worth a compaction, a purge if the disk is
// tight, and an early flush of a memtable with many deletes. So a store frees space without further writes. A full disk
// only pauses the work, and so do the first few failed reads. Any other error makes the store read-only.
internal import FileIO

/// Chooses compactions and runs them, one bounded step per call.
struct Compactor: ~Copyable, Sendable {
    private var job: CompactionJob?
    /// The calls that are left before compaction is tried again after the disk was full.
    private var pause: Int = 0
    private var retry: ReadRetry = ReadRetry()
    private var pace: WritePace = WritePace()
    /// The store's sequence at the last step, which tells whether writes have arrived since.
    private var seenSequence: UInt64 = 0
    /// The last search for deletes that found nothing. An idle store does not repeat it.
    private var emptySearch: DeleteSearch?
    /// The generation of the last version in which no level was too large. It is not searched again.
    private var balancedGeneration: UInt64?
    private var round: PurgeRound = PurgeRound()
    /// Bytes that compactions have written since the store was opened.
    private(set) var compactedBytes: UInt64 = 0
    private let flusher: Flusher
    private let versions: VersionSet
    private let tree: LSMTree

    private struct DeleteSearch: Equatable, Sendable {
        let generation: UInt64
        let isQuiet: Bool
        let oldestSnapshot: UInt64?
    }

    /// While writes arrive, level 0 may grow to this multiple of its usual size.
    private static let deferralFactor: Double = 2
    /// Calls of maintenance to wait before another try when the disk was full.
    private static var compactionPauseCalls: Int { 100 }
    /// A table is purged if more than one in this many of its bytes is dead.
    private static var deadPartMin: UInt64 { 64 }
    /// The free space is checked only between steps, so one step may write at most the disk's reserve divided by this.
    private static let stepsInReserve: UInt64 = 8

    init(flusher: Flusher, versions: VersionSet, tree: LSMTree) {
        self.flusher = flusher
        self.versions = versions
        self.tree = tree
    }

    private var options: LSMOptions { tree.options }
    private var folder: StoreFolder { versions.space.folder }
    private var unwrittenBytes: UInt64 { UInt64(tree.memory.unwrittenBytes) }
    private var spaceAfterFlushes: DiskSpace? { folder.diskSpace?.using(unwrittenBytes) }

    // MARK: Choosing work

    /// Continues the running compaction or begins the next work. Returns false if there is nothing to do.
    mutating func step(defersLevel0: Bool) throws(StorageError) -> Bool {
        try retrying { (compactor) throws(StorageError) in try compactor.attemptStep(defersLevel0: defersLevel0) }
    }

    /// Purges for a flush that has found the disk full. Returns false if no visit of a table is due.
    mutating func purgeForFlush() throws(StorageError) -> Bool {
        try retrying { (compactor) throws(StorageError) in try compactor.purgeStep() }
    }

    /// Runs a step, unless a failed read has paused the work. Ends all writing once reads have failed too often.
    private mutating func retrying(_ step: (inout Self) throws(StorageError) -> Bool) throws(StorageError) -> Bool {
        if retry.waits() { return false }
        do throws(StorageError) {
            return try step(&self)
        } catch {
            guard error.isFailedRead, tree.failure == nil else { throw error }
            if retry.retries(after: error) { return true }
            versions.stop(error)
            throw error
        }
    }

    private mutating func attemptStep(defersLevel0: Bool) throws(StorageError) -> Bool {
        let sequence = tree.lastSequence
        let isWritten = exchange(&seenSequence, with: sequence) != sequence
        if let failure = tree.failure {
            if job == nil { return false }
            throw failure
        }
        // Other writers may have taken the space that the compaction began with. A flush may be waiting for it.
        let space = job == nil ? nil : spaceAfterFlushes
        if let space, space.freeBytes < space.reserveBytes {
            abandonJob()
            return true
        }
        if tree.throttle.mayCompactionWait || flusher.lacksSpace { return false }
        if job != nil {
            if let space { options.spaceObserver?.note(space) }
            let allowed = space.map { max($0.reserveBytes / Self.stepsInReserve, 1) } ?? .max
            try advance(bytesMax: Int(min(allowed, UInt64(CompactionJob.stepBytes))))
            return true
        }
        if pause > 0 {
            pause -= 1
            return false
        }
        return try beginNextWork(defersLevel0: defersLevel0 && isWritten)
    }

    /// Begins a compaction, or frees disk space, or seals a memtable for its deletes. Returns false if none is due.
    private mutating func beginNextWork(defersLevel0: Bool) throws(StorageError) -> Bool {
        let version = tree.current.version
        let due = dueCompaction(version, defersLevel0: defersLevel0)
        let plan = due ?? planForDeletes(version)
        let fits = plan.map {
            $0.isMove(in: version, options: options)
                || folder.hasCapacity(toRewrite: $0.inputBytes, beside: unwrittenBytes)
        }
        tree.throttle.noteCompaction(lacksSpace: due != nil && fits == false)
        if let plan, fits == true {
            try begin(plan, version)
            return true
        }
        // Only idle calls advance `pace`, so the check stays due until a purge has ended.
        if pace.isSpaceCheckDue {
            let isTight = spaceAfterFlushes?.isTight == true
            if isTight || fits == false, try purgeStep() { return true }
            if isTight, sealForSpace() { return true }
        }
        round.noteIdleCall()
        guard pace.endsPeriod(at: tree.lastSequence) else { return false }
        return sealForDeletes(version, isQuiet: pace.isQuiet(at: tree.lastSequence))
    }

    private mutating func dueCompaction(_ version: Version, defersLevel0: Bool) -> CompactionPlan? {
        guard version.generation != balancedGeneration else { return nil }
        let plan = CompactionPlan.next(version, options: options)
        if plan == nil { balancedGeneration = version.generation }
        guard defersLevel0, let plan, plan.level == 0, !plan.isMove(in: version, options: options),
            folder.hasCapacity(toRewrite: plan.inputBytes * UInt64(Self.deferralFactor))
        else { return plan }
        return CompactionPlan.next(version, options: options, level0Factor: Self.deferralFactor)
    }

    /// The next compaction that deletes make due, if any.
    private mutating func planForDeletes(_ version: Version) -> CompactionPlan? {
        let living = tree.snapshots.all
        let search = DeleteSearch(
            generation: version.generation, isQuiet: pace.isQuiet(at: tree.lastSequence),
            oldestSnapshot: living.first)
        guard search != emptySearch else { return nil }
        let plan = CompactionPlan.forDeletes(
            version, rule: DeleteRule(version, isQuiet: search.isQuiet), stripes: SnapshotStripes(living),
            options: options)
        if plan == nil { emptySearch = search }
        return plan
    }

    /// Seals the active memtable before it is full, if its deletes are worth the flush and the compaction of level 0.
    /// - Returns: whether it was sealed.
    private func sealForDeletes(_ version: Version, isQuiet: Bool) -> Bool {
        let (table, counts, bytes) = tree.active
        guard counts.deletes > 0 else { return false }
        let base = LevelTargets(version, options: options).base
        let rule = DeleteRule(version, isQuiet: isQuiet, memtable: (counts.entries, bytes))
        let needed = rule.deletesNeeded(
            toRewrite: counts.entries &+ version.levels[0].entries &+ version.levels[base].entries)
        var deleted = counts.deletes
        if deleted < needed, let ranges = table.deletes.fragments {
            deleted &+= version.estimatedEntries(in: ranges, upTo: .max)
            deleted &+= table.entries(in: ranges, atMost: needed)
        }
        guard deleted >= needed, folder.hasCapacity(toRewrite: bytes) else { return false }
        return tree.sealEarly(table)
    }

    /// Runs one whole compaction of a key range in a level, due or not. Returns false if the level needs no more.
    /// - Parameter firstNewTable: in the deepest level, tables from this number on are not rewritten again.
    mutating func compact(level: Int, from: [UInt8], to: [UInt8]?, firstNewTable: UInt64) throws(StorageError) -> Bool {
        if let failure = tree.failure { throw failure }
        while job != nil { try advance() }
        let version = tree.current.version
        if level < Version.levelCount - 1 {
            guard let plan = CompactionPlan.range(version, level: level, from: from, to: to, options: options)
            else { return false }
            try begin(plan, version)
            while job != nil { try advance() }
            // On a full disk the inputs stay, and the same plan would fail again.
            return tree.current.version.levels[level].allSatisfy { $0 !== plan.inputs.first }
        }
        // Only a table that still has sequences may hold versions for snapshots that have ended.
        let table = version.levels[level].first {
            $0.metadata.number < firstNewTable && $0.metadata.sequenceMax > 0
                && $0.metadata.overlaps(from: from, to: to)
        }
        guard let table else { return false }
        try beginJob(CompactionPlan(level: level, outputLevel: level, inputs: [table], overlapping: []), version)
        while job != nil { try advance() }
        // On a full disk the table stays.
        return tree.current.version.levels[level].allSatisfy { $0 !== table }
    }

    // MARK: Running a compaction

    private mutating func begin(_ plan: CompactionPlan, _ version: Version) throws(StorageError) {
        assert(
            version.levels[plan.level..<plan.outputLevel].dropFirst().allSatisfy(\.isEmpty),
            "a compaction skips only empty levels, or newer versions would sink below older ones")
        guard plan.isMove(in: version, options: options) else { return try beginJob(plan, version) }
        try versions.replace(plan.inputs, with: plan.inputs, in: plan.outputLevel)
    }

    private mutating func beginJob(_ plan: CompactionPlan, _ version: Version) throws(StorageError) {
        assert(job == nil, "one compaction runs at a time")
        do throws(StorageError) {
            job = try CompactionJob(plan, version: version, snapshots: tree.snapshots.all, space: versions.space)
        } catch {
            try fail(error)
        }
    }

    private mutating func advance(bytesMax: Int = CompactionJob.stepBytes) throws(StorageError) {
        let isDone: Bool?
        do throws(StorageError) {
            isDone = try job?.step(bytesMax: bytesMax)
        } catch {
            abandonJob()
            return try fail(error)
        }
        guard isDone == true, let done = job.take() else { return }
        try replace(done.plan.inputs + done.plan.overlapping, with: done.outputs, in: done.plan.outputLevel)
    }

    /// Ends the running compaction, if there is one, and removes its output.
    mutating func abandonJob() { job.take()?.abandon() }

    private mutating func replace(_ inputs: [Table], with outputs: [Table], in level: Int) throws(StorageError) {
        assert(job == nil, "no running compaction reads the tables that are replaced")
        try versions.replace(inputs, with: outputs, in: level)
        compactedBytes += outputs.fileBytes
        retry.noteSuccess()
    }

    /// A full disk only pauses compaction, unless a sync reported it. A failed read ends only this attempt. Anything
    /// else ends all writing.
    private mutating func fail(_ error: StorageError) throws(StorageError) {
        if error.isOnlyLackOfSpace {
            pause = Self.compactionPauseCalls
            return
        }
        if !error.isFailedRead { versions.stop(error) }
        throw error
    }

    // MARK: Freeing space when there is too little for compactions

    /// Seals the active memtable if a purge may gain from what it deletes or replaces. Returns whether it did.
    private mutating func sealForSpace() -> Bool {
        let (table, counts, _) = tree.active
        guard counts.deletes > 0 || table.list.usedBytes > options.memtableBytes / 4 else { return false }
        return round.maySeal() && tree.sealEarly(table)
    }

    /// Visits one table, and purges it if that pays. Returns false if no visit is due.
    private mutating func purgeStep() throws(StorageError) -> Bool {
        try flusher.withLevel0Locked { () throws(StorageError) in try visitNextTable() }
    }

    private mutating func visitNextTable() throws(StorageError) -> Bool {
        let (version, sequence) = (tree.current.version, versions.flushedSequence)
        guard job == nil, let scratch = folder.diskSpace?.purgeBytes,
            SnapshotStripes(tree.snapshots.all).isSeenByAll(sequence),
            let number = round.next(in: version, sequence: sequence, scratchBytes: scratch)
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
            if bytes - dead <= scratch, versions.claimSpace(bytes - dead) {
                try carryOut(purge, bytesMax: scratch)
            } else {
                round.postpone(until: bytes - dead)
            }
        } catch {
            guard error.isOnlyLackOfSpace else {
                // After a failed read, the next round visits the table again.
                if error.isFailedRead { round.postpone(until: 0) } else { versions.stop(error) }
                throw error
            }
            round.postpone(until: scratch + scratch / 8 + 1)
        }
        return true
    }

    private mutating func carryOut(_ purge: Purge, bytesMax: UInt64) throws(StorageError) {
        let outputs = try versions.writeTable(level: purge.level) { (builder) throws(StorageError) in
            guard try purge.copy(to: &builder, bytesMax: bytesMax) else {
                throw .exceedsScratchSpace(in: folder.directory)
            }
        }
        try replace(purge.inputs, with: outputs, in: purge.level)
    }
}
