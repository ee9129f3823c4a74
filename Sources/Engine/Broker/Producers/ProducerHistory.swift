// The recent batches of one idempotent producer in one partition, and the check of its next batch. The check depends
// only on this history, so all nodes accept the same batches. It must never accept a batch that is already in the log,
// nor call a batch written that may not be.
package import Cluster
import Records

/// What is to be done with a batch of an idempotent producer.
package enum ProducerVerdict: Hashable, Sendable {
    /// The batch is new and may be appended.
    case write
    /// The batch is already in the log at this offset.
    case duplicate(baseOffset: UInt64)
    /// The batch has a stale epoch or a wrong sequence number.
    case refuse(RequestError)

    /// The refusal of a batch that may be among the records which the log has lost. Kafka's clients don't resend it.
    static func forgotten(_ producer: RecordBatch.Producer) -> Self {
        .refuse(
            .invalid(
                .forgottenProducer,
                "producer \(producer.id) may have written sequence \(producer.baseSequence) before, but those records "
                    + "were compacted or removed; this attempt wrote nothing: go on with a new producer id"))
    }
}

/// The newest batches of one producer, all of one epoch.
struct ProducerHistory: Equatable, Sendable {
    struct Batch: Hashable, Sendable {
        /// 0 to 2^31 - 1, then wraps to 0.
        var firstSequence: UInt32
        /// Records, each of which takes a sequence number.
        var count: UInt32
        var baseOffset: UInt64

        init(firstSequence: UInt32, count: UInt32, baseOffset: UInt64) {
            self.firstSequence = firstSequence
            self.count = count
            self.baseOffset = baseOffset
        }

        fileprivate init(_ producer: RecordBatch.Producer, _ count: UInt32, _ baseOffset: UInt64) {
            self.init(
                firstSequence: UInt32(bitPattern: producer.baseSequence), count: count, baseOffset: baseOffset)
        }

        /// The sequence number after its last record.
        var endSequence: UInt32 { (firstSequence &+ count) & ProducerHistory.sequenceMask }
    }

    /// Kafka clients have at most this many batches in flight.
    static let batchesMax = 5
    private static let sequenceMask: UInt32 = 0x7fff_ffff

    private(set) var epoch: Int16
    /// The first `batchCount` are in use, oldest first. They are stored inline, so a copy allocates nothing.
    private var slots: InlineArray<5, Batch>
    private var batchCount: Int = 1
    /// How many sequence numbers before the end of the newest batch are known to be in the log, without a gap.
    ///
    /// A producer may begin at any number, so lower ones prove nothing. The encoding omits this count: a decoded
    /// history vouches only for its own batches.
    private var writtenCount: UInt32

    /// Begins with a producer's first batch, of `count` records.
    init(_ producer: RecordBatch.Producer, count: UInt32, at baseOffset: UInt64) {
        epoch = producer.epoch
        slots = InlineArray(repeating: Batch(producer, count, baseOffset))
        writtenCount = count
    }

    /// - Parameter batches: oldest first, at least one and at most ``batchesMax``.
    init(epoch: Int16, batches: [Batch]) {
        precondition(!batches.isEmpty && batches.count <= Self.batchesMax, "a history holds 1 to 5 batches")
        self.epoch = epoch
        slots = InlineArray(repeating: batches[0])
        writtenCount = batches[0].count
        for batch in batches.dropFirst() { append(batch) }
    }

    /// Compares what the encoding holds.
    static func == (left: Self, right: Self) -> Bool { left.epoch == right.epoch && left.batches == right.batches }

    /// Oldest first, never empty.
    var batches: [Batch] { (0..<batchCount).map { slots[$0] } }
    var newest: Batch { slots[batchCount - 1] }

    /// The sequence number of the newest record.
    var lastSequence: UInt32 { (newest.endSequence &- 1) & Self.sequenceMask }

    /// Adds the producer's next batch. Those of another epoch are forgotten.
    mutating func append(_ producer: RecordBatch.Producer, count: UInt32, at baseOffset: UInt64) {
        if producer.epoch != epoch {
            epoch = producer.epoch
            batchCount = 0
        }
        append(Batch(producer, count, baseOffset))
    }

    private mutating func append(_ batch: Batch) {
        let before = batchCount > 0 && newest.endSequence == batch.firstSequence ? writtenCount : 0
        // Sequence numbers wrap, so at most half of them can count as already written.
        writtenCount = UInt32(min(UInt64(before) + UInt64(batch.count), UInt64(Self.sequenceMask / 2)))
        if batchCount == Self.batchesMax {
            for place in 1..<batchCount { slots[place - 1] = slots[place] }
        } else {
            batchCount += 1
        }
        slots[batchCount - 1] = batch
    }

    /// Whether all `count` sequence numbers of a batch are known to be in the log.
    func covers(_ producer: RecordBatch.Producer, count: UInt32) -> Bool {
        let behind = (newest.endSequence &- UInt32(bitPattern: producer.baseSequence)) & Self.sequenceMask
        return producer.epoch == epoch && count <= behind && behind <= writtenCount
    }

    /// Whether a batch comes before those that are known, while the history has capacity for more. It may then be one
    /// of the producer's last five, which was written before an eviction.
    func mayLack(_ producer: RecordBatch.Producer) -> Bool {
        let behind = (slots[0].firstSequence &- UInt32(bitPattern: producer.baseSequence)) & Self.sequenceMask
        return producer.epoch == epoch && batchCount < Self.batchesMax && behind > 0 && behind <= Self.sequenceMask / 2
    }

    /// Judges the producer's next batch, of `count` records.
    func verdict(for producer: RecordBatch.Producer, count: UInt32) -> ProducerVerdict {
        let first = UInt32(bitPattern: producer.baseSequence)
        guard producer.epoch >= epoch else {
            return .refuse(
                .invalid(
                    .staleProducerEpoch,
                    "producer \(producer.id) is at epoch \(epoch), but this batch has epoch \(producer.epoch): "
                        + "another instance has taken over, so stop this one"))
        }
        guard producer.epoch == epoch else {
            return first == 0 ? .write : Self.gap(producer, expected: 0)
        }
        if let known = (0..<batchCount).last(where: { slots[$0].firstSequence == first && slots[$0].count == count }) {
            return .duplicate(baseOffset: slots[known].baseOffset)
        }
        let expected = newest.endSequence
        if first == expected { return .write }
        guard covers(producer, count: count) else { return Self.gap(producer, expected: expected) }
        return .refuse(
            .invalid(
                .duplicateSequence,
                "producer \(producer.id) has written sequence \(first) before, and only its last \(Self.batchesMax) "
                    + "batches are remembered; nothing was written again"))
    }

    private static func gap(_ producer: RecordBatch.Producer, expected: UInt32) -> ProducerVerdict {
        .refuse(
            .invalid(
                .outOfOrderSequence,
                "producer \(producer.id) sent sequence \(producer.baseSequence) where \(expected) was expected, so "
                    + "this attempt wrote nothing: send the batches in order, or start again with a new producer id"))
    }
}
