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
            let deletes = insert(batch, into: writer.active, firstSequence: first)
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

    /// Puts of an empty value that the key has already are left out. Rows that mark a deadline are repeated so.
    /// - Returns: the number of deletes in the batch.
    private func insert(_ batch: BorrowedBatch, into memtable: MemTable, firstSequence: UInt64) -> UInt64 {
        var deletes: UInt64 = 0
        var cursor = BatchCursor(batch.bytes)
        var sequence = firstSequence
        let isScattered = batch.count > 1 && memtable.list.isScattered
        // Reserved nodes must all be used.
        let skipsRepeats = memtable.hasWorkingIndex && !memtable.list.needsReservation
        var wasRepeat = skipsRepeats
        while true {
            if isScattered, cursor.seen % SkipList.approachMax == 0 {
                memtable.list.approach(cursor, withEmptyPuts: !wasRepeat)
            }
            guard let operation = cursor.next() else { break }
            defer { sequence += 1 }
            if skipsRepeats, operation.isEmptyPut {
                wasRepeat = memtable.hasEmptyValue(at: operation.key)
                if wasRepeat { continue }
            }
            let fits =
                operation.kind == .deleteRange
                ? insertRange(operation, into: memtable, sequence: sequence)
                : memtable.insert(key: operation.key, sequence: sequence, kind: operation.kind, value: operation.value)
            precondition(fits, "a memtable has the room that was reckoned for the batch")
            if operation.kind != .put { deletes &+= 1 }
        }
        precondition(cursor.seen == batch.count, "a batch holds as many operations as it counts")
        return deletes
    }

    /// Also inserts a point delete of the first key, so that a memtable or table with range deletes is never empty.
    private func insertRange(_ operation: BatchOperation, into memtable: MemTable, sequence: UInt64) -> Bool {
        guard compare(operation.key, operation.value) < 0 else { return true }
        memtable.deletes.add(
            RangeTombstone(start: [UInt8](operation.key), end: [UInt8](operation.value), sequence: sequence))
        return memtable.insert(
            key: operation.key, sequence: sequence, kind: .delete, value: UnsafeRawBufferPointer(start: nil, count: 0))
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
