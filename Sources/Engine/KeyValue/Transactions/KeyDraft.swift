// Runs transactions on this node's keys without changing them, for a caller that chooses each by the results of the
// last. The draft notes what was read and written. Its `effects` then write the same through the log, on the condition
// that all it has read is unchanged. That makes the whole atomic and linearizable, however stale the reads were.

/// Some writes on top of a node's keys. One thread uses it.
package final class KeyDraft {
    /// The Unix time in milliseconds by which deadlines are judged. It stands still.
    package let now: Int64

    private let rows: DraftRows
    private let isUnchanged: () -> Bool
    /// The deadlines that came from a time to live. The leader's clock must count those.
    private var relativeDeadlines: Set<Int64> = []

    /// - Parameters:
    ///   - bytesMax: of the keys and values that the draft holds.
    ///   - isUnchanged: whether `keys` still show the moment at which the draft was made.
    init(on keys: any KeyspaceReader, now: Int64, bytesMax: Int, isUnchanged: @escaping () -> Bool) {
        rows = DraftRows(base: keys, now: now, bytesMax: bytesMax)
        (self.now, self.isUnchanged) = (now, isUnchanged)
    }

    /// Runs a transaction without a ``KeyspaceRequest/problem``. After an error, drop the draft.
    package func run(_ transaction: KeyTransaction) throws(KeyspaceError) -> KeyspaceAnswer.Outcome {
        for step in transaction.success {
            switch step.bare {
            case .put(let put): note(put.expiry)
            case .expire(_, let expiry, _): note(expiry)
            default: break
            }
        }
        return try transaction.apply(to: rows, now: now, countsNet: true)
    }

    package var hasWrites: Bool { !rows.changes.isEmpty || !rows.cleared.isEmpty }
    package var hasReads: Bool { rows.readCount > 0 }
    /// Whether all reads were of one moment. Then a draft without writes needs no condition.
    package var isOfOneMoment: Bool { rows.readCount <= 1 || isUnchanged() }

    /// The writes, on the condition that the reads would find the same.
    package var effects: KeyTransaction {
        var steps: [TransactionStep] =
            rows.cleared.count == KeyDatabase.all.count
            ? [.deleteEveryDatabase] : rows.cleared.map(TransactionStep.deleteAll.inside)
        steps.reserveCapacity(steps.count + rows.changes.count)
        for (row, record) in rows.changes {
            let key = KeyDatabase.key(ofRow: row)
            if record == nil, rows.shortLived.contains(row) {
                // The deletion of a missing key is no change, so a transaction that watches it would not notice.
                steps.append(TransactionStep.put(KeyPut(key: key, value: [])).inside(KeyDatabase(ofRow: row)))
            }
            let put = record.map { KeyPut(key: key, value: $0.value, expiry: expiry(of: $0), lease: $0.lease) }
            steps.append((put.map(TransactionStep.put) ?? .delete(.key(key))).inside(KeyDatabase(ofRow: row)))
        }
        return KeyTransaction(if: rows.revisions.map(Self.comparison) + rows.conditions, then: steps)
    }

    /// Holds if the keys that the draft took for expired are gone, and deletes them; nil if there were none. A writer
    /// may have deleted them, so the other keys must be unchanged too, if they are few enough to tell.
    package var expiries: KeyTransaction? {
        guard !rows.expired.isEmpty else { return nil }
        let others = rows.revisions.count <= KeyspaceLimits.expiredKeysMax ? rows.revisions.map(Self.comparison) : []
        return KeyTransaction(if: rows.expired.map { Self.comparison(($0, 0)) } + others, then: [])
    }

    /// Whether the draft has met more expired keys than ``expiries`` names.
    package var hasMoreExpiries: Bool { rows.expired.count >= KeyspaceLimits.expiredKeysMax }

    private static func comparison(_ read: (key: [UInt8], value: UInt64)) -> KeyComparison {
        KeyComparison(
            .key(KeyDatabase.key(ofRow: read.key)), .equal, .modRevision(read.value), in: KeyDatabase(ofRow: read.key))
    }

    private func note(_ expiry: KeyExpiry) {
        if case .after(let milliseconds) = expiry, milliseconds > 0 { relativeDeadlines.insert(now &+ milliseconds) }
    }

    private func expiry(of record: KeyRecord) -> KeyExpiry {
        guard let deadline = record.deadline else { return .never }
        guard relativeDeadlines.contains(deadline) else { return .at(unixMilliseconds: deadline) }
        return .after(milliseconds: deadline &- now)
    }
}

/// The rows of a draft: its changes, and what it has read of the rows below them.
private final class DraftRows: KeyspaceWriter {
    /// Nil for a deletion.
    private(set) var changes: [[UInt8]: KeyRecord?] = [:]
    private(set) var cleared: [KeyDatabase] = []
    /// Keys that the draft has written and then deleted, and has not found in the rows below.
    private(set) var shortLived: Set<[UInt8]> = []
    /// The revision that each key had when it was first read; 0 if it was missing.
    private(set) var revisions: [[UInt8]: UInt64] = [:]
    /// That no key has entered a range, or has left without being read.
    private(set) var conditions: [KeyComparison] = []
    private(set) var expired: [[UInt8]] = []
    private(set) var readCount: Int = 0

    private let base: any KeyspaceReader
    private let now: Int64
    private let bytesMax: Int
    private var bytes: Int = 0

    init(base: any KeyspaceReader, now: Int64, bytesMax: Int) {
        (self.base, self.now, self.bytesMax) = (base, now, bytesMax)
    }

    /// Above every stored revision, so that the draft's own records look newer than anything a client has seen.
    var revision: UInt64 { 1 << 62 }
    var floor: UInt64 { revision }
    var hasHistory: Bool { false }

    // MARK: reading

    func record(of key: [UInt8], at revision: UInt64?) throws(KeyspaceError) -> KeyRecord? {
        if !changes.isEmpty, let own = changes[key] { return own }
        guard !cleared.contains(KeyDatabase(ofRow: key)) else { return nil }
        let record = try base.record(of: key, at: nil)
        return try noteRead(of: key, record) ? record : nil
    }

    func forEachRecord(
        from: [UInt8], to: [UInt8]?, at revision: UInt64?, withValues: Bool,
        _ body: (KeyRecord) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        let (span, database): (KeyRange, KeyDatabase) = (.span(from: from, to: to), KeyDatabase(ofRow: from))
        var own = changes.values.compactMap { $0 }
            .filter { span.contains($0.key) && KeyDatabase(ofRow: $0.key) == database }
            .sorted { $1.key.lexicographicallyPrecedes($0.key) }
        var (continues, end): (Bool, [UInt8]?) = (true, to)
        if !cleared.contains(database) {
            try base.forEachRecord(from: from, to: to, at: nil, withValues: withValues) {
                (record) throws(KeyspaceError) in
                let isLive = try noteRead(of: record.key, record)
                while continues, let next = own.last, !record.key.lexicographicallyPrecedes(next.key) {
                    continues = try body(own.removeLast())
                }
                if continues, isLive, changes[record.key] == nil { continues = try body(record) }
                if !continues { end = record.key }
                return continues
            }
            // The end of another database's rows is no key.
            let last = end.flatMap { KeyDatabase(ofRow: $0) == database ? KeyDatabase.key(ofRow: $0) : nil }
            let walked: KeyRange = .span(from: KeyDatabase.key(ofRow: from), to: last)
            try note(KeyComparison(walked, .less, .modRevision(base.revision + 1), in: database), bytes: from.count)
        }
        while continues, let next = own.popLast() { continues = try body(next) }
    }

    func count(from: [UInt8], to: [UInt8]?, at revision: UInt64?, limit: Int) throws(KeyspaceError) -> Int {
        var count = 0
        try forEachRecord(from: from, to: to, at: nil, withValues: false) { (_) throws(KeyspaceError) in
            count += 1
            return count < limit
        }
        return min(count, limit)
    }

    func lastDeletion(of key: [UInt8]) throws(KeyspaceError) -> UInt64 {
        let database = KeyDatabase(ofRow: key)
        // A key that the draft takes for expired has yet to be deleted.
        guard changes[key] == nil, !cleared.contains(database), !expired.contains(key) else { return revision + 1 }
        let last = try base.lastDeletion(of: key)
        let range: KeyRange = .key(KeyDatabase.key(ofRow: key))
        try note(KeyComparison(range, .less, .lastChange(last + 1), in: database), bytes: key.count)
        return last
    }

    /// Returns whether the record is live. Reads that no transaction could hold are not noted; a draft without writes
    /// does not need them, and the effects of another are refused.
    private func noteRead(of key: [UInt8], _ record: KeyRecord?) throws(KeyspaceError) -> Bool {
        readCount += 1
        let isExpired = record?.isExpired(at: now) == true
        if isExpired, expired.count < KeyspaceLimits.expiredKeysMax { expired.append(key) }
        let found = isExpired ? 0 : record?.modRevision ?? 0
        if let earlier = revisions[key] {
            // A key that is missing again at the end would pass the condition.
            guard earlier == found else { throw .refused(.tooLarge("a key has changed between two reads")) }
        } else if revisions.count <= KeyspaceLimits.stepsMax {
            revisions[key] = found
            try add(bytes: key.count)
        }
        return record != nil && !isExpired
    }

    private func note(_ condition: KeyComparison, bytes: Int) throws(KeyspaceError) {
        readCount += 1
        guard conditions.count <= KeyspaceLimits.stepsMax, condition != conditions.last else { return }
        conditions.append(condition)
        try add(bytes: bytes)
    }

    // MARK: writing

    func put(key: [UInt8], value: [UInt8], lease: Int64, deadline: Int64?) throws(KeyspaceError) {
        try change(
            key, to: KeyRecord(key: key, value: value, modRevision: revision + 1, lease: lease, deadline: deadline))
    }

    func delete(_ record: KeyRecord) throws(KeyspaceError) {
        if changes[record.key] != nil, revisions[record.key, default: 0] == 0 { shortLived.insert(record.key) }
        try change(record.key, to: nil)
    }

    func deleteAll(in database: KeyDatabase, countsNet: Bool) throws(KeyspaceError) {
        changes = changes.filter { KeyDatabase(ofRow: $0.key) != database }
        if !cleared.contains(database) { cleared.append(database) }
    }

    func pendingBytes(of key: [UInt8]) -> Int? { changes[key]?.map { key.count + $0.value.count } }

    func releaseValue(of key: [UInt8]) -> Int {
        guard case let record?? = changes[key] else { return 0 }
        changes[key] = KeyRecord(key: key)
        bytes -= record.value.count
        return record.value.count
    }

    func charge(rows: Int, bytes: Int) throws(KeyspaceError) {
        if bytes > bytesMax { throw tooLarge }
    }

    private func change(_ key: [UInt8], to record: KeyRecord?) throws(KeyspaceError) {
        let former = changes.updateValue(record, forKey: key)
        try add(bytes: (record?.value.count ?? 0) - (former??.value.count ?? 0) + (former == nil ? key.count : 0))
        guard changes.count > KeyspaceLimits.stepsMax else { return }
        throw .refused(.tooLarge("one call can change at most \(KeyspaceLimits.stepsMax) keys; send several"))
    }

    private func add(bytes count: Int) throws(KeyspaceError) {
        bytes += count
        if bytes > bytesMax { throw tooLarge }
    }

    private var tooLarge: KeyspaceError {
        .refused(.tooLarge("the keys and the new values of one call have at most \(bytesMax) bytes; send several"))
    }
}
