// Writes and sweeps the history. Each change stands in a `changes` row, and the record that it replaced in an `old`
// row. The oldest revision rises at once; sweeps then delete the rows before it, a few at a time.
import Storage

/// The cluster time at which the next sweep is due, as far as one entry can tell.
struct SweepNews {
    /// Nil if no sweep is expected.
    var time: UInt64?
    /// Whether `time` replaces the time that was known before. If not, the earlier of the two counts.
    var isComplete: Bool = false

    mutating func add(_ other: UInt64) { time = min(time ?? other, other) }
}

/// The history's rows of one entry.
struct HistoryWriter {
    private(set) var news: SweepNews = SweepNews()
    private let rows: EntryRows
    private let limits: ApplyLimits
    /// The changes that have no `changes` row yet.
    private var pending: ChangesRow = ChangesRow(time: 0)
    private var pendingKeyBytes: Int = 0
    private var isFull: Bool = false

    /// A `changes` row ends with the revision that brings its keys to this size.
    private static let keyBytesPerRow: Int = 256 << 10
    /// The keys of one revision must fit a row's value.
    private static let keyBytesMax: Int = StorageLimits.valueBytesMax / 2
    /// The bytes that a change counts besides its keys and the old value.
    private static let overheadBytes: Int = 48
    /// Rows may exceed the age limit by this much, so that one sweep finds many.
    private static let delayMilliseconds: UInt64 = 10_000

    init(rows: EntryRows, limits: ApplyLimits) {
        self.rows = rows
        self.limits = limits
    }

    /// Adds a change of the newest revision.
    /// - Returns: false if the entry is too large for it, and then also for all later ones.
    mutating func add(_ change: CommandWriter.Change, state: KeyspaceState) -> Bool {
        assert(pending.changes.last?.revision ?? 0 <= state.revision, "the history is in the order of revisions")
        isFull = isFull || rows.batch.bytes.count > limits.historyBatchBytes || pendingKeyBytes > Self.keyBytesMax
        guard !isFull else { return false }
        let key = change.key.array
        var bytes = key.count + Self.overheadBytes
        if let previous = change.previous {
            let row = KeyspaceRows.old(key, endedBy: state.revision)
            row.withUnsafeBytes { rows.batch.putRecord(previous, as: $0, marker: state.marker) }
            bytes += row.count + previous.value.count
        }
        pending.changes.append(
            ChangesRow.Change(revision: state.revision, kind: change.record == nil ? .delete : .put, key: key))
        pending.bytes += UInt64(bytes)
        pendingKeyBytes += key.count
        return true
    }

    /// A row holds whole revisions, so it can only end here.
    mutating func endRevision(state: inout KeyspaceState) {
        if pending.changes.count >= limits.changesPerStep || pendingKeyBytes >= Self.keyBytesPerRow {
            flush(state: &state)
        }
    }

    /// Writes the `changes` row of the changes so far.
    mutating func flush(state: inout KeyspaceState) {
        guard !pending.changes.isEmpty else { return }
        assert(state.hasHistory && pending.revision > state.sweptThrough, "changes lie behind the swept history")
        pending.time = state.clusterTime
        rows.batch.putRow(key: KeyspaceRows.changes(through: pending.revision), value: pending.encoded)
        state.historyBytes = state.historyBytes.addingClamped(pending.bytes)
        let isDue = state.historyBytes > limits.historyBytes || pending.revision < state.oldestRevision
        news.add(isDue ? 0 : sweepTime(of: pending))
        (pending, pendingKeyBytes) = (ChangesRow(time: 0), 0)
    }

    mutating func raiseOldestRevision(to revision: UInt64, state: inout KeyspaceState) {
        assert(
            state.oldestRevision < revision && revision <= state.revision,
            "the oldest revision rises, at most to the store's revision")
        state.oldestRevision = revision
        if state.historyBytes > 0 { news.add(0) }
    }

    mutating func compact(to revision: UInt64, state: inout KeyspaceState) throws(KeyspaceError) {
        guard state.hasHistory else { throw .refused(.historyIsOff) }
        guard revision <= state.revision else { throw .refused(.futureRevision) }
        guard revision > state.oldestRevision else { throw .refused(.compacted(oldestRevision: state.oldestRevision)) }
        raiseOldestRevision(to: revision, state: &state)
    }

    /// Deletes the whole history.
    mutating func removeAll(state: inout KeyspaceState) {
        for span in [KeyspaceRows.oldRows, KeyspaceRows.changesRows] {
            rows.batch.deleteRows(from: span.from, to: span.to)
        }
        (state.oldestRevision, state.sweptThrough, state.historyBytes) = (state.revision, state.revision, 0)
        (pending, pendingKeyBytes, news) = (ChangesRow(time: 0), 0, SweepNews(isComplete: true))
    }

    /// Raises the oldest revision past the rows that exceed a limit, and deletes some of the rows before it.
    ///
    /// The oldest revision only rises to a revision that is itself too old. So each state that was the newest within
    /// the age limit can be read, however long the store was idle before.
    mutating func sweep(state: inout KeyspaceState) throws(KeyspaceError) {
        flush(state: &state)
        news = SweepNews(isComplete: true)
        guard state.hasHistory else { return }
        // Going a little below the limit lets several entries pass before the next sweep.
        let target = limits.historyBytes - limits.historyBytes / 64
        var (oldestRevision, bytes): (UInt64, UInt64) = (state.oldestRevision, state.historyBytes)
        var passed: [ChangesRow] = []
        var changeCount = 0
        var next: UInt64?
        let start = rows.work.bytesRead
        try StoredKeyspace(rows: rows, state: state).forEachChangesRow { (row) throws(KeyspaceError) in
            if row.revision > oldestRevision {
                let isOld = state.clusterTime > row.time.addingClamped(limits.historyMilliseconds)
                guard isOld || bytes > target else {
                    next = sweepTime(of: row)
                    return false
                }
                oldestRevision = row.revision
            }
            passed.append(row)
            bytes -= min(bytes, row.bytes)
            changeCount += row.changes.count
            // The last row may be the one with the oldest revision, which stays.
            let isLarge =
                changeCount >= limits.changesPerStep || rows.work.bytesRead - start >= Self.keyBytesPerRow
            if isLarge, passed.count > 1 { next = 0 }
            return next == nil
        }
        news.time = next
        state.oldestRevision = min(oldestRevision, state.revision)
        for row in passed where row.revision < state.oldestRevision {
            for change in row.changes {
                rows.batch.deleteRow(key: KeyspaceRows.old(change.key, endedBy: change.revision))
            }
            rows.batch.deleteRow(key: KeyspaceRows.changes(through: row.revision))
            state.historyBytes -= min(state.historyBytes, row.bytes)
            state.sweptThrough = row.revision
        }
    }

    private func sweepTime(of row: ChangesRow) -> UInt64 {
        row.time.addingClamped(limits.historyMilliseconds + Self.delayMilliseconds)
    }
}

extension UInt64 {
    /// The sum, or the largest number. Times come from the log, where a peer may have written any value.
    func addingClamped(_ other: UInt64) -> UInt64 { self + Swift.min(other, .max - self) }
}
