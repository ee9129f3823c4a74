// Compares a compacted partition with the ledger of its batches. Cleaning takes batches apart, so each record is
// compared with the one acknowledged at its offset. Memory grows with keys and batches, not with records.
package import LabKit
package import Records

/// One read of a whole compacted partition, after the last write.
package struct CompactedReadBack: Sendable {
    package struct Verdict: Hashable, Sendable {
        package var keys: UInt64 = 0
        /// Records that were acknowledged, and records that were read.
        package var acknowledged: UInt64 = 0
        package var read: UInt64 = 0
        /// The number of records that were read although their write had an unknown outcome.
        package var unknownFound: UInt64 = 0
        /// Records that are changed, or at an offset where they must not be.
        package var corrupt: UInt64 = 0
        /// The offset of the first of them.
        package var firstCorrupt: UInt64?
        /// Missing last values, and deleted keys that returned.
        package var findings: [CompactedKeys.Finding] = []

        /// Acknowledged records that were not read.
        package var removed: UInt64 { acknowledged - min(read - unknownFound, acknowledged) }
        /// Whether some key was written twice, and no record was removed yet.
        package var awaitsCleaning: Bool { removed == 0 && acknowledged > keys }
        package var isClean: Bool { corrupt == 0 && findings.isEmpty }
    }

    private let codec: IngestCodec
    /// The acknowledged batches, sorted by offset.
    private let acknowledged: [IngestLedger.Entry]
    private let unknown: Set<UInt64>
    private var keys: CompactedKeys
    private var found: Verdict = Verdict()
    /// The number of acknowledged batches that begin at or before the last record read.
    private var passed: Int = 0
    /// The records of the batch that was needed last.
    private var current: (batch: UInt64, records: [IngestCodec.Draw])?
    /// The offset after the last record read.
    package private(set) var next: UInt64 = 0

    /// - Parameter time: when the read begins, in nanoseconds.
    /// - Complexity: O(records that were sent).
    package init(_ ledger: IngestLedger, codec: IngestCodec, deleteRetentionMilliseconds: UInt64, time: UInt64) {
        self.codec = codec
        acknowledged = ledger.acknowledged.sorted { $0.baseOffset < $1.baseOffset }
        unknown = ledger.unknown
        keys = CompactedKeys(readers: 1, deleteRetentionMilliseconds: deleteRetentionMilliseconds)
        keys.beginRead(by: 0, at: time)
        let records = UInt64(codec.shape.records)
        found.acknowledged = UInt64(acknowledged.count) * records
        // Newest first, so that most records change nothing.
        for entry in acknowledged.reversed() {
            for (index, record) in codec.draws(entry.batch).enumerated().reversed() {
                keys.place(record.update, at: entry.baseOffset &+ UInt64(index))
            }
        }
        for batch in unknown {
            for record in codec.draws(batch) { keys.open(record.update) }
        }
        // Two batches were acknowledged at one offset. Cleaning may have removed both, so no read would show it.
        for (first, second) in zip(acknowledged, acknowledged.dropFirst())
        where second.baseOffset - first.baseOffset < records {
            noteCorrupt(at: second.baseOffset)
        }
    }

    /// Compares the records of the partition's next batch.
    package mutating func read(_ batch: RecordBatchView) throws(RecordsError) {
        var records = try batch.reader()
        while var record = try records.next() {
            // A resumed stream may deliver a record again. That is not a duplicate in the log.
            guard record.offset >= next else { continue }
            next = record.offset &+ 1
            found.read += 1
            if batch.usesAppendTime { record.timestamp = codec.timestamp }
            guard let update = identify(record) else {
                noteCorrupt(at: record.offset)
                continue
            }
            keys.read(update, at: record.offset, by: 0)
        }
    }

    /// - Parameter time: when the read reached the partition's end, in nanoseconds.
    package func verdict(time: UInt64) -> Verdict {
        var verdict = found
        verdict.keys = UInt64(keys.count)
        verdict.findings = keys.findings(after: 0, time: time)
        return verdict
    }

    /// Returns the update that was sent as this record; nil if no sent update can be at the record's offset.
    private mutating func identify(_ record: Record) -> CompactedKeys.Update? {
        while passed < acknowledged.count, acknowledged[passed].baseOffset <= record.offset { passed += 1 }
        if passed > 0, record.offset - acknowledged[passed - 1].baseOffset < UInt64(codec.shape.records) {
            let entry = acknowledged[passed - 1]
            let sent = draws(entry.batch)[Int(record.offset - entry.baseOffset)]
            return codec.matches(record, sent, of: entry.batch) ? sent.update : nil
        }
        guard let update = identifyUnknown(record) else { return nil }
        found.unknownFound += 1
        keys.place(update, at: record.offset)
        return update
    }

    /// Looks for the record in the batches of unknown outcome. A value names its batch; a tombstone has only its key.
    private mutating func identifyUnknown(_ record: Record) -> CompactedKeys.Update? {
        guard let key = IngestCodec.key(of: record) else { return nil }
        guard let value = record.value else {
            return keys.hasOpenTombstone(key) ? CompactedKeys.Update(key: key, isTombstone: true) : nil
        }
        guard let batch = codec.claimedNumber(inValue: value), unknown.contains(batch) else { return nil }
        let sent = draws(batch)
        return sent.first { $0.update.key == key && codec.matches(record, $0, of: batch) }?.update
    }

    private mutating func draws(_ batch: UInt64) -> [IngestCodec.Draw] {
        if let current, current.batch == batch { return current.records }
        let records = codec.draws(batch)
        current = (batch, records)
        return records
    }

    private mutating func noteCorrupt(at offset: UInt64) {
        found.corrupt += 1
        found.firstCorrupt = found.firstCorrupt ?? offset
    }
}
