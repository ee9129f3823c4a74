// Decides when deletes are worth a compaction although no level is too large. Deletes take little space, but they keep
// the space of the entries that they hide, and every scan steps over both. The rule bounds the write amplification: in
// each level, a deleted entry pays for rewriting a fixed number of entries.
import Base

struct DeleteRule {
    /// The fewest deleted entries that start a compaction. Fewer wait for a compaction by size.
    static let deletedEntriesMin: UInt64 = 1000
    /// Deleted entries of about this many bytes start a compaction, even if they are fewer than `deletedEntriesMin`.
    static let deletedBytesMin: UInt64 = 4 << 20
    /// Entries that may be rewritten for each deleted one, in each level. If a compaction would rewrite more, the
    /// deletes wait. A compaction by size rewrites about ten.
    static let rewritesWhileBusy: UInt64 = 4
    /// Replaces `rewritesWhileBusy` while the store is quiet.
    static let rewritesWhileQuiet: UInt64 = 64

    private let rewrites: UInt64
    private let deletedMin: UInt64

    /// - Parameter memtable: what is in memory, if that is to be rewritten too.
    init(_ version: Version, isQuiet: Bool, memtable: (entries: UInt64, bytes: UInt64) = (0, 0)) {
        var entries = memtable.entries
        var bytes = memtable.bytes
        for level in 0..<Version.levelCount {
            entries &+= version.levels[level].entries
            bytes &+= version.bytes(of: level)
        }
        let entryBytes = max(1, bytes / max(1, entries))
        deletedMin = max(1, min(Self.deletedEntriesMin, Self.deletedBytesMin / entryBytes))
        rewrites = isQuiet ? Self.rewritesWhileQuiet : Self.rewritesWhileBusy
    }

    /// The least number of deleted entries that is worth rewriting this many entries.
    func deletesNeeded(toRewrite entries: UInt64) -> UInt64 { max(deletedMin, entries / rewrites) }
}

extension Version {
    /// Estimates the entries that a table deletes; 0 while a snapshot is older than the table's newest entry.
    func deletedEntries(by table: Table, _ stripes: SnapshotStripes) -> UInt64 {
        let newest = table.metadata.sequenceMax
        guard stripes.isSeenByAll(newest) else { return 0 }
        guard let ranges = table.rangeDeletes else { return table.metadata.deletes }
        return table.metadata.deletes &+ estimatedEntries(in: ranges, upTo: newest)
    }

    /// Estimates the entries within `ranges`, in all tables that have entries as old as `sequence`.
    func estimatedEntries(in ranges: RangeTombstones, upTo sequence: UInt64) -> UInt64 {
        let fragments = ranges.fragments
        var entries: UInt64 = 0
        for table in levels.joined() where table.metadata.sequenceMin <= sequence {
            let metadata = table.metadata
            let first = fragments.partitioningIndex { metadata.smallest.lexicographicallyPrecedes($0.end) }
            var share: Double = 0
            for fragment in fragments[first...] {
                guard metadata.overlaps(from: fragment.start, to: fragment.end) else { break }
                share += table.share(before: fragment.end) - table.share(before: fragment.start)
            }
            entries &+= UInt64(min(max(share, 0) * Double(metadata.entries), Double(UInt32.max)))
        }
        return entries
    }
}

extension [Table] {
    /// The entries of these tables, deletes included.
    var entries: UInt64 { reduce(0) { $0 &+ $1.metadata.entries } }
}
