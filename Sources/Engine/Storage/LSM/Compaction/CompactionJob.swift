// A running compaction. It merges its tables in bounded steps, so that maintenance can flush in between. Until the
// whole result is published, recovery removes the outputs as garbage. Only the thread that holds the compaction lock
// may use it.
internal import FileIO

struct CompactionJob: ~Copyable, @unchecked Sendable {
    // @unchecked: lives inside the compaction mutex and is touched only there.
    let plan: CompactionPlan
    private let space: TableSpace
    private var merge: RunMerge
    private var rule: GarbageRule
    private var deeper: DeeperLevels
    private var cuts: OutputCuts
    private let deletes: SurvivingDeletes
    private let hasDeletes: Bool
    /// True if all levels below the output are empty and the inputs have no range deletes, which need sequences.
    private let isBottom: Bool
    /// Where the output that comes next begins; nil: at the least key.
    private var outputStart: [UInt8]?
    /// The output that is being written. Its number is the last of `files`.
    private var builder: TableBuilder?
    private(set) var outputs: [Table] = []
    /// Numbers of all files begun, finished or not.
    private var files: [UInt64] = []

    /// Bytes of keys and values that one step reads, unless the disk is small.
    static let stepBytes = 4 << 20

    init(_ plan: CompactionPlan, version: Version, snapshots: [UInt64], space: TableSpace) throws(StorageError) {
        self.plan = plan
        self.space = space
        let below = plan.outputLevel + 1
        var runs = plan.level == 0 ? plan.inputs.map { [$0] } : [plan.inputs]
        if !plan.overlapping.isEmpty { runs.append(plan.overlapping) }
        merge = RunMerge(memtables: [], tables: runs, keepsBlocks: false, readsAhead: true)
        let stripes = SnapshotStripes(snapshots)
        rule = GarbageRule(stripes)
        let deepest = Array(version.levels[below...])
        deeper = DeeperLevels(deepest)
        deletes = SurvivingDeletes((plan.inputs + plan.overlapping).compactMap { $0.rangeDeletes }, stripes) {
            start, end in
            deepest.allSatisfy { $0.allSatisfy { !$0.metadata.overlaps(from: start, to: end) } }
        }
        hasDeletes = !deletes.isEmpty
        isBottom = !hasDeletes && deepest.allSatisfy { $0.isEmpty }
        cuts = OutputCuts(
            grandparents: below < Version.levelCount ? version.levels[below] : [], target: space.options.tableBytes)
        try merge.seekToFirst()
    }

    /// Merges about `bytesMax` more.
    /// - Returns: true when everything is written and synced, names included.
    mutating func step(bytesMax: Int) throws(StorageError) -> Bool {
        var bytes = 0
        while merge.isValid, bytes < bytesMax {
            let key = merge.key
            let value = merge.value
            bytes += key.count + value.count
            let trailer = merge.trailer
            if !(hasDeletes && deletes.cover(key, sequence: trailer >> 8)),
                rule.keeps(key, trailer: trailer, isBottom: { deeper.lack($0) })
            {
                // At the bottom, an entry that all snapshots see needs no sequence. Zeroing it saves space, because
                // equal trailers take no bytes in a block.
                let isSettled = isBottom && rule.isSeenByAll(trailer >> 8)
                try add(key, isSettled ? trailer & 0xff : trailer, value)
            }
            try merge.advance()
        }
        if merge.isValid { return false }
        try addLastDeletes()
        try finishOutput(before: nil)
        assert(outputs.map(\.metadata.number) == files, "every output that was begun is finished")
        try space.folder.sync()
        return true
    }

    private mutating func add(
        _ key: UnsafeRawBufferPointer, _ trailer: UInt64, _ value: UnsafeRawBufferPointer
    ) throws(StorageError) {
        if let size = builder?.bytesWritten, builder?.startsNewKey(key) == true, cuts.cut(before: key, size: size) {
            try finishOutput(before: [UInt8](key))
        }
        if builder == nil {
            let number = space.allocateNumber()
            files.append(number)
            cuts.begin(at: key)
            builder = try space.create(number)
        }
        try builder?.add(key: key, trailer: trailer, value: value)
    }

    /// A table needs at least one entry. If only range deletes remain, adds a delete of their first key.
    private mutating func addLastDeletes() throws(StorageError) {
        guard builder == nil, let first = deletes.output(from: outputStart, to: nil).first else { return }
        try first.start.withRawBytes { (key) throws(StorageError) in
            let trailer = first.sequence << 8 | UInt64(OperationKind.delete.rawValue)
            try add(key, trailer, UnsafeRawBufferPointer(start: nil, count: 0))
        }
    }

    private mutating func finishOutput(before next: [UInt8]?) throws(StorageError) {
        builder?.add(rangeDeletes: deletes.output(from: outputStart, to: next))
        outputStart = next
        guard let file = builder?.file, let number = files.last, let summary = try builder?.finish() else { return }
        outputs.append(try space.open(file, TableMetadata(number: number, level: plan.outputLevel, summary: summary)))
        builder = nil
    }

    /// Removes the output files.
    func abandon() { space.discard(files) }
}

/// The levels below a compaction's output, for keys that come in order.
private struct DeeperLevels {
    private let levels: [[Table]]
    /// The first table of each level that does not lie wholly in front of the last key.
    private var positions: [Int]

    init(_ levels: [[Table]]) {
        self.levels = levels.filter { !$0.isEmpty }
        positions = [Int](repeating: 0, count: self.levels.count)
    }

    /// True when none of them can hold `key`.
    mutating func lack(_ key: UnsafeRawBufferPointer) -> Bool {
        for number in levels.indices {
            let tables = levels[number]
            while positions[number] < tables.count, tables[positions[number]].metadata.lies(before: key) {
                positions[number] += 1
            }
            if positions[number] < tables.count, tables[positions[number]].metadata.covers(key) { return false }
        }
        return true
    }
}

/// Where to end an output table: at its target size, or earlier where a table of the next level ends, so that a later
/// compaction of it overlaps fewer tables there.
private struct OutputCuts {
    private let grandparents: [Table]
    private let target: UInt64
    private var position = 0
    /// Tables of the next level that ended within this output.
    private var crossed: UInt64 = 0

    init(grandparents: [Table], target: UInt64) {
        self.grandparents = grandparents
        self.target = target
    }

    mutating func begin(at key: UnsafeRawBufferPointer) {
        _ = pass(key)
        crossed = 0
    }

    private mutating func pass(_ key: UnsafeRawBufferPointer) -> Bool {
        let before = position
        while position < grandparents.count, grandparents[position].metadata.lies(before: key) { position += 1 }
        crossed += UInt64(position - before)
        return position > before
    }

    mutating func cut(before key: UnsafeRawBufferPointer, size: UInt64) -> Bool {
        let atBoundary = pass(key)
        if size >= target { return true }
        // RocksDB's rule: the more boundaries were passed over already, the fuller a table has to be to end at this
        // one.
        return atBoundary && size > target * (50 + 5 * min(crossed, 8)) / 100
    }
}
