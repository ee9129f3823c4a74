// A purge rewrites a table in its own level, without the entries that newer tables hide. Unlike a compaction, it needs
// space only for the live part of that one table. It must never count a memtable as hiding an entry: after a crash,
// the log is replayed on the tables, and must find there what it found the first time.

/// One table, or neighbours in level 0, with the tables that a read asks before and after them.
///
/// The output holds only the newest versions of its keys, and no range deletes. So it may take any place in level 0.
/// That is right only if no snapshot is older than the newest table.
struct Purge {
    let level: Int
    let inputs: [Table]
    private let newer: Version
    private let older: Version
    private let ownRanges: [RangeTombstones]

    /// The blocks of a table that are read to estimate its dead share.
    private static let sampleCount: Int = 32

    /// Nil if the table is gone. In level 0 it takes newer neighbours along while all have at most `bytesMax` bytes.
    init?(table number: UInt64, in version: Version, joiningUpTo bytesMax: UInt64) {
        guard let level = version.levels.firstIndex(where: { $0.contains { $0.metadata.number == number } }),
            let last = version.levels[level].firstIndex(where: { $0.metadata.number == number })
        else { return nil }
        let tables = version.levels[level]
        var first = last
        while level == 0, first > 0, Array(tables[first - 1...last]).fileBytes <= bytesMax { first -= 1 }
        let inputs = Array(tables[first...last])
        let empty = Version.empty.levels
        let before = Array(version.levels[..<level]) + [Array(tables[..<first])] + empty[(level + 1)...]
        let after = Array(empty[..<level]) + [Array(tables[(last + 1)...])] + version.levels[(level + 1)...]
        (self.level, self.inputs) = (level, inputs)
        newer = Version(levels: before.map { $0.overlapping(inputs) })
        older = Version(levels: after.map { $0.overlapping(inputs) })
        ownRanges = inputs.compactMap(\.rangeDeletes)
    }

    /// Whether the inputs have range deletes that still hide values. The older tables must be purged first then.
    func isBlocked() throws(StorageError) -> Bool {
        try Self.hasValue(in: older.runs, hiddenBy: ownRanges)
    }

    /// Whether the inputs have values that keep a newer table's range deletes in force.
    func blocksOthers() throws(StorageError) -> Bool {
        try Self.hasValue(in: inputs.map { [$0] }, hiddenBy: newer.rangeDeletes)
    }

    private static func hasValue(in runs: [[Table]], hiddenBy ranges: [RangeTombstones]) throws(StorageError) -> Bool {
        guard !runs.isEmpty else { return false }
        var merge = RunMerge(memtables: [], tables: runs, keepsBlocks: false)
        for fragment in ranges.flatMap(\.fragments) {
            try fragment.start.withRawBytes { (start) throws(StorageError) in try merge.seek(start) }
            while merge.isValid, merge.key.lexicographicallyPrecedes(fragment.end) {
                if isPut(merge.trailer) { return true }
                try merge.advance()
            }
        }
        return false
    }

    /// Estimates the bytes that the purge frees, from blocks that are spread over the inputs.
    func estimateDeadBytes() throws(StorageError) -> UInt64 {
        var dead: Double = 0
        for table in inputs where newer.tableCount > 0 || table.metadata.deletes > 0 || !ownRanges.isEmpty {
            var shares: [Int: Double] = [:]
            for sample in 1...Self.sampleCount {
                // Steps of the golden ratio avoid aliasing with any regular pattern of deleted keys.
                let block = try table.block(atShare: (Double(sample) * 0.618_034).truncatingRemainder(dividingBy: 1))
                if shares[block] == nil { shares[block] = try deadShare(of: table, block: block) }
                dead += shares[block, default: 0] * Double(table.metadata.fileSize) / Double(Self.sampleCount)
            }
        }
        return min(UInt64(dead.rounded()), inputs.fileBytes)
    }

    private func deadShare(of table: Table, block: Int) throws(StorageError) -> Double {
        var (dead, all) = (0, 0)
        try StorageInspection.forEachEntry(of: table, block: block) {
            (key, sequence, isPut, value) throws(StorageError) in
            let isLive = try key.withRawBytes { (key) throws(StorageError) in
                try keeps(key, sequence: sequence, isPut: isPut)
            }
            all += key.count + value.count
            if !isLive { dead += key.count + value.count }
        }
        return Double(dead) / Double(max(all, 1))
    }

    /// Adds the live entries. Returns false if they have more than `bytesMax` bytes.
    func copy(to builder: inout TableBuilder, bytesMax: UInt64) throws(StorageError) -> Bool {
        var merge = RunMerge(memtables: [], tables: inputs.map { [$0] }, keepsBlocks: false)
        var rule = GarbageRule(SnapshotStripes([]))
        try merge.seekToFirst()
        while merge.isValid {
            let (key, trailer, value) = (merge.key, merge.trailer, merge.value)
            if rule.keeps(key, trailer: trailer, isBottom: { _ in false }),
                try keeps(key, sequence: trailer >> 8, isPut: Self.isPut(trailer))
            {
                guard builder.bytesWritten + UInt64(value.count) < bytesMax else { return false }
                try builder.add(key: key, trailer: trailer, value: value)
            }
            try merge.advance()
        }
        return true
    }

    /// Whether a read needs the inputs' newest version of a key. It needs a delete only if that hides a value.
    private func keeps(_ key: UnsafeRawBufferPointer, sequence: UInt64, isPut: Bool) throws(StorageError) -> Bool {
        let (hash, latest) = (keyHash(key), SkipList.sequenceMax)
        if ownRanges.contains(where: { $0.newest(over: key, upTo: latest) > sequence }) { return false }
        guard case .absent = try newer.find(key, hash: hash, sequence: latest) else { return false }
        if isPut { return true }
        guard case .found = try older.find(key, hash: hash, sequence: latest) else { return false }
        return true
    }

    private static func isPut(_ trailer: UInt64) -> Bool { trailer & 0xff == UInt64(OperationKind.put.rawValue) }
}

/// A round of purges visits each table once, the oldest first, so that values go before the deletes that hide them.
struct PurgeRound: Sendable {
    /// The tables that are left to visit, the oldest last.
    private var tables: [UInt64] = []
    /// The tables' newest sequence when the round began.
    private var sequence: UInt64?
    /// The least free space that a postponed purge needs.
    private var bytesWanted: UInt64?
    private var hasSealed: Bool = false

    /// The next table. A new round begins after a flush, or once a purge fits that did not before.
    mutating func next(in version: Version, sequence: UInt64, scratchBytes: UInt64) -> UInt64? {
        if tables.isEmpty, sequence != self.sequence || bytesWanted.map({ $0 <= scratchBytes }) == true {
            tables = version.levels.joined().map(\.metadata.number)
            (self.sequence, bytesWanted) = (sequence, nil)
        }
        return tables.popLast()
    }

    mutating func postpone(until bytes: UInt64) { bytesWanted = min(bytesWanted ?? .max, bytes) }

    /// Allows one early flush between two idle calls, so that a stream of deletes does not make a table of each.
    mutating func maySeal() -> Bool { !exchange(&hasSealed, with: true) }

    mutating func noteIdleCall() { hasSealed = false }
}
