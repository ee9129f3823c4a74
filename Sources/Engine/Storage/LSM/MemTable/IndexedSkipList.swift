// A memtable with its hash index and without a store around it. LoadGen measures it beside the plain skip list; the
// engine does not use this type.
package import Memory

/// A skip list whose point reads use the hash index. One thread inserts.
package struct IndexedSkipList {
    private let table: MemTable

    /// Makes an empty list, as ``SkipList/init(capacity:source:seed:)`` does.
    package init(capacity: Int, source: PageSource, seed: UInt64) throws(StorageError) {
        table = try MemTable(capacity: capacity, source: source, seed: seed, hasIndex: true)
    }

    /// False after the index has given up; reads then search the list.
    package var hasWorkingIndex: Bool { table.hasWorkingIndex }

    /// Adds a batch as the store does; returns false when the list is full.
    package func insert(_ batch: WriteBatch, firstSequence: UInt64) -> Bool {
        batch.lend { batch in
            guard table.list.freeBytes >= MemTable.bytesNeeded(for: batch),
                !table.list.needsReservation || table.reserve(batch)
            else { return false }
            _ = table.insert(batch, firstSequence: firstSequence)
            return true
        }
    }

    /// The sequence of the node that the index finds for a key, or nil if it finds none.
    package func sequence(of key: UnsafeRawBufferPointer) -> UInt64? {
        guard case .found(let node) = table.find(key, hash: keyHash(key), sequence: SkipList.sequenceMax) else {
            return nil
        }
        return table.list.sequence(of: node)
    }
}
