// Delays reads of large values while answers have taken their part of the node's memory. A read's size is known only
// once it is done, so its value is dropped and read again later. No read waits behind one of a larger class:
//
//   small     never waits
//   medium    passes all waiters, and may overdraw the budget a little
//   large     waits in the budget's queue, with the large answers of the other protocols
//
// Nothing tells whether a waiting client will read its answer, and one that does not holds it until it is cut. So the
// oldest and the newest large read are served alternately. And while the queue stands still, a reserve opens little by
// little for reads that come late. A client that reads gives that memory back at once.
import Cluster
import KeyValue
import NIOCore

/// The waiting reads of one event loop, oldest first. They count as open requests, and keep their deadlines.
final class LargeReads {
    /// An answer of at most this size never waits for memory.
    static let smallBytesMax: Int = MemoryBudget.smallBytesMax
    /// An answer of at most this size passes the larger ones that wait, and may overdraw the limit of answers by an
    /// eighth. A larger one waits for memory until its deadline.
    static let mediumBytesMax: Int = 256 << 10
    /// Any loop may free the memory, and a timer spares each write the search for waiters.
    private static let period: TimeAmount = .milliseconds(2)
    /// A read is late if others have been waiting for this long.
    private static let lateTime: TimeAmount = .milliseconds(200)
    /// While clients that don't read block the queue, the newest large reads may overdraw the limit of answers by one
    /// part in this many. That reserve is below an eighth, so medium reads still find memory.
    private static let reserveShares: Int = 10
    /// The reserve grows over this time, after which clients that don't read are disconnected. It closes soon
    /// afterwards, so that late reads can't starve the queue.
    private static let openingTime: TimeAmount = .seconds(Int64(OutputBudget.holdSecondsMax))
    private static let closingTime: TimeAmount = openingTime + .seconds(2)

    /// The batch is one read.
    private typealias Waiter = (batch: RequestBatch, bytes: Int, begun: UInt64, isLate: Bool)

    private let open: OpenRequests
    private let memory: MemoryBudget
    private var medium: CircularBuffer<Waiter> = CircularBuffer()
    private var large: CircularBuffer<Waiter> = CircularBuffer()
    /// Set while a large read has asked the budget. It has no ticket if the grant is on its way.
    private var asked: (batch: RequestBatch, ticket: MemoryBudget.Ticket?, since: NIODeadline)?
    /// Since when large reads have been waiting without a break.
    private var busySince: NIODeadline = .distantPast
    private var isNewestNext: Bool = false
    private var isResumeDue: Bool = false

    init(_ open: OpenRequests) { (self.open, memory) = (open, open.output.memory) }

    /// Whether an answer of this size may be made now.
    /// - Parameter grant: what the read has got by waiting. Its value may have grown since.
    func admits(_ bytes: Int, with grant: MemoryGrant? = nil) -> Bool {
        if bytes <= max(Self.smallBytesMax, 2 * (grant?.bytes ?? 0)) { return true }
        if bytes <= Self.mediumBytesMax { return medium.isEmpty && hasCapacityForMedium }
        return asked == nil && large.isEmpty && memory.admits(bytes, for: .answers)
    }

    private var hasCapacityForMedium: Bool {
        let limit = memory.limitBytes(of: .answers)
        return memory.usedBytes(of: .answers) < limit + limit / 8
    }

    /// The key is copied.
    func enqueue(_ read: consuming OpenRequest, key: UnsafeRawBufferPointer, bytes: Int, for reads: ConfirmedReads) {
        let (batch, begun) = (RequestBatch(of: open), read.request.begun)
        read.grant = nil
        batch.append(read, key: key)
        if bytes <= Self.mediumBytesMax {
            medium.append((batch, bytes, begun, isLate: false))
        } else {
            if asked == nil, large.isEmpty { busySince = open.loop.now }
            // By arrival: a read that comes from the disk, or from the middle of a pipeline, is not the newest.
            let place = large.lastIndex { $0.begun <= begun }.map(large.index(after:)) ?? large.startIndex
            large.insert((batch, bytes, begun, isLate: open.loop.now - busySince >= Self.lateTime), at: place)
        }
        askForNext(for: reads)
        scheduleResume(for: reads)
    }

    private func askForNext(for reads: ConfirmedReads) {
        while asked == nil, let (batch, bytes, _, _) = isNewestNext ? large.popLast() : large.popFirst() {
            guard !batch.isDone else { continue }
            let granted = open.mailbox.callback { [self] (grant: MemoryGrant) in
                asked = nil
                isNewestNext.toggle()
                serve(batch, with: grant, by: reads)
                askForNext(for: reads)
            }
            asked = (batch, memory.wait(for: bytes, of: .answers, granted: granted), open.loop.now)
        }
    }

    private func serve(_ batch: RequestBatch, with grant: MemoryGrant, by reads: ConfirmedReads) {
        batch.drain { _, waiter, key in
            var read = waiter
            read.grant = grant
            reads.serve(read, key: key)
        }
    }

    private func scheduleResume(for reads: ConfirmedReads) {
        guard !exchange(&isResumeDue, with: true) else { return }
        open.loop.assumeIsolated().scheduleTask(in: Self.period) { [self] in
            open.deliver { resume(for: reads) }
            isResumeDue = false
            if !medium.isEmpty || asked != nil { scheduleResume(for: reads) }
        }
    }

    private func resume(for reads: ConfirmedReads) {
        while let next = medium.first, next.batch.isDone || hasCapacityForMedium {
            medium.removeFirst()
            serve(next.batch, with: MemoryGrant(next.bytes, for: .answers, in: memory), by: reads)
        }
        while let next = large.last, next.batch.isDone || next.isLate && fitsReserve(next.bytes) {
            large.removeLast()
            serve(next.batch, with: MemoryGrant(next.bytes, for: .answers, in: memory), by: reads)
        }
        // A read whose deadline has passed gives up its place in the budget's queue.
        guard let ticket = asked?.ticket, asked?.batch.isDone == true, memory.cancel(ticket) else { return }
        asked = nil
        askForNext(for: reads)
    }

    private func fitsReserve(_ bytes: Int) -> Bool {
        guard let since = asked?.since, case let waited = open.loop.now - since,
            (Self.lateTime..<Self.closingTime).contains(waited)
        else { return false }
        let limit = memory.limitBytes(of: .answers)
        let percent = Int(100 * min(waited, Self.openingTime).nanoseconds / Self.openingTime.nanoseconds)
        return memory.usedBytes(of: .answers) + bytes <= limit + limit / Self.reserveShares / 100 * percent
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
