// Reading: point lookups, iterators, scans, and the hash over everything that replicas compare. No lock is held while
// reading.

extension LSMStore {
    /// Returns the newest value of `key`, or nil if there is none.
    public func get(_ key: [UInt8]) throws(StorageError) -> [UInt8]? {
        try key.withRawBytes { (key) throws(StorageError) in try get(key) }
    }

    /// Returns the newest value of a key given as raw bytes, or nil if there is none.
    public func get(_ key: UnsafeRawBufferPointer) throws(StorageError) -> [UInt8]? {
        try tree.read { (view, sequence) throws(StorageError) in try view.find(key, sequence: sequence) }
    }

    /// Calls `body` with the newest value of `key`, if there is one. A value in a memtable is not copied.
    ///
    /// The bytes are valid until `body` returns. Keep `body` short: old memtables and files can't be freed while it
    /// runs.
    /// - Returns: whether the key has a value.
    public func withValue(
        of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(StorageError) -> Bool {
        try tree.read { (view, sequence) throws(StorageError) in try view.withValue(of: key, sequence: sequence, body) }
    }

    /// Passes the newest value of `key` to `body` if memtables, filters and cached blocks suffice to find it.
    /// - Returns: false if the read needs the disk; `body` did not run then.
    public func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        (try? tree.read { $0.withValueInMemory(of: key, sequence: $1, body) }) ?? false
    }

    /// The value that a key had at the snapshot's moment.
    public func get(_ key: [UInt8], at snapshot: Snapshot) throws(StorageError) -> [UInt8]? {
        try key.withRawBytes { (key) throws(StorageError) in
            try tree.read { (view, _) throws(StorageError) in try view.find(key, sequence: snapshot.sequence) }
        }
    }

    /// Returns a ``Snapshot`` of the current state.
    public func snapshot() -> Snapshot {
        tree.snapshots.take { lastSequence }
    }

    /// Returns an iterator, which is invalid until its first seek.
    public func makeIterator(_ options: IteratorOptions = IteratorOptions()) -> StoreIterator {
        let view = tree.current
        return StoreIterator(view, sequence: options.snapshot?.sequence ?? lastSequence, options: options)
    }

    /// Returns up to `limit` entries in key order, from `from` (included) to `to` (excluded; nil for no end).
    public func scan(from: [UInt8], to: [UInt8]?, limit: Int) throws(StorageError) -> [KeyValue] {
        var entries = makeIterator(IteratorOptions(lower: from, upper: to))
        var found: [KeyValue] = []
        guard limit > 0 else { return found }
        try entries.seekToFirst()
        while found.count < limit, entries.isValid {
            found.append((key: [UInt8](entries.key), value: [UInt8](entries.value)))
            try entries.next()
        }
        return found
    }

    /// Returns a hash of all live keys and values in key order. Reads the whole store.
    public func stateHash() throws(StorageError) -> UInt64 {
        var entries = makeIterator()
        var hash: UInt64 = 0
        try entries.seekToFirst()
        while entries.isValid {
            StoreHash.mix(&hash, entries.key, entries.value)
            try entries.next()
        }
        return hash
    }

    /// Returns a snapshot of the applied state without copying data.
    public func storeSnapshot() -> any StoreSnapshot {
        LSMStoreSnapshot(store: self, snapshot: snapshot())
    }
}

private struct LSMStoreSnapshot: StoreSnapshot {
    let store: LSMStore
    let snapshot: Snapshot

    func hash(apart prefix: [UInt8], unless isCancelled: () -> Bool) throws(StorageError) -> StoreHash? {
        var entries = store.makeIterator(IteratorOptions(snapshot: snapshot))
        var hash = StoreHash()
        try entries.seekToFirst()
        var seen: UInt64 = 0
        while entries.isValid {
            if seen.isMultiple(of: Self.entriesPerCheck), isCancelled() { return nil }
            seen += 1
            hash.add(entries.key, entries.value, apart: prefix)
            try entries.next()
        }
        return hash
    }
}
