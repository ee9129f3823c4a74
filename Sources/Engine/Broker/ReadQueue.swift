// Gives the reads of consumers their memory and their slot on the reader threads. A small read never waits here. Large
// reads run in order, and shrink to the memory that is available. A read that waits holds no memory and no thread.
package import Cluster
import SegmentedLog
import Synchronization

/// The reads of one node. Any thread may use it.
final class ReadQueue: Sendable {
    /// The large reads that run at a time. There is one for each reader thread, so a small read is next in their queue.
    static let slotsMax: Int = 2
    /// The large reads that may wait. A further one is refused as unavailable.
    static let waitingMax: Int = 16_384
    /// How long a large read may wait, in nanoseconds; front ends give a read more time than this. Then Kafka answers
    /// without records, and a stream reads again.
    static let waitMax: UInt64 = 3_000_000_000
    /// While a read runs, it holds its bytes as read from the file, as batches, and for a part as they are sent.
    private static let copies: Int = 3
    /// The most bytes that a read copies on its caller's thread, which may be an event loop.
    private static let immediateBytesMax: Int = 256 << 10

    /// What a read may use.
    struct Allowance {
        /// The limit for the batches, which the first one may exceed.
        let maxBytes: Int
        fileprivate let grant: MemoryGrant?
        fileprivate let memory: MemoryBudget

        /// Ends the read. Returns the grant for the bytes that it hands on; nil for a small amount.
        func keep(bytes: Int) -> MemoryGrant? {
            guard bytes > MemoryBudget.smallBytesMax else { return nil }
            grant?.resize(to: bytes)
            return grant ?? MemoryGrant(bytes, for: .answers, in: memory)
        }
    }

    /// Reads on a reader thread if it gets an allowance. It must not block if it gets an error.
    typealias Body = @Sendable (Result<Allowance, RequestError>) -> Void

    private struct Read: Sendable {
        let number: UInt64
        let size: ReadSize
        let maxBytes: Int
        let deadline: UInt64
        let body: Body

        var canBeSmall: Bool { size.firstBytes <= MemoryBudget.smallBytesMax }
    }

    private struct State {
        var waiting: ArraySlice<Read> = []
        /// The reads that hold a slot. Such a read may still wait for its memory.
        var slots: [(read: Read, ticket: MemoryBudget.Ticket?)] = []
        var newestNumber: UInt64 = 0

        mutating func assignSlot() -> Read? {
            guard slots.count < ReadQueue.slotsMax, let read = waiting.popFirst() else { return nil }
            // A slice retains the elements that it has dropped, so copy it now and then.
            if waiting.startIndex > waiting.count { waiting = Array(waiting)[...] }
            slots.append((read, nil))
            return read
        }
    }

    private let state: Mutex<State> = Mutex(State())
    private let memory: MemoryBudget
    private let blocking: any BlockingExecutor
    private let clock: @Sendable () -> UInt64

    /// - Parameter clock: monotonic nanoseconds.
    init(memory: MemoryBudget, blocking: any BlockingExecutor, clock: @escaping @Sendable () -> UInt64) {
        (self.memory, self.blocking, self.clock) = (memory, blocking, clock)
    }

    /// The allowance for a read of batches in memory, which needs no reader thread.
    func immediateAllowance(maxBytes: Int) -> Allowance {
        let limit = isShort ? MemoryBudget.smallBytesMax : min(affordableBytes, Self.immediateBytesMax)
        return Allowance(maxBytes: min(maxBytes, limit), grant: nil, memory: memory)
    }

    /// Calls `body` once.
    func submit(_ size: ReadSize, maxBytes: Int, _ body: @escaping Body) {
        let small = MemoryBudget.smallBytesMax
        if size.firstBytes <= small {
            if maxBytes <= small { return offer(maxBytes: maxBytes, body) }
            if min(size.allBytes, maxBytes) <= small { return offer(maxBytes: min(maxBytes, affordableBytes), body) }
            if isShort { return offer(maxBytes: min(maxBytes, small), body) }
        }
        let deadline = clock() + Self.waitMax
        let (isTaken, next): (Bool, Read?) = state.withLock { state in
            guard state.waiting.count < Self.waitingMax else { return (false, nil) }
            state.newestNumber += 1
            state.waiting.append(
                Read(number: state.newestNumber, size: size, maxBytes: maxBytes, deadline: deadline, body: body))
            return (true, state.assignSlot())
        }
        if !isTaken { body(.failure(.tooManyReads)) }
        if let next { begin(next) }
    }

    /// Ends the waits that have lasted too long. While memory is short, it also lets reads go on as small ones.
    func expire(now: UInt64) {
        let isShort = isShort
        func leaves(_ read: Read) -> Bool { read.deadline <= now || isShort && read.canBeSmall }
        let (leaving, slots): ([Read], [(read: Read, ticket: MemoryBudget.Ticket?)]) = state.withLock { state in
            let leaving: [Read] = state.waiting.filter(leaves)
            if !leaving.isEmpty { state.waiting = state.waiting.filter { !leaves($0) }[...] }
            return (leaving, state.slots)
        }
        for read in leaving {
            guard read.canBeSmall else {
                read.body(.failure(.noMemoryForReads))
                continue
            }
            offer(maxBytes: min(read.maxBytes, MemoryBudget.smallBytesMax), read.body)
        }
        for (read, ticket) in slots where read.deadline <= now {
            guard let ticket, memory.cancel(ticket) else { continue }
            read.body(.failure(.noMemoryForReads))
            releaseSlot(of: read)
        }
    }

    private var isShort: Bool { memory.waitingCount(for: .answers) > 0 }

    /// The limit with which a read and its copies leave some of the available memory to others.
    private var affordableBytes: Int {
        max(memory.availableBytes(for: .answers) / (Self.copies + 1), MemoryBudget.smallBytesMax)
    }

    private func offer(maxBytes: Int, _ body: @escaping Body) {
        let memory = memory
        let isTaken = blocking.offer { body(.success(Allowance(maxBytes: maxBytes, grant: nil, memory: memory))) }
        if !isTaken { body(.failure(.tooManyReads)) }
    }

    private func begin(_ read: Read) {
        let least = read.canBeSmall ? 0 : Self.copies * read.size.firstBytes
        let ticket = memory.wait(for: least, of: .answers) { [self] grant in
            blocking.run { [self] in
                let maxBytes = min(read.maxBytes, max(affordableBytes, read.size.firstBytes))
                grant.resize(to: Self.copies * max(read.size.firstBytes, min(read.size.allBytes, maxBytes)))
                read.body(.success(Allowance(maxBytes: maxBytes, grant: grant, memory: memory)))
                releaseSlot(of: read)
            }
        }
        guard let ticket else { return }
        state.withLock { state in
            guard let place = state.slots.firstIndex(where: { $0.read.number == read.number }) else { return }
            state.slots[place].ticket = ticket
        }
    }

    private func releaseSlot(of read: Read) {
        let next = state.withLock { state in
            state.slots.removeAll { $0.read.number == read.number }
            return state.assignSlot()
        }
        if let next { begin(next) }
    }
}

extension RequestError {
    /// The error of a large read that has waited too long. A consumer may ask again at once.
    package static let noMemoryForReads: RequestError = .unavailable(
        "the read waited too long: other reads fill this node's memory or keep its disk busy; try again")
}
