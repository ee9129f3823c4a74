// The newest committed batches of the partitions that consumers follow. They share their memory with the log's tail, so
// keeping them copies nothing, and all live consumers are served without the disk. Committed batches never change.
import Base
import Cluster
import SegmentedLog
import Synchronization

/// The recent batches of one partition. Any thread may use it.
final class RecentBatches: Sendable {
    /// What a kept batch costs beside its bytes.
    private static let overheadBytes: Int = 192

    private struct State {
        /// Set while consumers follow the partition.
        var pool: RecentBatchPool?
        var idleSweeps: Int = 0
        /// Without a hole between their offsets. Those before `head` are emptied, and are removed in bulk.
        var entries: [CommittedEntry] = []
        var head: Int = 0
        /// The end of the entries at the last sweep.
        var sweptOffset: UInt64 = 0

        mutating func removeFirst(while shouldGo: (FrameHeader) -> Bool) {
            while head < entries.count, shouldGo(entries[head].header) {
                pool?.change(by: -RecentBatches.cost(of: entries[head].header))
                entries[head].payload = []
                head += 1
            }
            guard head > entries.count / 2 else { return }
            entries.removeFirst(exchange(&head, with: 0))
        }
    }

    private let state: Mutex<State> = Mutex(State())
    /// Spares the lock to a partition that nobody follows.
    private let isFollowed: Atomic<Bool> = Atomic(false)

    private static func cost(of header: FrameHeader) -> Int { header.frameByteCount + overheadBytes }

    /// Notes that a consumer is at the partition's end or near it. Batches are kept from now on.
    func follow(in pool: RecentBatchPool) {
        let isNew = state.withLock { state in
            state.idleSweeps = 0
            guard state.pool == nil else { return false }
            state.pool = pool
            isFollowed.store(true, ordering: .relaxed)
            return true
        }
        if isNew { pool.add(self) }
    }

    /// Keeps a committed batch, in place of the partition's oldest ones if the pool is full.
    func append(_ entry: CommittedEntry) {
        guard isFollowed.load(ordering: .relaxed) else { return }
        state.withLock { state in
            guard let pool = state.pool else { return }
            let cost = Self.cost(of: entry.header)
            let continues = state.entries.last?.header.endOffset == entry.header.baseOffset
            state.removeFirst { _ in !continues || !pool.hasSpace(for: cost) }
            guard pool.hasSpace(for: cost) else { return }
            pool.change(by: cost)
            state.entries.append(entry)
        }
    }

    func holds(_ offset: UInt64) -> Bool {
        isFollowed.load(ordering: .relaxed) && state.withLock { Self.position(of: offset, in: $0) != nil }
    }

    private static func position(of offset: UInt64, in state: borrowing State) -> Int? {
        let position = max(state.entries.partitioningIndex { $0.header.endOffset > offset }, state.head)
        return position < state.entries.count && state.entries[position].header.baseOffset <= offset ? position : nil
    }

    /// What a read of the log would find; nil unless all of that is here.
    func entries(from offset: UInt64, below end: UInt64, maxBytes: Int) -> [CommittedEntry]? {
        state.withLock { state in
            guard let first = Self.position(of: offset, in: state) else { return nil }
            var (next, bytes) = (first, 0)
            while next < state.entries.count, state.entries[next].header.endOffset <= end {
                bytes += state.entries[next].header.frameByteCount
                if next > first, bytes > maxBytes { break }
                next += 1
            }
            state.idleSweeps = 0
            guard next > first, next < state.entries.count || state.entries[next - 1].header.endOffset == end else {
                return nil
            }
            return Array(state.entries[first..<next])
        }
    }

    /// Frees the batches that the last sweep has seen. Returns false if the partition is no longer followed.
    fileprivate func sweep() -> Bool {
        state.withLock { state in
            state.idleSweeps += 1
            let isIdle = state.idleSweeps > RecentBatchPool.idleSweepsMax
            let swept = exchange(&state.sweptOffset, with: state.entries.last?.header.endOffset ?? 0)
            state.removeFirst { isIdle || $0.endOffset <= swept }
            if state.entries.isEmpty { state.entries = [] }
            guard isIdle else { return true }
            state = State()
            isFollowed.store(false, ordering: .relaxed)
            return false
        }
    }
}

/// The memory that the recent batches of a node share. It counts as the log's.
final class RecentBatchPool: Sendable {
    /// The most bytes of recent batches that a node keeps for live consumers. Consumers that are further behind
    /// read from the disk.
    static let bytesMax: Int = 32 << 20
    /// Nanoseconds between two sweeps. A batch stays for one to two of them.
    static let sweepInterval: UInt64 = 250_000_000
    /// A partition keeps no batches once no consumer has been near its end for this many sweeps.
    static let idleSweepsMax: Int = 8

    private let memory: MemoryBudget
    private let usedBytes: Atomic<Int> = Atomic(0)
    private let followed: Mutex<(partitions: [RecentBatches], nextSweep: UInt64)> = Mutex(([], 0))

    init(memory: MemoryBudget) { self.memory = memory }

    /// The logs' tails go first. They are given up at half of the share, so these batches yield at a quarter.
    fileprivate func hasSpace(for bytes: Int) -> Bool {
        usedBytes.load(ordering: .relaxed) + bytes <= Self.bytesMax
            && memory.usedBytes(of: .log) + bytes <= memory.shareBytes(of: .log) / 4
    }

    fileprivate func change(by bytes: Int) {
        usedBytes.add(bytes, ordering: .relaxed)
        memory.change(.log, by: bytes)
    }

    fileprivate func add(_ partition: RecentBatches) { followed.withLock { $0.partitions.append(partition) } }

    /// Sweeps if that is due. One thread at a time may call it.
    func expire(now: UInt64) {
        let due: [RecentBatches] = followed.withLock { followed in
            guard now >= followed.nextSweep else { return [] }
            followed.nextSweep = now + Self.sweepInterval
            return exchange(&followed.partitions, with: [])
        }
        guard !due.isEmpty else { return }
        let kept = due.filter { $0.sweep() }
        followed.withLock { $0.partitions += kept }
    }
}
