// A flush that fails leaves its memtable in place, so the entries stay readable and the flush can be tried again.
internal import FileIO
internal import Synchronization

/// Writes sealed memtables to tables of level 0, the oldest first.
final class Flusher: Sendable {
    private let versions: VersionSet
    private let tree: LSMTree
    private let level0: Mutex<Void> = Mutex(())
    private let foundDiskFull: Atomic<Bool> = Atomic(false)

    init(versions: VersionSet, tree: LSMTree) { (self.versions, self.tree) = (versions, tree) }

    /// Whether the last flush found no space. The next one merges all memtables, so that newer deletes make it smaller.
    var lacksSpace: Bool { foundDiskFull.load(ordering: .relaxed) }

    /// Level 0 is ordered by the tables' numbers, so only one table at a time may be written for it.
    func withLevel0Locked<Value: Sendable, Failure>(_ body: () throws(Failure) -> Value) throws(Failure) -> Value {
        try level0.withLock { (_) throws(Failure) in try body() }
    }

    /// Flushes every entry that was applied before this call.
    func flushAll() throws(StorageError) {
        try withLevel0Locked { () throws(StorageError) in
            let end = try tree.sealAll()
            while let oldest = tree.current.sealed.first, oldest.end.sequence <= end.sequence { try writeOut(oldest) }
            // Entries without operations are in no memtable, but they have moved the position.
            if tree.flushed.index < end.applied.index { try versions.replace([], with: [], upTo: end) }
        }
    }

    func flushOldest() throws(StorageError) {
        try withLevel0Locked { () throws(StorageError) in
            if let failure = tree.failure { throw failure }
            if let oldest = tree.current.sealed.first { try writeOut(oldest) }
        }
    }

    private func writeOut(_ oldest: SealedMemTable) throws(StorageError) {
        var memtables = [oldest]
        if lacksSpace {
            let active = tree.active
            if active.counts.deletes > 0 { _ = tree.sealEarly(active.table) }
            memtables = tree.current.sealed
        }
        // Nothing is freed before its deletes are flushed, so a flush may always take half of the free space.
        let space = tree.options.leavesSpaceForLogs ? versions.space.folder.diskSpace : nil
        let bytesMax = space.map { max($0.freeBytes(beyond: $0.reserveBytes / 4), $0.freeBytes / 2) } ?? .max
        defer { tree.throttle.noteFlush(writtenBytes: 0) }
        let tables: [Table]
        do throws(StorageError) {
            tables = try versions.writeTable(level: 0) { (builder) throws(StorageError) in
                try add(memtables.map(\.table), to: &builder, bytesMax: bytesMax)
            }
            foundDiskFull.store(false, ordering: .relaxed)
        } catch {
            foundDiskFull.store(error.isOnlyLackOfSpace, ordering: .relaxed)
            throw error
        }
        try versions.replace(memtables, with: tables, upTo: (memtables.last ?? oldest).end)
    }

    /// Adds the visible versions of memtables.
    private func add(_ memtables: [MemTable], to builder: inout TableBuilder, bytesMax: UInt64) throws(StorageError) {
        // Readers without a snapshot that may still see an older version hold the memtable itself.
        let stripes = SnapshotStripes(tree.snapshots.all)
        var rule = GarbageRule(stripes)
        let deletes = SurvivingDeletes(memtables.compactMap { $0.deletes.fragments }, stripes) { _, _ in false }
        let hasDeletes = !deletes.isEmpty
        var merge = RunMerge(memtables: memtables, tables: [], keepsBlocks: false)
        try merge.seekToFirst()
        var passed = 0
        while merge.isValid {
            passed &+= 1
            // The writer goes on meanwhile.
            if passed.isMultiple(of: 256) { tree.touchAhead() }
            let (key, trailer, written) = (merge.key, merge.trailer, builder.bytesWritten)
            tree.throttle.noteFlush(writtenBytes: Int(written))
            let isCovered = hasDeletes && deletes.cover(key, sequence: trailer >> 8)
            if !isCovered, rule.keeps(key, trailer: trailer, isBottom: { _ in false }) {
                let value = merge.value
                guard written + UInt64(value.count) <= bytesMax else {
                    throw .exceedsScratchSpace(in: versions.space.folder.directory)
                }
                try builder.add(key: key, trailer: trailer, value: value)
            }
            try merge.advance()
        }
        builder.add(rangeDeletes: deletes.output(from: nil, to: nil))
    }
}
