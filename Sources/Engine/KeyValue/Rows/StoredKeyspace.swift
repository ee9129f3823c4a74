// The users' keys as rows describe them: their newest records here, their past in StoredKeyspace+History.swift. It only
// reads, so the same code serves a view of the store and an entry that is being applied.
import Storage

/// Keys, leases and deadlines at the moment of some rows.
struct StoredKeyspace<Rows: RowSource>: KeyspaceReader {
    /// Gets a key and its stored value; returns false to end the walk.
    typealias Visitor = (_ key: UnsafeRawBufferPointer, _ stored: UnsafeRawBufferPointer) throws(KeyspaceError) -> Bool

    let rows: Rows
    var state: KeyspaceState
    /// Only for a view of the store: the rows of an entry that is being applied may be of no revision.
    var counts: RangeCounts?

    init(rows: Rows, state: KeyspaceState) {
        self.rows = rows
        self.state = state
    }

    /// Reads the state from the rows; nil if the store keeps no revisions yet.
    init?(rows: Rows) throws(KeyspaceError) {
        var decoded: KeyspaceState??
        try KeyspaceRows.state.lend { (row) throws(KeyspaceError) in
            try rows.withRow(row, isCopied: false) { decoded = .some(KeyspaceState.decode($0)) }
        }
        guard let decoded else { return nil }
        guard let state = decoded else { throw .storage(KeyspaceState.damage) }
        self.rows = rows
        self.state = state
    }

    var revision: UInt64 { state.revision }
    var oldestRevision: UInt64 { state.hasHistory ? state.oldestRevision : state.revision }
    var hasHistory: Bool { state.hasHistory }

    // MARK: records

    func record(of key: UnsafeRawBufferPointer, withValue: Bool) throws(KeyspaceError) -> HeldRecord? {
        try record(of: key, isCopied: withValue) { withValue ? .owned(Array($0)) : .empty }
    }

    /// The newest record of a key, with what `keep` makes of its value.
    @inline(__always)  // keeps the closure out of a command's reads
    func record(
        of key: UnsafeRawBufferPointer, isCopied: Bool, keep: (UnsafeRawBufferPointer) -> HeldBytes
    ) throws(KeyspaceError) -> HeldRecord? {
        guard Self.isRecord(key) else { return nil }
        var record: HeldRecord?
        try rows.withRow(key, isCopied: isCopied) { stored in
            let (header, start) = state.header(of: stored)
            record = HeldRecord(header, keep(.init(rebasing: stored[start...])), valueBytes: stored.count - start)
        }
        return record
    }

    func record(of key: [UInt8], at revision: UInt64) throws(KeyspaceError) -> KeyRecord? {
        guard key.withUnsafeBytes({ Self.isRecord($0) }) else { return nil }
        return try storedValue(of: key, at: revision)?.withUnsafeBytes { state.record(key: key, stored: $0) }
    }

    private static func isRecord(_ row: UnsafeRawBufferPointer) -> Bool {
        row.first != 0 || !row.starts(with: ReservedKeys.prefix) || KeyDatabase(ofRow: row) != .zero
    }

    func forEachRecord(
        from: [UInt8], to: [UInt8]?, at revision: UInt64?, withValues: Bool,
        _ body: (KeyRecord) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        try walk(from: from, to: to, at: revision) { (key, stored) throws(KeyspaceError) in
            try body(state.record(key: [UInt8](key), stored: stored, withValue: withValues))
        }
    }

    /// Only for database 0. Few keys lie before the reserved rows, so it looks only behind those.
    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8] {
        let first = from.lexicographicallyPrecedes(ReservedKeys.end) ? ReservedKeys.end : from
        guard to.map(first.lexicographicallyPrecedes) ?? true else { return from }
        let start = try rows.start(ofLast: count, from: first, to: to)
        return start == first ? from : start
    }

    func count(from: [UInt8], to: [UInt8]?, at revision: UInt64?, limit: Int) throws(KeyspaceError) -> Int {
        guard limit > 0 else { return 0 }
        if from.isEmpty, to == nil, revision == nil, let known = rows.userKeyCount { return min(known, limit) }
        guard let counts, KeyDatabase(ofRow: from) == .zero, KeyDatabase(ofRow: to ?? []) == .zero else {
            return try walkedCount(from: from, to: to, at: revision, limit: limit)
        }
        var keys = limit
        if let earlier = counts.nearest(
            to: from, end: to, at: revision ?? state.revision, oldestRevision: oldestRevision)
        {
            let end = to.flatMap { $0.lexicographicallyPrecedes(from) ? $0 : nil } ?? from
            // If more keys lie behind than ahead, a walk of the rest is shorter.
            let half = min(earlier.keys / 2, limit)
            let gap: (from: [UInt8], to: [UInt8]?) = earlier.to == to ? (earlier.from, end) : (to ?? from, earlier.to)
            let passed = try walkedCount(from: gap.from, to: gap.to, at: revision, limit: half)
            if passed < half { keys = earlier.keys - passed }
        }
        if keys >= limit { keys = try walkedCount(from: from, to: to, at: revision, limit: limit) }
        if keys < limit {
            counts.note(RangeCounts.Count(from: from, to: to, revision: revision ?? state.revision, keys: keys))
        }
        return keys
    }

    private func walkedCount(
        from: [UInt8], to: [UInt8]?, at revision: UInt64?, limit: Int
    ) throws(KeyspaceError) -> Int {
        var count = 0
        try walk(from: from, to: to, at: revision) { (_, _) throws(KeyspaceError) in
            count += 1
            return count < limit
        }
        return count
    }

    func lastDeletion(of key: [UInt8]) throws(KeyspaceError) -> UInt64 {
        let least = max(state.base, state.deletedAllAt)
        guard let row = try rows.row(KeyspaceRows.deleted(bucket: KeyspaceRows.deletionBucket(of: key))) else {
            return least
        }
        guard row.count == 8 else { throw .storage(.damagedRow("the revision of a key's last deletion")) }
        return max(least, row.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) })
    }

    private func walk(from: [UInt8], to: [UInt8]?, at revision: UInt64?, _ body: Visitor) throws(KeyspaceError) {
        if let to, !from.lexicographicallyPrecedes(to) { return }
        // Only database 0 has a past.
        guard KeyDatabase(ofRow: from) == .zero else { return try rows.forEachRow(from: from, to: to, body) }
        if let revision { return try walkPast(from: from, to: to, at: revision, body) }
        _ = try walkNewest(from: from, to: to, body)
    }

    /// Walks the users' rows, and passes the reserved ones by a seek. Returns false if `body` ended the walk.
    func walkNewest(from: [UInt8], to: [UInt8]?, _ body: Visitor) throws(KeyspaceError) -> Bool {
        var continues = true
        var start = from
        if start.lexicographicallyPrecedes(ReservedKeys.prefix) {
            let end =
                to.flatMap { $0.lexicographicallyPrecedes(ReservedKeys.prefix) ? $0 : nil } ?? ReservedKeys.prefix
            try rows.forEachRow(from: start, to: end) { (key, stored) throws(KeyspaceError) in
                continues = try body(key, stored)
                return continues
            }
        }
        if start.lexicographicallyPrecedes(ReservedKeys.end) { start = ReservedKeys.end }
        guard continues, to.map({ start.lexicographicallyPrecedes($0) }) ?? true else { return continues }
        try rows.forEachRow(from: start, to: to) { (key, stored) throws(KeyspaceError) in
            continues = try body(key, stored)
            return continues
        }
        return continues
    }

    // MARK: deadlines

    /// The first keys whose `due` rows have a deadline before `now`. A key's record may have another deadline by now.
    func dueKeys(
        after last: DueKey? = nil, before now: Int64, limit: Int, bytesMax: Int = 1 << 20
    ) throws(KeyspaceError) -> [DueKey] {
        guard let first = state.firstDue, first.deadline < now, limit > 0 else { return [] }
        var start = KeyspaceRows.dueStart(first)
        if let last, last.position >= first { start = last.row + [0] }
        let end = KeyspaceRows.dueStart(DuePosition(deadline: now, hash: 0))
        guard start.lexicographicallyPrecedes(end) else { return [] }
        var found: [DueKey] = []
        var bytes = 0
        try rows.forEachRow(from: start, to: end) { (row, _) throws(KeyspaceError) in
            guard let due = KeyspaceRows.parseDue(row) else { throw .storage(.damagedRow("a deadline")) }
            found.append(due)
            bytes += due.key.count
            return found.count < limit && bytes < bytesMax
        }
        return found
    }

    /// The place of the first `due` row, to which ``KeyspaceState/firstDue`` can move.
    func nextDue() throws(KeyspaceError) -> DuePosition? {
        guard let first = state.firstDue else { return nil }
        var found: DuePosition?
        try rows.forEachRow(from: KeyspaceRows.dueStart(first), to: KeyspaceRows.dueRows.to) {
            (row, _) throws(KeyspaceError) in
            guard let due = KeyspaceRows.parseDue(row) else { throw .storage(.damagedRow("a deadline")) }
            found = due.position
            return false
        }
        return found
    }

    // MARK: leases

    func lease(_ id: Int64) throws(KeyspaceError) -> LeaseRow? {
        guard let row = try rows.row(KeyspaceRows.lease(id)) else { return nil }
        guard let lease = row.withUnsafeBytes(LeaseRow.decode) else { throw .storage(.damagedRow("lease \(id)")) }
        return lease
    }

    /// All leases, ascending by their numbers read without a sign.
    func leases() throws(KeyspaceError) -> [LeaseRow] {
        var found: [LeaseRow] = []
        try rows.forEachRow(from: KeyspaceRows.leaseRows.from, to: KeyspaceRows.leaseRows.to) {
            (_, row) throws(KeyspaceError) in
            guard let lease = LeaseRow.decode(row) else { throw .storage(.damagedRow("a lease")) }
            found.append(lease)
            return true
        }
        return found
    }

    /// Visits the keys that were attached to a lease, ascending. A key's record may have another lease by now.
    func forEachAttachedKey(of lease: Int64, _ body: ([UInt8]) throws(KeyspaceError) -> Bool) throws(KeyspaceError) {
        let span = KeyspaceRows.attached(to: lease)
        try rows.forEachRow(from: span.from, to: span.to) { (row, _) throws(KeyspaceError) in
            try body([UInt8](row.dropFirst(span.from.count)))
        }
    }

    /// Visits the records that end with a lease, ascending.
    func forEachRecord(ofLease lease: Int64, _ body: (KeyRecord) throws(KeyspaceError) -> Bool) throws(KeyspaceError) {
        try forEachAttachedKey(of: lease) { (key) throws(KeyspaceError) in
            guard let record = try record(of: key), record.lease == lease else { return true }
            return try body(record)
        }
    }
}
