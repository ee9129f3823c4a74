// The set of tables that make up the store at one moment. Immutable: a flush or compaction makes a new one, readers
// keep theirs as long as they need it.

/// A table and the level it is put into: a move changes the level without touching the table.
struct PlacedTable: Sendable {
    let level: Int
    let table: Table
}

final class Version: Sendable {
    /// Levels of the tree; level 0 overlaps, the others are sorted runs.
    static let levelCount = 7

    /// Level 0 newest first, deeper levels by smallest key.
    let levels: [[Table]]
    private let sizes: [UInt64]
    let fences: TableFences
    /// Bytes of all indexes and filters, without the parts of two-level indexes.
    let pinnedBytes: Int
    /// The range deletes of all tables.
    let rangeDeletes: [RangeTombstones]
    /// Counts the changes since the store was opened.
    let generation: UInt64

    init(levels: [[Table]], generation: UInt64 = 0) {
        assert(levels.count == Self.levelCount, "every level is there, even if it is empty")
        self.generation = generation
        self.levels = levels
        fences = TableFences(runs: Self.runs(of: levels))
        rangeDeletes = levels.flatMap { $0.compactMap { $0.rangeDeletes } }
        pinnedBytes = levels.reduce(0) { $0 + $1.reduce(0) { $0 + $1.pinnedBytes } }
        sizes = levels.map { tables in tables.reduce(0) { $0 + $1.metadata.fileSize } }
    }

    /// Bytes of the tables of one level.
    func bytes(of level: Int) -> UInt64 { sizes[level] }

    static let empty = Version(levels: Array(repeating: [], count: levelCount))

    /// The sorted runs: each table of level 0, each deeper level as a whole.
    var runs: [[Table]] { Self.runs(of: levels) }

    private static func runs(of levels: [[Table]]) -> [[Table]] {
        levels[0].map { [$0] } + levels[1...].filter { !$0.isEmpty }
    }

    var tableCount: Int { levels.reduce(0) { $0 + $1.count } }

    /// This version with tables added and removed by number.
    func applying(adding added: [PlacedTable], removing removed: [UInt64]) -> Version {
        var levels = levels.map { tables in tables.filter { !removed.contains($0.metadata.number) } }
        for placed in added { levels[placed.level].append(placed.table) }
        levels[0].sort { $0.metadata.number > $1.metadata.number }
        for level in 1..<Self.levelCount {
            levels[level].sort { one, other in
                one.metadata.smallest.withUnsafeBytes { one in
                    other.metadata.smallest.withUnsafeBytes { compare(one, $0) }
                } < 0
            }
        }
        return Version(levels: levels, generation: generation + 1)
    }

    /// The newest version of `key` not newer than `sequence`: level by level, newest first.
    func find(
        _ key: UnsafeRawBufferPointer, hash: UInt64, sequence: UInt64
    ) throws(StorageError) -> Lookup<[UInt8]> {
        try search(key) { (table) throws(StorageError) in try table.find(key, hash: hash, sequence: sequence) }
            ?? .absent
    }

    /// As ``find(_:hash:sequence:)``; nil if that would read a block from disk.
    func findInCache(
        _ key: UnsafeRawBufferPointer, hash: UInt64, sequence: UInt64, _ read: (UnsafeRawBufferPointer) -> Void
    ) -> Lookup<Void>? {
        search(key) { $0.findInCache(key, hash: hash, sequence: sequence, read) }
    }

    /// Asks the tables that cover `key`, until one answers something other than "absent".
    @inline(__always)  // keeps the closure out of the point read
    private func search<Value, Failure: Error>(
        _ key: UnsafeRawBufferPointer, _ ask: (Table) throws(Failure) -> Lookup<Value>?
    ) throws(Failure) -> Lookup<Value>? {
        var run = 0
        while let table = fences.next(covering: key, from: &run) {
            let found = try ask(table)
            if case .absent? = found { continue }
            return found
        }
        return .absent
    }
}
