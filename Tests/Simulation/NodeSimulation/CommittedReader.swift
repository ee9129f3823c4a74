// A consumer of one partition's committed records. Every answer goes through the oracle.
import Broker
import Cluster
import GroupService
import Records
import StrataNode

final class CommittedReader {
    enum Style: CaseIterable {
        /// Our clients, for which the broker drops markers and aborted records.
        case own
        /// The same, at any replica.
        case follower
        /// Kafka's clients, which apply the list of aborted transactions themselves.
        case kafka
    }

    struct Answer: Sendable {
        /// The leader's term; only Kafka's clients learn it.
        let term: UInt64?
        let batches: FetchedBatches
    }

    let partition: NamedPartition
    let start: UInt64
    private let style: Style
    private let oracle: TransactionOracle
    private(set) var position: UInt64
    private(set) var records: [LabeledRecord] = []
    /// The last stable offset of the newest leader.
    private var newest: (term: UInt64, stableOffset: UInt64) = (0, 0)

    init(_ style: Style, of partition: NamedPartition, from start: UInt64 = 0, oracle: TransactionOracle) {
        (self.style, self.partition, self.start, self.position, self.oracle) = (style, partition, start, start, oracle)
    }

    func fetch(maxBytes: Int, waitMilliseconds: UInt32 = 0) -> SimulatedCall<Answer> {
        let (topic, number, offset, style) = (partition.topic, partition.partition, position, style)
        return SimulatedCall(target: style == .follower ? .anyReplica(partition) : .leader(partition)) { node, done in
            guard style == .kafka else {
                return node.broker.fetch(
                    topic: topic, partition: number, offset: offset, maxBytes: maxBytes,
                    waitMilliseconds: waitMilliseconds, from: style == .own ? .leader : .any
                ) { done($0.map { Answer(term: nil, batches: $0) }) }
            }
            let position = FetchPosition(topic: topic, partition: number, offset: offset, maxBytes: maxBytes)
            node.broker.fetch([position], maxBytes: maxBytes, isolation: .committed) { found in
                done(found.parts[0].batches.map { Answer(term: found.parts[0].term, batches: $0) })
            }
        } succeeded: { [self] answer in
            do { try consume(answer) } catch { oracle.report("bad answer: \(partition.name) at \(offset): \(error)") }
        }
    }

    private func consume(_ answer: Answer) throws {
        let found = answer.batches
        let (all, next) = style == .kafka ? try filter(found) : (try Self.decode(found.bytes), found.nextOffset)
        let new = all.filter { $0.offset >= position }
        let stable = style == .kafka ? found.stableOffset : found.highWatermark
        if next > max(stable, position) { oracle.report("bad answer: \(partition.name) was read beyond \(stable)") }
        if let term = answer.term, term >= newest.term {
            if stable < newest.stableOffset {
                oracle.report("falling stable offset: \(newest.stableOffset) to \(stable) of \(partition.name)")
            }
            newest = (term, stable)
        }
        position = max(position, next)
        records += new
        // Retention may remove the first records of an open transaction. The stable offset is then the log's start.
        oracle.observe(new, stableOffset: stable > found.logStartOffset ? stable : 0, in: partition)
    }

    /// Decodes as released clients do, which refuse holes in a batch. A marker has no label, so it is unknown.
    private static func decode(_ bytes: [UInt8]) throws -> [LabeledRecord] {
        try RecordBatchView.batches(in: bytes).flatMap { try $0.records() }.map {
            LabeledRecord(
                offset: $0.offset, label: $0.headers.first?.key ?? "",
                key: String(decoding: $0.key ?? [], as: UTF8.self))
        }
    }

    /// Does what `CompletedFetch` does in Java's client: a producer's batches are dropped from the first offset of its
    /// aborted transaction to its next abort marker. The next offset comes from the batches alone.
    private func filter(_ found: FetchedBatches) throws -> (records: [LabeledRecord], next: UInt64) {
        var pending = found.aborted.sorted { $0.firstOffset < $1.firstOffset }[...]
        var (rest, kept, next, aborting) = (found.bytes[...], [UInt8](), position, Set<Int64>())
        while let batch = SparseBatch(firstOf: rest), let content = SparseRecords(batch) {
            (rest, next) = (rest.dropFirst(batch.bytes.count), batch.offsets.upperBound)
            let attributes = batch.bytes[batch.bytes.startIndex + 22]
            let producer = batch.bytes.dropFirst(43).prefix(8).reduce(Int64(0)) { $0 << 8 | Int64($1) }
            while producer >= 0, let first = pending.first, first.firstOffset < next {
                aborting.insert(pending.removeFirst().producerID)
            }
            if attributes & 0x20 != 0 {
                content.visit { marker in
                    if marker.key.map(Array.init) == [0, 0, 0, 0] { aborting.remove(producer) }
                    return false
                }
            } else if attributes & 0x10 == 0 || !aborting.contains(producer) {
                _ = content.appendDense(from: 0, to: &kept, bytesMax: .max)
            }
        }
        if !rest.isEmpty { oracle.report("bad answer: a batch of \(partition.name) after \(next) can't be read") }
        return (try Self.decode(kept), next)
    }
}
