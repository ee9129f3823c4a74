// Records for each partition which batch was acknowledged at which offset, and which batches have an unknown outcome.
// Uses 16 bytes for each batch that a run sends.

/// The acknowledged batches of one partition.
package struct IngestLedger: Sendable {
    package struct Entry: Hashable, Sendable {
        package var baseOffset: UInt64
        package var batch: UInt64

        package init(baseOffset: UInt64, batch: UInt64) {
            self.baseOffset = baseOffset
            self.batch = batch
        }
    }

    package private(set) var acknowledged: [Entry] = []
    package private(set) var unknown: Set<UInt64> = []
    package private(set) var refused: Set<UInt64> = []

    package init() {}

    /// The most batches of one partition that a run can check; at this count the run fails. Their entries take about 64
    /// MiB.
    package static let batchesMax = 4_000_000
    /// A load ends when a partition has refused this many batches and accepted none.
    package static let refusalsMax: Int = 1000

    package mutating func acknowledge(batch: UInt64, baseOffset: UInt64) {
        acknowledged.append(Entry(baseOffset: baseOffset, batch: batch))
    }

    /// The batch may or may not be in the log.
    package mutating func markUnknown(batch: UInt64) {
        unknown.insert(batch)
    }

    /// The broker said that the batch is not in the log.
    package mutating func markRefused(batch: UInt64) {
        refused.insert(batch)
    }

    package var count: Int { acknowledged.count + unknown.count + refused.count }

    /// The result of comparing a whole partition with the ledger.
    package struct Verdict: Hashable, Sendable {
        package var checked: UInt64 = 0
        /// Acknowledged batches that were not found at any offset.
        package var lost: [Entry] = []
        /// Batches at offsets where they don't belong, or that were refused and are there all the same.
        package var misplaced: [Entry] = []
        /// Batches that appear more than once.
        package var duplicated: [Entry] = []
        package var unknownFound: UInt64 = 0
    }

    /// - Parameter found: every batch read back, in the order of the log.
    /// - Complexity: O(n) on average.
    package func judge(found: [Entry]) -> Verdict {
        var verdict = Verdict()
        var at: [UInt64: UInt64] = [:]
        at.reserveCapacity(found.count)
        var promised: [UInt64: UInt64] = [:]
        promised.reserveCapacity(acknowledged.count)
        for entry in acknowledged {
            promised[entry.batch] = entry.baseOffset
        }
        for entry in found {
            if at.updateValue(entry.baseOffset, forKey: entry.batch) != nil {
                verdict.duplicated.append(entry)
            } else if let offset = promised[entry.batch] {
                if offset != entry.baseOffset { verdict.misplaced.append(entry) }
            } else if unknown.contains(entry.batch) {
                verdict.unknownFound += 1
            } else {
                verdict.misplaced.append(entry)
            }
        }
        for entry in acknowledged {
            verdict.checked += 1
            if at[entry.batch] == nil { verdict.lost.append(entry) }
        }
        return verdict
    }
}
