// Throttles writers. The delay grows smoothly with the compaction debt, so that writers slow down early and rarely
// stall. It is recomputed whenever the set of files changes; reading it takes no lock.
internal import Glibc
internal import Synchronization

extension LSMStore {
    /// Whether sealed memtables or level 0 tables have reached their limit.
    ///
    /// The owner should block its writers until maintenance has caught up.
    public var needsBackpressure: Bool {
        sealedCount.load(ordering: .relaxed) >= options.sealedMemtablesMax
            || level0Count.load(ordering: .relaxed) >= options.level0Stop
                && !compactionLacksSpace.load(ordering: .relaxed)
    }

    /// Returns how long to wait after applying a batch of `bytes` bytes; 0 while flushes and compactions keep up.
    public func writeDelayNanoseconds(bytes: Int) -> UInt64 {
        var rate = delayPerByte.load(ordering: .relaxed)
        if rate > 0, compactionLacksSpace.load(ordering: .relaxed) { rate = 0 }
        if sealedCount.load(ordering: .relaxed) > 0 { rate = max(rate, overlapDelayPerByte.load(ordering: .relaxed)) }
        return rate == 0 ? 0 : UInt64(max(0, bytes)) &* rate >> Self.delayFraction
    }

    /// While a sealed memtable is being flushed, the active one may fill up to half, and by half of the bytes flushed
    /// so far. So writers are delayed only if they would fill it before the flush ends.
    /// - Parameter filled: bytes in the active memtable.
    func paceOverlap(filled: Int) {
        let allowed = (options.memtableBytes + writtenOut.load(ordering: .relaxed)) / 2
        let excess = max(0, filled - allowed - options.overlapBytes)
        // 1 ns per byte for each 4 KiB of excess. This feedback converges on the allowed write rate.
        let perByte = min(UInt64(excess >> 12), Self.overlapDelayLimit(filled: filled, of: options.memtableBytes))
        overlapDelayPerByte.store(perByte << Self.delayFraction, ordering: .relaxed)
    }

    /// The most nanoseconds a byte. A flush that is late or slow must not stall a moderate load while there is room, so
    /// the limit is low until the active memtable is half full, and then rises with it.
    static func overlapDelayLimit(filled: Int, of capacity: Int) -> UInt64 {
        let half = max(1, capacity / 2)
        let beyond = UInt64(min(half, max(0, filled - half)))
        return overlapDelayGentle + (overlapDelayMax - overlapDelayGentle) * beyond / UInt64(half)
    }

    /// Nanoseconds a byte: 32 MB/s.
    private static var overlapDelayGentle: UInt64 { 32 }
    /// Nanoseconds a byte: 2 MB/s, as under the greatest compaction debt.
    private static var overlapDelayMax: UInt64 { 512 }

    /// The bytes that wait for compaction: all of level 0 plus each intermediate level's excess over its target.
    public var compactionDebtBytes: UInt64 {
        let version = currentSuperVersion().version
        return LevelTargets(version, options: options).debt(of: version)
    }

    /// 0 while a memtable waits for its flush. Otherwise it falls from 1 to 0 as level 0 grows from twice to
    /// four times ``LSMOptions/level0Trigger``, or the debt to where writers are throttled.
    public var maintenanceSlack: Double {
        guard sealedCount.load(ordering: .relaxed) == 0, delayPerByte.load(ordering: .relaxed) == 0 else { return 0 }
        let byFiles = 2 - Double(level0Count.load(ordering: .relaxed)) / Double(2 * max(1, options.level0Trigger))
        let byDebt = 2 - 2 * Double(compactionDebtBytes) / softDebtBytes
        return max(0, min(1, byFiles, byDebt))
    }

    /// The debt above which writers are throttled.
    private var softDebtBytes: Double { Double(options.levelBaseBytes) * 8 }

    /// The number of fractional bits in `delayPerByte`.
    private static var delayFraction: UInt64 { 10 }

    func updatePacing(_ view: SuperVersion) {
        let version = view.version
        let tables = version.levels[0].count
        sealedCount.store(view.sealed.count, ordering: .relaxed)
        level0Count.store(tables, ordering: .relaxed)
        let indexes = view.sealed.map { $0.table.indexBytes }
        if let last = indexes.last { memtableIndexBytes.store(last, ordering: .relaxed) }
        let memtableIndexes = indexes.reduce(memtableIndexBytes.load(ordering: .relaxed), +)
        cache.setCapacity(options.cacheBytes(pinned: version.pinnedBytes + memtableIndexes))
        let debt = Double(LevelTargets(version, options: options).debt(of: version))
        let soft = softDebtBytes
        let byFiles = Double(tables - options.level0Slow) / Double(max(1, options.level0Stop - options.level0Slow))
        let pressure = min(1, max(byFiles, (debt - soft) / (soft * 4)))
        // From 128 MB/s when pressure begins down to 2 MB/s: 8 ns a byte, times 64 at full pressure.
        let perByte = pressure <= 0 ? 0 : 8 * pow(64, pressure)
        delayPerByte.store(UInt64(perByte * Double(1 << Self.delayFraction)), ordering: .relaxed)
    }
}
