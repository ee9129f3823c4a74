// Counts allocated memory by allocator and purpose, for `/metrics`. Only `PageSource`, `MemoryAllocation` and
// `EntryHeap` update the counters. No decision depends on them.
internal import CJemalloc
internal import Synchronization

/// The purpose of memory from ``PageSource`` or ``MemoryAllocation``.
public enum MemoryUse: Int, CaseIterable, Sendable, Hashable {
    /// Memtables of the tree.
    case memtable
    /// Hash indexes beside memtables.
    case memtableIndex
    /// The hash log's index of all keys.
    case keyIndex
    /// Blocks of tables: cached, pinned (indexes and filters), and being read.
    case block
    /// Snapshot chunks that wait to be written to disk.
    case snapshot
    /// Memory without a declared purpose.
    case other

    /// The value used in metric labels.
    public var name: String {
        switch self {
        case .memtable: "memtable"
        case .memtableIndex: "memtable_index"
        case .keyIndex: "key_index"
        case .block: "block"
        case .snapshot: "snapshot"
        case .other: "other"
        }
    }
}

/// One allocator's memory for one use, in this process, now.
public struct MemoryStatistics: Sendable, Hashable {
    /// The allocator that provided the memory.
    public var allocator: AllocatorKind
    /// The memory's purpose.
    public var use: MemoryUse
    /// Bytes handed out and not taken back.
    public var liveBytes: Int
    /// Bytes of reserved address space, including rounding, the arena's free lists and untouched pages.
    public var mappedBytes: Int

    /// The statistics of every combination of allocator and purpose that this process has used.
    public static var all: [MemoryStatistics] {
        AllocatorKind.allCases.flatMap { kind in
            MemoryUse.allCases.compactMap { use in
                let (live, mapped) = MemoryCounters.shared.read(kind, use)
                let mappedEver = MemoryCounters.shared.wasUsed(kind, use)
                return mappedEver
                    ? MemoryStatistics(allocator: kind, use: use, liveBytes: live, mappedBytes: mapped) : nil
            }
        }
    }
}

/// Statistics of jemalloc, which serves `malloc`, and so Swift's objects and arrays, where it is linked.
public struct MallocStatistics: Sendable, Hashable {
    /// Bytes that the process has allocated (`stats.allocated`).
    public var allocatedBytes: Int
    /// Bytes in the allocator's active mappings (`stats.mapped`).
    public var mappedBytes: Int
    /// Pages that the allocator holds in memory, also those that nobody uses at the moment.
    public var residentBytes: Int

    /// Reads the current statistics; returns nil if jemalloc was built without them.
    public static func read() -> MallocStatistics? {
        // jemalloc refreshes its statistics only when the epoch advances (jemalloc(3)).
        var epoch: UInt64 = 1
        guard mallctl("epoch", nil, nil, &epoch, MemoryLayout<UInt64>.size) == 0,
            let allocated = number("stats.allocated"), let mapped = number("stats.mapped"),
            let resident = number("stats.resident")
        else { return nil }
        return MallocStatistics(allocatedBytes: allocated, mappedBytes: mapped, residentBytes: resident)
    }

    private static func number(_ name: String) -> Int? {
        var value = 0
        var size = MemoryLayout<Int>.size
        return mallctl(name, &value, &size, nil, 0) == 0 ? value : nil
    }
}

/// Two counters for each pair of allocator and use.
struct MemoryCounters: @unchecked Sendable {
    // @unchecked: the pointer never changes; what is behind it is atomic.
    static let shared = MemoryCounters()

    private let words: UnsafeMutablePointer<Atomic<Int>>
    private static let wordsPerPair = 3

    private init() {
        let count = AllocatorKind.allCases.count * MemoryUse.allCases.count * Self.wordsPerPair
        // Never given back: it serves as long as the process.
        let memory = UnsafeMutableRawPointer.allocate(byteCount: count * 8, alignment: 64)
        memory.initializeMemory(as: UInt64.self, repeating: 0, count: count)
        words = memory.assumingMemoryBound(to: Atomic<Int>.self)
    }

    private func pair(_ kind: AllocatorKind, _ use: MemoryUse) -> UnsafeMutablePointer<Atomic<Int>> {
        let row =
            switch kind {
            case .arena: 0
            case .jemalloc: 1
            case .system: 2
            }
        return words + (row * MemoryUse.allCases.count + use.rawValue) * Self.wordsPerPair
    }

    func add(_ kind: AllocatorKind, _ use: MemoryUse, live: Int, mapped: Int) {
        let words = pair(kind, use)
        words[0].add(live, ordering: .relaxed)
        if mapped != 0 { words[1].add(mapped, ordering: .relaxed) }
        if live > 0, words[2].load(ordering: .relaxed) == 0 { words[2].store(1, ordering: .relaxed) }
    }

    func read(_ kind: AllocatorKind, _ use: MemoryUse) -> (live: Int, mapped: Int) {
        let words = pair(kind, use)
        return (words[0].load(ordering: .relaxed), words[1].load(ordering: .relaxed))
    }

    func wasUsed(_ kind: AllocatorKind, _ use: MemoryUse) -> Bool { pair(kind, use)[2].load(ordering: .relaxed) != 0 }
}
