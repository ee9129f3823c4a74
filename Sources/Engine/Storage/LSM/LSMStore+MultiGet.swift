// Reads many keys at once. Uncached blocks are requested in one batch, so that the device and the I/O backend can read
// them in parallel. The results equal those of single reads.
internal import FileIO

extension LSMStore {
    /// The values of several keys as of one moment, in the order of the keys.
    public func multiGet(_ keys: [[UInt8]], at snapshot: Snapshot? = nil) throws(StorageError) -> [[UInt8]?] {
        let view = tree.current
        let sequence = snapshot?.sequence ?? lastSequence
        var values: [[UInt8]?] = []
        values.reserveCapacity(keys.count)
        var start = 0
        while start < keys.count {
            let group = keys[start..<min(start + Self.groupMax, keys.count)]
            if group.count > 1 { try fetch(group, view, sequence: sequence) }
            for key in group {
                values.append(
                    try key.withRawBytes { (key) throws(StorageError) in try view.find(key, sequence: sequence) })
            }
            start += Self.groupMax
        }
        return values
    }

    /// Reads the blocks of the first 128 keys into the cache with one batch, on a backend that gains from batches.
    public func prefetch(_ keys: [[UInt8]]) {
        guard keys.count > 1, versions.space.folder.fileSystem.batchesGain else { return }
        // The key's own read reports an error.
        try? fetch(keys.prefix(Self.groupMax), tree.current, sequence: lastSequence)
    }

    /// The most blocks in one I/O batch: half a megabyte at the default block size.
    private static var groupMax: Int { 128 }
    /// A batch takes no further block once it has this many bytes.
    private static var groupBytesMax: Int { 1 << 20 }

    /// Prefetches each key's first candidate block into the cache. After a filter's false positive or a failed block
    /// read, the key's own lookup reads the block that it needs and reports any error.
    private func fetch(_ keys: ArraySlice<[UInt8]>, _ view: SuperVersion, sequence: UInt64) throws(StorageError) {
        var reads: [BlockRead] = []
        var bytes = 0
        for key in keys where bytes < Self.groupBytesMax {
            let read = try key.withRawBytes { (key) throws(StorageError) -> BlockRead? in
                let hash = keyHash(key)
                guard case .absent = view.recent(key, hash: hash, sequence: sequence) else { return nil }
                return try view.version.missingBlock(key, hash: hash)
            }
            // The search goes by index, because a copy of a read would count a reference to its table.
            guard let read,
                !reads.indices.contains(where: { reads[$0].number == read.number && reads[$0].table === read.table })
            else { continue }
            reads.append(read)
            bytes += Int(read.handle.size)
        }
        guard reads.count > 1 else { return }
        var memory: [UnsafeMutableRawBufferPointer] = []
        do throws(StorageError) {
            for read in reads { memory.append(try BlockBuffer.memory(for: read.handle, read.table.allocator)) }
        } catch {
            for chunk in memory { UnsafeRawBufferPointer(chunk).freeBlock() }
            throw error
        }
        var operations = zip(reads, memory).map { read, memory in
            FileOperation(read.table.file, .read(into: memory, at: read.handle.offset))
        }
        versions.space.folder.fileSystem.perform(&operations)
        for ((read, memory), operation) in zip(zip(reads, memory), operations) {
            read.table.keep(memory, count: (try? operation.outcome?.get()) ?? 0, of: read)
        }
    }
}

/// A data block that is not in the cache.
struct BlockRead {
    let table: Table
    let number: Int
    let handle: BlockHandle
}

extension Version {
    /// The first block that a search for `key` reads; nil if it is cached or all filters exclude the key.
    func missingBlock(_ key: UnsafeRawBufferPointer, hash: UInt64) throws(StorageError) -> BlockRead? {
        var run = 0
        while let table = fences.next(covering: key, from: &run) {
            if table.mayContain(hash) { return try table.missingBlock(key) }
        }
        return nil
    }
}
