// Reusable buffers for chunks between the socket and the disk. Fresh memory for each chunk would cost more than the
// copy it saves. Huge pages give the device one contiguous range instead of one per 4 KiB. The pool must never hand out
// a slot that is still in use.
import Memory
import Synchronization

/// A thread-safe pool of buffers for snapshot chunks.
package final class ChunkPool: Sendable {
    /// The size of a slot. Chunks of the default ``SnapshotSettings/chunkBytes`` fit; a larger chunk gets its own
    /// allocation.
    static let slotBytes = PageSource.hugePageBytes / 4
    /// Slots that are kept between chunks.
    static let keptMax = 8

    /// The memory of one chunk. A slab is freed when none of its slots is referenced.
    struct Slot: Sendable {
        fileprivate let slab: Slab
        fileprivate let start: Int
        fileprivate let count: Int

        /// The slot's memory, with the size that was requested.
        var memory: UnsafeMutableRawBufferPointer {
            UnsafeMutableRawBufferPointer(start: slab.base + start, count: count)
        }
    }

    fileprivate final class Slab: @unchecked Sendable {
        // Unchecked: the holder of a slot has exclusive access to its range.
        let base: UnsafeMutableRawPointer
        private let byteCount: Int
        private let grant: MemoryGrant
        private static let source: PageSource = {
            // Bypass the engine's configured allocator: the pool needs whole pages, accounted as snapshot memory.
            do {
                return try PageSource(.arena).serving(.snapshot)
            } catch {
                preconditionFailure("\(error)")
            }
        }()

        init(_ byteCount: Int, in memory: MemoryBudget) {
            grant = MemoryGrant(byteCount, for: .peers, in: memory)
            self.byteCount = byteCount
            do {
                base = try Self.source.allocate(bytes: byteCount)
            } catch {
                preconditionFailure("\(error)")
            }
        }

        deinit { Self.source.release(base, bytes: byteCount) }
    }

    private let free = Mutex<[(slab: Slab, start: Int)]>([])
    private let takenCount: Atomic<Int> = Atomic(0)
    private let memory: MemoryBudget

    /// Creates an empty pool.
    package init() { memory = .unlimited }

    package init(memory: MemoryBudget) { self.memory = memory }

    func take(_ count: Int) -> Slot {
        takenCount.add(1, ordering: .relaxed)
        guard count <= Self.slotBytes else { return Slot(slab: Slab(count, in: memory), start: 0, count: count) }
        return free.withLock { free in
            if free.isEmpty {
                let slab = Slab(PageSource.hugePageBytes, in: memory)
                free = stride(from: 0, to: PageSource.hugePageBytes, by: Self.slotBytes).map { (slab, $0) }
            }
            let (slab, start) = free.removeLast()
            return Slot(slab: slab, start: start, count: count)
        }
    }

    func give(_ slot: Slot) {
        defer { takenCount.subtract(1, ordering: .releasing) }
        guard slot.count <= Self.slotBytes else { return }
        free.withLock { free in
            if free.count < Self.keptMax { free.append((slot.slab, slot.start)) }
        }
    }

    /// Frees the kept slots, unless a slot is in use. Returns whether it did.
    func releaseIfUnused() -> Bool {
        guard takenCount.load(ordering: .acquiring) == 0 else { return false }
        _ = free.withLock { exchange(&$0, with: []) }
        return true
    }

    /// Slots that wait for the next chunk.
    var keptCount: Int { free.withLock { $0.count } }
}
