// Keeps page faults away from the thread that writes. A flushed memtable's memory serves the next one, and maintenance
// touches fresh memory before the writer gets there. The store's budget has room for that one further memtable.
internal import Memory
internal import Synchronization

/// The memory for the memtables of one store. Any thread may use it.
final class MemTableSupply: Sendable {
    /// At most this much is touched ahead of the writer, and no more than the memtable holds already. That is the
    /// memory of 20 ms at the highest rate of writes.
    private static let aheadBytesMax: Int = 8 << 20
    /// The spare memory is released after this many checks without a write; half a minute in a server.
    static let idleChecksMax: Int = 600

    let spare: SpareRegion
    private let idle: Mutex<(sequence: UInt64, checks: Int)> = Mutex((0, 0))

    /// Nil unless the options ask for it, and a memtable is an arena of several huge pages.
    init?(_ options: LSMOptions, pages: PageSource) {
        guard options.preparesMemory, pages.kind == .arena, options.memtableBytes > PageSource.hugePageBytes else {
            return nil
        }
        spare = SpareRegion(bytes: options.memtableBytes, source: pages.serving(.memtable))
    }

    /// Touches the memory of the next writes. It may take milliseconds.
    /// - Parameter isFlushing: a sealed memtable will soon give its memory back.
    func touchAhead(of active: MemTable, isFlushing: Bool) {
        let used = active.list.usedBytes
        let ahead = min(used, Self.aheadBytesMax)
        active.list.arena.touch(through: used + ahead)
        let beyond = ahead - active.list.freeBytes
        if beyond > 0, !isFlushing { spare.prepare(touching: beyond) }
    }

    /// - Parameter sequence: that of the store's newest write.
    func releaseIfIdle(at sequence: UInt64) {
        let checks = idle.withLock { idle in
            idle = (sequence, idle.sequence == sequence ? idle.checks + 1 : 0)
            return idle.checks
        }
        if checks >= Self.idleChecksMax { spare.release() }
    }
}
