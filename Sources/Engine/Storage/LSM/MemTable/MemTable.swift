// The newest writes, in memory and sorted, beside a hash index when the options ask for one. The log that fed it is
// durable elsewhere; once written out as a table it is dropped. One thread inserts, any thread reads.
internal import CEngine
internal import Memory

final class MemTable: Sendable {
    let list: SkipList
    let deletes = MemTableDeletes()
    private let index: MemTableIndex
    private let walks: SkipListWalks = SkipListWalks()

    /// - Parameter hasIndex: see ``LSMOptions/memtableHashIndex``.
    init(
        capacity: Int, source: PageSource, seed: UInt64, hasIndex: Bool = false, spare: SpareRegion? = nil
    ) throws(StorageError) {
        do throws(MemoryError) {
            list = try SkipList(capacity: capacity, source: source.serving(.memtable), seed: seed, spare: spare)
            index = try MemTableIndex(
                memtableBytes: hasIndex ? capacity : nil, source: source.serving(.memtableIndex))
        } catch {
            throw StorageError(error)
        }
    }

    /// The most bytes that a batch can take in the skip list.
    static func bytesNeeded(for batch: BorrowedBatch) -> Int {
        batch.bytes.count + batch.count * SkipList.bytesNeeded(keyBytes: 0, valueBytes: 0)
    }

    /// Allocates the nodes of a batch, which must be inserted next. See ``SkipList/needsReservation``.
    /// - Returns: false if there is no memory for all of them; the memtable is then unchanged.
    func reserve(_ batch: BorrowedBatch) -> Bool {
        var cursor = BatchCursor(batch.bytes)
        return list.reserve {
            while let operation = cursor.next() {
                if operation.kind != .deleteRange { return (operation.key.count, operation.value.count) }
                // A range takes one node, for a delete of its first key. An empty range takes none.
                if compare(operation.key, operation.value) < 0 { return (operation.key.count, 0) }
            }
            return nil
        }
    }

    /// Adds the operations of a batch, which must fit.
    ///
    /// Skips a put of an empty value if the key already has an empty value. Rows that mark a deadline often repeat in
    /// this way. Also skips a large put that a later operation replaces, because no reader sees a part of a batch.
    /// - Returns: the number of deletes in the batch.
    func insert(_ batch: BorrowedBatch, firstSequence: UInt64) -> UInt64 {
        var deleteCount: UInt64 = 0
        var cursor = BatchCursor(batch.bytes)
        var sequence = firstSequence
        // Reserved nodes must all be used.
        let skipsRepeats = hasWorkingIndex && !list.needsReservation
        var wasRepeat = skipsRepeats
        var searched: UInt32 = 0
        while cursor.seen < batch.count {
            let position = cursor.seen % SkipList.prefetchKeysMax
            if position == 0, batch.count > 1 {
                searched = list.isScattered ? prefetchInserts(cursor, withEmptyPuts: !wasRepeat) : 0
            }
            guard let operation = cursor.next() else { break }
            defer { sequence += 1 }
            if skipsRepeats, operation.isEmptyPut {
                wasRepeat = hasEmptyValue(at: operation.key)
                if wasRepeat { continue }
            }
            if operation.value.count >= Self.bytesPerLook, skipsRepeats, isReplaced(operation, by: cursor) { continue }
            if searched &>> position & 1 == 1 { list.arrive(at: position, of: walks) }
            let fits =
                operation.kind == .deleteRange
                ? insertRange(operation, sequence: sequence)
                : insert(key: operation.key, sequence: sequence, kind: operation.kind, value: operation.value)
            precondition(fits, "a memtable has the capacity that was computed for the batch")
            if operation.kind != .put { deleteCount &+= 1 }
        }
        precondition(cursor.seen == batch.count && cursor.isAtEnd, "a batch holds as many operations as it counts")
        return deleteCount
    }

    /// For this many bytes of a value, one later operation is looked at. That costs far less than copying them.
    private static var bytesPerLook: Int { 512 }

    @inline(never)  // small values never come here
    private func isReplaced(_ operation: BatchOperation, by following: BatchCursor) -> Bool {
        guard operation.kind == .put else { return false }
        var (ahead, looks) = (following, operation.value.count / Self.bytesPerLook)
        while looks > 0, let later = ahead.next() {
            if later.kind != .deleteRange, compare(later.key, operation.key) == 0 { return true }
            looks -= 1
        }
        return false
    }

    /// Prepares the inserts of a batch's next group of keys, so that their cache misses overlap.
    ///
    /// A new version of a key goes right before the version that the index names. If its node has one level, as most
    /// have, it needs no search.
    /// - Returns: a bit for each position in the group whose key was searched for.
    private func prefetchInserts(_ operations: BatchCursor, withEmptyPuts: Bool) -> UInt32 {
        // Unsafe: the buffer is used only during the call, and a hash is read only after it was written.
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: SkipList.prefetchKeysMax) { hashes in
            var (ahead, count, comingLow) = (operations, 0, list.comingLowNodes)
            var (repeats, low, known): (UInt32, UInt32, UInt32) = (0, 0, 0)
            while count < SkipList.prefetchKeysMax, let operation = ahead.next() {
                hashes[count] = keyHash(operation.key)
                index.prefetch(hashes[count])
                if withEmptyPuts || !operation.isEmptyPut {
                    low |= (comingLow & 1) &<< count
                    comingLow &>>= 1
                } else {
                    repeats |= 1 &<< count
                }
                count += 1
            }
            for position in 0..<count {
                let older = index.likelyNode(of: hashes[position])
                list.prefetch(older)
                known |= (older == 0 ? 0 : 1) &<< position
            }
            for position in 0..<count where (known & low) &>> position & 1 == 1 {
                list.prefetch(list.node(before: index.likelyNode(of: hashes[position])))
            }
            return list.prefetchInserts(operations, skipping: repeats | known & low, by: walks)
        }
    }

    /// Also inserts a point delete of the first key, so that a memtable or table with range deletes is never empty.
    private func insertRange(_ operation: BatchOperation, sequence: UInt64) -> Bool {
        guard compare(operation.key, operation.value) < 0 else { return true }
        deletes.add(RangeTombstone(start: [UInt8](operation.key), end: [UInt8](operation.value), sequence: sequence))
        return insert(
            key: operation.key, sequence: sequence, kind: .delete, value: UnsafeRawBufferPointer(start: nil, count: 0))
    }

    /// Adds one version of a key.
    /// - Returns: false when the memtable is full.
    func insert(
        key: UnsafeRawBufferPointer, sequence: UInt64, kind: OperationKind, value: UnsafeRawBufferPointer
    ) -> Bool {
        let hash = index.isOn ? keyHash(key) : 0
        let hint = index.likelyNode(of: hash)
        let node = list.insertNode(key: key, sequence: sequence, kind: kind, value: value, hint: hint)
        guard node != 0 else { return false }
        if index.isOn { index.insert(key, hash: hash, node: node, in: list) }
        return true
    }

    /// The memory that is ready for its next entries.
    var preparedBytes: Int { max(0, list.arena.residentBytes - list.usedBytes) }

    /// Bytes of the hash index. Read it only after the memtable is sealed.
    var indexBytes: Int { index.memoryBytes }

    /// False without an index, or after it has given up.
    var hasWorkingIndex: Bool { index.isOn }

    /// Counts the entries within `ranges`, and stops at `limit`.
    func entries(in ranges: RangeTombstones, atMost limit: UInt64) -> UInt64 {
        var count: UInt64 = 0
        for fragment in ranges.fragments where count < limit {
            var node = fragment.start.withUnsafeBytes { list.firstNode(from: $0) }
            while node != 0, count < limit, fragment.end.withUnsafeBytes({ compare(list.key(of: node), $0) }) < 0 {
                count += 1
                node = list.node(after: node)
            }
        }
        return count
    }

    /// The result of a lookup in the memtable: a node of ``list``, or that it is deleted.
    enum Answer {
        case absent
        case deleted
        case found(SkipListNode)
    }

    /// - Parameter hash: ``keyHash(_:)`` of the key.
    func find(_ key: UnsafeRawBufferPointer, hash: UInt64, sequence: UInt64) -> Answer {
        if let heap = list.heap { return find(key, hash: hash, sequence: sequence, heap) }
        return find(key, hash: hash, sequence: sequence, InArena())
    }

    @inline(__always)  // one caller
    private func find(_ key: UnsafeRawBufferPointer, hash: UInt64, sequence: UInt64, _ placement: some NodePlacement)
        -> Answer
    {
        let node = newest(key, hash: hash, sequence: sequence, placement)
        if deletes.hasAny, isCovered(key, node, sequence: sequence) { return .deleted }
        guard node != 0 else { return .absent }
        return list.fields(node, placement).kind == .delete ? .deleted : .found(node)
    }

    /// The first step of prefetching a key for ``find(_:hash:sequence:)``.
    func prefetchSlot(of hash: UInt64) { index.prefetch(hash) }

    /// The second step, which loads the node and the beginning of its value.
    /// - Returns: whether the key is probably here.
    func prefetchEntry(of hash: UInt64) -> Bool {
        let node = index.likelyNode(of: hash)
        guard node != 0 else { return false }
        let start = if let heap = list.heap { list.address(node, heap) } else { list.address(node, InArena()) }
        for line in 0..<5 { strata_prefetch(start + line &* 64) }
        return true
    }

    /// Whether the newest version of a key is here, is live, and has an empty value.
    func hasEmptyValue(at key: UnsafeRawBufferPointer) -> Bool {
        guard case .found(let node) = find(key, hash: keyHash(key), sequence: SkipList.sequenceMax) else {
            return false
        }
        return list.value(of: node).isEmpty
    }

    private static let versionStepsMax = 16

    @inline(__always)  // one caller
    private func newest(_ key: UnsafeRawBufferPointer, hash: UInt64, sequence: UInt64, _ placement: some NodePlacement)
        -> SkipListNode
    {
        guard case .node(var node) = index.find(key, hash: hash, in: list, placement) else {
            return list.find(key, sequence: sequence, placement)
        }
        // Older versions follow, newest first. If there are many to skip, a search is faster than the walk.
        var steps = 0
        while node != 0, list.fields(node, placement).sequence > sequence {
            if steps == Self.versionStepsMax { return list.find(key, sequence: sequence, placement) }
            steps &+= 1
            node = list.next(node, 0, placement)
            if node != 0, !list.fields(node, placement).holds(key) { return 0 }
        }
        return node
    }

    /// Out of line: only stores that delete ranges come here.
    @inline(never)
    private func isCovered(_ key: UnsafeRawBufferPointer, _ node: SkipListNode, sequence: UInt64) -> Bool {
        guard let covered = deletes.fragments?.newest(over: key, upTo: sequence), covered > 0 else { return false }
        return node == 0 || list.sequence(of: node) < covered
    }
}

/// The operations that a memtable has taken.
struct MemTableCounts: Sendable {
    var entries: UInt64 = 0
    /// A range delete counts as one.
    var deletes: UInt64 = 0
}

/// The log position and the sequence up to which a flush makes the store durable.
struct FlushPoint: Sendable {
    let applied: LogPosition
    let sequence: UInt64
}

/// A memtable that takes no more writes and waits for its flush.
struct SealedMemTable: Sendable {
    let table: MemTable
    let end: FlushPoint
}
