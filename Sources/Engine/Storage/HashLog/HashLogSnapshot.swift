// A read looks up the record's location under the lock and reads the disk without the lock. A file that a merge removes
// meanwhile stays readable, because the reader holds it open.
internal import FileIO

/// The location of a key's record.
enum RecordPlace: Sendable {
    case absent
    case value([UInt8])
    /// Records of the same hash on disk, nearly always one.
    case disk(DataFile, KeySlot, others: [(DataFile, KeySlot)])

    /// Reads the value, without the store's lock.
    func value(of key: UnsafeRawBufferPointer) throws(StorageError) -> [UInt8]? {
        switch self {
        case .absent: return nil
        case .value(let value): return value
        case .disk(let data, let slot, let others):
            if let value = try Self.value(of: key, data, slot) { return value }
            for (data, slot) in others {
                if let value = try Self.value(of: key, data, slot) { return value }
            }
            return nil
        }
    }

    private static func value(
        of key: UnsafeRawBufferPointer, _ data: DataFile, _ slot: KeySlot
    ) throws(StorageError) -> [UInt8]? {
        try data.read(slot) { found, value in compare(found, key) == 0 ? [UInt8](value) : nil }
    }
}

/// All keys at one point in time: a copy of the index's slots, and the files that they point to.
struct HashLogSnapshot: StoreSnapshot {
    let slots: [KeySlot]
    let files: DataFileSet

    /// The part of a file that was read last. Keys are read in the order of the disk, so it often holds the next one.
    private typealias Window = (file: UInt32, start: UInt64, bytes: [UInt8])
    private static let windowBytes: Int = 64 << 10

    func hash(apart prefix: [UInt8], unless isCancelled: () -> Bool) throws(StorageError) -> StoreHash? {
        var hash = StoreHash()
        var seen: UInt64 = 0
        for (key, slot) in try sortedKeys(where: { _ in true }) {
            if seen.isMultiple(of: Self.entriesPerCheck), isCancelled() { return nil }
            seen += 1
            let value = try value(slot)
            key.withUnsafeBytes { key in value.withUnsafeBytes { hash.add(key, $0, apart: prefix) } }
        }
        return hash
    }

    /// The keys that satisfy `isWanted`, ascending, with their slots.
    func sortedKeys(where isWanted: ([UInt8]) -> Bool) throws(StorageError) -> [(key: [UInt8], slot: KeySlot)] {
        var keys: [(key: [UInt8], slot: KeySlot)] = []
        var window: Window = (0, 0, [])
        for slot in slots.sorted(by: { $0.place < $1.place }) {
            let key = try key(slot, &window)
            if isWanted(key) { keys.append((key, slot)) }
        }
        keys.sort { one, other in one.key.lexicographicallyPrecedes(other.key) }
        return keys
    }

    /// The key of a slot, verified by its hash.
    private func key(_ slot: KeySlot, _ window: inout Window) throws(StorageError) -> [UInt8] {
        if files.isBuffered(slot) { return files.withBuffered(slot) { key, _ in [UInt8](key) } }
        let count = Int(slot.keyBytes)
        let position = UInt64(slot.offset) + UInt64(Record.headerBytes)
        guard let data = files[slot.file]?.data else { preconditionFailure("the index points to files that are open") }
        if window.file != slot.file || position < window.start
            || position + UInt64(count) > window.start + UInt64(window.bytes.count)
        {
            let bytes = try disk { () throws(FileIOError) in
                try data.file.read(count: max(count, Self.windowBytes), at: position)
            }
            window = (slot.file, position, bytes)
        }
        let start = Int(position - window.start)
        guard start + count <= window.bytes.count else { throw data.corruption(at: slot.offset, "the file ends early") }
        let key = Array(window.bytes[start..<start + count])
        guard key.withUnsafeBytes({ keyHash($0) }) == slot.hash else {
            throw data.corruption(at: slot.offset, "the key is not the one that was written")
        }
        return key
    }

    func value(_ slot: KeySlot) throws(StorageError) -> [UInt8] {
        if files.isBuffered(slot) { return files.withBuffered(slot) { _, value in [UInt8](value) } }
        guard let data = files[slot.file]?.data else { preconditionFailure("the index points to files that are open") }
        return try data.read(slot) { _, value in [UInt8](value) }
    }
}
