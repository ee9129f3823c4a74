// Deletes start flushes and compactions of their own, so that a store gives space back and scans get fast again without
// further writes. This work comes last: it begins only when no memtable is full and no level is too large.
internal import FileIO
internal import Synchronization

/// Remembers a search for deletes that found nothing, so that an idle store does not repeat it.
struct DeleteSearch: Equatable, Sendable {
    let generation: UInt64
    let isQuiet: Bool
    let oldestSnapshot: UInt64?
}

extension LSMStore {
    /// The next compaction that deletes make due, if any.
    func planForDeletes(_ version: Version, _ compaction: inout Compaction) -> CompactionPlan? {
        let living = snapshots.all
        let search = DeleteSearch(
            generation: version.generation, isQuiet: compaction.pace.isQuiet(at: lastSequence),
            oldestSnapshot: living.first)
        guard search != compaction.emptySearch else { return nil }
        let plan = CompactionPlan.forDeletes(
            version, rule: DeleteRule(version, isQuiet: search.isQuiet), stripes: SnapshotStripes(living),
            options: options)
        if plan == nil { compaction.emptySearch = search }
        return plan
    }

    /// Seals the active memtable before it is full, if its deletes are worth the flush and the compaction of level 0.
    /// - Returns: whether it was sealed.
    func sealForDeletes(_ version: Version, isQuiet: Bool) -> Bool {
        let (table, counts, bytes) = writer.withLock {
            ($0.active, $0.counts, UInt64($0.active.list.usedBytes))
        }
        guard counts.deletes > 0 else { return false }
        let base = LevelTargets(version, options: options).base
        let rule = DeleteRule(version, isQuiet: isQuiet, memtable: (counts.entries, bytes))
        let needed = rule.deletesNeeded(
            toRewrite: counts.entries &+ version.levels[0].entries &+ version.levels[base].entries)
        var deleted = counts.deletes
        if deleted < needed, let ranges = table.deletes.fragments {
            deleted &+= version.estimatedEntries(in: ranges, upTo: .max)
            deleted &+= table.entries(in: ranges, atMost: needed)
        }
        guard deleted >= needed, hasCapacity(toRewrite: bytes, in: directory, fileSystem) else { return false }
        return sealEarly(table)
    }

    /// Seals a memtable that is not full, if it is still the active one and has entries. Returns whether it did.
    func sealEarly(_ table: MemTable) -> Bool {
        writer.withLock { (writer) -> Bool in
            guard writer.active === table, !table.list.isEmpty else { return false }
            do throws(StorageError) {
                try seal(&writer, capacityFor: 0)
                return true
            } catch {
                // There is no memory for a new memtable. The next period tries again.
                return false
            }
        }
    }
}
