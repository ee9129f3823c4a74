// A store snapshot of the LSM engine only retains the versions that it sees, so it does not delay writers.

extension LSMStore {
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
            if seen.isMultiple(of: Self.entriesPerLook), isCancelled() { return nil }
            seen += 1
            hash.add(entries.key, entries.value, apart: prefix)
            try entries.next()
        }
        return hash
    }
}
