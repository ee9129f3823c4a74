// Reads a few keys from memory together. A point read misses the processor's caches several times, and each miss needs
// the result of the one before. So every step runs for all keys, and prefetches what the next step will read. The
// results equal those of single reads.

extension LSMStore {
    package func withValuesInMemory(
        of keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, _ body: (UnsafeRawBufferPointer?) -> Bool
    ) -> Int {
        (try? tree.read { $0.readTogether(keys, sequence: $1, body) }) ?? 0
    }
}

/// The first data block that a read of a key searches if no memtable holds the key.
private struct FirstBlock {
    /// Unsafe: the super version keeps the table alive.
    let table: Unmanaged<Table>
    let offset: UInt64
}

extension SuperVersion {
    /// The most keys that are prefetched together. More would push the first ones' memory out of the nearest cache.
    private static var groupMax: Int { 16 }

    fileprivate func readTogether(
        _ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, sequence: UInt64,
        _ body: (UnsafeRawBufferPointer?) -> Bool
    ) -> Int {
        withUnsafeTemporaryAllocation(of: FirstBlock?.self, capacity: Self.groupMax) { blocks in
            blocks.initialize(repeating: nil)
            for place in keys.indices {
                let position = place % Self.groupMax
                if position == 0, keys.count > 1 {
                    prefetchReads(UnsafeBufferPointer(rebasing: keys[place...].prefix(Self.groupMax)), noting: blocks)
                }
                var isTaken = false
                read(keys[place], sequence: sequence, expectedIn: blocks[position]) { isTaken = body($0) }
                guard isTaken else { return place }
            }
            return keys.count
        }
    }

    /// Prefetches the memory that the reads of these keys will need.
    private func prefetchReads(
        _ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, noting blocks: UnsafeMutableBufferPointer<FirstBlock?>
    ) {
        for key in keys { active.prefetchSlot(of: keyHash(key)) }
        for place in keys.indices {
            let hash = keyHash(keys[place])
            blocks[place] = active.prefetchEntry(of: hash) ? nil : firstBlock(for: keys[place], hash: hash)
        }
        for case let block? in blocks.prefix(keys.count) {
            block.table._withUnsafeGuaranteedRef { $0.prefetchCachedBlock(at: block.offset) }
        }
    }

    /// Nil if there is no such block, or if finding it is not simple.
    private func firstBlock(for key: UnsafeRawBufferPointer, hash: UInt64) -> FirstBlock? {
        var run = 0
        while let table = version.fences.next(covering: key, from: &run) {
            guard table.rangeDeletes == nil else { return nil }
            guard table.mayContain(hash) else { continue }
            guard case .at(let offset) = table.blockInCachedIndex(for: key) else { return nil }
            table.prefetchCacheSlots(ofBlockAt: offset)
            return FirstBlock(table: .passUnretained(table), offset: offset)
        }
        return nil
    }

    /// Calls `body` unless the read needs the disk.
    private func read(
        _ key: UnsafeRawBufferPointer, sequence: UInt64, expectedIn block: FirstBlock?,
        _ body: (UnsafeRawBufferPointer?) -> Void
    ) {
        if let block, case .absent = recent(key, hash: keyHash(key), sequence: sequence) {
            let found = block.table._withUnsafeGuaranteedRef { table in
                table.find(key, hash: keyHash(key), sequence: sequence, inCachedBlockAt: block.offset) { body($0) }
            }
            if case .found? = found { return }
        }
        _ = withValueInMemory(of: key, sequence: sequence, body)
    }
}
