// Reads a consumer's next windows while it receives the last ones. The kernel does not read ahead of direct reads.
// Consumers that read the same records at about the same time share the windows, and so one read of the disk.
// A window is only a guess: the read that gets it verifies every frame, and asks the file for what is missing.
import Cluster
import SegmentedLog
import Synchronization

/// The windows that a node has read ahead. Any thread may use it.
final class ReadsAhead: Sendable {
    /// The most bytes that a node reads ahead for consumers of old records, or an eighth of the free memory for answers
    /// if that is less. Further consumers wait for the disk in each read.
    static let bytesMax: Int = 32 << 20
    /// Nanoseconds after which a window is dropped if no read has asked for it, and after the first one has.
    static let holdTime: UInt64 = 5_000_000_000
    static let sharedTime: UInt64 = 250_000_000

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

        fileprivate func window(_ position: Int) -> ReadWindow? {
            load()
            return windows.withLock { $0?[position] }
        }

        /// Frees a window, unless it is being read just now.
        fileprivate func dropWindow(_ position: Int) { _ = windows.withLockIfAvailable { $0?[position] = nil } }
    }

    private struct Entry {
        let batch: Batch
        let position: Int
        var deadline: UInt64
        let grant: MemoryGrant
        /// A window that a read has got gives way to new ones.
        var isUsed: Bool = false
    }

    private let entries: Mutex<[Place: Entry]> = Mutex([:])
    private let memory: MemoryBudget
    private let blocking: any BlockingExecutor
    private let clock: @Sendable () -> UInt64

    /// - Parameters:
    ///   - blocking: not the threads of consumers' reads, or one consumer would keep two of those.
    ///   - clock: monotonic nanoseconds.
    init(memory: MemoryBudget, blocking: any BlockingExecutor, clock: @escaping @Sendable () -> UInt64) {
        (self.memory, self.blocking, self.clock) = (memory, blocking, clock)
    }

    /// Begins to read the windows of these reads, as far as there is memory.
    func expect(_ reads: [(place: Place, read: SegmentedLog.OffsetRead)]) {
        guard !reads.isEmpty, memory.waitingCount(for: .answers) == 0 else { return }
        let deadline = clock() + Self.holdTime
        // Evicted entries give their memory back outside the lock, because that may start a read.
        let (batch, evicted): (Batch?, [Entry]) = entries.withLock { entries in
            let new = reads.filter { entries[$0.place] == nil }
            var evicted: [Entry] = []
            let chosen = makeSpace(for: new, in: &entries, evicted: &evicted)
            guard !chosen.isEmpty else { return (nil, evicted) }
            let batch = Batch(chosen.map(\.read))
            for (position, (place, read)) in chosen.enumerated() {
                let grant = MemoryGrant(read.maxBytes, for: .answers, in: memory)
                let entry = Entry(batch: batch, position: position, deadline: deadline, grant: grant)
                if let twin = entries.updateValue(entry, forKey: place) { evicted.append(twin) }
            }
            return (batch, evicted)
        }
        for entry in evicted { entry.batch.dropWindow(entry.position) }
        // If this is refused or comes late, the consumer's own read loads the windows.
        if batch != nil { _ = blocking.offer { [weak batch] in batch?.load() } }
    }

    /// Evicts the windows that were used longest ago, and returns the reads that fit then.
    private func makeSpace(
        for reads: [(place: Place, read: SegmentedLog.OffsetRead)], in entries: inout [Place: Entry],
        evicted: inout [Entry]
    ) -> [(place: Place, read: SegmentedLog.OffsetRead)] {
        let limit = min(Self.bytesMax, memory.availableBytes(for: .answers) / 8)
        var free = entries.values.reduce(limit) { $0 - $1.grant.bytes }
        // The order must not depend on the dictionary's, so that a simulation can be repeated.
        var used = entries.filter(\.value.isUsed).map { ($0.value.deadline, $0.key.group.rawValue, $0.key.offset) }
            .sorted(by: >)
        return reads.filter { _, read in
            while read.maxBytes > free, read.maxBytes <= limit, let (_, group, offset) = used.popLast(),
                let old = entries.removeValue(forKey: Place(group: GroupID(rawValue: group), offset: offset))
            {
                free += old.grant.bytes
                evicted.append(old)
            }
            guard read.maxBytes <= free else { return false }
            free -= read.maxBytes
            return true
        }
    }

    /// Returns the window for a read. Blocks until it is read.
    func window(at place: Place) -> ReadWindow? {
        let entry: Entry? = entries.withLock { entries in
            guard var entry = entries[place] else { return nil }
            if !entry.isUsed { (entry.isUsed, entry.deadline) = (true, clock() + Self.sharedTime) }
            entries[place] = entry
            return entry
        }
        return entry.flatMap { $0.batch.window($0.position) }
    }

    /// Drops the windows whose time is over, and all while reads wait for memory.
    func expire(now: UInt64) {
        let end = memory.waitingCount(for: .answers) > 0 ? .max : now
        let late: [Entry] = entries.withLock { entries in
            entries.filter { $0.value.deadline <= end }.compactMap { entries.removeValue(forKey: $0.key) }
        }
        for entry in late { entry.batch.dropWindow(entry.position) }
    }
}
