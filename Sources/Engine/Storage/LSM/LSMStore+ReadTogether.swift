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

/// What is known about one key of a group.
private struct GroupRead {
    let hash: UInt64
    var block: FirstBlock?
    /// The key's newest value, if it was found in `block`. The key's pin keeps it readable.
    var value: UnsafeRawBufferPointer?
}

extension SuperVersion {
    /// The most keys that are prefetched together. More would push the first ones' memory out of the nearest cache.
    private static var groupMax: Int { 20 }

    fileprivate func readTogether(
        _ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, sequence: UInt64,
        _ body: (UnsafeRawBufferPointer?) -> Bool
    ) -> Int {
        guard keys.count != 1 else { return read(keys[0], sequence: sequence, body) ? 1 : 0 }
        // Unsafe: the reads and pins of a group are initialized before their use, and destroyed after it. Together
        // they would exceed the 1 KiB that an allocation gets on the stack.
        return withUnsafeTemporaryAllocation(of: GroupRead.self, capacity: Self.groupMax) { reads in
            withUnsafeTemporaryAllocation(of: BlockPin?.self, capacity: Self.groupMax) { memory in
                for start in stride(from: 0, to: keys.count, by: Self.groupMax) {
                    let group = UnsafeBufferPointer(rebasing: keys[start...].prefix(Self.groupMax))
                    let pins = memory.extracting(..<group.count)
                    prefetchReads(group, sequence: sequence, into: reads, pins: pins)
                    defer { pins.deinitialize() }
                    for place in group.indices {
                        let isTaken = reads[place].value.map(body) ?? read(group[place], sequence: sequence, body)
                        guard isTaken else { return start + place }
                    }
                }
                return keys.count
            }
        }
    }

    /// Prefetches the memory that the reads of these keys will need, and initializes `reads` and `pins`.
    private func prefetchReads(
        _ keys: UnsafeBufferPointer<UnsafeRawBufferPointer>, sequence: UInt64,
        into reads: UnsafeMutableBufferPointer<GroupRead>, pins: UnsafeMutableBufferPointer<BlockPin?>
    ) {
        for place in keys.indices {
            reads.initializeElement(at: place, to: GroupRead(hash: keyHash(keys[place])))
            pins.initializeElement(at: place, to: nil)
            active.prefetchSlot(of: reads[place].hash)
        }
        for place in keys.indices where !active.prefetchEntry(of: reads[place].hash) {
            reads[place].block = firstBlock(for: keys[place], hash: reads[place].hash)
        }
        for place in keys.indices {
            guard let block = reads[place].block else { continue }
            block.table._withUnsafeGuaranteedRef { $0.prefetchCachedBlock(at: block.offset) }
        }
        for place in keys.indices {
            let (key, hash) = (keys[place], reads[place].hash)
            guard let block = reads[place].block, case .absent = recent(key, hash: hash, sequence: sequence) else {
                continue
            }
            block.table._withUnsafeGuaranteedRef { table in
                reads[place].value = table.prefetchValue(
                    of: key, hash: hash, sequence: sequence, inCachedBlockAt: block.offset, pin: &pins[place])
            }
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

    /// Returns false if the read needs the disk, or if `body` does not take the value.
    private func read(_ key: UnsafeRawBufferPointer, sequence: UInt64, _ body: (UnsafeRawBufferPointer?) -> Bool)
        -> Bool
    {
        var isTaken = false
        _ = withValueInMemory(of: key, sequence: sequence) { isTaken = body($0) }
        return isTaken
    }
}
