// Reads the ingest topic back from its beginning and compares every batch with what was acknowledged. In a
// compacted topic it compares every record that is left, and the last value of each key.
import Base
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
        let logs = plan.logs
        // With thousands of partitions, each holds little data and most time is spent waiting for its first answer. So
        // several partitions are read at once.
        let step = min(max(logs.count / 100, 1), 64)
        for first in stride(from: 0, to: logs.count, by: step) {
            try Interruption.check()
            let places = first..<min(first + step, logs.count)
            let reads = places.map { place in Task { try await read(logs[place], ledgers[place], client, live) } }
            defer { for read in reads { read.cancel() } }
            for (place, read) in zip(places, reads) {
                let found = try Blocking.run { try await read.value }
                judge(found, from: plan.hasRetention ? found.start : 0, logs[place], into: &result)
            }
        }
    }

    private struct Found {
        var batches: IngestLedger.ReadBack
        /// From the first batch's offset through the last one's.
        var offsets: Range<UInt64>?
        /// The offsets of batches that this run did not write, or that came back changed.
        var foreign: (count: UInt64, first: UInt64?) = (0, nil)

        /// Retention by time may have removed all batches.
        var start: UInt64 { offsets?.lowerBound ?? .max / 2 }
    }

    private static func read(
        _ log: TopicWire.Log, _ ledger: IngestLedger, _ source: any BatchClient, _ live: LiveCounters
    ) async throws -> Found {
        let found = Mutex(Found(batches: IngestLedger.ReadBack(ledger)))
        try await source.readBatches(topic: log.topic, partition: log.partition, following: nil) { bytes in
            try Interruption.check()
            var next: UInt64 = 0
            for view in try RecordBatchView.batches(in: bytes) {
                let offset = UInt64(bitPattern: view.baseOffset)
                next = view.endOffset
                found.withLock { found in
                    // A resumed stream may deliver a batch again. That is not a duplicate in the log.
                    if let read = found.offsets, offset < read.upperBound { return }
                    found.offsets = (found.offsets?.lowerBound ?? offset)..<offset + 1
                    if let batch = log.codec.number(of: view) {
                        found.batches.read(IngestLedger.Entry(baseOffset: offset, batch: batch))
                    } else {
                        found.foreign = (found.foreign.count + 1, found.foreign.first ?? offset)
                    }
                }
                live.add(ok: UInt64(view.count))
            }
            return next
        }
        return found.withLock { $0 }
    }

    private static func judge(
        _ found: Found, from start: UInt64, _ log: TopicWire.Log, into result: inout VerificationResult
    ) {
        let records = UInt64(log.codec.shape.records)
        let verdict = found.batches.verdict(from: start)
        result.recordsChecked += verdict.checked * records
        result.recordsLost += verdict.lost.count * records
        result.recordsCorrupt += (verdict.misplaced.count + found.foreign.count) * records
        result.recordsDuplicated += verdict.duplicated.count * records
        result.unknownFound += verdict.unknownFound * records
        let name = "\(log.topic)-\(log.partition)"
        for entry in verdict.lost.first {
            result.note("\(name): batch \(entry.batch), acknowledged at offset \(entry.baseOffset), is not in the log")
        }
        for entry in verdict.misplaced.first {
            result.note("\(name): batch \(entry.batch) is at offset \(entry.baseOffset), where it must not be")
        }
        for entry in verdict.duplicated.first {
            result.note("\(name): batch \(entry.batch) is in the log again at offset \(entry.baseOffset)")
        }
        if let offset = found.foreign.first { result.note("\(name): the batch at offset \(offset) was never written") }
    }
}

// MARK: compacted topics

extension IngestVerification {
    /// How long the verification waits for the first round of cleaning. An idle topic has one within 25 s.
    private static let cleaningSeconds: Double = 30
    private static let cleaningPauseSeconds: Double = 2

    /// Adds what it finds to `result`. A partition without holes proves little, so it is read again until it has some.
    /// - Returns: a check that says how much the cleaning has removed.
    static func runCompacted(
        _ written: IngestPlan, ledgers: [IngestLedger], live: LiveCounters, into result: inout VerificationResult
    ) throws(LoadGenError) -> Check {
        // Kafka's Fetch has holes inside of batches, which `RecordBatchView` refuses.
        var plan = written
        plan.client = .grpc
        try Blocking.run { try await written.waitForLeaders() }
        let client = try plan.connect(timeoutSeconds: timeoutSeconds)
        defer { try? Blocking.run { await client.close() } }
        let (deadline, retention) = (
            MonotonicClock.now() + UInt64(cleaningSeconds * 1e9), plan.deleteRetentionMilliseconds
        )
        var verdicts: [CompactedReadBack.Verdict] = []
        for (log, ledger) in zip(plan.logs, ledgers) {
            var verdict = try Blocking.run { try await read(log, ledger, retention, client, live) }
            while verdict.isClean, verdict.awaitsCleaning, MonotonicClock.now() < deadline {
                MonotonicClock.sleep(seconds: cleaningPauseSeconds)
                try Interruption.check()
                verdict = try Blocking.run { try await read(log, ledger, retention, client, live) }
            }
            add(verdict, of: log, to: &result)
            verdicts.append(verdict)
        }
        func total(_ count: (CompactedReadBack.Verdict) -> UInt64) -> String {
            NumberText.grouped(verdicts.reduce(0) { $0 + count($1) })
        }
        let waiting = verdicts.count { $0.awaitsCleaning }
        let detail =
            "\(total(\.read)) records are left of \(total(\.acknowledged)) updates of \(total(\.keys)) keys"
            + (waiting > 0 ? "; nothing was removed from \(NumberText.counted(waiting, "partition"))" : "")
        return Check("topic_compacted", passed: waiting == 0, detail: detail, voidsRun: false)
    }

    private static func read(
        _ log: TopicWire.Log, _ ledger: IngestLedger, _ deleteRetentionMilliseconds: UInt64, _ source: any BatchClient,
        _ live: LiveCounters
    ) async throws -> CompactedReadBack.Verdict {
        let found = Mutex(
            CompactedReadBack(
                ledger, codec: log.codec, deleteRetentionMilliseconds: deleteRetentionMilliseconds,
                time: MonotonicClock.now()))
        try await source.readBatches(topic: log.topic, partition: log.partition, following: nil) { bytes in
            try Interruption.check()
            for view in try RecordBatchView.batches(in: bytes) {
                try found.withLock { try $0.read(view) }
                live.add(ok: UInt64(view.count))
            }
            return found.withLock { $0.next }
        }
        return found.withLock { $0.verdict(time: MonotonicClock.now()) }
    }

    private static func add(
        _ verdict: CompactedReadBack.Verdict, of log: TopicWire.Log, to result: inout VerificationResult
    ) {
        let name = "\(log.topic)-\(log.partition)"
        result.keysChecked += verdict.keys
        result.recordsChecked += verdict.acknowledged
        result.recordsCorrupt += verdict.corrupt
        result.unknownFound += verdict.unknownFound
        if let offset = verdict.firstCorrupt {
            result.note("\(name): the record at offset \(offset) is not the one that was written there")
        }
        for finding in verdict.findings {
            if finding.deletedValue == nil { result.keysLost += 1 } else { result.keysCorrupt += 1 }
            result.note("\(name): at offset \(finding.offset), \(finding.text)")
        }
    }
}
