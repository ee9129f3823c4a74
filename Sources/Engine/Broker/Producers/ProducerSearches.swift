// Judges the batches of evicted producers by reading the log. Refusing them as unknown would not do: Kafka's clients
// answer that with a new epoch, in which they store the batch again. A search must never run on the host's
// thread.
import Cluster
import Records
import SegmentedLog
import Synchronization

/// The running and finished searches of one partition.
final class ProducerSearches: Sendable {
    /// A batch to judge. The answer depends only on committed records, so it stays true.
    struct Question: Hashable, Sendable {
        let producer: RecordBatch.Producer
        let count: UInt32
        let trace: EvictedProducers.Trace
        /// The batch's base timestamp.
        let time: Int64
    }

    enum Answer: Sendable {
        case verdict(ProducerVerdict)
        /// The search is running. Ask again in a moment.
        case wait
        /// The search is slow or has failed. Nothing was written, and the producer may send the batch again.
        case failure(RequestError)
    }

    private struct State {
        /// How often each running search was asked for.
        var running: [Question: Int] = [:]
        var finished: [Question: Answer] = [:]
    }

    /// How often a batch waits for its search, and all later batches with it. Then its producer is told to retry, and
    /// the search goes on.
    static let waitsMax: Int = 200
    /// The searches that run at once, so that other reads find a thread. A further producer is told to retry.
    private static let runningMax: Int = 2
    /// The answers that are kept. One more drops them all; a batch that still needs one starts its search again.
    private static let finishedMax: Int = 1024
    private static let busy: Answer = .failure(
        .unavailable("the partition is reading its log for the earlier batches of a producer; try again"))

    private let log: SegmentedLog
    private let blocking: any BlockingExecutor
    private let damaged: @Sendable (SegmentedLogError) -> Void
    private let state: Mutex<State> = Mutex(State())

    init(log: SegmentedLog, blocking: any BlockingExecutor, damaged: @escaping @Sendable (SegmentedLogError) -> Void) {
        (self.log, self.blocking, self.damaged) = (log, blocking, damaged)
    }

    /// Starts a search, unless one is running or has finished. Returns at once; safe on the host's thread.
    func answer(_ question: Question) -> Answer {
        let known = state.withLock { state -> Answer? in
            if let answer = state.finished[question] {
                if case .failure = answer { state.finished[question] = nil }
                return answer
            }
            if let waits = state.running[question] {
                state.running[question] = waits + 1
                return waits < Self.waitsMax ? Answer.wait : Self.busy
            }
            guard state.running.count < Self.runningMax else { return Self.busy }
            state.running[question] = 1
            return nil
        }
        if let known { return known }
        guard !blocking.offer({ [self] in search(question) }) else { return .wait }
        state.withLock { $0.running[question] = nil }
        return Self.busy
    }

    private func search(_ question: Question) {
        let answer: Answer
        do throws(SegmentedLogError) {
            answer = .verdict(try verdict(on: question))
        } catch {
            if error.isUnreadable { damaged(error) }
            answer = .failure(
                .storage("the earlier batches of producer \(question.producer.id) can't be read: \(error)"))
        }
        state.withLock { state in
            if state.finished.count >= Self.finishedMax { state.finished = [:] }
            state.running[question] = nil
            state.finished[question] = answer
        }
    }

    private typealias Found = (producer: RecordBatch.Producer, count: UInt32, baseOffset: UInt64)

    /// Reads backwards in growing steps: first to the producer's last batch, and then on while the batch in question
    /// may be one of the four before it. The trace decides if compaction or retention has taken those from the log.
    private func verdict(on question: Question) throws(SegmentedLogError) -> ProducerVerdict {
        let offsets = question.trace.offsets
        var found: [Found] = []
        var verdict = ProducerVerdict.write
        var (end, step): (UInt64, UInt64) = (offsets.upperBound, 1)
        while true {
            let first = log.firstOffset
            let bottom = found.isEmpty ? max(first, offsets.lowerBound) : first
            guard end > bottom else {
                guard found.isEmpty ? first > offsets.lowerBound : first > 0 else { return verdict }
                guard found.isEmpty else { return .forgotten(question.producer) }
                return question.trace.verdict(for: question.producer, count: question.count, time: question.time)
            }
            do throws(SegmentedLogError) {
                let read = try batches(of: question.producer.id, in: end - min(step, end - bottom)..<end)
                (found, end) = (Array((read.found + found).suffix(ProducerHistory.batchesMax)), read.start)
            } catch {
                // Retention may have taken away the segment that was just being read.
                if log.firstOffset == first { throw error }
            }
            step = min(2 * step, offsets.upperBound)
            guard let oldest = found.first else { continue }
            var history = ProducerHistory(oldest.producer, count: oldest.count, at: oldest.baseOffset)
            for batch in found.dropFirst() { history.append(batch.producer, count: batch.count, at: batch.baseOffset) }
            verdict = history.verdict(for: question.producer, count: question.count)
            guard oldest.producer.epoch == history.epoch, history.mayLack(question.producer) else { return verdict }
        }
    }

    /// A producer's last batches in a range, and where the range's first batch starts.
    private func batches(
        of id: Int64, in offsets: Range<UInt64>
    ) throws(SegmentedLogError) -> (found: [Found], start: UInt64) {
        var found: [Found] = []
        var start = offsets.lowerBound
        try log.visitRecords(
            from: offsets.lowerBound, belowOffset: offsets.upperBound, payloadBytes: RecordBatchView.headerBytes
        ) { header, head in
            start = min(start, header.baseOffset)
            let producer = RecordBatchView.producer(ofHead: head)
            guard producer.id == id, producer.isIdempotent else { return }
            if found.count == ProducerHistory.batchesMax { found.removeFirst() }
            found.append((producer, header.recordCount, header.baseOffset))
        }
        return (found, start)
    }
}
