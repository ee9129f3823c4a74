// The batches of idempotent producers that a leader has proposed and not yet applied. With the producer table they
// predict the log's content, so a batch that is resent while in flight is not stored twice. Used on the host's thread;
// valid for one term.
import Cluster
import Raft
import Records

struct ProposedBatches {
    private struct Batch {
        var index: LogIndex
        var baseOffset: UInt64
        var producer: RecordBatch.Producer
        var count: UInt32
    }

    private(set) var term: Term = 0
    /// In the order of the log; those in front of `head` are applied.
    private var batches: [Batch] = []
    private var head = 0
    /// The history that each producer will have once these batches are applied.
    private var histories: [Int64: (history: ProducerHistory, underWay: Int)] = [:]

    init(term: Term = 0) { self.term = term }

    /// Nil if the producer has no batch in flight; the producer table is then up to date.
    func history(of id: Int64) -> ProducerHistory? { histories[id]?.history }

    /// The entry of a batch that is under way.
    func index(ofBatchAt baseOffset: UInt64) -> LogIndex? {
        batches[head...].first { $0.baseOffset == baseOffset }?.index
    }

    /// A batch of `count` records is proposed.
    /// - Parameter known: the producer's history before this batch, including batches in flight.
    mutating func append(
        _ producer: RecordBatch.Producer, count: UInt32, at place: LogPlace, after known: ProducerHistory?
    ) {
        assert(
            batches[head...].last.map { $0.index <= place.index && $0.baseOffset <= place.baseOffset } ?? true,
            "batches are proposed in the order of the log")
        assert(histories[producer.id].map { $0.history == known } ?? true, "a batch is judged by the batches in flight")
        assert(producer.epoch >= known?.epoch ?? .min, "no batch of a fenced epoch is proposed")
        assert(
            known.map {
                UInt32(bitPattern: producer.baseSequence) == ($0.epoch == producer.epoch ? $0.newest.endSequence : 0)
            } ?? true, "a proposed batch continues its producer's sequence, or begins an epoch at 0")
        batches.append(Batch(index: place.index, baseOffset: place.baseOffset, producer: producer, count: count))
        note(batches[batches.count - 1], after: known)
    }

    private mutating func note(_ batch: Batch, after known: ProducerHistory?) {
        let (id, count, offset) = (batch.producer.id, batch.count, batch.baseOffset)
        let before = histories[id]
        var history = before?.history ?? known
        history?.append(batch.producer, count: count, at: offset)
        histories[id] = (
            history ?? ProducerHistory(batch.producer, count: count, at: offset), (before?.underWay ?? 0) + 1
        )
    }

    /// Drops the batches through `index`, which are now in the producer table.
    mutating func removeApplied(through index: LogIndex) {
        while head < batches.count, batches[head].index <= index {
            let id = batches[head].producer.id
            assert(histories[id] != nil, "each batch in flight counts in the history of its producer")
            if let (history, underWay) = histories.removeValue(forKey: id), underWay > 1 {
                histories[id] = (history, underWay - 1)
            }
            head += 1
        }
        assert(head < batches.count || histories.isEmpty, "without batches in flight, only the producer table counts")
        guard head * 2 > batches.count else { return }
        batches.removeFirst(head)
        head = 0
    }

    /// The entries from `index` on were not proposed after all.
    /// - Parameter applied: returns a producer's applied history.
    mutating func withdraw(from index: LogIndex, applied: (Int64) -> ProducerHistory?) {
        let left = batches[head...].prefix { $0.index < index }
        guard left.count < batches.count - head else { return }
        batches = Array(left)
        head = 0
        histories = [:]
        for batch in batches {
            note(batch, after: histories[batch.producer.id] == nil ? applied(batch.producer.id) : nil)
        }
    }
}
