// Gives each entry of a memtable an allocation of its own from jemalloc or glibc, as in a store without an arena. An
// entry has no header and no extra alignment, and allocating one touches no counter that other threads write.
//
// Entries are named by 32-bit places, as in an `Arena`, so that links and index slots have the same size under every
// allocator. The address space is divided into windows of 16 MiB, and a table numbers those that hold an entry:
//
//     place = window number (11 bits) << 21 | offset in the window, in 8-byte units (21 bits)
//
// A memtable uses a few windows, so their numbers stay in the processor's cache. A number never changes its window,
// because readers use the table without a lock.
internal import CEngine
internal import CJemalloc
internal import Synchronization

/// Separate allocations that are addressed by places. One thread allocates; any thread may read what was published to
/// it.
///
/// This is a handle. Its owner frees every entry, and then calls ``destroy()``.
@usableFromInline
package struct EntryHeap {
    @inlinable static var offsetBits: Int { 21 }
    private static var windowBits: Int { offsetBits + 3 }
    /// The size of the table of windows; number 0 is not used. When no number is left, the memtable is sealed early. A
    /// single batch that needs more windows is refused.
    static var windowsMax: Int { 1 << (32 - offsetBits) }
    /// Marks a number without a window. Every origin is a multiple of a window's size.
    private static var unused: UInt { 1 }
    /// ``MemoryStatistics`` is updated whenever the heap has grown or shrunk by this many bytes.
    static var reportBytes: Int { 64 << 10 }

    private struct State: ~Copyable {
        let source: PageSource
        let capacity: Int
        let heldBytes: Atomic<Int> = Atomic(0)
        var requestedBytes: Int = 0
        /// The totals that were last reported to ``MemoryStatistics``.
        var reported: (requested: Int, held: Int) = (0, 0)
    }

    private static var tableBytes: Int { windowsMax * MemoryLayout<UInt>.stride }
    private static var ownBytes: Int { tableBytes + MemoryLayout<State>.stride }

    /// For each window number, the address that place 0 would have. The `State` follows the table.
    @usableFromInline let origins: UnsafeMutablePointer<UInt>

    private var state: UnsafeMutablePointer<State> {
        (UnsafeMutableRawPointer(origins) + Self.tableBytes).assumingMemoryBound(to: State.self)
    }

    /// Makes an empty heap; returns nil if `source` is the arena allocator, whose entries belong in an ``Arena``.
    /// - Parameter capacity: the most bytes that may be requested. The allocator's rounding comes on top.
    package init?(capacity: Int, source: PageSource) throws(MemoryError) {
        guard source.kind != .arena else { return nil }
        let memory = try source.allocate(bytes: Self.ownBytes)
        origins = memory.initializeMemory(as: UInt.self, repeating: Self.unused, count: Self.windowsMax)
        // Place 0 names no entry, but a search may prefetch its address.
        origins[0] = UInt(bitPattern: memory)
        (memory + Self.tableBytes).bindMemory(to: State.self, capacity: 1)
            .initialize(to: State(source: source, capacity: capacity))
    }

    /// Frees the table of windows.
    /// - Precondition: every entry was freed.
    package func destroy() {
        precondition(state.pointee.requestedBytes == 0, "every entry of a heap is freed before the heap")
        report(held: 0)
        let source = state.pointee.source
        state.deinitialize(count: 1)
        source.release(origins, bytes: Self.ownBytes)
    }

    /// Bytes that the entries occupy in the allocator, including its rounding and headers. Any thread may read it.
    package var usedBytes: Int { state.pointee.heldBytes.load(ordering: .relaxed) }

    /// The capacity minus ``usedBytes``, or 0. Requests of this many bytes in all are within the capacity.
    package var freeBytes: Int { max(0, state.pointee.capacity - usedBytes) }

    /// Converts a place to an address.
    @inlinable
    package func address(of place: UInt32) -> UnsafeMutableRawPointer {
        let origin = origins[Int(place) &>> Self.offsetBits]
        // unsafe: the sum is the address that `allocate` got from the allocator, so it is not null.
        return UnsafeMutableRawPointer(bitPattern: origin &+ UInt(place) &<< 3).unsafelyUnwrapped
    }

    /// Allocates an entry of `bytes` bytes, of undefined content.
    /// - Parameter offset: the byte of the entry that the place names; a multiple of 8.
    /// - Returns: the place, or 0 if the capacity, the allocator's memory or the window numbers are used up.
    package func allocate(bytes: Int, offset: Int) -> UInt32 {
        guard bytes <= state.pointee.capacity &- state.pointee.requestedBytes,
            let start = isJemalloc ? mallocx(bytes, 0) : __libc_malloc(bytes)
        else { return 0 }
        let place = place(of: UInt(bitPattern: start + offset))
        if place == 0 {
            release(start, bytes: bytes)
        } else {
            count(requested: bytes, held: heldBytes(bytes))
        }
        return place
    }

    /// Frees an entry. `bytes` and `offset` must be those of its allocation.
    package func free(_ place: UInt32, bytes: Int, offset: Int) {
        release(address(of: place) - offset, bytes: bytes)
        count(requested: -bytes, held: -heldBytes(bytes))
    }

    /// Returns the place of an address, and numbers its window if that is new. Returns 0 if no number is left.
    func place(of address: UInt) -> UInt32 {
        let window = address &>> Self.windowBits
        // Open addressing: neighbouring windows get neighbouring numbers, so the first probe nearly always hits.
        for probe in 0..<UInt(Self.windowsMax) {
            let number = (window &+ probe) % UInt(Self.windowsMax)
            guard number != 0 else { continue }
            let origin = (window &- number) &<< Self.windowBits
            if origins[Int(number)] == Self.unused { origins[Int(number)] = origin }
            if origins[Int(number)] == origin { return UInt32(truncatingIfNeeded: (address &- origin) &>> 3) }
        }
        return 0
    }

    private var isJemalloc: Bool { state.pointee.source.kind == .jemalloc }

    private func release(_ start: UnsafeMutableRawPointer, bytes: Int) {
        if isJemalloc { sdallocx(start, bytes, 0) } else { __libc_free(start) }
    }

    /// jemalloc rounds up to a size class. glibc adds a header of 8 bytes, and rounds up to 16.
    private func heldBytes(_ bytes: Int) -> Int {
        isJemalloc ? nallocx(bytes, 0) : max(32, (bytes &+ 8 &+ 15) & ~15)
    }

    private func count(requested: Int, held change: Int) {
        let held = usedBytes &+ change
        state.pointee.requestedBytes &+= requested
        state.pointee.heldBytes.store(held, ordering: .relaxed)
        if abs(held &- state.pointee.reported.held) >= Self.reportBytes { report(held: held) }
    }

    private func report(held: Int) {
        let (source, requested, before) = (state.pointee.source, state.pointee.requestedBytes, state.pointee.reported)
        MemoryCounters.shared.add(
            source.kind, source.use, live: requested - before.requested, mapped: held - before.held)
        state.pointee.reported = (requested, held)
    }
}
