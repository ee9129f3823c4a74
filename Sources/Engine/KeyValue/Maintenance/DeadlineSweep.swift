// A put that reads nothing leaves the `due` row of the record that it replaces, and so may a later deletion. The LSM
// keeps such rows on disk until they are due. The hash log would keep them in memory, so its leader searches for them.

/// Walks all `due` rows in small steps, once enough keys have changed. Times are in nanoseconds.
struct DeadlineSweep {
    /// The rest after a step is this many times its length, and at least ``restMin``.
    static let restFactor: UInt64 = 20
    static let restMin: UInt64 = 10_000_000
    /// The shortest and the longest pause between two walks. After the longest, a single change starts a walk. The rows
    /// of deleted keys stay in memory until then.
    static let pauses: ClosedRange<UInt64> = 2_000_000_000...3_600_000_000_000

    /// The last row of a walk that is under way.
    private var position: DueKey?
    /// The revision at which the last walk began, and the rows that it has kept.
    private var revision: UInt64 = 0
    private var keptCount: UInt64 = 0
    private var restUntil: UInt64 = 0

    func isDue(at current: UInt64, now: UInt64) -> Bool {
        guard now >= restUntil, position != nil || current != revision else { return false }
        // Wait for changes in proportion to the kept rows, so that the cost per change does not grow with the number of
        // deadlines.
        return position != nil || current &- revision > keptCount / 4 || now - restUntil >= Self.pauses.upperBound
    }

    /// Reads the next rows, and returns those that no key needs. Blocks.
    mutating func step(
        in keys: StoredKeyspace<some RowSource>, clock: () -> UInt64
    ) throws(KeyspaceError) -> [DueKey] {
        let begun = clock()
        if position == nil { (revision, keptCount) = (keys.revision, 0) }
        // A read that fails is repeated after the pause.
        restUntil = begun + Self.pauses.lowerBound
        let rows = try keys.dueKeys(after: position, before: .max, limit: KeyMaintenance.keysMax)
        var stale: [DueKey] = []
        for due in rows where !due.isNeeded(by: try keys.record(of: due.key)) { stale.append(due) }
        (position, keptCount) = (rows.last, keptCount + UInt64(rows.count - stale.count))
        let end = clock()
        if position != nil { restUntil = end + max((end - begun) * Self.restFactor, Self.restMin) }
        return stale
    }
}
