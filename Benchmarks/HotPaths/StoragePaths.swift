// The LSM store: a put, a get of each kind, and one step of a scan.
import Base
import SimulatedIO
import Storage

private let entryCount = 20_000
private let value = [UInt8](repeating: 0x5A, count: 100)

/// A pseudo-random key of 16 bytes.
private func key(_ number: Int) -> [UInt8] {
    var random = SeededRandom(seed: UInt64(number), stream: 0)
    var key = [UInt8](repeating: 0x30, count: 16)
    key.withUnsafeMutableBytes { $0.storeBytes(of: random.next(), as: UInt64.self) }
    return key
}

/// A store with ``entryCount`` keys.
/// - Parameter tables: the keys are spread over this many tables; none leaves them in the memtable.
private func filledStore(tables: Int) throws -> LSMStore {
    let disk = SimulatedFileSystem(seed: 1)
    try disk.createDirectory("store")
    let store = try LSMStore.open(directory: "store", fileSystem: disk, options: LSMOptions())
    var batch = WriteBatch()
    for part in 0..<max(tables, 1) {
        batch.removeAll()
        for number in stride(from: part, to: entryCount, by: max(tables, 1)) {
            try batch.put(key: key(number), value: value)
        }
        _ = try store.apply(batch, at: LogPosition(index: UInt64(part + 1), term: 1))
        if tables > 0 { try store.flush() }
    }
    return store
}

private func get(_ name: String, tables: Int, isPresent: Bool) -> HotPath {
    HotPath(name: name, count: 5000) {
        let store = try filledStore(tables: tables)
        let wanted = (0..<entryCount).map { key(isPresent ? $0 : $0 + entryCount) }
        // The blocks are in the cache when the counting begins.
        for key in wanted { _ = try store.get(key) }
        return { number in
            let found = try store.get(wanted[number % entryCount])
            precondition((found != nil) == isPresent)
        }
    }
}

let storagePaths = [
    HotPath(name: "put", count: 5000) {
        let store = try filledStore(tables: 0)
        var batch = WriteBatch()
        return { number in
            batch.removeAll()
            try batch.put(key: key(entryCount + number), value: value)
            _ = try store.apply(batch, at: LogPosition(index: UInt64(number + 2), term: 1))
        }
    },
    get("get-memtable", tables: 0, isPresent: true),
    get("get-table", tables: 1, isPresent: true),
    get("get-absent", tables: 1, isPresent: false),
    HotPath(name: "scan-entry", count: 10_000) {
        let store = try filledStore(tables: 4)
        var entries = store.makeIterator()
        try entries.seekToFirst()
        return { _ in
            if !entries.isValid { try entries.seekToFirst() }
            precondition(entries.value.count == value.count)
            try entries.next()
        }
    },
]
