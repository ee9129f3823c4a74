// Reads the ingest topic back from its beginning and compares every batch with what was acknowledged.
import LabKit
import LoadCore
import Records
import Synchronization

enum IngestVerification {
    private static let timeoutSeconds: Double = 30

    /// Adds what it finds to `result`.
    static func run(
        _ plan: IngestPlan, ledgers: [IngestLedger], live: LiveCounters, into result: inout VerificationResult
    ) throws(LoadGenError) {
        try Blocking.run { try await plan.waitForLeaders() }
        let client = try plan.connect(timeoutSeconds: timeoutSeconds)
        defer { try? Blocking.run { await client.close() } }
        for (log, ledger) in zip(plan.logs, ledgers) {
            try Interruption.check()
            judge(try Blocking.run { try await read(log, client, live) }, ledger, log, into: &result)
        }
    }

    private struct Found {
        var batches: [IngestLedger.Entry] = []
        /// Offsets of batches that this run did not write, or that came back changed.
        var foreign: [UInt64] = []
    }

    private static func read(
        _ log: TopicWire.Log, _ source: any BatchClient, _ live: LiveCounters
    ) async throws -> Found {
        let found = Mutex(Found())
        try await source.readBatches(topic: log.topic, partition: log.partition, following: nil) { bytes in
            try Interruption.check()
            var next: UInt64 = 0
            for view in try RecordBatchView.batches(in: bytes) {
                let offset = UInt64(bitPattern: view.baseOffset)
                next = view.endOffset
                found.withLock { found in
                    // A resumed stream may deliver a batch again. That is not a duplicate in the log.
                    if let last = found.batches.last?.baseOffset, offset <= last { return }
                    if let batch = log.codec.number(of: view) {
                        found.batches.append(IngestLedger.Entry(baseOffset: offset, batch: batch))
                    } else {
                        found.foreign.append(offset)
                    }
                }
                live.add(ok: UInt64(view.count))
            }
            return next
        }
        return found.withLock { $0 }
    }

    private static func judge(
        _ found: Found, _ ledger: IngestLedger, _ log: TopicWire.Log,
        into result: inout VerificationResult
    ) {
        let records = UInt64(log.codec.shape.records)
        let verdict = ledger.judge(found: found.batches)
        result.recordsChecked += verdict.checked * records
        result.recordsLost += UInt64(verdict.lost.count) * records
        result.recordsCorrupt += UInt64(verdict.misplaced.count + found.foreign.count) * records
        result.recordsDuplicated += UInt64(verdict.duplicated.count) * records
        result.unknownFound += verdict.unknownFound * records
        let name = "\(log.topic)-\(log.partition)"
        for entry in verdict.lost {
            result.note("\(name): batch \(entry.batch), acknowledged at offset \(entry.baseOffset), is not in the log")
        }
        for entry in verdict.misplaced {
            result.note("\(name): batch \(entry.batch) is at offset \(entry.baseOffset), where it must not be")
        }
        for entry in verdict.duplicated {
            result.note("\(name): batch \(entry.batch) is in the log again at offset \(entry.baseOffset)")
        }
        for offset in found.foreign {
            result.note("\(name): the batch at offset \(offset) was never written")
        }
    }
}
