// Reusable buffers for chunks between the socket and the disk. Fresh memory for each chunk would cost more than the
// copy it saves. Huge pages give the device one contiguous range instead of one per 4 KiB. The pool must never hand out
// a slot that is still in use.
import Memory
import Synchronization

/// A thread-safe pool of buffers for snapshot chunks.
public final class ChunkPool: Sendable {
    /// The size of a slot. Chunks of the default ``SnapshotSettings/chunkBytes`` fit; a larger chunk gets its own
    /// allocation.
    static let slotBytes = PageSource.hugePageBytes / 4
    /// Slots that are kept while nothing is received.
    static let keptMax = 8

    /// The memory of one chunk. A slab is freed when none of its slots is referenced.
    struct Slot: Sendable {
        fileprivate let slab: Slab
        fileprivate let start: Int
        fileprivate let count: Int

        /// As many bytes as were asked for.
        var memory: UnsafeMutableRawBufferPointer {
            UnsafeMutableRawBufferPointer(start: slab.base + start, count: count)
        }
    }

    fileprivate final class Slab: @unchecked Sendable {
        // Unchecked: the holder of a slot has exclusive access to its range.
        let base: UnsafeMutableRawPointer
        private let byteCount: Int
        private static let source: PageSource = {
            // Bypass the engine's configured allocator: the pool needs whole pages, accounted as snapshot memory.
            do {
                return try PageSource(.arena).serving(.snapshot)
            } catch {
                preconditionFailure("\(error)")
            }
        }()

        init(_ byteCount: Int) {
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

    /// Creates an empty pool.
    public init() {}

    func take(_ count: Int) -> Slot {
        guard count <= Self.slotBytes else { return Slot(slab: Slab(count), start: 0, count: count) }
        return free.withLock { free in
            if free.isEmpty {
                let slab = Slab(PageSource.hugePageBytes)
                free = stride(from: 0, to: PageSource.hugePageBytes, by: Self.slotBytes).map { (slab, $0) }
            }
            let (slab, start) = free.removeLast()
            return Slot(slab: slab, start: start, count: count)
        }
    }

    func give(_ slot: Slot) {
        guard slot.count <= Self.slotBytes else { return }
        free.withLock { free in
            if free.count < Self.keptMax { free.append((slot.slab, slot.start)) }
        }
    }

    /// Slots that wait for the next chunk.
    var keptCount: Int { free.withLock { $0.count } }
}
