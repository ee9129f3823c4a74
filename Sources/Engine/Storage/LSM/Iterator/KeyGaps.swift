// A queue's worker reads the first keys, deletes them, and reads the first keys again. Each walk would pass all earlier
// deletes until a compaction drops them. So a walk that has passed many notes that, and later walks begin behind them.
internal import Synchronization

/// Intervals of a store that hold only deleted keys. Change them only under the writer's lock.
final class KeyGaps: Sendable {
    /// The gaps that are remembered. They are few, because each put is compared with each gap. A new gap replaces the
    /// oldest, whose deletes later walks must pass again.
    static let countMax: Int = 8
    /// A walk notes a gap only after it has passed this many deleted keys. Shorter runs are passed again by each walk.
    static let deletesMin: Int = 256

    private struct Gap {
        let from: [UInt8]
        /// No key from `from` up to here has had a value at any sequence from `since` on.
        var end: [UInt8]
        var since: UInt64
        /// A walk reads an older sequence than the writer's. Its result still holds below `leastPut`, which is the
        /// least key from `from` on that was put after `watchedSince`.
        var watchedSince: UInt64
        var leastPut: [UInt8]?

        func reaches(_ key: [UInt8]) -> Bool {
            !key.lexicographicallyPrecedes(from) && !end.lexicographicallyPrecedes(key)
        }
    }

    /// The oldest comes first.
    private let gaps: Mutex<[Gap]> = Mutex([])
    private let hasGaps: Atomic<Bool> = Atomic(false)

    var isEmpty: Bool { !hasGaps.load(ordering: .relaxed) }

    /// Where a walk from `key` at a sequence can begin.
    func start(from key: [UInt8], at sequence: UInt64) -> [UInt8] {
        isEmpty ? key : gaps.withLock { $0.last { $0.since <= sequence && $0.reaches(key) }?.end } ?? key
    }

    /// Notes that a walk at `sequence` has found no value from `from` up to `end`. The writer is at `newest`.
    func note(from: [UInt8], end: [UInt8], at sequence: UInt64, newest: UInt64) {
        gaps.withLock { gaps in
            guard let place = gaps.lastIndex(where: { $0.reaches(from) }) else {
                if gaps.count == Self.countMax { gaps.removeFirst() }
                gaps.append(Gap(from: from, end: sequence == newest ? end : from, since: newest, watchedSince: newest))
                return hasGaps.store(true, ordering: .relaxed)
            }
            guard gaps[place].watchedSince <= sequence else { return }
            let proven = gaps[place].leastPut.flatMap { $0.lexicographicallyPrecedes(end) ? $0 : nil } ?? end
            if gaps[place].end.lexicographicallyPrecedes(proven) {
                (gaps[place].end, gaps[place].since) = (proven, sequence)
            }
            (gaps[place].watchedSince, gaps[place].leastPut) = (newest, nil)
        }
    }

    /// Call it before the batch becomes visible.
    @inline(never)  // most stores have no gaps
    func notePuts(of batch: BorrowedBatch) {
        gaps.withLock { gaps in
            var cursor = BatchCursor(batch.bytes)
            while let operation = cursor.next() {
                guard operation.kind == .put else { continue }
                func isBefore(_ bound: [UInt8]) -> Bool { bound.withUnsafeBytes { compare(operation.key, $0) < 0 } }
                for place in gaps.indices where !isBefore(gaps[place].from) {
                    guard gaps[place].leastPut.map(isBefore) ?? true else { continue }
                    gaps[place].leastPut = [UInt8](operation.key)
                    if isBefore(gaps[place].end) { gaps[place].end = [UInt8](operation.key) }
                }
            }
        }
    }

    /// Each memtable begins without gaps, so that puts don't pay for those that nobody reads any more.
    func removeAll() {
        gaps.withLock { $0 = [] }
        hasGaps.store(false, ordering: .relaxed)
    }
}
