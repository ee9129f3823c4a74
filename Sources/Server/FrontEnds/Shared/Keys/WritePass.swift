// The writes that an event loop proposes together, from the first of them until the engine has answered the last. The
// engine answers each run as a whole, and the runs in any order.
import Base
import Cluster
import KeyValue

/// The requests of one pass's writes. Its dispatcher uses it again for a later pass.
///
/// Unchecked: it lives on its event loop. Other threads only call ``post(_:ofRun:)``. What that reads is unchanged
/// from ``close(_:firstNumber:largeBatch:for:)`` until every run is answered.
final class WritePass: @unchecked Sendable {
    /// The engine's answer to one run.
    struct Answer: Sendable {
        let run: Int
        let result: Result<RunAnswer, RequestError>
        /// When the engine handed it over, on the monotonic clock.
        let applied: UInt64
        /// Counts the answers of a ``LargeWrites/Batch`` in the memory budget from that moment on.
        let grant: MemoryGrant?
    }

    /// Where the writes of a run are.
    struct Run {
        /// Their places in ``WritePass/batch``.
        let requests: Range<Int>
        /// The place of the first in ``WritePass/deferrable``; nil unless an entry may defer them.
        let firstDeferrable: Int?
    }

    /// Every write, in the order of the log.
    let batch: RequestBatch
    /// The writes that an entry may defer.
    private(set) var deferrable: [DeferrableWrite] = []
    /// The number of its first run in the ``LoopLane``; nil unless it holds a write of a pipeline.
    private(set) var firstNumber: UInt64?
    private var runs: [Run] = []
    /// Empty unless a write may be deferred.
    private var proposed: [WriteRun] = []
    private let mailbox: OpenRequests.Mailbox
    private let memory: MemoryBudget
    private var largeBatch: LargeWrites.Batch?
    private var unansweredRuns: Int = 0
    /// Nil unless runs are with the engine, which breaks the cycle.
    private var dispatcher: KeyDispatcher?

    init(of open: OpenRequests) {
        (batch, mailbox, memory) = (RequestBatch(of: open), open.mailbox, open.output.memory)
    }

    func keep(_ write: DeferrableWrite) { deferrable.append(write) }

    /// Notes which runs the writes have become. Their answers go to `dispatcher`.
    func close(
        _ proposed: [WriteRun], firstNumber: UInt64?, largeBatch: LargeWrites.Batch?, for dispatcher: KeyDispatcher
    ) {
        self.firstNumber = firstNumber
        var (start, deferrableCount) = (0, 0)
        for place in proposed.indices {
            let (count, isDeferrable) = (proposed[place].count, proposed[place].isDeferrable)
            runs.append(Run(requests: start..<start + count, firstDeferrable: isDeferrable ? deferrableCount : nil))
            start += count
            if isDeferrable { deferrableCount += count }
        }
        assert((start, deferrableCount) == (batch.count, deferrable.count), "answers find requests by their places")
        if deferrableCount > 0 { self.proposed = proposed }
        (self.largeBatch, self.dispatcher, unansweredRuns) = (largeBatch, dispatcher, runs.count)
    }

    /// The writes of a run, to propose again those that an entry has deferred.
    func writes(ofRun run: Int) -> [EncodedWrite] { proposed[run].writes }

    /// Passes the answer to a run on to the event loop. Any thread may call it.
    func post(_ result: Result<RunAnswer, RequestError>, ofRun run: Int) {
        let grant = largeBatch == nil ? nil : MemoryGrant(result.memoryBytes, for: .answers, in: memory)
        mailbox.post(.run(self, Answer(run: run, result: result, applied: MonotonicClock.now(), grant: grant)))
    }

    func deliver(_ answer: Answer) {
        guard let dispatcher else { return assertionFailure("the engine answers each run once") }
        dispatcher.finish(runs[answer.run], of: self, with: answer)
        largeBatch?.note(answer.result, ofRuns: runs.count)
        unansweredRuns -= 1
        guard unansweredRuns == 0 else { return }
        batch.reset()
        runs.removeAllForReuse()
        if !deferrable.isEmpty {
            deferrable.removeAllForReuse()
            proposed = []
        }
        (largeBatch, self.dispatcher) = (nil, nil)
        dispatcher.reuse(self)
    }
}
