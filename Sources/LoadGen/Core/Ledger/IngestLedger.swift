// Records for each partition which batch was acknowledged at which offset, and which batches have an unknown outcome.
// Batches that follow each other share one entry, so its memory grows with the failures of a run, not with its length.
import Base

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

    /// Batches with consecutive numbers, one behind the other in the log.
    private struct Stretch {
        var batches: Range<UInt64>
        var baseOffset: UInt64
    }

    /// The records of each batch.
    private let records: UInt64
    /// In the order of their batches.
    private var stretches: [Stretch] = []
    package private(set) var unknown: Set<UInt64> = []
    package private(set) var refused: UInt64 = 0

    /// The most stretches and batches of unknown outcome that a run can check in one partition; then it fails.
    package static let entriesMax: Int = 1_000_000
    /// A load ends when a partition has refused this many batches and accepted none.
    private static let refusalsMax: UInt64 = 1000

    package init(recordsPerBatch: Int) { records = UInt64(recordsPerBatch) }

    package var entries: Int { stretches.count + unknown.count }
    package var isOnlyRefused: Bool { stretches.isEmpty && refused >= Self.refusalsMax }

    /// - Complexity: O(batches).
    package var acknowledged: [Entry] {
        stretches.flatMap { stretch in stretch.batches.map { entry($0, in: stretch) } }
    }

    package mutating func acknowledge(batch: UInt64, baseOffset: UInt64) {
        let place = place(after: batch)
        stretches.insert(Stretch(batches: batch..<batch + 1, baseOffset: baseOffset), at: place)
        for second in [place + 1, place] where second > 0 && second < stretches.count {
            let (first, next) = (stretches[second - 1], stretches[second])
            guard entry(first.batches.upperBound, in: first) == entry(next.batches.lowerBound, in: next) else {
                continue
            }
            stretches[second - 1].batches = first.batches.lowerBound..<next.batches.upperBound
            stretches.remove(at: second)
        }
    }

    /// The batch may or may not be in the log.
    package mutating func markUnknown(batch: UInt64) { unknown.insert(batch) }

    /// The broker said that a batch is not in the log.
    package mutating func countRefusal() { refused += 1 }

    private func entry(_ batch: UInt64, in stretch: Stretch) -> Entry {
        Entry(baseOffset: stretch.baseOffset &+ (batch - stretch.batches.lowerBound) &* records, batch: batch)
    }

    /// The place of the first stretch that begins after `batch`.
    private func place(after batch: UInt64) -> Int { stretches.partitioningIndex { $0.batches.lowerBound > batch } }

    /// Wrong batches of one kind: their number, and the first few.
    package struct Findings: Hashable, Sendable {
        package private(set) var count: UInt64 = 0
        package private(set) var first: [Entry] = []

        fileprivate mutating func add(_ entry: Entry, count more: UInt64 = 1) {
            count += more
            if first.count < 10 { first.append(entry) }
        }
    }

    /// The result of comparing a whole partition with the ledger.
    package struct Verdict: Hashable, Sendable {
        package var checked: UInt64 = 0
        /// Acknowledged batches that were not found at any offset.
        package var lost: Findings = Findings()
        /// Batches at offsets where they don't belong, or that were refused and are there all the same.
        package var misplaced: Findings = Findings()
        /// Batches that appear more than once.
        package var duplicated: Findings = Findings()
        package var unknownFound: UInt64 = 0
    }

    /// Compares the batches of a partition with its ledger while they are read.
    package struct ReadBack: Sendable {
        private let ledger: IngestLedger
        private var found: RangeSet<UInt64> = RangeSet()
        private var findings: Verdict = Verdict()

        package init(_ ledger: IngestLedger) { self.ledger = ledger }

        package mutating func read(_ entry: Entry) {
            guard !found.contains(entry.batch) else { return findings.duplicated.add(entry) }
            found.insert(contentsOf: entry.batch..<entry.batch + 1)
            let place = ledger.place(after: entry.batch) - 1
            if place >= 0, ledger.stretches[place].batches.contains(entry.batch) {
                if ledger.entry(entry.batch, in: ledger.stretches[place]) != entry { findings.misplaced.add(entry) }
            } else if ledger.unknown.contains(entry.batch) {
                findings.unknownFound += 1
            } else {
                findings.misplaced.add(entry)
            }
        }

        /// - Parameter start: retention has removed the records before this offset, so they are not checked.
        package func verdict(from start: UInt64 = 0) -> Verdict {
            var verdict = findings
            for stretch in ledger.stretches {
                let removed = (start - min(start, stretch.baseOffset) + ledger.records - 1) / ledger.records
                let kept = stretch.batches.dropFirst(Int(clamping: removed))
                verdict.checked += UInt64(kept.count)
                for lost in RangeSet(kept).subtracting(found).ranges {
                    verdict.lost.add(ledger.entry(lost.lowerBound, in: stretch), count: UInt64(lost.count))
                }
            }
            return verdict
        }
    }
}
