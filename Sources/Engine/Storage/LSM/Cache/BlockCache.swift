// A set-associative cache of verified blocks with CLOCK eviction. A hit pins its block by compare-and-swap, without a
// lock. The cache must never free a block that is being read. Inserts evict unpinned blocks to meet the budget.
internal import CEngine
internal import Glibc
internal import Memory
internal import Synchronization

final class BlockCache: @unchecked Sendable {
    // @unchecked: slots are raw memory; `Slot` states the access rules.

    /// The field offsets of a slot. The thread that sets `busy` in `state` owns the other fields until it stores
    /// `visible`. A reader increments the count in `state`; the fields then stay fixed until it decrements the count.
    struct Slot {
        static let bytes = 64
        static let state = 0
        static let table = 8
        static let offset = 16
        static let memory = 24
        static let count = 32
    }

    /// The bits of `state`, from low to high: reader count (32 bits), clock, flags, the slot's generation (`use`).
    enum State {
        static let readers: UInt64 = 0xffff_ffff
        /// The number of clock sweeps that the block survives, in two bits.
        static let clock: UInt64 = 3 << 32
        static let clockStep: UInt64 = 1 << 32
        /// High priority: a hit sets the clock to its maximum instead of to one.
        static let high: UInt64 = 1 << 39
        static let visible: UInt64 = 1 << 40
        static let busy: UInt64 = 1 << 41
        static let use: UInt64 = 1 << 42
        /// The generation. It survives eviction, so that a late reader's compare-and-swap fails.
        static let useMask: UInt64 = ~(use - 1)
    }

    /// The allocator of the blocks' memory.
    let allocator: AllocatorKind
    private let slots: UnsafeMutableRawPointer
    private let allocation: UnsafeMutableRawPointer
    private let setMask: Int
    private let capacity: Atomic<Int>
    private let used = Atomic<Int>(0)
    private let hand = Atomic<Int>(0)
    private let inserted = Atomic<UInt64>(0)
    /// Hit counters, stored after the slots. Each has its own cache line to reduce contention.
    private let hitCounts: UnsafeMutableRawPointer

    private static let hitStripes = 16
    private static let ways = 8
    /// The number of sweeps that brings any clock to zero.
    private static let clockRounds = 3
    /// Bytes that a block of the usual size takes besides its own: slot, trailer, the memory's header and rounding.
    private static let overheadBytes = 192

    /// - Parameters:
    ///   - capacity: bytes of blocks and their slots; 0 keeps nothing.
    ///   - blockBytes: the usual size of a block, from which the number of slots follows.
    ///   - allocator: the allocator of the blocks' memory.
    init(capacity: Int, blockBytes: Int, allocator: AllocatorKind = .system) {
        self.allocator = allocator
        var sets = 1
        while sets * Self.ways * (blockBytes + Self.overheadBytes) < capacity * 3 / 2 { sets *= 2 }
        setMask = sets - 1
        let bytes = sets * Self.ways * Slot.bytes
        // Fresh pages are zeros already, and stay untouched until their slots are used.
        guard let slots = calloc(bytes + (Self.hitStripes + 1) * Slot.bytes, 1) else {
            preconditionFailure("there is no memory for a block cache of \(capacity) bytes; lower the memory budget")
        }
        allocation = slots
        self.slots = slots.alignedUp(toMultipleOf: Slot.bytes)
        hitCounts = self.slots + bytes
        self.capacity = Atomic(capacity)
    }

    deinit {
        for number in 0..<(setMask + 1) * Self.ways {
            let slot = slots + number * Slot.bytes
            if Self.field(slot, Slot.state).pointee.load(ordering: .relaxed) & State.visible != 0 {
                UnsafeRawBufferPointer(Self.memory(slot)).freeBlock()
            }
        }
        free(allocation)
    }

    var capacityBytes: Int { capacity.load(ordering: .relaxed) }

    var usedBytes: Int { used.load(ordering: .relaxed) }

    /// Blocks that were found here.
    var hits: UInt64 {
        (0..<Self.hitStripes).reduce(0) {
            $0 + Self.field(hitCounts, $1 * Slot.bytes).pointee.load(ordering: .relaxed)
        }
    }

    /// Blocks that were read from disk and offered to the cache.
    var misses: UInt64 { inserted.load(ordering: .relaxed) }

    /// Changes the budget. The next insert that gets a slot evicts the excess, except pinned blocks.
    func setCapacity(_ bytes: Int) { capacity.store(bytes, ordering: .relaxed) }

    /// Pins the block at this place, or nil when it is not here.
    /// - Complexity: O(1); at most 8 slots in 8 neighbouring cache lines.
    func pin(table: UInt64, offset: UInt64) -> BlockPin? {
        let set = self.set(table, offset)
        for way in 0..<Self.ways {
            let slot = set + way &* Slot.bytes
            // Check without a pin first: most slots hold other blocks.
            guard Self.field(slot, Slot.offset).pointee.load(ordering: .relaxed) == offset else { continue }
            var seen = Self.field(slot, Slot.state).pointee.load(ordering: .acquiring)
            while seen & State.visible != 0, Self.field(slot, Slot.table).pointee.load(ordering: .relaxed) == table,
                Self.field(slot, Slot.offset).pointee.load(ordering: .relaxed) == offset
            {
                // The exchange fails if the slot was reused meanwhile: the generation is part of the word.
                let result = Self.field(slot, Slot.state).pointee.compareExchange(
                    expected: seen, desired: (seen | Self.clock(afterHit: seen)) &+ 1, ordering: .acquiringAndReleasing)
                if result.exchanged {
                    let stripe = Int(truncatingIfNeeded: offset >> 12) & (Self.hitStripes &- 1)
                    Self.field(hitCounts, stripe &* Slot.bytes).pointee.add(1, ordering: .relaxed)
                    return BlockPin(bytes: UnsafeRawBufferPointer(Self.memory(slot)), slot: slot, isKnown: true)
                }
                seen = result.original
            }
        }
        return nil
    }

    /// Starts to load the slots that ``pin(table:offset:)`` reads into the processor's caches.
    func prefetchSlots(table: UInt64, offset: UInt64) {
        let set = self.set(table, offset)
        for way in 0..<Self.ways { strata_prefetch(set + way &* Slot.bytes) }
    }

    /// Starts to load the beginning of a block, where its columns are.
    func prefetchBlock(table: UInt64, offset: UInt64) {
        let set = self.set(table, offset)
        for way in 0..<Self.ways {
            let slot = set + way &* Slot.bytes
            guard Self.field(slot, Slot.offset).pointee.load(ordering: .relaxed) == offset else { continue }
            // Without a pin the block may be freed at any time. Prefetching a wrong address does no harm.
            let address = UInt(Self.field(slot, Slot.memory).pointee.load(ordering: .relaxed))
            for line: UInt in 0..<4 { strata_prefetch(UnsafeRawPointer(bitPattern: address &+ line &* 64)) }
        }
    }

    /// The clock after a use of a slot in this state.
    private static func clock(afterHit state: UInt64) -> UInt64 {
        state & State.high != 0 ? State.clock : State.clockStep
    }

    /// Adopts a block's memory and pins it. If no slot is free, the returned pin owns the memory.
    /// - Parameter isHigh: keeps the block longer; for blocks that many reads need, such as index partitions.
    func insert(
        _ bytes: UnsafeRawBufferPointer, table: UInt64, offset: UInt64, isHigh: Bool = false
    ) -> BlockPin {
        inserted.add(1, ordering: .relaxed)
        let total = bytes.blockHeldBytes + Slot.bytes
        guard total <= capacity.load(ordering: .relaxed), let slot = claim(in: set(table, offset)) else {
            return BlockPin(owning: bytes)
        }
        assert(
            Self.field(slot, Slot.state).pointee.load(ordering: .relaxed) & ~State.useMask == State.busy,
            "a claimed slot is invisible and has no readers")
        used.add(total, ordering: .relaxed)
        Self.field(slot, Slot.table).pointee.store(table, ordering: .relaxed)
        Self.field(slot, Slot.offset).pointee.store(offset, ordering: .relaxed)
        Self.field(slot, Slot.memory).pointee.store(UInt64(UInt(bitPattern: bytes.baseAddress)), ordering: .relaxed)
        slot.storeBytes(of: bytes.count, toByteOffset: Slot.count, as: Int.self)
        let use = Self.field(slot, Slot.state).pointee.load(ordering: .relaxed) & State.useMask
        let priority = isHigh ? State.high | State.clock : 0
        Self.field(slot, Slot.state).pointee.store(use | State.visible | priority | 1, ordering: .releasing)
        shrink()
        return BlockPin(bytes: bytes, slot: slot, isKnown: false)
    }

    /// A slot of the set, emptied and marked busy, or nil when all stay pinned, busy or recently used.
    private func claim(in set: UnsafeMutableRawPointer) -> UnsafeMutableRawPointer? {
        // Round 0 looks for an empty slot. Later rounds decrement the clocks and evict a block at zero.
        for round in 0...Self.clockRounds + 1 {
            for way in 0..<Self.ways {
                let slot = set + way &* Slot.bytes
                let seen = Self.field(slot, Slot.state).pointee.load(ordering: .acquiring)
                if seen & (State.visible | State.busy) == 0 {
                    let busy = (seen & State.useMask) &+ State.use | State.busy
                    if Self.exchange(slot, seen, busy) { return slot }
                } else if round > 0, evict(slot, leaving: State.busy) {
                    return slot
                }
            }
        }
        return nil
    }

    /// Frees unpinned blocks until the budget holds, walking over all sets like a clock's hand, at most four times.
    private func shrink() {
        var steps = (Self.clockRounds + 1) * (setMask + 1) * Self.ways
        while used.load(ordering: .relaxed) > capacity.load(ordering: .relaxed), steps > 0 {
            let place = hand.add(1, ordering: .relaxed).oldValue & ((setMask + 1) &* Self.ways &- 1)
            _ = evict(slots + place &* Slot.bytes, leaving: 0)
            steps -= 1
        }
    }

    /// Frees an unpinned block if its clock is zero; otherwise decrements the clock.
    private func evict(_ slot: UnsafeMutableRawPointer, leaving flag: UInt64) -> Bool {
        let seen = Self.field(slot, Slot.state).pointee.load(ordering: .acquiring)
        guard seen & State.visible != 0, seen & State.readers == 0 else { return false }
        if seen & State.clock != 0 {
            _ = Self.exchange(slot, seen, seen &- State.clockStep)
            return false
        }
        guard Self.exchange(slot, seen, (seen & State.useMask) &+ State.use | State.busy) else { return false }
        let memory = UnsafeRawBufferPointer(Self.memory(slot))
        used.subtract(memory.blockHeldBytes + Slot.bytes, ordering: .relaxed)
        assert(usedBytes >= 0, "a block is counted before it can be evicted")
        memory.freeBlock()
        if flag == 0 {
            Self.field(slot, Slot.state).pointee.store(
                Self.field(slot, Slot.state).pointee.load(ordering: .relaxed) & State.useMask, ordering: .releasing)
        }
        return true
    }

    private func set(_ table: UInt64, _ offset: UInt64) -> UnsafeMutableRawPointer {
        let mixed = (table &* 0x9e37_79b9_7f4a_7c15 ^ offset) &* 0xbf58_476d_1ce4_e5b9
        return slots + (Int(truncatingIfNeeded: mixed &>> 32) & setMask) &* (Self.ways &* Slot.bytes)
    }

    private static func exchange(_ slot: UnsafeMutableRawPointer, _ expected: UInt64, _ desired: UInt64) -> Bool {
        field(slot, Slot.state).pointee.compareExchange(
            expected: expected, desired: desired, ordering: .acquiringAndReleasing
        ).exchanged
    }

    private static func memory(_ slot: UnsafeMutableRawPointer) -> UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(
            start: UnsafeMutableRawPointer(bitPattern: slot.load(fromByteOffset: Slot.memory, as: UInt.self)),
            count: slot.load(fromByteOffset: Slot.count, as: Int.self))
    }

    @inline(__always)  // one field access
    fileprivate static func field(_ slot: UnsafeMutableRawPointer, _ offset: Int) -> UnsafeMutablePointer<
        Atomic<UInt64>
    > {
        (slot + offset).assumingMemoryBound(to: Atomic<UInt64>.self)
    }
}

/// Keeps one block readable, by pinning it in the cache or by owning it. The cache must outlive the pin.
struct BlockPin: ~Copyable, @unchecked Sendable {
    // @unchecked: the bytes never change while the pin lives.
    let bytes: UnsafeRawBufferPointer
    /// True when the block was in the cache, and so was checked before.
    let isKnown: Bool
    private let slot: UnsafeMutableRawPointer?

    fileprivate init(bytes: UnsafeRawBufferPointer, slot: UnsafeMutableRawPointer, isKnown: Bool) {
        self.bytes = bytes
        self.isKnown = isKnown
        self.slot = slot
    }

    /// A block that is in no cache; its memory goes with the pin.
    init(owning bytes: UnsafeRawBufferPointer) {
        self.bytes = bytes
        isKnown = false
        slot = nil
    }

    deinit {
        if let slot {
            let state = BlockCache.field(slot, BlockCache.Slot.state).pointee.subtract(1, ordering: .releasing).oldValue
            assert(state & BlockCache.State.visible != 0, "a pinned block is not evicted")
        } else {
            bytes.freeBlock()
        }
    }
}
