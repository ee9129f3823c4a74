// One cycle of a log writer as plain values, for an environment that performs storage requests itself. `StorageWriter`
// does the work, and follows the same order.

/// The plan for one cycle of a log writer, which performs all requests that were queued.
package struct StorageTurn {
    /// The batches in execution order. A batch holds at most one run per group.
    package let batches: [[Run]]

    /// Requests of one group that share one write.
    package typealias Run = [StorageRequest]

    /// Arranges requests that were queued in this order.
    package init(_ requests: [StorageRequest]) {
        var batches: [[Run]] = []
        var newest: [GroupID: (batch: Int, run: Int)] = [:]
        for request in requests {
            let last = newest[request.group]
            if let last, batches[last.batch][last.run][0].canAbsorb(request) {
                batches[last.batch][last.run].append(request)
                continue
            }
            let batch = last.map { $0.batch + 1 } ?? 0
            if batch == batches.count { batches.append([]) }
            newest[request.group] = (batch, batches[batch].count)
            batches[batch].append([request])
        }
        self.batches = batches.map { $0.filter { $0.storesHardState } + $0.filter { !$0.storesHardState } }
    }

    /// Performs one batch, appending all groups' entries together. Call it on a thread that may block.
    /// - Returns: the receipts in the order of the runs.
    package static func performTogether(_ batch: [Run]) -> [StorageReceipt] {
        StorageWriter.perform(together: batch.map { $0[0].absorbing($0.dropFirst()) })
    }
}

extension StorageTurn.Run {
    /// Whether the run starts by installing a received snapshot.
    package var isInstall: Bool { self[0].isInstall }

    /// Whether the run stores a term or a vote.
    fileprivate var storesHardState: Bool { contains { $0.hardState != nil } }
}
