// Reads a consumer's next windows while it receives the last ones. The kernel does not read ahead of direct reads.
// A window is only a guess: the read that gets it verifies every frame, and asks the file for what is missing.
import Cluster
import SegmentedLog
import Synchronization

/// The windows that a node has read ahead, until their consumers ask for them. Any thread may use it.
final class ReadsAhead: Sendable {
    /// The most bytes that a node reads ahead for consumers of old records, or an eighth of the free memory for answers
    /// if that is less. Further consumers wait for the disk in each read.
    static let bytesMax: Int = 32 << 20
    /// Nanoseconds after which a window is dropped, if no read has asked for it.
    static let holdTime: UInt64 = 5_000_000_000

    /// Where a read begins.
    struct Place: Hashable, Sendable {
        let group: GroupID
        let offset: UInt64
    }

    /// Windows that are read together. Whoever needs them first reads them, and others wait for that.
    private final class Batch: Sendable {
        private let reads: [SegmentedLog.OffsetRead]
        private let windows: Mutex<[ReadWindow?]?> = Mutex(nil)

        fileprivate init(_ reads: [SegmentedLog.OffsetRead]) { self.reads = reads }

        /// Blocks on the disk.
        func load() { windows.withLock { $0 = $0 ?? SegmentedLog.windows(for: reads, bytesMax: .max) } }

        fileprivate func removeWindow(_ position: Int) -> ReadWindow? {
            load()
            return windows.withLock { $0?[position].take() }
        }

        /// Frees a window, unless it is being read just now.
        fileprivate func dropWindow(_ position: Int) { _ = windows.withLockIfAvailable { $0?[position] = nil } }
    }

    private struct Entry {
        let batch: Batch
        let position: Int
        let deadline: UInt64
        let grant: MemoryGrant
    }

    private let entries: Mutex<[Place: Entry]> = Mutex([:])
    private let memory: MemoryBudget
    private let blocking: any BlockingExecutor

    /// - Parameter blocking: not the threads of consumers' reads, or one consumer would keep two of those.
    init(memory: MemoryBudget, blocking: any BlockingExecutor) { (self.memory, self.blocking) = (memory, blocking) }

    /// Begins to read the windows of these reads, as far as there is memory.
    func expect(_ reads: [(place: Place, read: SegmentedLog.OffsetRead)], now: UInt64) {
        guard !reads.isEmpty, memory.waitingCount(for: .answers) == 0, let batch = register(reads, now: now) else {
            return
        }
        // If this is refused or comes late, the consumer's own read loads the windows.
        _ = blocking.offer { [weak batch] in batch?.load() }
    }

    private func register(_ reads: [(place: Place, read: SegmentedLog.OffsetRead)], now: UInt64) -> Batch? {
        entries.withLock { entries in
            let limit = min(Self.bytesMax, memory.availableBytes(for: .answers) / 8)
            var free = entries.values.reduce(limit) { $0 - $1.grant.bytes }
            let chosen = reads.filter { place, read in
                guard entries[place] == nil, read.maxBytes <= free else { return false }
                free -= read.maxBytes
                return true
            }
            guard !chosen.isEmpty else { return nil }
            let batch = Batch(chosen.map(\.read))
            for (position, (place, read)) in chosen.enumerated() {
                let grant = MemoryGrant(read.maxBytes, for: .answers, in: memory)
                entries[place] = Entry(batch: batch, position: position, deadline: now + Self.holdTime, grant: grant)
            }
            return batch
        }
    }

    /// Removes and returns the window for a read. Blocks until it is read.
    func window(at place: Place) -> ReadWindow? {
        entries.withLock { $0.removeValue(forKey: place) }.flatMap { $0.batch.removeWindow($0.position) }
    }

    /// Drops the windows that have waited too long, and all while reads wait for memory.
    func expire(now: UInt64) {
        let end = memory.waitingCount(for: .answers) > 0 ? .max : now
        let late: [Entry] = entries.withLock { entries in
            entries.filter { $0.value.deadline <= end }.compactMap { entries.removeValue(forKey: $0.key) }
        }
        for entry in late { entry.batch.dropWindow(entry.position) }
    }
}
