// Reads the past. At revision R a key had its first `old` row that ended after R, or else its newest record, provided
// that this one was written at or before R. Events are rebuilt from `changes` rows and those records.
import Storage

extension StoredKeyspace {
    /// Keys with `old` rows in one interval.
    private struct OldWindow {
        /// Ascending: each key that changed after the revision, with the revision of its first such change.
        var changed: [(key: [UInt8], endedBy: UInt64)] = []
        /// Where the window ends; nil if it reaches the end of the range.
        var end: [UInt8]?
    }

    /// The keys in one window, which bounds what a short page reads ahead.
    private static var keysPerWindow: Int { 64 }
    /// After this many `old` rows of one key, a seek passes the rest.
    private static var rowsSkippedMax: Int { 16 }

    /// The stored value of a key at a revision.
    func storedValue(of key: [UInt8], at revision: UInt64) throws(KeyspaceError) -> [UInt8]? {
        let newest = try rows.row(key)
        if let newest, newest.withUnsafeBytes({ existed($0, at: revision) }) { return newest }
        var found: [UInt8]?
        try rows.forEachRow(
            from: KeyspaceRows.old(key, endedBy: revision + 1), to: KeyspaceRows.old(key, endedBy: .max)
        ) {
            (_, stored) throws(KeyspaceError) in
            if existed(stored, at: revision) { found = [UInt8](stored) }
            return false
        }
        return found
    }

    /// Walks the keys of a revision. A newest record that is old enough counts; `old` rows supply the others.
    func walkPast(from: [UInt8], to: [UInt8]?, at revision: UInt64, _ body: Visitor) throws(KeyspaceError) {
        var start = from
        while true {
            let window: OldWindow = try oldWindow(from: start, to: to, after: revision)
            var changed = window.changed[...]
            let continues = try walkNewest(from: start, to: window.end ?? to) {
                (key, stored) throws(KeyspaceError) in
                while let old = changed.first, old.key.lexicographicallyPrecedes(key) {
                    changed.removeFirst()
                    guard try visit(old, at: revision, body) else { return false }
                }
                return existed(stored, at: revision) ? try body(key, stored) : true
            }
            guard continues else { return }
            for old in changed {
                guard try visit(old, at: revision, body) else { return }
            }
            guard let end = window.end else { return }
            start = end
        }
    }

    private func existed(_ stored: UnsafeRawBufferPointer, at revision: UInt64) -> Bool {
        state.header(of: stored).header.modRevision <= revision
    }

    private func visit(
        _ old: (key: [UInt8], endedBy: UInt64), at revision: UInt64, _ body: Visitor
    ) throws(KeyspaceError) -> Bool {
        guard let stored = try rows.row(KeyspaceRows.old(old.key, endedBy: old.endedBy)) else { return true }
        return try old.key.span.bytes.withUnsafeBytes { (key) throws(KeyspaceError) -> Bool in
            try stored.span.bytes.withUnsafeBytes { (stored) throws(KeyspaceError) -> Bool in
                existed(stored, at: revision) ? try body(key, stored) : true
            }
        }
    }

    private func oldWindow(from: [UInt8], to: [UInt8]?, after revision: UInt64) throws(KeyspaceError) -> OldWindow {
        let end = to.map { KeyspaceRows.oldStart(of: $0) } ?? KeyspaceRows.oldRows.to
        var window: OldWindow = OldWindow()
        var current: [UInt8]?
        var keys = 0
        var seek: [UInt8]? = KeyspaceRows.oldStart(of: from)
        while let start = seek.take() {
            var skipped = 0
            try rows.forEachRow(from: start, to: end) { (row, _) throws(KeyspaceError) in
                guard let old = KeyspaceRows.parseOld(row) else { throw .storage(.damagedRow("an old record")) }
                if old.key != current {
                    guard keys < Self.keysPerWindow else {
                        window.end = old.key
                        return false
                    }
                    current = old.key
                    keys += 1
                    skipped = 0
                }
                if old.endedBy > revision, window.changed.last?.key != old.key { window.changed.append(old) }
                skipped += 1
                guard skipped > Self.rowsSkippedMax else { return true }
                seek = KeyspaceRows.old(old.key, endedBy: old.endedBy > revision ? .max : revision + 1)
                return false
            }
        }
        return window
    }

    // MARK: changes

    /// Visits the `changes` rows that end at `revision` or later, ascending.
    func forEachChangesRow(
        from revision: UInt64 = 0, _ body: (ChangesRow) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        let start = KeyspaceRows.changes(through: max(revision, state.sweptThrough + 1))
        try rows.forEachRow(from: start, to: KeyspaceRows.changesRows.to) { (_, value) throws(KeyspaceError) in
            guard let row = ChangesRow.decode(value) else { throw .storage(.damagedRow("a list of changes")) }
            return try body(row)
        }
    }

    /// The events of whole revisions from `first` through `last`. It stops after the revision in which the events reach
    /// `bytesMax`, or in which it has examined `changesMax` changes, so the batch may be empty and still not the last.
    /// - Parameters:
    ///   - findsRecreations: a put that creates a key has the record that it replaced, even without `withPrevious`.
    ///   - index: has the changes that earlier calls have read, and gets those that this one reads.
    func events(
        in range: KeyRange, from first: UInt64, through last: UInt64 = .max, withPrevious: Bool,
        findsRecreations: Bool = false, bytesMax: Int, changesMax: Int = ChangeChunk.changesMax,
        sharing index: ChangeIndex? = nil
    ) throws(KeyspaceError) -> WatchBatch {
        guard hasHistory else { throw .refused(.historyIsOff) }
        guard first >= oldestRevision else { throw .refused(.compacted(oldestRevision: oldestRevision)) }
        var batch = WatchBatch(events: [], revision: min(last, revision))
        guard first <= batch.revision else { return batch }
        let chunk: ChangeChunk
        if let known = index?.chunk(with: first) {
            chunk = known
        } else {
            chunk = try changes(
                in: first...min(batch.revision, index?.endOfGap(at: first) ?? .max), countMax: changesMax)
            index?.insert(chunk)
        }
        batch.revision = min(batch.revision, chunk.revisions.upperBound)
        var bytes = 0
        for place in chunk.places(in: range, from: first) where chunk.revision(at: place) <= batch.revision {
            let change = chunk.change(at: place)
            if bytes >= bytesMax, let previous = batch.events.last, previous.record.modRevision != change.revision {
                batch.revision = change.revision - 1
                break
            }
            let event = try event(of: change, withPrevious: withPrevious, findsRecreations: findsRecreations)
            bytes += change.key.count + event.record.value.count + (event.previous?.value.count ?? 0)
            batch.events.append(event)
        }
        return batch
    }

    /// Reads the first of some revisions, until it has `countMax` changes or their keys fill a batch.
    private func changes(in revisions: ClosedRange<UInt64>, countMax: Int) throws(KeyspaceError) -> ChangeChunk {
        var builder = ChangeChunk.Builder()
        var last = revisions.upperBound
        try forEachChangesRow(from: revisions.lowerBound) { (row) throws(KeyspaceError) in
            for change in row.changes where change.revision >= revisions.lowerBound {
                guard change.revision <= last else { return false }
                if builder.isFull(before: change.revision, countMax: countMax) {
                    last = change.revision - 1
                    return false
                }
                builder.add(change.kind, key: change.key, revision: change.revision)
            }
            return true
        }
        return builder.finish(revisions.lowerBound...last)
    }

    private func event(
        of change: ChangesRow.Change, withPrevious: Bool, findsRecreations: Bool
    ) throws(KeyspaceError) -> KeyEvent {
        var event = KeyEvent(change.kind, KeyRecord(key: change.key, modRevision: change.revision))
        if change.kind == .put {
            guard let record = try record(of: change.key, at: change.revision), record.modRevision == change.revision
            else { throw .storage(.damagedRow("the history of revision \(change.revision)")) }
            event.record = record
        }
        guard withPrevious || findsRecreations && event.isCreation else { return event }
        if let stored = try rows.row(KeyspaceRows.old(change.key, endedBy: change.revision)) {
            event.previous = stored.withUnsafeBytes { state.record(key: change.key, stored: $0) }
        }
        return event
    }
}
