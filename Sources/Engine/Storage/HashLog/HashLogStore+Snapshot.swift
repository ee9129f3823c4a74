// A snapshot of the hash log is a copy of the index slots plus references that keep the files open.
internal import Synchronization

extension HashLogStore {
    /// Returns a snapshot of the applied state.
    /// - Complexity: copies 32 bytes per key under the store's lock.
    public func storeSnapshot() -> any StoreSnapshot {
        let (slots, files) = liveSlotsAndFiles()
        return HashLogSnapshot(slots: slots, files: files)
    }
}

private struct HashLogSnapshot: StoreSnapshot {
    let slots: [KeySlot]
    let files: HashLogFiles

    func hash(apart prefix: [UInt8], unless isCancelled: () -> Bool) throws(StorageError) -> StoreHash? {
        var files = files
        var hash = StoreHash()
        var seen: UInt64 = 0
        for (key, slot) in try files.sortedKeys(slots, where: { _ in true }) {
            if seen.isMultiple(of: Self.entriesPerLook), isCancelled() { return nil }
            seen += 1
            let value = try files.value(slot)
            key.withUnsafeBytes { key in value.withUnsafeBytes { hash.add(key, $0, apart: prefix) } }
        }
        return hash
    }
}
