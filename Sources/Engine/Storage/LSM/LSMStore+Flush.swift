// Flushes memtables. Each step is durable before the next: the table file, its directory entry, the manifest edit. Then
// readers see the new version, and then `flushed` advances. A failed step leaves the memtable in place. A failed sync,
// or a manifest error other than a full disk, makes the store read-only.
internal import FileIO
internal import Synchronization

extension LSMStore {
    /// Writes all applied entries to tables; they are durable on return.
    public func flush() throws(StorageError) {
        try whileFlushing { () throws(StorageError) in
            let reached = try writer.withLock { (writer) throws(StorageError) -> SealedMemTable in
                if let failure = writer.failure { throw failure }
                if !writer.active.list.isEmpty { try seal(&writer, capacityFor: 0) }
                return SealedMemTable(
                    table: writer.active, applied: writer.applied, lastSequence: writer.sequence)
            }
            // Memtables sealed later are newer than `reached`; this call leaves them to maintenance.
            while let oldest = currentSuperVersion().sealed.first, oldest.lastSequence <= reached.lastSequence {
                try writeOut(oldest)
            }
            if flushed.index < reached.applied.index {
                // Entries without operations moved the position only.
                try publish(edit(upTo: reached, adding: []), adding: []) { view in view }
                publishFlushed(reached.applied)
            }
        }
    }

    /// Flushes one sealed memtable; returns false if there is none. A compaction may run beside it.
    public func performFlush() throws(StorageError) -> Bool {
        superVersions.reclaim()
        guard sealedCount.load(ordering: .relaxed) > 0 else { return false }
        if let failure { throw failure }
        if flushLacksSpace.load(ordering: .relaxed),
            try compaction.withLock({ (compaction) throws(StorageError) in try purgeStep(&compaction) })
        {
            return true
        }
        try whileFlushing { () throws(StorageError) in
            if let failure { throw failure }
            if let oldest = currentSuperVersion().sealed.first { try writeOut(oldest) }
        }
        // Now that nothing here refers to the memtable, its memory can go.
        superVersions.reclaim()
        return true
    }

    /// If a flush finds no space, the compaction under way gives its own up.
    private func whileFlushing(_ body: () throws(StorageError) -> Void) throws(StorageError) {
        do throws(StorageError) {
            try flushing.withLock { (_) throws(StorageError) in try body() }
        } catch {
            if flushLacksSpace.load(ordering: .relaxed) { compaction.withLock { $0.job.take()?.abandon() } }
            throw error
        }
    }

    private func writeOut(_ oldest: SealedMemTable) throws(StorageError) {
        var memtables = [oldest]
        if flushLacksSpace.load(ordering: .relaxed) {
            let (active, deletes) = writer.withLock { ($0.active, $0.counts.deletes) }
            if deletes > 0 { _ = sealEarly(active) }
            memtables = currentSuperVersion().sealed
        }
        let (newest, count) = (memtables.last ?? oldest, memtables.count)
        // Nothing is freed before its deletes are flushed, so a flush may always take half of what is left.
        let space = options.leavesSpaceForLogs ? diskSpace : nil
        let bytesMax = space.map { max($0.freeBytes(beyond: $0.reserveBytes / 4), $0.freeBytes / 2) } ?? .max
        defer { writtenOut.store(0, ordering: .relaxed) }
        let tables: [Table]
        do throws(StorageError) {
            tables = try writeTable(level: 0) { (builder) throws(StorageError) in
                try add(memtables.map(\.table), to: &builder, bytesMax: bytesMax)
            }
            flushLacksSpace.store(false, ordering: .relaxed)
        } catch {
            flushLacksSpace.store(error.isOnlyLackOfSpace, ordering: .relaxed)
            throw error
        }
        try publish(edit(upTo: newest, adding: tables.map(\.metadata)), adding: tables) { view in
            SuperVersion(
                active: view.active, sealed: Array(view.sealed.dropFirst(count)),
                version: view.version.applying(adding: tables.map { PlacedTable(level: 0, table: $0) }, removing: []))
        }
        publishFlushed(newest.applied)
    }

    private func edit(upTo sealed: SealedMemTable, adding tables: [TableMetadata]) -> VersionEdit {
        var edit = VersionEdit()
        edit.lastSequence = sealed.lastSequence
        edit.applied = sealed.applied
        edit.added = tables
        return edit
    }

    /// Writes a new table, then syncs the file and the directory. Returns no table if `fill` adds no entry.
    func writeTable(
        level: Int, _ fill: (inout TableBuilder) throws(StorageError) -> Void
    ) throws(StorageError) -> [Table] {
        let number = takeFileNumber()
        var tables: [Table] = []
        // Recovery removes it too; this only gives the space back early, so its own failure changes nothing.
        defer { if tables.isEmpty { try? fileSystem.remove(space.path(number)) } }
        do throws(StorageError) {
            let file = try space.create(number)
            var builder = space.builder(file, number)
            try fill(&builder)
            if builder.isEmpty { return [] }
            let metadata = TableMetadata(number: number, level: level, summary: try builder.finish())
            try disk { () throws(FileIOError) in try fileSystem.syncDirectory(directory) }
            tables = [try Table(file, metadata: metadata, store: space.store, cache: cache)]
            return tables
        } catch {
            // A failed sync may have lost pages of other files and names as well; see FileIO's File.sync().
            if case .io(let cause) = error, cause.operation == .sync || cause.operation == .syncDirectory {
                stop(error)
            }
            throw error
        }
    }

    /// Adds the visible versions of memtables.
    private func add(_ memtables: [MemTable], to builder: inout TableBuilder, bytesMax: UInt64) throws(StorageError) {
        // Readers without a snapshot that may still see an older version hold the memtable itself.
        let stripes = SnapshotStripes(snapshots.all)
        var rule = GarbageRule(stripes)
        let deletes = SurvivingDeletes(memtables.compactMap { $0.deletes.fragments }, stripes) { _, _ in false }
        let hasDeletes = !deletes.isEmpty
        var merge = RunMerge(memtables: memtables, tables: [], keepsBlocks: false)
        try merge.seekToFirst()
        while merge.isValid {
            let (key, trailer, written) = (merge.key, merge.trailer, builder.bytesWritten)
            writtenOut.store(Int(written), ordering: .relaxed)
            let isCovered = hasDeletes && deletes.cover(key, sequence: trailer >> 8)
            if !isCovered, rule.keeps(key, trailer: trailer, isBottom: { _ in false }) {
                let value = merge.value
                guard written + UInt64(value.count) <= bytesMax else { throw .exceedsScratchSpace(in: directory) }
                try builder.add(key: key, trailer: trailer, value: value)
            }
            try merge.advance()
        }
        builder.add(rangeDeletes: deletes.output(from: nil, to: nil))
    }

    /// Makes an edit durable, then visible.
    func publish(
        _ edit: VersionEdit, adding tables: [Table], _ install: (SuperVersion) -> SuperVersion
    ) throws(StorageError) {
        try maintenance.withLock { (maintenance) throws(StorageError) in
            if let failure = maintenance.failure { throw failure }
            try record(edit, adding: tables, &maintenance)
            replaceSuperVersion(install)
        }
        superVersions.reclaim()
    }

    private func record(
        _ edit: VersionEdit, adding tables: [Table], _ maintenance: inout Maintenance
    ) throws(StorageError) {
        var edit = edit
        edit.nextNumber = nextFileNumber.load(ordering: .relaxed)
        var next = maintenance.state
        next.apply(edit)
        do throws(StorageError) {
            if maintenance.manifestIsSuspect || maintenance.manifest.wantsRewrite {
                try startManifest(&next, &maintenance)
            } else {
                try maintenance.manifest.append(edit)
            }
        } catch {
            if error.isOnlyLackOfSpace {
                // No sync failed, so a new manifest can record the state once there is space again.
                maintenance.manifestIsSuspect = true
                maintenance.orphans += tables.map { $0.metadata.number }
            } else {
                stop(error, &maintenance)
            }
            throw error
        }
        maintenance.state = next
    }

    /// Writes the state into a new manifest and points CURRENT to it.
    private func startManifest(
        _ state: inout ManifestState, _ maintenance: inout Maintenance
    ) throws(StorageError) {
        let old = maintenance.manifest.number
        let number = takeFileNumber()
        state.nextNumber = number + 1
        maintenance.state.nextNumber = state.nextNumber
        let manifest = try Manifest(creating: number, state: state, directory: directory, fileSystem: fileSystem)
        try disk { () throws(FileIOError) in
            try fileSystem.syncDirectory(directory)
            try fileSystem.replaceFile(path(.current), with: CurrentFile.encode(number))
        }
        maintenance.manifest = manifest
        maintenance.manifestIsSuspect = false
        // Opening removes it too when this fails.
        try? fileSystem.remove(path(.manifest(old)))
        for orphan in maintenance.orphans { try? fileSystem.remove(path(.table(orphan))) }
        maintenance.orphans = []
    }

    /// Ends all writing: what the disk holds is no longer known, and a later success would prove nothing.
    func stop(_ error: StorageError) { maintenance.withLock { stop(error, &$0) } }

    private func stop(_ error: StorageError, _ maintenance: inout Maintenance) {
        maintenance.failure = error.ofLaterWrites
        writer.withLock { $0.failure = error.ofLaterWrites }
    }
}
