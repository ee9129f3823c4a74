// Checks that a topic's producers and consumers saw one replicated log: no acknowledged or read record is lost, none is
// duplicated, and no offset has two values (the anomalies of Jepsen's Kafka workload). Each event takes constant time
// for each offset that it covers. Memory grows with records, not with reads. An unknown outcome is never an anomaly:
// the record may be stored once or not at all. In a compacted topic, `CompactedKeys` decides what may be missing.

/// Judges the log of one topic that idempotent producers write.
///
/// Report each record before it is sent, its outcome once known, and every record that a consumer receives. After the
/// last fault, one consumer must read all partitions in full, so that `verdict(after:)` can find lost records.
public struct LogChecker: Sendable {
    /// The fields that identify a record.
    public struct Value: Hashable, Sendable {
        /// The producer's number, from 0.
        public var producer: UInt32
        /// The position among the producer's records for the partition, from 0.
        public var sequence: UInt32
        /// The checksum of the record's whole value.
        public var checksum: UInt32

        /// Creates the identity of a record.
        public init(producer: UInt32, sequence: UInt32, checksum: UInt32) {
            self.producer = producer
            self.sequence = sequence
            self.checksum = checksum
        }
    }

    /// The final outcome of a send, as the producer sees it.
    public enum Outcome: Hashable, Sendable {
        /// The broker acknowledged the record at this offset.
        case acknowledged(offset: UInt64)
        /// The record certainly was not stored.
        case refused
        /// The record may have been stored, at most once.
        case unknown
    }

    private enum Fate: UInt8 {
        /// No answer yet, or an unknown outcome.
        case open
        case acknowledged, refused
    }

    private struct Send {
        var checksum: UInt32
        var fate = Fate.open
        /// A consumer read the record, and no other value has been read at its offset since.
        var isRead = false
        /// The offset at which the record was acknowledged, or else read.
        var offset: UInt64 = 0
    }

    /// The additional state of a compacted partition.
    private struct Compaction {
        var keys: CompactedKeys
        /// By producer, then by sequence. A record is open until it is refused or its offset is known.
        var updates: [[(update: CompactedKeys.Update, isOpen: Bool)]]
        /// By offset: the key of the record that was acknowledged or read there.
        var keyAt: [UInt32?] = []

        /// - Parameter offset: nil for a record that was refused.
        mutating func settle(producer: Int, sequence: Int, at offset: UInt64?) {
            let (update, isOpen) = updates[producer][sequence]
            if isOpen { keys.close(update) }
            updates[producer][sequence].isOpen = false
            guard let offset else { return }
            keys.place(update, at: offset)
            guard offset < LogChecker.offsetsMax else { return }
            keyAt.append(contentsOf: repeatElement(nil, count: max(Int(offset) + 1 - keyAt.count, 0)))
            keyAt[Int(offset)] = update.key
        }

        mutating func read(_ value: Value, at offset: UInt64, by consumer: Int) {
            let (producer, sequence) = (Int(value.producer), Int(value.sequence))
            settle(producer: producer, sequence: sequence, at: offset)
            keys.read(updates[producer][sequence].update, at: offset, by: consumer)
        }

        /// Judges the offsets that a consumer did not get. One whose record is not known yet is left to the last read.
        mutating func skip(_ hole: Range<UInt64>, by consumer: Int, time: UInt64) -> [CompactedKeys.Finding] {
            var findings: [CompactedKeys.Finding] = []
            for offset in hole.clamped(to: 0..<UInt64(keyAt.count)) {
                guard let key = keyAt[Int(offset)] else { continue }
                if let finding = keys.skip(key, at: offset, by: consumer, time: time) { findings.append(finding) }
            }
            return findings
        }
    }

    private struct Partition {
        /// By offset: what was read there last.
        var log: [Value?] = []
        /// By producer, then by sequence.
        var sends: [[Send]]
        /// By consumer: the offset that it has to get next.
        var positions: [UInt64]
        /// Nil unless the topic is compacted.
        var compaction: Compaction?

        func value(at offset: UInt64) -> Value? { offset < UInt64(log.count) ? log[Int(offset)] : nil }

        func send(of value: Value) -> Send? {
            guard value.producer < sends.count, value.sequence < sends[Int(value.producer)].count else { return nil }
            let send = sends[Int(value.producer)][Int(value.sequence)]
            return send.checksum == value.checksum ? send : nil
        }
    }

    /// The maximum number of records in a history, about 130 MB, or 200 MB for a compacted topic. Callers must stop
    /// sending at this limit.
    public static let recordsMax = 4_000_000
    /// A log of `recordsMax` records stays below this offset unless most of them are duplicated.
    private static let offsetsMax = UInt64(recordsMax) * 2

    private var partitions: [Partition]
    private var found = LogVerdict()
    private var recordCount = 0
    /// In nanoseconds.
    private var now: UInt64 = 0

    /// Creates an empty checker. Partitions, producers and consumers are numbered from 0.
    /// - Parameter deleteRetentionMilliseconds: the `delete.retention.ms` of a compacted topic. Every send then needs
    ///   its update, and ``advanceClock(to:)`` must tell the time before each read and seek.
    public init(partitions: Int, producers: Int, consumers: Int, deleteRetentionMilliseconds: UInt64? = nil) {
        let compaction = deleteRetentionMilliseconds.map {
            Compaction(
                keys: CompactedKeys(readers: consumers, deleteRetentionMilliseconds: $0),
                updates: Array(repeating: [], count: producers))
        }
        let partition = Partition(
            sends: Array(repeating: [], count: producers), positions: Array(repeating: 0, count: consumers),
            compaction: compaction)
        self.partitions = Array(repeating: partition, count: partitions)
    }

    /// Sets the time of the events that follow, in nanoseconds of a monotonic clock.
    package mutating func advanceClock(to time: UInt64) { now = max(now, time) }

    /// No more records can be sent.
    public var isFull: Bool { recordCount >= Self.recordsMax }

    // MARK: producers

    /// A record is about to be sent. Its sequence must be the next one of its producer and partition.
    /// - Parameter update: the record's key, which a compacted topic needs and other topics ignore.
    package mutating func send(_ value: Value, _ update: CompactedKeys.Update? = nil, to partition: Int) {
        let producer = Int(value.producer)
        precondition(update != nil || partitions[partition].compaction == nil, "compacted records have keys")
        precondition(value.sequence == partitions[partition].sends[producer].count, "sequences have no gaps")
        partitions[partition].sends[producer].append(Send(checksum: value.checksum))
        recordCount += 1
        guard let update else { return }
        partitions[partition].compaction?.updates[producer].append((update, true))
        partitions[partition].compaction?.keys.open(update)
    }

    /// Records the outcome of a send.
    public mutating func complete(producer: Int, sequence: UInt32, of partition: Int, _ outcome: Outcome) {
        let sequence = Int(sequence)
        switch outcome {
        case .acknowledged(let offset):
            partitions[partition].sends[producer][sequence].fate = .acknowledged
            partitions[partition].sends[producer][sequence].offset = offset
            partitions[partition].compaction?.settle(producer: producer, sequence: sequence, at: offset)
        case .refused:
            partitions[partition].sends[producer][sequence].fate = .refused
            partitions[partition].compaction?.settle(producer: producer, sequence: sequence, at: nil)
        case .unknown: break
        }
    }

    // MARK: consumers

    /// Returns the offset that a consumer must receive next.
    public func position(of consumer: Int, in partition: Int) -> UInt64 { partitions[partition].positions[consumer] }

    /// Records that a consumer moved to another offset. In a compacted topic, its read begins now.
    public mutating func seek(_ consumer: Int, in partition: Int, to offset: UInt64) {
        partitions[partition].positions[consumer] = offset
        partitions[partition].compaction?.keys.beginRead(by: consumer, at: now)
    }

    /// Returns one past the highest offset that any consumer has read.
    public func end(of partition: Int) -> UInt64 { UInt64(partitions[partition].log.count) }

    /// Records that a consumer received a record. `highWatermark` is the first uncommitted offset in the same response.
    public mutating func read(
        _ value: Value, at offset: UInt64, in partition: Int, by consumer: Int, highWatermark: UInt64
    ) {
        found.reads += 1
        let expected = partitions[partition].positions[consumer]
        partitions[partition].positions[consumer] = offset &+ 1
        if offset > expected {
            skip(expected..<offset, in: partition, by: consumer)
        } else if offset < expected {
            found.note(.disorder, "\(partition)/\(offset): a consumer that was at \(expected) got it again")
        }
        if offset >= highWatermark {
            found.note(.uncommittedRead, "\(partition)/\(offset): read, while the high watermark was \(highWatermark)")
        }
        guard offset < Self.offsetsMax else {
            found.note(.unexplained, "\(partition)/\(offset): the offset is far beyond all records sent")
            return
        }
        store(value, at: offset, in: partition)
        if partitions[partition].compaction != nil, partitions[partition].send(of: value) != nil {
            partitions[partition].compaction?.read(value, at: offset, by: consumer)
        }
    }

    /// Judges the offsets that a consumer did not get.
    private mutating func skip(_ hole: Range<UInt64>, in partition: Int, by consumer: Int) {
        guard let findings = partitions[partition].compaction?.skip(hole, by: consumer, time: now) else {
            found.note(.gap, "\(partition)/\(hole.lowerBound): a consumer got offset \(hole.upperBound) instead")
            return
        }
        for finding in findings {
            let anomaly: LogVerdict.Anomaly = finding.deletedValue == nil ? .gap : .resurrected
            found.note(anomaly, "\(partition)/\(finding.offset): \(finding.text)")
        }
    }

    /// Compares a value with what was read at its offset before, or finds out where it comes from.
    private mutating func store(_ value: Value, at offset: UInt64, in partition: Int) {
        let known = partitions[partition].value(at: offset)
        if known == value { return }
        if let known {
            found.note(.inconsistentOffset, "\(partition)/\(offset): \(known.name), later \(value.name)")
            if partitions[partition].send(of: known) != nil {
                partitions[partition].sends[Int(known.producer)][Int(known.sequence)].isRead = false
            }
        }
        let missing = Int(offset) + 1 - partitions[partition].log.count
        if missing > 0 { partitions[partition].log.append(contentsOf: repeatElement(nil, count: missing)) }
        partitions[partition].log[Int(offset)] = value
        guard let send = partitions[partition].send(of: value) else {
            found.note(.unexplained, "\(partition)/\(offset): \(value.name) was never sent, or was altered")
            return
        }
        guard !send.isRead else {
            found.note(.duplicate, "\(partition)/\(offset): \(value.name) is at offset \(send.offset) too")
            return
        }
        partitions[partition].sends[Int(value.producer)][Int(value.sequence)].isRead = true
        if send.fate != .acknowledged {
            partitions[partition].sends[Int(value.producer)][Int(value.sequence)].offset = offset
        }
    }
}

// MARK: the verdict

extension LogChecker {
    /// Returns the verdict on all events so far.
    /// - Parameter reader: the consumer that read all partitions in full after all other events. If nil, a record
    ///   counts as lost only if another one was read at its offset.
    /// - Complexity: O(records).
    public func verdict(after reader: Int?) -> LogVerdict {
        var verdict = found
        for (number, partition) in partitions.enumerated() {
            // In a compacted partition the keys decide what the reader must have got. The last offsets may be holes.
            let end = partition.compaction == nil ? reader.map { partition.positions[$0] } : nil
            for producer in partition.sends.indices {
                Self.judge(partition, number, producer: producer, end: end, into: &verdict)
            }
            guard let reader, let keys = partition.compaction?.keys else { continue }
            for finding in keys.findings(after: reader, time: now) {
                let anomaly: LogVerdict.Anomaly = finding.deletedValue == nil ? .lost : .resurrected
                verdict.note(anomaly, "\(number)/\(finding.offset): \(finding.text)")
            }
        }
        return verdict
    }

    /// Judges one producer's records of one partition, in the order in which they were sent.
    private static func judge(
        _ partition: Partition, _ number: Int, producer: Int, end: UInt64?, into verdict: inout LogVerdict
    ) {
        /// The highest offset that was acknowledged until here.
        var last: UInt64?
        for (sequence, send) in partition.sends[producer].enumerated() {
            let value = Value(
                producer: UInt32(truncatingIfNeeded: producer), sequence: UInt32(truncatingIfNeeded: sequence),
                checksum: send.checksum)
            let place = "\(number)/\(send.offset)"
            let isPastEnd = end.map { send.offset >= $0 } ?? false
            switch send.fate {
            case .refused:
                verdict.sends.error += 1
                if send.isRead { verdict.note(.unexplained, "\(place): \(value.name) was refused, but is stored") }
                continue
            case .acknowledged:
                verdict.sends.ok += 1
                let there = partition.value(at: send.offset)
                if isPastEnd || there != value && !send.isRead && (there != nil || end != nil) {
                    verdict.note(.lost, "\(place): \(value.name) was acknowledged there and is gone")
                } else if there != value, send.isRead {
                    verdict.note(.inconsistentOffset, "\(place): \(value.name) was acknowledged there, read elsewhere")
                }
            case .open:
                verdict.sends.unknown += 1
                guard send.isRead else { continue }
                verdict.unknownStored += 1
                if isPastEnd { verdict.note(.lost, "\(place): \(value.name) was read there and is gone") }
            }
            // A record of unknown outcome may land after its successors, but never before an acknowledged predecessor.
            if let last, send.offset <= last {
                verdict.note(.disorder, "\(place): \(value.name) was sent after the record at offset \(last)")
            }
            if send.fate == .acknowledged { last = max(last ?? 0, send.offset) }
        }
    }
}

extension LogChecker.Value {
    fileprivate var name: String { "record \(sequence) of producer \(producer)" }
}
