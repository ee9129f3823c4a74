// A blind put can't delete the `due` row of the record that it replaces. With a long time to live, a key that is
// written again and again would leave a row for each write. So such a put rounds its row's time down, and rewrites hit
// the same row. The key's hash shifts the steps, so that the rows of many keys do not come due together.

extension DuePosition {
    /// A time to live up to this many milliseconds gets an exact row, which is deleted with its key. The rounded row of
    /// a longer one stays until it is due, and the hash log keeps it in memory.
    static let exactMillisecondsMax: Int64 = 60_000

    /// The place for the row of a blind put at `now`. It is early by less than an eighth of the time to live, and a
    /// key has at most 17 such rows for one time to live.
    func rounded(at now: Int64) -> DuePosition {
        let (life, overflow) = deadline.subtractingReportingOverflow(now)
        guard !overflow, life > Self.exactMillisecondsMax else { return self }
        let step: Int64 = 1 << (Int64.bitWidth - 1 - (life / 8).leadingZeroBitCount)
        return DuePosition(deadline: deadline - (shifted & (step - 1)), hash: hash)
    }

    /// Whether this may be the rounded place of a later deadline of the same key. If not, that one has another row.
    func mayStand(for later: Int64) -> Bool {
        later > deadline && UInt64(bitPattern: later &- deadline) >> shifted.trailingZeroBitCount == 0
    }

    /// A multiple of the step, if the place is rounded.
    private var shifted: Int64 { deadline &- Int64(bitPattern: hash) }
}

extension DueKey {
    /// Whether the key's record may have no other `due` row.
    func isNeeded(by record: KeyRecord?) -> Bool {
        record?.deadline.map { $0 == deadline || position.mayStand(for: $0) } ?? false
    }
}
