// Bounds on the cost of applying one entry. They decide which commands are applied, so they are the same on every
// replica, and they count rows and bytes, never time. This file is the reference for all of them. Docs/Limits.md lists
// only the bounds that users meet.

/// Rows and bytes that are read from the store or written to it.
package struct Work: Hashable, Sendable {
    var rowsRead: Int = 0
    var bytesRead: Int = 0
    package var bytesWritten: Int = 0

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
package struct ApplyLimits: Sendable {
    /// The work of one request, with its rows of history. A request that needs more is refused as too large. With
    /// history, replaced values count as written.
    var request: Work = Work(rowsRead: 1 << 20, bytesRead: KeyspaceLimits.readBytesMax, bytesWritten: 96 << 20)
    /// Once an entry has done this much work, it accepts only requests within ``smallRequest``. After twice as much, it
    /// accepts only requests that read nothing. The others are deferred, and their node proposes them again.
    package var entry: Work = Work(rowsRead: 1 << 19, bytesRead: 256 << 20, bytesWritten: 64 << 20)
    /// The work that one chain (the pipelined writes of a connection) may do in an entry, so that other clients are
    /// served too. The rest follows later, in order. Its timeout counts from the last write that was applied.
    package var chain: Work = Work(rowsRead: 1 << 17, bytesRead: 32 << 20, bytesWritten: 8 << 20)
    /// The work that a request may still do in an entry that has exceeded ``entry``.
    var smallRequest: Work = Work(rowsRead: 4096, bytesRead: 256 << 10, bytesWritten: 256 << 10)
    /// The work of one step of a deletion that the caller can't make smaller. A lease with more keys ends over several
    /// revisions. A larger `FLUSHDB` deletes its keys without events, which ends all watches and the history.
    var deletionStep: Work = Work(rowsRead: 1 << 17, bytesRead: 128 << 20, bytesWritten: 32 << 20)
    /// The total size of one entry's answers. After that, a request whose answer exceeds ``smallAnswerBytes`` is
    /// deferred, and its node proposes it again.
    package var answerBytes: Int = 26 << 20
    static let smallAnswerBytes: Int = 4096

    var leases: UInt64 = 65_536

    /// The history's size, and its age by the cluster's clock. Beyond either, the oldest revisions are compacted.
    var historyBytes: UInt64 = 1 << 30
    var historyMilliseconds: UInt64 = 3_600_000
    /// Bounds the rows that one entry writes with history. Plain writes are never refused, so an entry with a larger
    /// batch keeps no history, and all earlier revisions are compacted.
    var historyBatchBytes: Int = 256 << 20
    /// A `changes` row ends with the revision that brings it to this many changes. One sweep of the history also stops
    /// after about this many changes, and the next sweep continues.
    var changesPerStep: Int = 2048

    package init() {}
}
