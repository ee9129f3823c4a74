// The one owner of a node's memory. It counts and grants bytes; it never allocates, blocks or reads a clock.
//
//   | store | shares of the uses | common part | not counted: stacks, freed pages, sockets, page cache |
//
// Each use can always fill its own share, so no use can starve another, and no two can wait for each other. Beyond its
// share, a use borrows from the common part, up to its ceiling. Memory that can't be refused, such as a partition's
// state, takes from the common part first.
//
// No use counts the records that a transaction keeps for its later steps, the state of consumer groups, a batch while
// it is decompressed, or a result that is still on a reader's thread. Each of those has its own bound. The small
// buffers that the host, an event loop or a peer's connection reuses are not counted either.
import Synchronization

/// The bytes that each part of a node holds, and may hold. Any thread may use it.
package final class MemoryBudget: Sendable {
    /// The purpose for which memory is held. The name of a case is the label in the metrics.
    package enum Use: Int, CaseIterable, Sendable {
        /// Requests in the buffers of connections, and batches that wait to be proposed. When it is full, large
        /// requests are read one after another.
        case requests
        /// Writes that are accepted and not answered. When it is full, large writes wait or are refused as unavailable.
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

        /// The uses that ask before they grow. The others are only counted.
        package static let limited: [Use] = allCases.filter { $0.parts.share > 0 }

        /// The share and the ceiling, in 32nds of the memory that remains after the store's share.
        fileprivate var parts: (share: Int, ceiling: Int) {
            switch self {
            case .requests, .writes, .log: (4, 8)
            case .answers: (4, 16)
            case .peers: (2, 8)
            case .changes: (1, 2)
            case .scripts, .maintenance: (1, 8)
            case .store, .partitions, .connections, .program: (0, 32)
            }
        }
    }

    /// A place in the queue of a use.
    package struct Ticket: Hashable, Sendable {
        fileprivate let use: Use
        fileprivate let number: UInt64
    }

    private final class Account: Sendable {
        let shareBytes: Int
        let ceilingBytes: Int
        let used: Atomic<Int> = Atomic(0)
        let waiting: Atomic<Int> = Atomic(0)

        init(shareBytes: Int, ceilingBytes: Int) { (self.shareBytes, self.ceilingBytes) = (shareBytes, ceilingBytes) }

        func borrowedBytes(at used: Int) -> Int { max(0, used - shareBytes) }
    }

    private struct Waiter {
        let number: UInt64
        let bytes: Int
        let granted: @Sendable (MemoryGrant) -> Void
    }

    private struct Queues {
        var byUse: [[Waiter]] = Use.allCases.map { _ in [] }
        var newestNumber: UInt64 = 0
    }

    /// A request up to this size is granted at once, even if others wait. The bounds on connections and calls limit the
    /// sum of such grants.
    package static let smallBytesMax: Int = 16 << 10

    /// A new budget that refuses nothing.
    package static var unlimited: MemoryBudget { MemoryBudget(totalBytes: .max) }

    /// The bytes that the whole process may use.
    package let totalBytes: Int
    private let commonBytes: Int
    private let accounts: [Account]
    /// The total bytes that the uses hold beyond their shares.
    private let borrowed: Atomic<Int> = Atomic(0)
    private let waiting: Atomic<Int> = Atomic(0)
    private let queues: Mutex<Queues> = Mutex(Queues())

    /// - Parameter storeBytes: the share of the stores; by default a quarter. The other uses keep at least an eighth.
    package init(totalBytes: Int, storeBytes: Int? = nil) {
        let storeBytes = min(storeBytes ?? totalBytes / 4, totalBytes)
        let part = max(totalBytes / 4 * 3 - storeBytes, totalBytes / 8) / 32
        self.totalBytes = totalBytes
        commonBytes = part * Use.allCases.reduce(32) { $0 - $1.parts.share }
        accounts = Use.allCases.map { use in
            use == .store
                ? Account(shareBytes: storeBytes, ceilingBytes: storeBytes)
                : Account(shareBytes: part * use.parts.share, ceilingBytes: part * use.parts.ceiling)
        }
    }

    // MARK: Counting

    package func usedBytes(of use: Use) -> Int { accounts[use.rawValue].used.load(ordering: .relaxed) }

    /// The bytes that the use may always hold, however much the other uses hold.
    package func shareBytes(of use: Use) -> Int { accounts[use.rawValue].shareBytes }

    /// The bytes that the use may hold while the others are within their shares.
    package func ceilingBytes(of use: Use) -> Int {
        let account = accounts[use.rawValue]
        return min(account.ceilingBytes, account.shareBytes + commonBytes)
    }

    /// The bytes that the use may hold now: between its share and its ceiling.
    package func limitBytes(of use: Use) -> Int {
        let account = accounts[use.rawValue]
        let own = account.borrowedBytes(at: account.used.load(ordering: .relaxed))
        let others = max(0, borrowed.load(ordering: .relaxed) - own)
        return min(account.ceilingBytes, account.shareBytes + max(0, commonBytes - others))
    }

    /// The bytes that the use may still take. The number is negative while the use holds too much.
    package func availableBytes(for use: Use) -> Int { limitBytes(of: use) - usedBytes(of: use) }

    package func waitingCount(for use: Use) -> Int { accounts[use.rawValue].waiting.load(ordering: .relaxed) }

    /// Counts bytes that are already allocated, or subtracts freed ones. A ``MemoryGrant`` subtracts them
    /// automatically.
    ///
    /// Bytes that return may be granted to waiters inside this call.
    package func change(_ use: Use, by bytes: Int) {
        count(bytes, in: accounts[use.rawValue])
        if bytes < 0, waiting.load(ordering: .sequentiallyConsistent) > 0 { serveWaiters() }
    }

    private func count(_ bytes: Int, in account: Account) {
        let (old, new) = account.used.add(bytes, ordering: .sequentiallyConsistent)
        assert(new >= 0, "bytes return to the budget once")
        guard max(old, new) > account.shareBytes else { return }
        let more = account.borrowedBytes(at: new) - account.borrowedBytes(at: old)
        borrowed.add(more, ordering: .sequentiallyConsistent)
    }

    // MARK: Granting

    /// Whether the use has capacity for `bytes`, and nobody is waiting for that use. Small amounts always fit. So does
    /// any amount while the use holds less than half of its share, because the largest request must be served in the
    /// end.
    package func admits(_ bytes: Int, for use: Use) -> Bool {
        bytes <= Self.smallBytesMax || waitingCount(for: use) == 0 && fits(bytes, for: use)
    }

    private func fits(_ bytes: Int, for use: Use) -> Bool {
        let account = accounts[use.rawValue]
        let used = account.used.load(ordering: .sequentiallyConsistent)
        return used <= account.shareBytes / 2 || bytes <= limitBytes(of: use) - used
    }

    /// Grants the bytes if the use ``admits(_:for:)`` them. Threads that ask at the same moment may each succeed.
    package func acquire(_ bytes: Int, for use: Use) -> MemoryGrant? {
        admits(bytes, for: use) ? MemoryGrant(bytes, for: use, in: self) : nil
    }

    /// Grants the bytes now or later, in the order of asking. The caller keeps the deadline, and bounds its waiters.
    /// It must hold no other bytes of this use that only the grant would let it give back.
    /// - Parameter granted: runs once unless the ticket is cancelled: inside this call, or on a thread that gives bytes
    ///   back and may hold any lock. So it must only pass the grant on, as to an event loop or a continuation.
    @discardableResult
    package func wait(for bytes: Int, of use: Use, granted: @escaping @Sendable (MemoryGrant) -> Void) -> Ticket? {
        if let grant = acquire(bytes, for: use) {
            granted(grant)
            return nil
        }
        let number = queues.withLock { queues in
            queues.newestNumber += 1
            queues.byUse[use.rawValue].append(Waiter(number: queues.newestNumber, bytes: bytes, granted: granted))
            countWaiters(1, of: use)
            return queues.newestNumber
        }
        // The bytes may have returned before the waiter was counted.
        serveWaiters()
        return Ticket(use: use, number: number)
    }

    /// Ends a wait. Returns false if it is granted already.
    @discardableResult
    package func cancel(_ ticket: Ticket) -> Bool {
        // The waiter is released outside the lock, because its closure may hold a grant.
        let waiter: Waiter? = queues.withLock { queues in
            let index = ticket.use.rawValue
            guard let place = queues.byUse[index].firstIndex(where: { $0.number == ticket.number }) else { return nil }
            countWaiters(-1, of: ticket.use)
            return queues.byUse[index].remove(at: place)
        }
        guard waiter != nil else { return false }
        serveWaiters()
        return true
    }

    private func countWaiters(_ more: Int, of use: Use) {
        accounts[use.rawValue].waiting.add(more, ordering: .relaxed)
        waiting.add(more, ordering: .sequentiallyConsistent)
    }

    private func serveWaiters() {
        let served = queues.withLock { queues in
            var served: [(waiter: Waiter, grant: MemoryGrant)] = []
            for use in Use.allCases {
                while let next = queues.byUse[use.rawValue].first, fits(next.bytes, for: use) {
                    served.append(
                        (queues.byUse[use.rawValue].removeFirst(), MemoryGrant(next.bytes, for: use, in: self)))
                    countWaiters(-1, of: use)
                }
            }
            return served
        }
        for (waiter, grant) in served { waiter.granted(grant) }
    }
}

/// Bytes that count against a ``MemoryBudget`` for as long as this object lives. Keep it beside the memory that it
/// stands for. Any thread may resize it, but one at a time.
package final class MemoryGrant: Sendable {
    private let budget: MemoryBudget
    private let use: MemoryBudget.Use
    private let counted: Atomic<Int>

    /// Counts the bytes without asking: for memory that is taken already, or that can't be refused.
    package init(_ bytes: Int = 0, for use: MemoryBudget.Use, in budget: MemoryBudget) {
        (self.budget, self.use) = (budget, use)
        counted = Atomic(bytes)
        if bytes != 0 { budget.change(use, by: bytes) }
    }

    deinit { resize(to: 0) }

    package var bytes: Int { counted.load(ordering: .relaxed) }

    /// Sets the count without asking.
    package func resize(to bytes: Int) {
        let old = counted.exchange(bytes, ordering: .relaxed)
        if bytes != old { budget.change(use, by: bytes - old) }
    }
}
