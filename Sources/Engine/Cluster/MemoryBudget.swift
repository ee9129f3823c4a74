// The one owner of a node's memory. It counts and grants bytes; it never allocates, blocks or reads a clock.
//
//   | store | shares of the uses | common part | not counted: stacks, freed pages, sockets, page cache |
//
// Each use can always fill its own share, so no use can starve another, and no two can wait for each other. Beyond its
// share, a use borrows from the common part, up to its ceiling. Memory that can't be refused, such as a partition's
// state, takes from the common part first.
//
// A *reservation* is a use that counts no memory of its own. It bounds what requests may come to hold in the other
// uses, where that is not known in advance, or can't wait once it has begun. All uses wait by the rule of
// ``WaitQueue``.
//
// No use counts the records that a transaction keeps for its later steps, the state of consumer groups, a batch while
// it is decompressed, the aligned copy of an append, or a result that is still on a reader's thread. Each of those has
// its own bound. The small buffers that the host, an event loop or a peer's connection reuses are not counted either.
import Synchronization

/// The bytes that each part of a node holds, and may hold. Any thread may use it.
package final class MemoryBudget: Sendable {
    /// The purpose for which memory is held. The name of a case is the label in the metrics.
    package enum Use: Int, CaseIterable, Sendable {
        /// Requests in the buffers of connections, and batches that wait to be proposed. When it is full, gRPC's large
        /// messages wait.
        case requests
        /// Writes that are accepted and not answered. The reservations `intake` and `batches` pace them.
        case writes
        /// Answers and events, from their read until the socket has them. When it is full, large reads shrink or wait,
        /// writes that return values wait, and large answers are made in chunks.
        case answers
        /// Entries of the logs: the newest ones, and those that are read back for followers and for applying. When it
        /// is full, old entries are read from disk, and large writes wait.
        case log
        /// Messages from and to other nodes, and chunks of snapshots. When it is full, the groups take turns to send.
        case peers
        /// Changes of keys, for watches. When it is full, the oldest changes are dropped.
        case changes
        /// Scripts that run or are kept. When it is full, scripts wait or get an error.
        case scripts
        /// Cleaning of compacted topics. When it is full, a round takes more passes.
        case maintenance
        /// Memtables, caches and indexes of the stores, and sessions and leases. When it is full, the cache shrinks,
        /// and writers and followers wait for flushes.
        case store
        /// The state of each Raft group.
        case partitions
        /// The state of each connection, call and watch.
        case connections
        /// The memory of a node without partitions and clients.
        case program

        /// The large requests of RESP, HTTP and Kafka and the large writes of keys over gRPC, from their first bytes to
        /// their answer. When it is full, they are not read. Unfinished requests could fill it for ever, so one claim
        /// at a time may overdraw it.
        case intake
        /// Record batches, from their proposal to their answer.
        case batches
        /// The largest answers that the proposed writes which return values could have, on a node that is short.
        case results
        /// The one pipeline that may be read far ahead of its answers.
        case readAhead
        /// The largest size that large batches could have while they are decompressed, and the same for small ones.
        case decompression, smallDecompression

        /// The uses that count memory.
        package static let counted: [Use] = allCases.filter { !$0.isReservation }
        /// Those of them that ask before they grow.
        package static let limited: [Use] = allCases.filter { $0.parts.share > 0 }
        package static let reservations: [Use] = allCases.filter(\.isReservation)

        fileprivate var isReservation: Bool { rawValue > Use.program.rawValue }

        /// The share and the ceiling, in 32nds of the memory that remains after the store's share.
        fileprivate var parts: (share: Int, ceiling: Int) {
            switch self {
            case .requests, .writes, .log: (4, 8)
            case .answers: (4, 16)
            case .peers: (2, 8)
            case .changes: (1, 2)
            case .scripts, .maintenance: (1, 8)
            case .store, .partitions, .connections, .program: (0, 32)
            case .intake, .batches, .results, .readAhead, .decompression, .smallDecompression: (0, 0)
            }
        }
    }

    /// A place in the queue of a use.
    package struct Ticket: Hashable, Sendable {
        fileprivate let use: Use
        fileprivate let number: UInt64
    }

    private struct Account: ~Copyable, Sendable {
        let shareBytes: Int
        let ceilingBytes: Int
        let used: Atomic<Int> = Atomic(0)
        let waiting: Atomic<Int> = Atomic(0)
        let isOverdrawn: Atomic<Bool> = Atomic(false)
        /// One thread at a time serves the queue, so that grants are passed on in their order, and never nest.
        let waits: Mutex<(queue: WaitQueue, isServing: Bool)> = Mutex((WaitQueue(), false))

        func borrowedBytes(at used: Int) -> Int { max(0, used - shareBytes) }
    }

    /// A request up to this size is granted at once, even if others wait. The bounds on connections and calls limit the
    /// sum of such grants.
    package static let smallBytesMax: Int = 16 << 10
    /// The most bytes of large requests that a node reads and has not answered, or half of the memory for requests if
    /// that is less. More at once would make it no faster. Further ones are not read, which slows their clients down.
    package static let intakeBytesMax: Int = 64 << 20
    /// The most bytes of record batches that are proposed and not answered yet, or half of the memory for writes if
    /// that is less. Further batches wait. A single batch is always admitted, and small batches may add an eighth.
    package static let batchesBytesMax: Int = 32 << 20

    /// A new budget that refuses nothing.
    package static var unlimited: MemoryBudget { MemoryBudget(totalBytes: .max) }

    /// The bytes that the whole process may use.
    package let totalBytes: Int
    private let commonBytes: Int
    /// Unsafe: an array would count references for each write. It has one for each use, and lives as long as this.
    nonisolated(unsafe) private let accounts: UnsafeMutablePointer<Account>
    /// The total bytes that the uses hold beyond their shares.
    private let borrowed: Atomic<Int> = Atomic(0)
    /// The claims that wait for memory, without those for reservations.
    private let waiting: Atomic<Int> = Atomic(0)

    /// - Parameter storeBytes: the share of the stores; by default a quarter. The other uses keep at least an eighth.
    package init(totalBytes: Int, storeBytes: Int? = nil) {
        let storeBytes = min(storeBytes ?? totalBytes / 4, totalBytes)
        let part = max(totalBytes / 4 * 3 - storeBytes, totalBytes / 8) / 32
        self.totalBytes = totalBytes
        commonBytes = part * Use.allCases.reduce(32) { $0 - $1.parts.share }
        accounts = .allocate(capacity: Use.allCases.count)
        for use in Use.allCases {
            let (share, ceiling) =
                use == .store ? (storeBytes, storeBytes) : (part * use.parts.share, part * use.parts.ceiling)
            (accounts + use.rawValue).initialize(to: Account(shareBytes: share, ceilingBytes: ceiling))
        }
    }

    deinit { accounts.deinitialize(count: Use.allCases.count).deallocate() }

    private subscript(use: Use) -> Account { _read { yield accounts[use.rawValue] } }

    // MARK: Counting

    package func usedBytes(of use: Use) -> Int { self[use].used.load(ordering: .relaxed) }

    /// The bytes that the use may always hold, however much the other uses hold.
    package func shareBytes(of use: Use) -> Int { self[use].shareBytes }

    /// The bytes that the use may hold while the others are within their shares.
    package func ceilingBytes(of use: Use) -> Int {
        min(self[use].ceilingBytes, self[use].shareBytes + commonBytes)
    }

    /// The bytes that the use may hold now: between its share and its ceiling.
    package func limitBytes(of use: Use) -> Int {
        switch use {
        case .intake: min(sharedLimitBytes(of: .requests) / 2, Self.intakeBytesMax)
        case .batches: min(sharedLimitBytes(of: .writes) / 2, Self.batchesBytesMax)
        case .results: ceilingBytes(of: .answers)
        case .readAhead: 0
        case .decompression, .smallDecompression: ceilingBytes(of: .writes)
        default: sharedLimitBytes(of: use)
        }
    }

    private func sharedLimitBytes(of use: Use) -> Int {
        let own = self[use].borrowedBytes(at: self[use].used.load(ordering: .relaxed))
        let others = max(0, borrowed.load(ordering: .relaxed) - own)
        return min(self[use].ceilingBytes, self[use].shareBytes + max(0, commonBytes - others))
    }

    /// The bytes that the use may still take. The number is negative while the use holds too much.
    package func availableBytes(for use: Use) -> Int { limitBytes(of: use) - usedBytes(of: use) }

    package func waitingCount(for use: Use) -> Int { self[use].waiting.load(ordering: .relaxed) }

    /// The memory that the waiting claimants hold. Whoever lets them wait bounds it.
    package func waitingBytes(for use: Use) -> Int { self[use].waits.withLock { $0.queue.heldBytes } }

    /// Counts bytes that are already allocated, or subtracts freed ones. A ``MemoryGrant`` subtracts them
    /// automatically.
    ///
    /// Bytes that return may be granted to waiters inside this call.
    package func change(_ use: Use, by bytes: Int) {
        let (old, new) = self[use].used.add(bytes, ordering: .sequentiallyConsistent)
        assert(new >= 0, "bytes return to the budget once")
        if use.isReservation { return bytes < 0 ? serve(use) : () }
        if max(old, new) > self[use].shareBytes {
            let more = self[use].borrowedBytes(at: new) - self[use].borrowedBytes(at: old)
            borrowed.add(more, ordering: .sequentiallyConsistent)
        }
        // The uses share the common part.
        if bytes < 0, waiting.load(ordering: .sequentiallyConsistent) > 0 { Use.counted.forEach(serve) }
    }

    // MARK: Granting

    /// Whether the use has capacity for `bytes`, and no claim that goes first is waiting. Small amounts of memory
    /// always fit. So does any amount while the use holds less than half of its share.
    package func admits(_ bytes: Int, for use: Use, by claimant: Claimant = Claimant()) -> Bool {
        if bytes <= Self.smallBytesMax, !use.isReservation { return true }
        guard level(of: use).fits(bytes, of: claimant.rank) else { return false }
        return waitingCount(for: use) == 0 || self[use].waits.withLock { $0.queue.letsPass(claimant) }
    }

    private func level(of use: Use) -> WaitQueue.Level {
        let limit = limitBytes(of: use)
        // Small batches that pass the queue must not keep a batch out that is larger than the limit.
        return WaitQueue.Level(
            usedBytes: self[use].used.load(ordering: .sequentiallyConsistent), limitBytes: limit,
            floorBytes: use == .batches ? limit / 4 : self[use].shareBytes / 2)
    }

    /// Grants the bytes if the use ``admits(_:for:by:)`` them. Threads that ask at the same moment may each succeed.
    package func acquire(_ bytes: Int, for use: Use) -> MemoryGrant? {
        admits(bytes, for: use) ? MemoryGrant(bytes, for: use, in: self) : nil
    }

    /// Grants the bytes now or later, by the rule of ``WaitQueue``. The caller bounds its waiters and their time. It
    /// must hold no other bytes of this use that only the grant would let it give back, unless the use is `intake`.
    /// - Parameter granted: runs once unless the wait ends first: inside this call, or on a thread that gives bytes
    ///   back. A thread that gives memory back may hold any lock. So it must only pass the grant on, as to an event
    ///   loop or a continuation, unless the use is a reservation.
    @discardableResult
    package func wait(
        for bytes: Int, of use: Use, by claimant: Claimant = Claimant(),
        granted: @escaping @Sendable (MemoryGrant) -> Void
    ) -> Ticket? {
        if admits(bytes, for: use, by: claimant) {
            granted(MemoryGrant(bytes, for: use, in: self))
            return nil
        }
        let number = self[use].waits.withLock { waits in
            countWaiters(1, of: use)
            return waits.queue.append(bytes, for: claimant, granted: granted)
        }
        // The bytes may have returned before the waiter was counted.
        serve(use)
        return Ticket(use: use, number: number)
    }

    /// Ends a wait. Returns false if it is granted or has expired already.
    @discardableResult
    package func cancel(_ ticket: Ticket) -> Bool {
        !remove(from: ticket.use) { $0.drain { $0.number == ticket.number } }.isEmpty
    }

    /// Tells the queue of a use the time, and ends the waits whose deadline has passed.
    package func advance(_ use: Use, to now: UInt64) {
        guard waitingCount(for: use) > 0 else { return }
        for waiter in remove(from: use, { $0.advance(to: now) }) { waiter.claimant.expired?() }
    }

    /// The caller releases the waiters outside the lock, because their closures may hold grants.
    private func remove(from use: Use, _ drain: (inout WaitQueue) -> [WaitQueue.Waiter]) -> [WaitQueue.Waiter] {
        defer { serve(use) }
        return self[use].waits.withLock { waits in
            let leaving = drain(&waits.queue)
            for waiter in leaving { end(waiter, in: &waits.queue, of: use) }
            return leaving
        }
    }

    private func end(_ waiter: WaitQueue.Waiter, in queue: inout WaitQueue, of use: Use) {
        queue.end(waiter)
        countWaiters(-1, of: use)
    }

    private func countWaiters(_ more: Int, of use: Use) {
        self[use].waiting.add(more, ordering: .sequentiallyConsistent)
        if !use.isReservation { waiting.add(more, ordering: .sequentiallyConsistent) }
    }

    private func serve(_ use: Use) {
        guard self[use].waiting.load(ordering: .sequentiallyConsistent) > 0,
            self[use].waits.withLock({ !exchange(&$0.isServing, with: true) })
        else { return }
        while let (waiter, grant) = grantNext(of: use) {
            waiter.granted(grant)
            if waiter.claimant.lane != nil { self[use].waits.withLock { end(waiter, in: &$0.queue, of: use) } }
        }
    }

    /// A claim in a lane counts as waiting until its grant is passed on, so that the lane's next one can't overtake it.
    private func grantNext(of use: Use) -> (WaitQueue.Waiter, MemoryGrant)? {
        self[use].waits.withLock { waits in
            let mayOverdraw = use == .intake && !self[use].isOverdrawn.load(ordering: .sequentiallyConsistent)
            guard let (waiter, overdraws) = waits.queue.popNext(at: level(of: use), mayOverdraw: mayOverdraw) else {
                waits.isServing = false
                return nil
            }
            if waiter.claimant.lane == nil { end(waiter, in: &waits.queue, of: use) }
            if overdraws { self[use].isOverdrawn.store(true, ordering: .sequentiallyConsistent) }
            return (waiter, MemoryGrant(overdraws ? 0 : waiter.bytes, for: use, in: self, isOverdraft: overdraws))
        }
    }

    fileprivate func endOverdraft(of use: Use) {
        self[use].isOverdrawn.store(false, ordering: .sequentiallyConsistent)
        serve(use)
    }
}

/// Bytes that count against a ``MemoryBudget`` for as long as this object lives. Keep it beside the memory that it
/// stands for. Any thread may resize it, but one at a time.
package final class MemoryGrant: Sendable {
    private let budget: MemoryBudget
    private let use: MemoryBudget.Use
    private let counted: Atomic<Int>
    /// Whether it is the one grant that lets its holder exceed the limit. It counts no bytes.
    package let isOverdraft: Bool

    /// Counts the bytes without asking: for memory that is taken already, or that can't be refused.
    package convenience init(_ bytes: Int = 0, for use: MemoryBudget.Use, in budget: MemoryBudget) {
        self.init(bytes, for: use, in: budget, isOverdraft: false)
    }

    fileprivate init(_ bytes: Int, for use: MemoryBudget.Use, in budget: MemoryBudget, isOverdraft: Bool) {
        (self.budget, self.use, self.isOverdraft) = (budget, use, isOverdraft)
        counted = Atomic(bytes)
        if bytes != 0 { budget.change(use, by: bytes) }
    }

    deinit {
        resize(to: 0)
        if isOverdraft { budget.endOverdraft(of: use) }
    }

    package var bytes: Int { counted.load(ordering: .relaxed) }

    /// Sets the count without asking.
    package func resize(to bytes: Int) {
        let old = counted.exchange(bytes, ordering: .relaxed)
        if bytes != old { budget.change(use, by: bytes - old) }
    }
}

/// A claim whose owner looks for the grant when it is woken. The wait, or the grant, ends with this object.
package final class PendingGrant: Sendable {
    private final class Box: Sendable { let grant: Mutex<MemoryGrant?> = Mutex(nil) }

    private let budget: MemoryBudget
    private let box: Box = Box()
    private let ticket: MemoryBudget.Ticket?

    /// - Parameter wake: called on any thread once the claim is granted, unless the use admits it at once.
    package init(
        _ bytes: Int, of use: MemoryBudget.Use, by claimant: Claimant = Claimant(), in budget: MemoryBudget,
        wake: @escaping @Sendable () -> Void
    ) {
        self.budget = budget
        if budget.admits(bytes, for: use, by: claimant) {
            ticket = nil
            box.grant.withLock { $0 = MemoryGrant(bytes, for: use, in: budget) }
            return
        }
        ticket = budget.wait(for: bytes, of: use, by: claimant) { [box] grant in
            box.grant.withLock { $0 = grant }
            wake()
        }
    }

    deinit { if let ticket, grant == nil { budget.cancel(ticket) } }

    /// Nil while the claim waits.
    package var grant: MemoryGrant? { box.grant.withLock { $0 } }
}
