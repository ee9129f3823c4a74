// One contiguous region, allocated front to back and freed as a whole. Allocations are addressed by 32-bit offsets in
// 8-byte units, half the size of a pointer. The arena must never move or reuse a byte while it has readers, because
// they follow offsets without a lock.
public import Synchronization

/// A bump allocator over one reservation. One thread allocates; any thread may read what was published to it.
///
/// The cursor lives inside the reservation, so that an arena in a `let` of a class can allocate without exclusivity
/// checks. Reach: 2^32 units = 32 GiB.
@frozen
public struct Arena: ~Copyable, @unchecked Sendable {
    // @unchecked: the pointer is owned and never changes; writes behind it follow the one-writer rule above.

    /// Bytes of one unit of an offset.
    public static var unitBytes: Int { 8 }
    /// Units taken by the cursor and `touched`; so 0 never names an allocation and can mean "none" or "full".
    @usableFromInline static var headerUnits: UInt32 { 8 }
    /// The exclusive limit of a reservation, in bytes.
    public static var capacityBytesMax: Int { 8 << 32 }

    /// Start of the reservation.
    public let base: UnsafeMutableRawPointer
    /// Usable units, header included.
    @usableFromInline let limit: UInt64
    private let reservedBytes: Int
    private let source: PageSource
    /// Gets the reservation when the arena ends.
    private let spare: SpareRegion?

    /// Reserves `capacity` bytes; pages are touched as they are used.
    public init(capacity: Int, source: PageSource) throws(MemoryError) {
        try self.init(capacity: capacity, source: source, spare: nil)
    }

    /// - Parameter spare: gives the reservation and takes it back, if it is for this capacity. It must have `source`.
    package init(capacity: Int, source: PageSource, spare: SpareRegion?) throws(MemoryError) {
        let least = Int(Self.headerUnits) * Self.unitBytes
        precondition(
            capacity > least && capacity < Self.capacityBytesMax, "an arena holds more than its header, below 32 GiB")
        let spare = spare?.bytes == capacity ? spare : nil
        let kept = spare?.take()
        base = if let kept { kept } else { try source.allocate(bytes: capacity) }
        self.spare = spare
        limit = UInt64(capacity / Self.unitBytes)
        reservedBytes = capacity
        self.source = source
        base.initializeMemory(as: UInt64.self, repeating: UInt64(Self.headerUnits), count: 1)
        if kept == nil { (base + Self.unitBytes).initializeMemory(as: Int.self, repeating: 0, count: 1) }
    }

    deinit {
        guard let spare else { return source.release(base, bytes: reservedBytes) }
        touched.pointee.store(residentBytes, ordering: .relaxed)
        spare.keep(base, residentBytes: residentBytes)
    }

    /// The bytes that were touched ahead, or by an earlier arena. It follows the cursor, so it stays with the region.
    private var touched: UnsafeMutablePointer<Atomic<Int>> {
        (base + Self.unitBytes).assumingMemoryBound(to: Atomic<Int>.self)
    }

    /// The bytes of the reservation that have memory behind them, used or not.
    package var residentBytes: Int { max(usedBytes, touched.pointee.load(ordering: .relaxed)) }

    /// Has the kernel back the first `count` bytes now, so that the allocating thread need not wait for that later.
    package func touch(through count: Int) {
        let (start, end) = (residentBytes / PageSource.alignment + 1, min(count, reservedBytes))
        guard start * PageSource.alignment < end else { return }
        for offset in stride(from: start * PageSource.alignment, to: end, by: PageSource.alignment) {
            // Unsafe: the allocating thread may write here now. This faults like a write, but never changes a byte.
            _ = (base + offset).assumingMemoryBound(to: Atomic<UInt8>.self).pointee
                .compareExchange(expected: 0, desired: 0, ordering: .relaxed)
        }
        touched.pointee.store(end, ordering: .relaxed)
    }

    @inlinable var cursor: UnsafeMutablePointer<Atomic<UInt64>> {
        base.assumingMemoryBound(to: Atomic<UInt64>.self)
    }

    /// Hands out `bytes` bytes, aligned to 8, of undefined content.
    /// - Returns: the place in units from ``base``, or 0 when it does not fit.
    /// - Complexity: O(1).
    @inlinable
    public func allocate(bytes: Int) -> UInt32 {
        let start = cursor.pointee.load(ordering: .relaxed)
        let end = start &+ UInt64(truncatingIfNeeded: (bytes &+ 7) >> 3)
        guard bytes >= 0, end <= limit else { return 0 }
        cursor.pointee.store(end, ordering: .relaxed)
        return UInt32(truncatingIfNeeded: start)
    }

    /// Converts an offset in units to an address.
    @inlinable
    public func address(of offset: UInt32) -> UnsafeMutableRawPointer {
        base + Int(offset) &<< 3
    }

    /// Bytes handed out, the header included.
    public var usedBytes: Int { Int(cursor.pointee.load(ordering: .relaxed)) * Self.unitBytes }

    /// Bytes that can still be handed out.
    public var freeBytes: Int { Int(limit - cursor.pointee.load(ordering: .relaxed)) * Self.unitBytes }

    /// Forgets everything that was handed out, keeping the touched pages. Only when no reader is left.
    public func reset() {
        cursor.pointee.store(UInt64(Self.headerUnits), ordering: .relaxed)
    }
}
