// Delays reads of large values while answers have taken their part of the node's memory. A read's size is known only
// once it is done, so its value is dropped, its size waits in the budget's queue, and it is read again later.
import Cluster
import KeyValue
import NIOCore

/// The waiting reads of one event loop. They count as open requests, and keep their deadlines.
final class LargeReads {
    /// An answer of at most this size passes the larger ones that wait, and may overdraw the limit of answers by an
    /// eighth. A larger one waits for memory until its deadline.
    static let briefBytesMax: Int = 256 << 10
    /// How often the queue is told the time.
    private static let period: TimeAmount = .milliseconds(20)

    private let open: OpenRequests
    private let memory: MemoryBudget
    private var isAdvanceDue: Bool = false

    init(_ open: OpenRequests) { (self.open, memory) = (open, open.output.memory) }

    /// Whether an answer of this size may be made now.
    /// - Parameter grant: what the read has got by waiting. Its value may have grown since.
    func admits(_ bytes: Int, with grant: MemoryGrant? = nil) -> Bool {
        bytes <= max(MemoryBudget.smallBytesMax, 2 * (grant?.bytes ?? 0))
            || memory.admits(bytes, for: .answers, by: Claimant(bytes <= Self.briefBytesMax ? .brief : .reading))
    }

    /// The key is copied.
    func enqueue(_ read: consuming OpenRequest, key: UnsafeRawBufferPointer, bytes: Int, for reads: ConfirmedReads) {
        var claimant = Claimant(bytes <= Self.briefBytesMax ? .brief : read.request.client.rank)
        (claimant.arrival, claimant.deadline) = (
            read.request.begun, open.loop.now.uptimeNanoseconds + read.request.timeout
        )
        let batch = RequestBatch(of: open)
        read.grant = nil
        batch.append(read, key: key)
        let granted = open.mailbox.callback { (grant: MemoryGrant) in
            batch.drain { _, waiter, key in
                var read = waiter
                read.grant = grant
                reads.serve(read, key: key)
            }
        }
        memory.wait(for: bytes, of: .answers, by: claimant, granted: granted)
        advance()
    }

    private func advance() {
        memory.advance(.answers, to: open.loop.now.uptimeNanoseconds)
        guard memory.waitingCount(for: .answers) > 0, !exchange(&isAdvanceDue, with: true) else { return }
        open.loop.assumeIsolated().scheduleTask(in: Self.period) { [self] in
            isAdvanceDue = false
            advance()
        }
    }
}

extension KeyAnswer {
    /// About the memory that the answer's keys and values take.
    var memoryBytes: Int {
        switch self {
        case .value(let value): value?.count ?? 0
        case .keyspace(let answer): answer.memoryBytes
        case .number, .failed, .refused: 0
        }
    }
}

extension KeyspaceAnswer {
    var memoryBytes: Int {
        switch outcome {
        case .transaction(_, let results): Self.memoryBytes(of: results)
        case .lease(let lease): lease.keys.reduce(0) { $0 + $1.count }
        case .leases(let ids): ids.count * MemoryLayout<Int64>.size
        case .done, .refused: 0
        }
    }

    private static func memoryBytes(of results: [StepResult]) -> Int {
        results.reduce(0) { bytes, result in
            guard case .transaction(_, let nested) = result else { return bytes + result.answerBytes }
            return bytes + memoryBytes(of: nested)
        }
    }
}
