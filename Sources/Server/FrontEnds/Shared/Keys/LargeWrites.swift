// Slows writes that return values, on a node that is short of memory. Their answers are made when their entry is
// applied, and can't wait then. So they wait before they are proposed, and go to the log in batches (``Batch``):
//
//   the reservation `results` - memory for answers as large as the last ones - one pass - the engine's answers
//
// An entry bounds its answers, and defers the other writes, which then wait here again.
import Base
import Cluster
import KeyValue
import NIOCore

/// The writes of one event loop that wait for a batch, oldest first. They count as open requests.
final class LargeWrites {
    /// The reservation and the memory that the writes of one pass hold until the engine has answered them.
    final class Batch {
        private var held: (reservation: MemoryGrant, grant: MemoryGrant, writes: LargeWrites)?
        fileprivate var writesLeft: Int
        fileprivate var requestBytesLeft: Int = LargeWrites.batchRequestBytesMax
        private var answeredRuns: Int = 0
        private var largestBytes: Int = 0

        fileprivate init(of writes: LargeWrites, _ reservation: MemoryGrant, _ grant: MemoryGrant, count: Int) {
            (held, writesLeft) = ((reservation, grant, writes), count)
        }

        fileprivate var hasCapacity: Bool { writesLeft > 0 && requestBytesLeft > 0 }

        /// Notes the answer to one of the pass's runs. The last one ends the batch.
        func note(_ result: Result<RunAnswer, RequestError>, ofRuns count: Int) {
            if case .success(.each(let answers)) = result {
                largestBytes = answers.reduce(largestBytes) { max($0, $1.bytes.count) }
            }
            answeredRuns += 1
            if answeredRuns == count { held.take()?.writes.note(largestBytes: largestBytes) }
        }
    }

    typealias Waiter = (write: WriteOrder.Waiter, order: WriteOrder?)

    /// A batch is full once it has this many writes, or this many bytes of requests, or expects this many bytes of
    /// answers. It always takes one write. The other writes wait for a later batch.
    static let batchWritesMax: Int = 1024
    static let batchRequestBytesMax: Int = 256 << 10
    static let batchAnswerBytesMax: Int = 4 << 20

    private let open: OpenRequests
    private let memory: MemoryBudget
    private let isSmallNode: Bool
    /// Gets each waiter once: when a batch admits it, or when its deadline has passed.
    private let resume: (Waiter) -> Void
    private var waiting: CircularBuffer<Waiter> = CircularBuffer()
    /// The batch of this pass.
    private var batch: Batch?
    /// The size to expect of an answer. It halves with each batch that has only smaller answers.
    private var expectedBytes: Int = 0
    /// Whether the loop waits for the reservation, or for memory. In the second case it may have a ticket.
    private var isAsking: Bool = false
    private var ticket: MemoryBudget.Ticket?
    private var isSweepDue: Bool = false

    init(_ open: OpenRequests, resume: @escaping (Waiter) -> Void) {
        (self.open, memory, self.resume) = (open, open.output.memory, resume)
        isSmallNode = open.output.memory.ceilingBytes(of: .answers) < OutputBudget.defaultBytesMax
    }

    /// Whether writes that return values need a batch.
    var isScarce: Bool { isSmallNode || memory.availableBytes(for: .answers) < memory.usedBytes(of: .answers) }

    /// Whether a write may join this pass. A write that needs a batch is then counted in the current one.
    func admits(_ write: PendingWrite) -> Bool {
        guard write.mayWaitForMemory, isScarce else { return true }
        guard let batch, batch.hasCapacity else { return false }
        batch.writesLeft -= 1
        batch.requestBytesLeft -= write.byteCount
        return true
    }

    func enqueue(_ waiter: Waiter) {
        waiting.append(waiter)
        ask()
        scheduleSweep()
    }

    /// Ends the pass, and returns its batch.
    func endPass() -> Batch? {
        guard let ended = batch.take() else { return nil }
        ask()
        return ended
    }

    private func ask() {
        guard !isAsking, batch == nil, !waiting.isEmpty else { return }
        isAsking = true
        // The largest answer, encoded and decoded.
        let granted = open.mailbox.callback { [self] (reservation: MemoryGrant) in askForMemory(with: reservation) }
        memory.wait(for: 2 * KeyspaceLimits.answerBytesMax, of: .results, granted: granted)
    }

    private func askForMemory(with reservation: MemoryGrant) {
        guard !waiting.isEmpty else { return isAsking = false }
        guard expectedBytes > MemoryBudget.smallBytesMax else {
            return begin(
                Batch(of: self, reservation, MemoryGrant(for: .answers, in: memory), count: Self.batchWritesMax))
        }
        // An idle budget grants any claim, so the claim itself must fit.
        let bytesMax = min(Self.batchAnswerBytesMax, memory.shareBytes(of: .answers))
        let count = max(1, min(waiting.count, bytesMax / expectedBytes))
        let granted = open.mailbox.callback { [self] (grant: MemoryGrant) in
            if RequestMutant.isOn(.keptGrant) { memory.change(.answers, by: grant.bytes) }
            begin(Batch(of: self, reservation, grant, count: count))
        }
        ticket = memory.wait(for: count * expectedBytes, of: .answers, granted: granted)
    }

    private func note(largestBytes: Int) { expectedBytes = max(largestBytes, expectedBytes / 2) }

    private func begin(_ new: Batch) {
        (batch, isAsking, ticket) = (new, false, nil)
        while new.hasCapacity, let next = waiting.popFirst() { resume(next) }
        // The pass ends in a task that was queued before this one, unless no write has joined it.
        open.loop.assumeIsolated().execute { [self, weak new] in if let new, batch === new { _ = endPass() } }
    }

    private func scheduleSweep() {
        guard !exchange(&isSweepDue, with: true) else { return }
        open.loop.assumeIsolated().scheduleTask(in: .milliseconds(PendingRequests.sweepMilliseconds)) { [self] in
            open.deliver { sweep(now: open.now()) }
            isSweepDue = false
            if !waiting.isEmpty { scheduleSweep() }
        }
    }

    private func sweep(now: UInt64) {
        let expired = waiting.filter { $0.write.open.deadline <= now }
        waiting = CircularBuffer(waiting.filter { $0.write.open.deadline > now })
        for waiter in expired { resume(waiter) }
        guard waiting.isEmpty, let ticket, memory.cancel(ticket) else { return }
        (isAsking, self.ticket) = (false, nil)
    }
}

extension Result<RunAnswer, RequestError> {
    /// The memory that the encoded answers take.
    var memoryBytes: Int {
        guard case .success(.each(let answers)) = self else { return 0 }
        return answers.reduce(0) { $0 + $1.bytes.capacity }
    }
}

extension PendingWrite {
    /// Whether the write waits for a batch while the node is short of memory.
    var mayWaitForMemory: Bool {
        switch self {
        case .new(.keyspace(.transaction(let transaction), _, _)):
            // Other writes wait for the end of a reservation, and may hold all of `results` meanwhile.
            transaction.reservation == nil && transaction.returnsValues
        case .new: false
        case .deferred(_, _, let mayWaitForMemory): mayWaitForMemory
        }
    }
}

extension KeyTransaction {
    /// Whether the answer may be much larger than the request. The usual compare-and-put, which reads its one key if it
    /// fails, does not count.
    fileprivate var returnsValues: Bool {
        guard traits.contains(.returnsValues) else { return false }
        guard failure.count == 1, case .range(let query) = failure[0].bare, case .key = query.range else { return true }
        return success.contains { $0.traits.contains(.returnsValues) }
    }
}
