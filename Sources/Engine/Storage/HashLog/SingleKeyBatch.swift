// The hash log has no key order, so a range delete reads every key and deletes the covered ones individually. This is
// as slow as a scan; use the LSM engine if range deletes are frequent. Only a batch that clears the store is quick.

/// A batch whose range deletes have become deletes of single keys.
struct SingleKeyBatch {
    private(set) var batch: WriteBatch = WriteBatch()
    /// Each operation's sequence, relative to the batch's first. All deletes of one range share a sequence.
    private(set) var sequences: [UInt32] = []

    /// The most bytes of reserved rows that a delete of all keys moves to a new file. With more, the keys are deleted
    /// one by one, and reads wait meanwhile.
    private static let keptBytesMax: Int = 256 << 20

    /// - Throws: ``StorageError/invalidBatch(_:)`` if the deletes do not fit into one data file.
    /// - Complexity: O(keys of the store), all of them read.
    init(expanding original: WriteBatch, over keys: HashLogSnapshot) throws(StorageError) {
        let ranges = original.filter { $0.kind == .deleteRange }
        let living = try keys.sortedKeys { key in ranges.contains { $0.covers(key) } }
        /// Keys that earlier operations of this batch put.
        var own: Set<[UInt8]> = []
        for (number, operation) in original.enumerated() {
            switch operation.kind {
            case .put:
                batch.putRow(key: operation.key, value: operation.value)
                own.insert(operation.key)
            case .delete: batch.deleteRow(key: operation.key)
            case .deleteRange:
                for (key, _) in living where operation.covers(key) {
                    batch.deleteRow(key: key)
                    guard batch.bytes.count <= HashLogOptions.batchBytesMax else {
                        throw .invalidBatch(
                            "its range deletes hit more keys than fit into one data file: use shorter ranges")
                    }
                }
                for key in own.sorted(by: { $0.lexicographicallyPrecedes($1) }) where operation.covers(key) {
                    batch.deleteRow(key: key)
                }
            }
            let added = batch.count - sequences.count
            sequences += repeatElement(UInt32(number), count: added)
        }
    }

    /// Puts all rows that a store has after a batch which deletes every key outside ``ReservedKeys``. None of the
    /// deleted keys is read. Nil for other batches, or if the rows are too large.
    init?(rowsLeftBy original: WriteBatch, in store: HashLogStore) throws(StorageError) {
        let ranges = original.filter { $0.kind == .deleteRange }
        let lastKey = [UInt8](repeating: 0xFF, count: StorageLimits.keyBytesMax)
        guard original.bytes.count <= HashLogOptions.batchBytesMax,
            ranges.contains(where: { $0.key.isEmpty && !$0.value.lexicographicallyPrecedes(ReservedKeys.prefix) }),
            ranges.contains(where: { $0.covers(ReservedKeys.end) && $0.covers(lastKey) })
        else { return nil }
        var rows: [[UInt8]: [UInt8]] = [:]
        var bytes = 0
        // Only the thread that applies changes the rows, so these reads are consistent.
        let reserved = store.reservedKeys
        var start = ReservedKeys.prefix
        while let key = reserved.keys(from: start, limit: 1).first {
            if let range = ranges.first(where: { $0.covers(key) }) {
                start = range.value
                continue
            }
            let value = try store.get(key)
            rows[key] = value
            bytes += key.count + (value?.count ?? 0)
            guard bytes <= Self.keptBytesMax else { return nil }
            start = key + [0]
        }
        for operation in original {
            switch operation.kind {
            case .put: rows[operation.key] = operation.value
            case .delete: rows[operation.key] = nil
            case .deleteRange: rows = rows.filter { !operation.covers($0.key) }
            }
        }
        for row in rows.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            batch.putRow(key: row.key, value: row.value)
        }
        guard DataFileSet.fitsOneFile(operations: batch.count, encodedBytes: batch.bytes.count) else { return nil }
        // Each key has one record, so all can share a sequence.
        sequences = [UInt32](repeating: 0, count: batch.count)
    }
}

extension WriteBatch {
    var hasRangeDeletes: Bool {
        bytes.withUnsafeBytes { bytes in
            var cursor = BatchCursor(bytes)
            while let operation = cursor.next() { if operation.kind == .deleteRange { return true } }
            return false
        }
    }
}

extension WriteBatch.Operation {
    /// Whether the key is in the range of this range delete.
    func covers(_ other: [UInt8]) -> Bool {
        !other.lexicographicallyPrecedes(key) && other.lexicographicallyPrecedes(value)
    }
}
