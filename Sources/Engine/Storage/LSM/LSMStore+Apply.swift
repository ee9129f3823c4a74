// Writing: one batch of the log into the memtable, and sealing the memtable when it is full. No disk is touched here.
internal import Memory
internal import Synchronization

extension LSMStore {
    /// Always true: applying a batch only changes memtables.
    public var appliesInMemory: Bool { true }

    /// Applies one log entry to the memtable and returns the sequence of its first operation.
    public func apply(_ batch: WriteBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try batch.lend { (batch) throws(StorageError) in try write(batch, at: position) }
    }

    func write(_ batch: BorrowedBatch, at position: LogPosition) throws(StorageError) -> UInt64 {
        try writer.withLock { (writer) throws(StorageError) -> UInt64 in
            if let failure = writer.failure { throw failure }
            guard position.index > writer.applied.index else {
                throw .staleEntry(index: position.index, applied: writer.applied.index)
            }
            let needed = MemTable.bytesNeeded(for: batch)
            if writer.active.list.freeBytes < needed { try seal(&writer, capacityFor: needed) }
            let first = writer.sequence + 1
            guard UInt64(batch.count) <= SkipList.sequenceMax - writer.sequence else {
                throw .exhausted("2^56 operations were applied, which is the limit: copy the data into a new store")
            }
            if writer.active.list.needsReservation { try reserve(batch, bytes: needed, &writer) }
            if !gaps.isEmpty { gaps.notePuts(of: batch) }
            let deletes = writer.active.insert(batch, firstSequence: first)
            writer.counts.deletes &+= deletes
            writer.counts.entries &+= UInt64(batch.count)
            writer.sequence += UInt64(batch.count)
            writer.applied = position
            if sealedCount.load(ordering: .relaxed) > 0 { paceOverlap(filled: writer.active.list.usedBytes) }
            publishApplied(position, sequence: writer.sequence)
            return first
        }
    }

    /// Allocates all nodes of a batch, so that it is inserted whole or not at all.
    @inline(never)  // the arena never comes here
    private func reserve(_ batch: BorrowedBatch, bytes: Int, _ writer: inout Writer) throws(StorageError) {
        if writer.active.reserve(batch) { return }
        // A new memtable has all its window numbers (see `EntryHeap`), and the flush of the old one frees memory.
        try seal(&writer, capacityFor: bytes)
        guard writer.active.reserve(batch) else {
            throw StorageError(MemoryError(bytes: bytes, allocator: pages.kind))
        }
    }

    /// Starts a new memtable and leaves the old one, when it holds anything, to maintenance.
    func seal(_ writer: inout Writer, capacityFor needed: Int) throws(StorageError) {
        let capacity = max(options.memtableBytes, needed + SkipList.overheadBytes)
        let fresh = try MemTable(
            capacity: capacity, source: pages, seed: options.seed &+ writer.memtables &* 0x9e37_79b9_7f4a_7c15,
            hasIndex: options.memtableHashIndex)
        let sealed = SealedMemTable(
            table: writer.active, applied: writer.applied, lastSequence: writer.sequence)
        replaceSuperVersion { view in
            SuperVersion(
                active: fresh, sealed: sealed.table.list.isEmpty ? view.sealed : view.sealed + [sealed],
                version: view.version)
        }
        gaps.removeAll()
        writer.active = fresh
        writer.counts = MemTableCounts()
        writer.memtables += 1
    }
}
