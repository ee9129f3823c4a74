// Bounds of what applying one entry may cost. They decide what is applied, so they are the same on every replica, and
// they count rows and bytes, never time. Docs/Limits.md lists them.

/// Rows and bytes that are read from the store or written to it.
struct Work: Hashable, Sendable {
    var rowsRead: Int = 0
    var bytesRead: Int = 0
    var bytesWritten: Int = 0

    static func + (one: Work, other: Work) -> Work {
        Work(
            rowsRead: one.rowsRead + other.rowsRead, bytesRead: one.bytesRead + other.bytesRead,
            bytesWritten: one.bytesWritten + other.bytesWritten)
    }

    func exceeds(_ limit: Work) -> Bool {
        rowsRead > limit.rowsRead || bytesRead > limit.bytesRead || bytesWritten > limit.bytesWritten
    }
}

/// Bounds of commands, entries, leases and history.
struct ApplyLimits: Sendable {
    /// A request that needs more is refused as too large. With history, replaced values count as written.
    var request: Work = Work(rowsRead: 1 << 20, bytesRead: KeyspaceLimits.readBytesMax, bytesWritten: 96 << 20)
    /// Once an entry has done this much, only small requests follow in it. At twice as much, only blind ones do.
    var entry: Work = Work(rowsRead: 1 << 19, bytesRead: 256 << 20, bytesWritten: 64 << 20)
    /// The work that one chain (the pipelined writes of a connection) may do in an entry, so that other clients are
    /// served too. The rest follows later, in order. Its timeout counts from the last write that was applied.
    var chain: Work = Work(rowsRead: 1 << 17, bytesRead: 32 << 20, bytesWritten: 8 << 20)
    /// What a small request needs at most.
    var smallRequest: Work = Work(rowsRead: 4096, bytesRead: 256 << 10, bytesWritten: 256 << 10)
    /// One step of a deletion that the caller can't make smaller, such as the end of a lease.
    var deletionStep: Work = Work(rowsRead: 1 << 17, bytesRead: 128 << 20, bytesWritten: 32 << 20)
    /// The answers of one entry, except the small ones.
    var answerBytes: Int = 26 << 20
    static let smallAnswerBytes: Int = 4096

    var leases: UInt64 = 65_536

    /// The history's size and age, beyond which the floor rises.
    var historyBytes: UInt64 = 1 << 30
    var historyMilliseconds: UInt64 = 3_600_000
    /// Plain writes are never refused. If their entry's batch is this large, it keeps no history and the floor rises.
    var historyBatchBytes: Int = 256 << 20
    /// A `changes` row ends with the revision that brings it to this many changes, and a sweep with such a row.
    var changesPerStep: Int = 2048
}
