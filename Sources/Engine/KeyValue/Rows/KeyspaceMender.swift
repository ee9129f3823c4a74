// A salvage may lose the row `state`, or leave an older version of it. Without its marker, clients would get the header
// of each value as a part of that value. So the row is derived from the rows that were saved, and from the log.
package import Storage

/// Mends the salvaged store of the keys.
package final class KeyspaceMender: SalvageMender {
    /// Leases read at a time.
    private static let pageCount: Int = 4096
    /// A marker is random, so it almost always has this many different bytes. Users' values seldom begin like that.
    private static let distinctBytesMin: Int = 6

    private struct Headers {
        var count: Int
        var oldest: UInt64
        var newest: UInt64
    }

    /// The values that may begin with a header, by their first eight bytes.
    private var headers: [UInt64: Headers] = [:]
    private var loggedMarker: UInt64?

    package init() {}

    /// Learns the marker from a command of the log, if that names it.
    package func note(command: ArraySlice<UInt8>) {
        guard loggedMarker == nil, CommandList.isList(command) else { return }
        loggedMarker = CommandList.decode(command)?.stamp.keyspace.map { max($0.marker, 1) }
    }

    package func note(value: UnsafeRawBufferPointer) {
        guard value.count > 8 else { return }
        // Unsafe: the value has these eight bytes.
        let marker = UInt64(littleEndian: value.loadUnaligned(as: UInt64.self))
        guard let revision = ValueHeader.parse(value, marker: marker)?.header.modRevision, revision > 0,
            revision < 1 << 62
        else { return }
        let known = headers[marker] ?? Headers(count: 0, oldest: revision, newest: revision)
        headers[marker] = Headers(
            count: known.count + 1, oldest: min(known.oldest, revision), newest: max(known.newest, revision))
    }

    package func missingRows(in store: any StorageEngine) throws(StorageError) -> WriteBatch {
        let stored = try KeyspaceState.read(from: store)
        guard var state = stored == nil ? try derivedState(of: store) : stored else { return WriteBatch() }
        state.revision = max(state.revision, headers[state.marker]?.newest ?? 0)
        state.leaseCount = try leaseCount(in: store)
        let due = try store.scan(from: KeyspaceRows.dueRows.from, to: KeyspaceRows.dueRows.to, limit: 1).first
        if let key = due?.key.withUnsafeBytes(KeyspaceRows.parseDue) { state.noteDue(key.position) }
        var batch = WriteBatch()
        if state != stored { state.put(into: &batch) }
        return batch
    }

    /// Nil if no value has a header.
    private func derivedState(of store: any StorageEngine) throws(StorageError) -> KeyspaceState? {
        guard let marker = loggedMarker ?? likeliestMarker, let found = headers[marker] else { return nil }
        var state = KeyspaceState(marker: marker, base: found.oldest)
        state.skipRevisions(through: found.newest)
        let changes = KeyspaceRows.changesRows
        state.hasHistory = try !store.scan(from: changes.from, to: changes.to, limit: 1).isEmpty
        return state
    }

    /// The most common start of values that looks random, and is followed by different revisions.
    private var likeliestMarker: UInt64? {
        headers.filter { marker, found in
            let bytes = Set((0..<8).map { UInt8(truncatingIfNeeded: marker >> (8 * UInt64($0))) })
            return found.oldest < found.newest && bytes.count >= Self.distinctBytesMin
        }.max { ($0.value.count, $0.key) < ($1.value.count, $1.key) }?.key
    }

    private func leaseCount(in store: any StorageEngine) throws(StorageError) -> UInt64 {
        var (from, count) = (KeyspaceRows.leaseRows.from, UInt64(0))
        while true {
            let page = try store.scan(from: from, to: KeyspaceRows.leaseRows.to, limit: Self.pageCount)
            count += UInt64(page.count)
            guard page.count == Self.pageCount, let last = page.last else { return count }
            from = last.key + [0]
        }
    }
}
