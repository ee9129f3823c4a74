// The writes behind the stand-alone stores in Tests/Fixtures/Releases. Each release's own code compiles this file, so
// it may use only API that all of them have. A history must never change: add a case instead.
import Storage

enum StandaloneHistory: String, CaseIterable {
    /// Flushed and unflushed writes in two sessions. The last few are not synced.
    case lsm, hashlog
    /// An LSM store that never synced or flushed. One value is larger than two log files.
    case unsynced

    static let logFileBytes = 32 << 10

    var folder: String { "standalone-" + rawValue }
    var engine: StorageEngineKind { self == .hashlog ? .hashlog : .lsm }
    /// The number of batches. Batch `n` has log index `n`.
    var count: Int { self == .unsynced ? 14 : 80 }
    /// The batch after which the store was flushed; 0 for none.
    var flushedAfter: Int { self == .unsynced ? 0 : 40 }
    /// The batch after which the store was closed and opened again; 0 for none.
    var reopenedAfter: Int { self == .unsynced ? 0 : 70 }

    func isSynced(_ number: Int) -> Bool { self != .unsynced && number % 4 == 0 && number < count }

    func batch(_ number: Int) throws -> WriteBatch {
        func key(_ number: Int) -> [UInt8] { Array("once-\(100 + number)".utf8) }
        var batch = WriteBatch()
        try batch.put(key: key(number), value: Array("written by batch \(number)".utf8))
        let size = self == .unsynced && number == 6 ? 70_000 : 800
        try batch.put(key: Array("often-\(number % 9)".utf8), value: (0..<size).map { UInt8(($0 / 50 + number) % 251) })
        if number % 40 == 1 { try batch.put(key: [0, 255, UInt8(number)], value: []) }
        // The deletions reach back, so some of them hide flushed keys.
        if number % 5 == 0 { try batch.delete(key: key(number - 7)) }
        if number % 12 == 0 { try batch.deleteRange(from: key(number - 11), to: key(number - 8)) }
        return batch
    }
}
