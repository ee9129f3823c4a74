// Allocates chunks of a few kilobytes, such as cached blocks. A header before each chunk names its allocator, so the
// code that frees it need not know. A chunk must never be handed out twice or returned to the wrong allocator.
internal import CEngine
internal import CJemalloc
internal import Synchronization

/// Allocates chunks of memory that record their allocator. Any thread may free a chunk.
public enum MemoryAllocation {
    /// Alignment of everything handed out.
    public static let alignment = 64
    /// The size of the header before each chunk.
    private static let headerBytes = 64
    private static let heldOffset = 0
    private static let kindOffset = 8

    /// Hands out at least `bytes` bytes of undefined content.
    /// - Throws: ``MemoryError`` if the allocator is out of memory.
    public static func allocate(bytes: Int, from kind: AllocatorKind) throws(MemoryError) -> UnsafeMutableRawPointer {
        let wanted = bytes + headerBytes
        let base: UnsafeMutableRawPointer?
        let held: Int
        switch kind {
        case .arena:
            held = SizeClasses.heldBytes(wanted)
            base = try SizeClasses.take(held)
        case .jemalloc:
            held = nallocx(wanted, PageSource.jemallocAllocationFlags)
            base = held == 0 ? nil : mallocx(wanted, PageSource.jemallocAllocationFlags)
        case .system:
            // Includes glibc's header and the average alignment padding.
            held = (wanted + 16 + alignment / 2 + 15) & ~15
            base = __libc_memalign(alignment, wanted)
        }
        guard let base else { throw MemoryError(bytes: bytes, allocator: kind) }
        MemoryCounters.shared.add(kind, .block, live: held, mapped: kind == .arena ? 0 : held)
        base.storeBytes(of: held, toByteOffset: heldOffset, as: Int.self)
        base.storeBytes(of: number(kind), toByteOffset: kindOffset, as: Int.self)
        return base + headerBytes
    }

    /// Frees a chunk from ``MemoryAllocation/allocate(bytes:from:)``.
    public static func free(_ allocation: UnsafeMutableRawPointer) {
        let base = allocation - headerBytes
        let held = heldBytes(allocation)
        let kind = allocator(of: allocation)
        MemoryCounters.shared.add(kind, .block, live: -held, mapped: kind == .arena ? 0 : -held)
        switch kind {
        case .arena: SizeClasses.give(base, held)
        case .jemalloc: dallocx(base, PageSource.jemallocAllocationFlags)
        case .system: __libc_free(base)
        }
    }

    /// Returns the bytes that a chunk occupies in its allocator, including rounding and header.
    public static func heldBytes(_ allocation: UnsafeRawPointer) -> Int {
        (allocation - headerBytes).load(fromByteOffset: heldOffset, as: Int.self)
    }

    /// Returns the allocator that a chunk came from. Traps if the chunk's header is invalid.
    public static func allocator(of allocation: UnsafeRawPointer) -> AllocatorKind {
        switch (allocation - headerBytes).load(fromByteOffset: kindOffset, as: Int.self) {
        case number(.arena): .arena
        case number(.jemalloc): .jemalloc
        case number(.system): .system
        case let other: preconditionFailure("the header of an allocation names no known allocator: \(other)")
        }
    }

    /// Magic numbers that make a wrong pointer detectable.
    private static func number(_ kind: AllocatorKind) -> Int {
        switch kind {
        case .arena: 0x5354_5241_4d45_4d01
        case .jemalloc: 0x5354_5241_4d45_4d02
        case .system: 0x5354_5241_4d45_4d03
        }
    }
}

/// The arena's slab allocator: huge pages split into size classes 64 bytes apart, with one free list per class. Slabs
/// are never unmapped, because their chunks are soon reused. A request above the largest class gets its own mapping.
private enum SizeClasses {
    private static let step = 64
    private static let allocationBytesMax = 32 << 10

    private struct State: @unchecked Sendable {
        // @unchecked: touched only with the lock held.
        /// The head of each class's free list. A free chunk's first word points to the next one.
        var free = [UnsafeMutableRawPointer?](repeating: nil, count: allocationBytesMax / step + 1)
        var slab: UnsafeMutableRawPointer?
        var slabLeft = 0
    }

    private static let state = Mutex(State())

    static func heldBytes(_ wanted: Int) -> Int {
        wanted > allocationBytesMax ? PageSource.mappedBytes(wanted) : (wanted + step - 1) / step * step
    }

    static func take(_ held: Int) throws(MemoryError) -> UnsafeMutableRawPointer? {
        if held > allocationBytesMax {
            guard let mapped = PageSource.map(bytes: held) else { return nil }
            MemoryCounters.shared.add(.arena, .block, live: 0, mapped: held)
            return mapped
        }
        return state.withLock { state -> UInt? in
            let place = held / step
            if let allocation = state.free[place] {
                state.free[place] = allocation.load(as: UnsafeMutableRawPointer?.self)
                return UInt(bitPattern: allocation)
            }
            if state.slabLeft < held {
                // The slab's remainder becomes one free chunk. It leaves the slab even if the mapping fails.
                if let slab = state.slab, state.slabLeft >= step { push(slab, state.slabLeft, &state) }
                state.slabLeft = 0
                guard let slab = PageSource.map(bytes: PageSource.hugePageBytes) else { return nil }
                MemoryCounters.shared.add(.arena, .block, live: 0, mapped: PageSource.hugePageBytes)
                state.slab = slab
                state.slabLeft = PageSource.hugePageBytes
            }
            guard let slab = state.slab else { return nil }
            state.slab = slab + held
            state.slabLeft -= held
            return UInt(bitPattern: slab)
        }.flatMap { UnsafeMutableRawPointer(bitPattern: $0) }
    }

    static func give(_ base: UnsafeMutableRawPointer, _ held: Int) {
        if held > allocationBytesMax {
            MemoryCounters.shared.add(.arena, .block, live: 0, mapped: -held)
            return PageSource.unmap(base, bytes: held)
        }
        // Pointers are not Sendable, so the address enters the lock as an integer.
        let address = UInt(bitPattern: base)
        state.withLock { state in
            guard let base = UnsafeMutableRawPointer(bitPattern: address) else { return }
            push(base, held, &state)
        }
    }

    private static func push(_ base: UnsafeMutableRawPointer, _ held: Int, _ state: inout State) {
        base.storeBytes(of: state.free[held / step], as: UnsafeMutableRawPointer?.self)
        state.free[held / step] = base
    }
}
