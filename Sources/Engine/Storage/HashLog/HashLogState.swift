// Writing: each operation of a batch becomes a record at the end of the active file and a slot of the index. Everything
// that can fail happens before the first slot changes, so that a batch is applied as a whole or not at all.
internal import Synchronization

/// A hash log's state behind its lock. The store, its maintenance and its views share it.
final class SharedHashLog: Sendable {
    let state: Mutex<HashLogState>

    init(_ state: consuming sending HashLogState) { self.state = Mutex(state) }
}

/// The index and the data files of a hash log. It keeps the two in step: each slot points to a record that is counted
/// as live in its file.
struct HashLogState: ~Copyable, Sendable {
    private(set) var index: KeyIndex
    /// The live keys among ``ReservedKeys``, in order.
    private(set) var reservedKeys: OrderedKeys = OrderedKeys()
    private(set) var files: DataFileSet
    private(set) var sequence: UInt64
    private(set) var applied: LogPosition
    private(set) var flushed: LogPosition
    /// Maps each living ``HashLogView`` to the keys that were written since, and to their versions before that.
    private(set) var replaced: [UInt64: [[UInt8]: RecordPlace]] = [:]
    /// Views from before the store was cleared read the old state. Its lock is taken after this state's.
    private(set) var detachedViews: [UInt64: SharedHashLog] = [:]
    private var viewsOpened: UInt64 = 0

    init(index: consuming KeyIndex, files: DataFileSet, sequence: UInt64, applied: LogPosition) {
        self.index = index
        self.files = files
        self.sequence = sequence
        self.applied = applied
        flushed = applied
    }

    // MARK: Reading

    /// At least the size of a batch that deletes every key.
    var deleteAllBytes: Int { index.keyBytes + index.count * Record.headerBytes }

    var memory: StoreMemory {
        StoreMemory(
            tableBytes: index.memoryBytes + reservedKeys.memoryBytes, bufferBytes: files.buffer.capacity,
            unwrittenBytes: files.buffer.count)
    }

    func snapshot() -> HashLogSnapshot { HashLogSnapshot(slots: index.liveSlots(), files: files) }

    /// Where the newest version of a key is. Reads memory only.
    func place(of key: UnsafeRawBufferPointer) -> RecordPlace {
        var probe = index.probe(keyHash(key))
        var found: [(DataFile, KeySlot)] = []
        var first: (DataFile, KeySlot)?
        while let slot = index.next(&probe) {
            guard slot.pointee.keyBytes == UInt32(key.count) else { continue }
            if files.isBuffered(slot.pointee) {
                let value = files.withBuffered(slot.pointee) { found, value in
                    compare(found, key) == 0 ? [UInt8](value) : nil
                }
                if let value { return .value(value) }
            } else if let data = files[slot.pointee.file]?.data {
                if first == nil { first = (data, slot.pointee) } else { found.append((data, slot.pointee)) }
            }
        }
        guard let first else { return .absent }
        return .disk(first.0, first.1, others: found)
    }

    /// The slot of a key. Reads keys of the same hash from the disk.
    private func find(_ key: UnsafeRawBufferPointer, _ hash: UInt64) throws(StorageError) -> UnsafeMutablePointer<
        KeySlot
    >? {
        var probe = index.probe(hash)
        while let slot = index.next(&probe) {
            if files.isBuffered(slot.pointee) {
                if files.bufferHasKey(key, slot.pointee) { return slot }
            } else if let data = files[slot.pointee.file]?.data, try data.hasKey(key, slot.pointee) {
                return slot
            }
        }
        return nil
    }

    // MARK: Writing

    /// Throws if the store takes no entry at this position.
    func checkWrite(at position: LogPosition) throws(StorageError) {
        if let failure = files.failure { throw failure }
        guard position.index > applied.index else { throw .staleEntry(index: position.index, applied: applied.index) }
    }

    /// Applies a log entry that has passed ``checkWrite(at:)``, and returns the sequence of its first operation.
    /// - Parameters:
    ///   - rows: the puts and deletes of single keys into which the entry expands.
    ///   - offsets: each row's sequence, relative to the first; nil if the sequences are consecutive.
    ///   - count: the number of sequences that the entry takes.
    mutating func apply(
        _ rows: WriteBatch, offsets: [UInt32]?, count: Int, at position: LogPosition, _ options: HashLogOptions
    ) throws(StorageError) -> UInt64 {
        assert(offsets?.count ?? count == rows.count, "each row has a sequence")
        guard DataFileSet.fitsOneFile(operations: rows.count, encodedBytes: rows.bytes.count) else {
            throw .invalidBatch("its \(rows.count) operations do not fit into one data file")
        }
        if count > 0 {
            let first = sequence + 1
            try files.makeSpace(firstSequence: first, options)
            try rows.bytes.withRawBytes { (bytes) throws(StorageError) in
                let known = try resolve(bytes)
                // This allocation is the last step that can fail, so it comes before the first slot changes.
                try index.reserve(known.count)
                insert(bytes, known, firstSequence: first, offsets: offsets)
            }
        }
        return advance(by: count, to: position)
    }

    /// Moves past a log entry of `count` operations, and returns the sequence of the first.
    mutating func advance(by count: Int, to position: LogPosition) -> UInt64 {
        assert(position.index > applied.index, "entries are applied once, in order")
        let first = sequence + 1
        sequence += UInt64(count)
        applied = position
        return first
    }

    /// Returns for each operation the ``KeySlot/place`` of its key's newest version, or 0 if there is none.
    /// All disk reads of a batch are done here, except those that expand its range deletes.
    private func resolve(_ bytes: UnsafeRawBufferPointer) throws(StorageError) -> [UInt64] {
        var cursor = BatchCursor(bytes)
        var known: [UInt64] = []
        known.reserveCapacity(cursor.count)
        while let operation = cursor.next() {
            let slot = try find(operation.key, keyHash(operation.key))
            known.append(slot.map { $0.pointee.place } ?? 0)
        }
        precondition(known.count == cursor.count, "a batch holds as many operations as it counts")
        return known
    }

    private mutating func insert(
        _ bytes: UnsafeRawBufferPointer, _ known: [UInt64], firstSequence: UInt64, offsets: [UInt32]?
    ) {
        var cursor = BatchCursor(bytes)
        var position = 0
        while let operation = cursor.next() {
            assert(operation.kind != .deleteRange, "range deletes were expanded")
            let sequence = firstSequence + UInt64(offsets?[position] ?? UInt32(position))
            let hash = keyHash(operation.key)
            noteForViews(operation.key)
            let old = slot(operation.key, hash, place: known[position], since: firstSequence)
            let isPut = operation.kind == .put
            if let old { files.release(old.pointee) }
            if isPut {
                let slot = files.append(key: operation.key, hash: hash, value: operation.value, sequence: sequence)
                if let old { old.pointee = slot } else { index.insert(slot) }
            } else if let old {
                _ = files.append(key: operation.key, hash: hash, value: nil, sequence: sequence)
                index.remove(old)
            }
            if isPut == (old == nil) { order(operation.key, isLive: isPut) }
            files.cover(sequence)
            position += 1
        }
    }

    /// The slot of a key whose place before this batch is known. Reads memory only: what this batch wrote is buffered.
    private func slot(
        _ key: UnsafeRawBufferPointer, _ hash: UInt64, place: UInt64, since first: UInt64
    ) -> UnsafeMutablePointer<KeySlot>? {
        var probe = index.probe(hash)
        while let slot = index.next(&probe) {
            if slot.pointee.sequence < first {
                if slot.pointee.place == place { return slot }
            } else if files.bufferHasKey(key, slot.pointee) {
                return slot
            }
        }
        return nil
    }

    /// Keeps ``reservedKeys`` in step with the index.
    private mutating func order(_ key: UnsafeRawBufferPointer, isLive: Bool) {
        guard ReservedKeys.contains(key) else { return }
        if isLive { reservedKeys.insert(key) } else { reservedKeys.remove(key) }
    }

    mutating func skipSequences(through last: UInt64) { sequence = max(sequence, last) }

    mutating func refuseWrites(with failure: StorageError) { files.refuseWrites(with: failure) }

    // MARK: Clearing

    /// Returns an empty state at the same position, which can be filled without this one's lock.
    mutating func makeSuccessor() throws(StorageError) -> SharedHashLog {
        let files = try files.makeSuccessor()
        return SharedHashLog(
            HashLogState(index: try KeyIndex(source: index.source), files: files, sequence: sequence, applied: applied))
    }

    /// Swaps this state with its successor. Living views go on reading the old state there.
    mutating func exchange(with successor: SharedHashLog) {
        successor.state.withLock { new in
            new.files.succeed(files)
            (new.flushed, new.viewsOpened) = (flushed, viewsOpened)
            swap(&new.detachedViews, &detachedViews)
            for view in replaced.keys { new.detachedViews[view] = successor }
            swap(&self, &new)
        }
    }

    // MARK: Views

    mutating func openView() -> UInt64 {
        viewsOpened += 1
        replaced[viewsOpened] = [:]
        return viewsOpened
    }

    /// Returns the view's detached state, if it has one, so that the caller can free that outside the lock.
    mutating func closeView(_ view: UInt64) -> SharedHashLog? {
        assert((replaced[view] == nil) != (detachedViews[view] == nil), "a view reads exactly one state")
        replaced[view] = nil
        return detachedViews.removeValue(forKey: view)
    }

    /// Notes for all living views where a key's version is, before a write replaces it.
    private mutating func noteForViews(_ key: UnsafeRawBufferPointer) {
        guard !replaced.isEmpty else { return }
        let copy = [UInt8](key)
        let place = place(of: key)
        for view in Array(replaced.keys) where replaced[view]?[copy] == nil { replaced[view]?[copy] = place }
    }

    /// The keys that were written since a view was taken, in no order.
    func changedKeys(since view: UInt64) -> [[UInt8]] {
        replaced[view].map { Array($0.keys) } ?? []
    }

    // MARK: Maintenance

    mutating func shrinkIndex() throws(StorageError) -> Bool { try index.shrink() }

    mutating func sealActiveFile() throws(StorageError) {
        if let failure = files.failure { throw failure }
        try files.sealActive()
    }

    /// Writes the buffer out and describes the files. A finished merge takes the place of its inputs.
    mutating func beginCheckpoint(finishing merge: MergeJob?) throws(StorageError) -> PendingCheckpoint {
        if let failure = files.failure { throw failure }
        try files.drain()
        let victims = merge?.victims ?? []
        var kept: [FileState] = []
        for var file in files.all where !victims.contains(file.number) {
            if let merge, !merge.isOutputEmpty, merge.output.number == file.number { file.phase = .sealed }
            if file.phase != .draft { kept.append(file) }
        }
        let entries = kept.map {
            HashLogCheckpoint.Entry(
                number: $0.number, bytes: $0.bytes, isSealed: $0.isSealed, sequenceMax: $0.sequenceMax)
        }
        let content = HashLogCheckpoint(
            store: files.store, applied: applied, lastSequence: sequence, nextNumber: files.nextNumber, files: entries)
        return PendingCheckpoint(content: content, files: kept, victims: victims, dropped: files.dropped)
    }

    mutating func finish(_ checkpoint: PendingCheckpoint) {
        assert(flushed.index <= checkpoint.content.applied.index, "the flushed position never goes back")
        files.settle(checkpoint)
        flushed = checkpoint.content.applied
    }

    mutating func allocateFileNumber() throws(StorageError) -> UInt32 { try files.allocateNumber() }

    /// Adds a file that the index does not point to yet.
    mutating func add(_ file: FileState) { files.add(file) }

    mutating func removeDraft(_ number: UInt32) { files.removeDraft(number) }

    /// Points the index to the copies of those records that no write has replaced since the merge read them.
    mutating func adopt(_ chunk: MergedChunk) {
        guard files[chunk.output] != nil, files[chunk.input] != nil else { return }
        var liveBytes: UInt64 = 0
        for record in chunk.records {
            guard let slot = index.slot(record.hash, at: record.from, in: chunk.input) else { continue }
            (slot.pointee.file, slot.pointee.offset) = (chunk.output, record.to)
            liveBytes += record.bytes
        }
        files.count(chunk, liveBytes: liveBytes)
    }

    // MARK: Recovery

    /// Adds a record to the index unless the index has a newer one. Deletes stay until ``finishRecovery()``.
    mutating func recover(
        _ key: UnsafeRawBufferPointer, valueBytes: UInt32, at offset: UInt32, timestamp: UInt32, in file: FileState
    ) throws(StorageError) {
        let slot = KeySlot(
            hash: keyHash(key), sequence: file.data.sequence(timestamp), file: file.number, offset: offset,
            keyBytes: UInt32(key.count), valueBytes: valueBytes)
        let promised = min(file.sequenceMax, sequence)
        guard slot.sequence <= promised else {
            throw file.data.corruption(at: offset, "a record's sequence is above the checkpoint's \(promised)")
        }
        if slot.isTombstone { files.count(slot) }
        try index.reserve(1)
        if let known = try find(key, slot.hash) {
            guard known.pointee.sequence < slot.sequence else { return }
            known.pointee = slot
        } else {
            index.insert(slot)
        }
        order(key, isLive: !slot.isTombstone)
    }

    /// Takes the deletes out of the index and counts what is alive in each file.
    mutating func finishRecovery() {
        var deleted: [UnsafeMutablePointer<KeySlot>] = []
        var counted = files
        index.forEach { if $0.pointee.isTombstone { deleted.append($0) } else { counted.count($0.pointee) } }
        files = counted
        for slot in deleted { index.remove(slot) }
    }
}
