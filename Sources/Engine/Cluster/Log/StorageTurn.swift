// Arranges a log writer's queued requests: it merges requests that can share a write, and batches the writes of all
// groups. Requests of one group run in order; requests of different groups may run in any order.
import FileIO
import SegmentedLog

/// The plan for one turn of a log writer.
public struct StorageTurn {
    /// The batches in execution order. A batch holds at most one run per group.
    public let batches: [[Run]]

    /// Requests of one group that share one write.
    public typealias Run = [StorageRequest]

    /// Arranges requests that were queued in this order.
    public init(_ requests: [StorageRequest]) {
        // No key paths in this file: on a run, the runtime interprets them.
        // The usual case when few clients write.
        if requests.count <= 1 {
            batches = requests.isEmpty ? [] : [[requests]]
            return
        }
        var runs: [Run] = []
        // Where each group's newest run is; a thousand groups may vote at once.
        var newest: [GroupID: Int] = Dictionary(minimumCapacity: requests.count)
        runs.reserveCapacity(requests.count)
        var hasVotes = false
        // By place, here and below: a copy of a request counts half a dozen references.
        for place in requests.indices {
            let group = requests[place].group
            if requests[place].hardState != nil { hasVotes = true }
            if let position = newest[group], runs[position][0].canAbsorb(requests[place]) {
                runs[position].append(requests[place])
            } else {
                newest[group] = runs.count
                runs.append([requests[place]])
            }
        }
        if runs.count == newest.count, !hasVotes {
            batches = [runs]
            return
        }
        var batches: [[Run]] = []
        // A group's second run must see the first one done.
        var next: [GroupID: Int] = [:]
        for run in runs {
            let batch = next[run[0].group, default: 0]
            next[run[0].group] = batch + 1
            if batch == batches.count { batches.append([]) }
            batches[batch].append(run)
        }
        // Votes go first: nobody can write to a group without a leader.
        self.batches = batches.map { $0.filter { $0.storesHardState } + $0.filter { !$0.storesHardState } }
    }

    /// Divides the batches into passes. A log writer performs each with ``performTogether(_:)``, then reports it.
    ///
    /// Appends that need at most the journal's write go first, all in one pass. A snapshot's install goes last.
    /// - Parameter batchesGain: whether the other runs are faster together too.
    package func passes(batchesGain: Bool) -> [[Run]] {
        var passes: [[Run]] = []
        for batch in batches {
            guard batch.count > 1 else {
                passes.append(batch)
                continue
            }
            let journal = batch[0][0].log.journal
            let isReady = journal?.isReady == true
            if isReady, batch.allSatisfy({ $0.isSmallAppend }) {
                passes.append(batch)
                continue
            }
            var (quick, slow, installs): ([Run], [Run], [Run]) = ([], [], [])
            var unshared = 0
            for run in batch {
                let isSmall = run.isSmallAppend
                if isSmall, isReady || run[0].durability == .process {
                    quick.append(run)
                } else if run.isInstall {
                    installs.append(run)
                } else {
                    slow.append(run)
                    if isSmall { unshared += 1 }
                }
            }
            if unshared > 1 { journal?.noteMissedSavings(unshared - 1) }
            if !quick.isEmpty { passes.append(quick) }
            if batchesGain, !slow.isEmpty { passes.append(slow) } else { passes += slow.map { [$0] } }
            passes += installs.map { [$0] }
        }
        return passes
    }

    /// Performs one batch, appending all groups' entries together. Call it on a thread that may block.
    /// - Returns: the receipts in the order of the runs.
    public static func performTogether(_ batch: [Run]) -> [StorageReceipt] {
        if batch.count > 1, batch.contains(where: { $0.storesHardState }) {
            // A thousand groups may vote at once.
            let states = batch.compactMap { $0[0].hardStateToStore(with: $0.dropFirst()) }
            if states.count > 1 { HardStateFile.store(together: states, on: batch[0][0].log) }
        }
        var appends: [LogAppend] = []
        var receipts = batch.map(StorageReceipt.init(run:))
        var positions: [Int] = []
        appends.reserveCapacity(batch.count)
        positions.reserveCapacity(batch.count)
        for (position, run) in batch.enumerated() {
            do {
                // One durable batch of entries, which most runs are, needs no step before its append.
                let isPlain =
                    run.count == 1 && run[0].frames.count == 1 && run[0].durability == .power && run.isSmallAppend
                let frames = isPlain ? run[0].frames[0] : try run[0].prepare(with: Array(run.dropFirst()))
                guard !frames.isEmpty else { continue }
                appends.append(LogAppend(run[0].log, frames, durability: run[0].durability))
                positions.append(position)
            } catch {
                receipts[position] = StorageReceipt(
                    group: receipts[position].group, sequence: receipts[position].sequence, failed: error)
            }
        }
        SegmentedLog.append(together: &appends)
        for (place, position) in positions.enumerated() {
            do throws(SegmentedLogError) {
                if let failure = appends[place].failure { throw failure }
                try batch[position][0].recordNewSegment()
                receipts[position].isJournaled = appends[place].isJournaled
            } catch {
                receipts[position] = StorageReceipt(
                    group: receipts[position].group, sequence: receipts[position].sequence, failed: error)
            }
        }
        return receipts
    }
}

extension StorageTurn.Run {
    /// Whether the run starts by installing a received snapshot.
    public var isInstall: Bool { self[0].install != nil }

    /// See ``StorageRequest/syncs(with:)``.
    package var syncs: Int {
        count == 1 && isSmallAppend ? (self[0].durability == .power ? 1 : 0) : self[0].syncs(with: Array(dropFirst()))
    }

    fileprivate var isSmallAppend: Bool {
        var total = 0
        for place in indices {
            guard let count = self[place].appendBytes else { return false }
            total += count
        }
        return total <= LogJournal.appendBytesMax
    }

    /// Holds a term or a vote.
    fileprivate var storesHardState: Bool { indices.contains { self[$0].hardState != nil } }
}
