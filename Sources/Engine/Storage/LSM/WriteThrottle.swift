// The delay of writers grows smoothly with the compaction debt, so that they slow down early and rarely stall. It is
// recomputed whenever the set of files changes. Every write asks for it, so reading it takes no lock.
internal import Glibc
internal import Synchronization

/// Tracks how far flushes and compactions are behind. It decides whether writers must wait, and whether compaction may
/// be postponed.
struct WriteThrottle: ~Copyable, Sendable {
    private let options: LSMOptions
    private let sealedCount: Atomic<Int> = Atomic(0)
    private let level0Count: Atomic<Int> = Atomic(0)
    private let isCompactionPutOff: Atomic<Bool> = Atomic(false)
    /// A compaction is due that the disk has no space for. Writers don't wait for it then: only their deletes can help.
    private let compactionLacksSpace: Atomic<Bool> = Atomic(false)
    /// The delay that the compaction debt causes, in nanoseconds per byte written.
    private let delayPerByte: Atomic<UInt64> = Atomic(0)
    /// The delay for writers that fill the active memtable faster than the sealed one is flushed.
    private let overlapDelayPerByte: Atomic<UInt64> = Atomic(0)
    /// Bytes that the running flush has written to its table.
    private let writtenOut: Atomic<Int> = Atomic(0)

    /// The number of fractional bits in both delays.
    private static var delayFraction: UInt64 { 10 }
    /// This many nanoseconds per byte allow 32 MB/s.
    private static var overlapDelayGentle: UInt64 { 32 }
    /// This many nanoseconds per byte allow 2 MB/s, as under the greatest compaction debt.
    private static var overlapDelayMax: UInt64 { 512 }
    /// While compaction is postponed, level 0 may grow to this multiple of `level0Trigger`.
    private static var putOffFactor: Int { 2 }

    init(options: LSMOptions) { self.options = options }

    var isFlushDue: Bool { sealedCount.load(ordering: .relaxed) > 0 }

    var needsBackpressure: Bool {
        sealedCount.load(ordering: .relaxed) >= options.sealedMemtablesMax
            || level0Count.load(ordering: .relaxed) >= options.level0Stop
                && !compactionLacksSpace.load(ordering: .relaxed)
    }

    func delayNanoseconds(bytes: Int) -> UInt64 {
        var rate = delayPerByte.load(ordering: .relaxed)
        if rate > 0, compactionLacksSpace.load(ordering: .relaxed) { rate = 0 }
        if isFlushDue { rate = max(rate, overlapDelayPerByte.load(ordering: .relaxed)) }
        return rate == 0 ? 0 : UInt64(max(0, bytes)) &* rate >> Self.delayFraction
    }

    /// Whether compaction was put off, and neither readers nor writers suffer much from that yet.
    var mayCompactionWait: Bool {
        isCompactionPutOff.load(ordering: .relaxed)
            && level0Count.load(ordering: .relaxed) < Self.putOffFactor * options.level0Trigger
            && delayPerByte.load(ordering: .relaxed) == 0
    }

    /// See ``LSMStore/maintenanceSlack``.
    func slack(debtBytes: @autoclosure () -> UInt64) -> Double {
        guard !isFlushDue, delayPerByte.load(ordering: .relaxed) == 0 else { return 0 }
        let byFiles = 2 - Double(level0Count.load(ordering: .relaxed)) / Double(2 * max(1, options.level0Trigger))
        let byDebt = 2 - 2 * Double(debtBytes()) / softDebtBytes
        return max(0, min(1, byFiles, byDebt))
    }

    /// The debt above which writers are throttled.
    private var softDebtBytes: Double { Double(options.levelBaseBytes) * 8 }

    func putOffCompaction(_ isPutOff: Bool) { isCompactionPutOff.store(isPutOff, ordering: .relaxed) }

    func noteCompaction(lacksSpace: Bool) { compactionLacksSpace.store(lacksSpace, ordering: .relaxed) }

    func noteFlush(writtenBytes: Int) { writtenOut.store(writtenBytes, ordering: .relaxed) }

    /// While a sealed memtable is being flushed, the active one may fill up to half, and by half of the bytes flushed
    /// so far. So writers are delayed only if they would fill it before the flush ends.
    /// - Parameter filled: bytes in the active memtable.
    func noteActive(filled: Int) {
        let allowed = (options.memtableBytes + writtenOut.load(ordering: .relaxed)) / 2
        let excess = max(0, filled - allowed - options.overlapBytes)
        // 1 ns per byte for each 4 KiB of excess. This feedback converges on the allowed write rate.
        let perByte = min(UInt64(excess >> 12), Self.overlapDelayLimit(filled: filled, of: options.memtableBytes))
        overlapDelayPerByte.store(perByte << Self.delayFraction, ordering: .relaxed)
    }

    /// Limits the delay per byte. A flush that is late or slow must not stall a moderate load while the memtable has
    /// capacity, so the limit is low until the active memtable is half full, and then rises with it.
    private static func overlapDelayLimit(filled: Int, of capacity: Int) -> UInt64 {
        let half = max(1, capacity / 2)
        let beyond = UInt64(min(half, max(0, filled - half)))
        return overlapDelayGentle + (overlapDelayMax - overlapDelayGentle) * beyond / UInt64(half)
    }

    func update(for view: SuperVersion) {
        let version = view.version
        let tables = version.levels[0].count
        sealedCount.store(view.sealed.count, ordering: .relaxed)
        level0Count.store(tables, ordering: .relaxed)
        let debt = Double(LevelTargets(version, options: options).debt(of: version))
        let soft = softDebtBytes
        let byFiles = Double(tables - options.level0Slow) / Double(max(1, options.level0Stop - options.level0Slow))
        let pressure = min(1, max(byFiles, (debt - soft) / (soft * 4)))
        // From 128 MB/s when pressure begins down to 2 MB/s: 8 ns a byte, times 64 at full pressure.
        let perByte = pressure <= 0 ? 0 : 8 * pow(64, pressure)
        delayPerByte.store(UInt64(perByte * Double(1 << Self.delayFraction)), ordering: .relaxed)
    }
}
