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
        // The usual case when few clients write.
        if requests.count <= 1 {
            batches = requests.isEmpty ? [] : [[requests]]
            return
        }
        var runs: [Run] = []
        // Where each group's newest run is; a thousand groups may vote at once.
        var newest: [GroupID: Int] = [:]
        for request in requests {
            if let position = newest[request.group], runs[position][0].canAbsorb(request) {
                runs[position].append(request)
            } else {
                newest[request.group] = runs.count
                runs.append([request])
            }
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
        self.batches = batches.map { $0.filter(\.storesHardState) + $0.filter { !$0.storesHardState } }
    }

    /// Divides the batches into passes. A log writer performs each with ``performTogether(_:)``, and reports it at once.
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
        if batch.count > 1 {
            // A thousand groups may vote at once.
            let states = batch.compactMap { $0[0].hardStateToStore(with: $0.dropFirst()) }
            if states.count > 1 { HardStateFile.store(together: states, on: batch[0][0].log) }
        }
        var appends: [LogAppend] = []
        var receipts = batch.map {
            StorageReceipt($0[0], Array($0.dropFirst()))
        }
        var positions: [Int] = []
        for (position, run) in batch.enumerated() {
            do {
                let frames = try run[0].prepare(with: Array(run.dropFirst()))
                guard !frames.isEmpty else { continue }
                appends.append(LogAppend(run[0].log, frames, durability: run[0].durability))
                positions.append(position)
            } catch {
                receipts[position] = StorageReceipt(
                    group: receipts[position].group, sequence: receipts[position].sequence, failed: error)
            }
        }
        SegmentedLog.append(together: &appends)
        for (append, position) in zip(appends, positions) {
            do throws(SegmentedLogError) {
                if let failure = append.failure { throw failure }
                try batch[position][0].recordNewSegment()
                receipts[position].isJournaled = append.isJournaled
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

    fileprivate var isSmallAppend: Bool {
        var bytes = 0
        for place in indices {
            guard let count = self[place].appendBytes else { return false }
            bytes += count
        }
        return bytes <= LogJournal.appendBytesMax
    }

    /// Holds a term or a vote.
    fileprivate var storesHardState: Bool { contains { $0.hardState != nil } }
}
