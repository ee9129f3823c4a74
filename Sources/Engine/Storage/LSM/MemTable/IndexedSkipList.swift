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

    /// Adds one version of a key; returns false when there is no room.
    package func put(_ key: UnsafeRawBufferPointer, sequence: UInt64, value: UnsafeRawBufferPointer) -> Bool {
        table.insert(key: key, sequence: sequence, kind: .put, value: value)
    }

    /// The sequence number of the newest version of a key; nil when there is none.
    package func sequence(of key: UnsafeRawBufferPointer) -> UInt64? {
        guard case .found(let node) = table.find(key, hash: keyHash(key), sequence: SkipList.sequenceMax) else {
            return nil
        }
        return table.list.sequence(of: node)
    }
}
