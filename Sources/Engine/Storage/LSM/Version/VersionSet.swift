// Each step of a change is durable before the next: the table file, its directory entry, the manifest edit. Only then
// do readers see the new version. A failed sync, or a manifest error other than a full disk or a failed read, makes the
// store read-only.
internal import FileIO
internal import Synchronization

/// Owns the manifest. Flushes and compactions change the set of tables only through this type.
final class VersionSet: Sendable {
    let space: TableSpace
    private let tree: LSMTree
    private let directoryLock: any DirectoryLock
    /// Tables that were found at opening may hold other keys than the manifest says, so no check relies on them.
    private let inheritsTables: Bool
    /// This lock is held while the manifest is written, but not while a table is.
    private let durable: Mutex<Durable>

    private struct Durable: Sendable {
        var manifest: Manifest
        var state: ManifestState
        /// Tables whose edit failed. The edit may be on disk all the same, so they stay until there is a new manifest.
        var orphans: [UInt64] = []
        var failure: StorageError?
    }

    init(manifest: Manifest, state: ManifestState, space: TableSpace, tree: LSMTree, lock: any DirectoryLock) {
        (self.space, self.tree, directoryLock) = (space, tree, lock)
        inheritsTables = !state.tables.isEmpty
        durable = Mutex(Durable(manifest: manifest, state: state))
    }

    /// The newest sequence that the tables cover.
    var flushedSequence: UInt64 { durable.withLock { $0.state.lastSequence } }

    /// Writes a new table, then syncs the file and the directory. Returns no table if `fill` adds no entry.
    func writeTable(
        level: Int, _ fill: (inout TableBuilder) throws(StorageError) -> Void
    ) throws(StorageError) -> [Table] {
        let number = space.allocateNumber()
        var tables: [Table] = []
        defer { if tables.isEmpty { space.discard([number]) } }
        do throws(StorageError) {
            var builder = try space.create(number)
            builder.mayWrite = { self.claimSpace(UInt64($0)) }
            try fill(&builder)
            if builder.isEmpty { return [] }
            let metadata = TableMetadata(number: number, level: level, summary: try builder.finish())
            try space.folder.sync()
            tables = [try space.open(builder.file, metadata)]
            return tables
        } catch {
            // A failed sync may have lost pages of other files and names as well; see FileIO's File.sync().
            if case .io(let cause) = error, cause.operation == .sync || cause.operation == .syncDirectory {
                stop(error)
            }
            throw error
        }
    }

    /// Tells the logs on this disk that a table is about to take `bytes`, and returns whether it may. They go on
    /// writing meanwhile, so the space that was free when the table began proves nothing.
    func claimSpace(_ bytes: UInt64) -> Bool {
        guard let observer = tree.options.spaceObserver, let left = space.folder.diskSpace else { return true }
        observer.note(left.using(bytes).using(UInt64(tree.memory.unwrittenBytes)))
        return bytes <= left.purgeBytes
    }

    /// Publishes tables of level 0 in place of the oldest memtables, and then reports the log as flushed up to `end`.
    func replace(_ memtables: [SealedMemTable], with tables: [Table], upTo end: FlushPoint) throws(StorageError) {
        var edit = VersionEdit()
        (edit.lastSequence, edit.applied) = (end.sequence, end.applied)
        try publish(edit, adding: tables, to: 0, flushed: memtables)
        tree.advanceFlushed(to: end.applied)
    }

    /// Publishes tables in place of others, and removes the files of those. Readers keep theirs open.
    ///
    /// A table that is both an input and an output only moves to `level`.
    func replace(_ inputs: [Table], with outputs: [Table], in level: Int) throws(StorageError) {
        var edit = VersionEdit()
        edit.removed = inputs.map(\.metadata.number)
        try publish(edit, adding: outputs, to: level, flushed: [])
        space.discard(edit.removed.filter { number in !outputs.contains { $0.metadata.number == number } })
    }

    /// Makes an edit durable, then visible.
    private func publish(_ edit: VersionEdit, adding tables: [Table], to level: Int, flushed: [SealedMemTable])
        throws(StorageError)
    {
        var edit = edit
        edit.added = tables.map(\.metadata)
        for place in edit.added.indices { edit.added[place].level = level }
        try durable.withLock { (durable) throws(StorageError) in
            if let failure = durable.failure { throw failure }
            assert(
                level > 0
                    || edit.added.allSatisfy { $0.number > tree.current.version.levels[0].first?.metadata.number ?? 0 },
                "level 0 gets its tables in the order of their numbers")
            edit.nextNumber = space.nextNumber
            try record(edit, &durable)
            tree.install(tables.map { PlacedTable(level: level, table: $0) }, removing: edit.removed, flushed: flushed)
            assert(tree.current.version.tableCount == durable.state.tables.count, "readers see the manifest's tables")
        }
        tree.reclaim()
    }

    private func record(_ edit: VersionEdit, _ durable: inout Durable) throws(StorageError) {
        var next = durable.state
        assert(edit.lastSequence ?? .max >= next.lastSequence, "the flushed sequence never goes back")
        assert(Set(edit.removed).isSubset(of: next.tables.map(\.number)), "only live tables are replaced")
        next.apply(edit)
        assert(inheritsTables || next.overlap == nil, "each level below level 0 is a sorted run")
        do throws(StorageError) {
            if durable.manifest.wantsRewrite {
                try startManifest(&next, &durable)
            } else {
                try durable.manifest.append(edit)
            }
        } catch {
            if error.isOnlyLackOfSpace || error.isFailedRead {
                // No sync failed, so a new manifest can record the state later.
                durable.manifest.retire()
                durable.orphans += edit.added.map(\.number).filter { !edit.removed.contains($0) }
            } else {
                stop(error, &durable)
            }
            throw error
        }
        durable.state = next
    }

    private func startManifest(_ state: inout ManifestState, _ durable: inout Durable) throws(StorageError) {
        let old = durable.manifest.number
        state.nextNumber = space.allocateNumber()
        durable.state.nextNumber = state.nextNumber + 1
        durable.manifest = try Manifest.start(&state, in: space.folder)
        space.folder.discard(Manifest.name(old))
        assert(!state.tables.contains { durable.orphans.contains($0.number) }, "the manifest names no orphan")
        space.discard(exchange(&durable.orphans, with: []))
    }

    /// Reads CURRENT and the manifest from the device, as a start would, and writes them anew if they are damaged.
    /// - Returns: the damaged file.
    func mendManifest() throws(StorageError) -> String? {
        let damaged = try durable.withLock { (durable) throws(StorageError) -> String? in
            guard durable.failure == nil else { return nil }
            let folder = space.folder
            var name = StoreFile.current.name
            do throws(StorageError) {
                let device = folder.fileSystem.device
                if let number = try CurrentFile.read(directory: folder.directory, fileSystem: device) {
                    name = Manifest.name(number)
                    let stored = try Manifest.load(from: folder.openOnDevice(name), number: number)
                    // A manifest that was cut still loads. One whose last edit has failed may be ahead.
                    if stored.tables == durable.state.tables || durable.manifest.wantsRewrite { return nil }
                }
            } catch {
                guard error.isDamage else { throw error }
            }
            return folder.path(name)
        }
        guard let damaged else { return nil }
        retireManifest()
        try publish(VersionEdit(), adding: [], to: 0, flushed: [])
        return damaged
    }

    /// Makes the next edit start a new manifest.
    func retireManifest() { durable.withLock { $0.manifest.retire() } }

    /// Creates a store at `target` from hard links to the tables. The lock keeps them from being removed meanwhile.
    func export(to target: String) throws(StorageError) -> StoreExport {
        try durable.withLock { (durable) throws(StorageError) in
            if let failure = durable.failure { throw failure }
            var state = durable.state
            let tables = state.tables.map { table in
                StoreExport.File(
                    name: StoreFile.table(table.number).name, byteCount: table.fileSize, checksum: table.checksum)
            }
            let copy = StoreFolder(directory: target, fileSystem: space.folder.fileSystem)
            try copy.checkIsAbsent()
            try copy.build { (draft) throws(StorageError) in
                try disk { () throws(FileIOError) in
                    for table in tables {
                        try copy.fileSystem.link(space.folder.path(table.name), to: draft.path(table.name))
                    }
                }
                _ = try Manifest.start(&state, in: draft)
            }
            return StoreExport(position: state.applied, knownFiles: tables)
        }
    }

    /// Ends all writing: what the disk holds is no longer known, and a later success would prove nothing.
    func stop(_ error: StorageError) { durable.withLock { stop(error, &$0) } }

    private func stop(_ error: StorageError, _ durable: inout Durable) {
        durable.failure = error.ofLaterWrites
        tree.refuseWrites(with: error.ofLaterWrites)
    }

    func close() {
        durable.withLock { durable in
            durable.failure = .closed
            directoryLock.release()
        }
        tree.refuseWrites(with: .closed)
    }
}
