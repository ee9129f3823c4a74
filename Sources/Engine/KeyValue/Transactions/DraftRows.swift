// The rows of a ``KeyDraft``: its changes, and the conditions under which its reads of the rows below would find the
// same. A condition must cover all that a step has used of a read, and should cover no more.

/// What the running steps use of the keys that they meet.
enum DraftReading: Equatable {
    case records
    case existence
    /// The names that match a ``KeyPattern``.
    case names(matching: [UInt8])
    case nothing
}

final class DraftRows: KeyspaceWriter {
    struct Read {
        /// 0 if the key was missing.
        let revision: UInt64
        /// False if only the key's existence was used.
        var isExact: Bool = true

        func comparison(of row: [UInt8]) -> KeyComparison {
            let (key, isExact) = (KeyRange.key(KeyDatabase.key(ofRow: row)), isExact || revision == 0)
            return KeyComparison(
                key, isExact ? .equal : .greater, .modRevision(isExact ? revision : 0), in: KeyDatabase(ofRow: row))
        }
    }

    /// The expired keys that one attempt can have deleted, and their bytes.
    private static let expiredMax: (count: Int, bytes: Int) = (KeyspaceLimits.stepsMax / 2, 8 << 20)

    private(set) var reading: DraftReading = .records
    /// Nil for a deletion.
    private(set) var changes: [[UInt8]: KeyRecord?] = [:]
    private(set) var cleared: [KeyDatabase] = []
    /// Keys that the draft has written and then deleted, and has not found in the rows below.
    private(set) var shortLived: Set<[UInt8]> = []
    /// Each key as it was first read.
    private(set) var revisions: [[UInt8]: Read] = [:]
    /// That no key has entered a range, or has left without being read.
    private(set) var conditions: [KeyComparison] = []
    private(set) var expired: [[UInt8]] = []
    private(set) var readCount: Int = 0

    private let base: any KeyspaceReader
    private let now: Int64
    private let bytesMax: Int
    private var bytes: Int = 0
    private var expiredBytes: Int = 0

    init(base: any KeyspaceReader, now: Int64, bytesMax: Int) {
        (self.base, self.now, self.bytesMax) = (base, now, bytesMax)
    }

    /// Above every stored revision, so that the draft's own records look newer than anything a client has seen.
    var revision: UInt64 { 1 << 62 }
    var floor: UInt64 { revision }
    var hasHistory: Bool { false }

    var comparisons: [KeyComparison] { revisions.map { $1.comparison(of: $0) } }
    var hasMoreExpired: Bool { expired.count >= Self.expiredMax.count || expiredBytes >= Self.expiredMax.bytes }

    // MARK: reading

    /// Says what the next steps use of the keys that they meet.
    func begin(_ next: DraftReading) { reading = next }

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
        var names: NameDigest? = if case .names(let pattern) = reading { NameDigest(matching: pattern) } else { nil }
        if !cleared.contains(database) {
            try base.forEachRecord(from: from, to: to, at: nil, withValues: withValues) {
                (record) throws(KeyspaceError) in
                let isLive = try noteRead(of: record.key, record)
                while continues, let next = own.last, !record.key.lexicographicallyPrecedes(next.key) {
                    continues = try body(own.removeLast())
                }
                if continues, isLive, changes[record.key] == nil { continues = try body(record) }
                if !continues { end = record.key }
                if continues, isLive { names?.add(KeyDatabase.key(ofRow: record.key)) }
                return continues
            }
            // The end of another database's rows is no key.
            let last = end.flatMap { KeyDatabase(ofRow: $0) == database ? KeyDatabase.key(ofRow: $0) : nil }
            let walked: KeyRange = .span(from: KeyDatabase.key(ofRow: from), to: last)
            try note(walked, in: database, names, bytes: from.count)
        }
        while continues, let next = own.popLast() { continues = try body(next) }
    }

    private func note(
        _ walked: KeyRange, in database: KeyDatabase, _ names: NameDigest?, bytes: Int
    ) throws(KeyspaceError) {
        switch reading {
        case .nothing: break
        case .names(let pattern):
            guard let digest = names?.value else {
                throw .refused(.tooLarge("the pattern takes too long to match these keys; use a simpler one"))
            }
            let condition = KeyComparison(walked, .equal, .names(matching: pattern, digest: digest), in: database)
            try note(condition, bytes: bytes + pattern.count)
        case .records, .existence:
            try note(KeyComparison(walked, .less, .modRevision(base.revision + 1), in: database), bytes: bytes)
        }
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
        if isExpired, !hasMoreExpired {
            expired.append(key)
            expiredBytes += key.count
        }
        guard reading == .records || reading == .existence else { return record != nil && !isExpired }
        let found = Read(revision: isExpired ? 0 : record?.modRevision ?? 0, isExact: reading == .records)
        if let earlier = revisions[key] {
            // A key that is missing again at the end would pass the condition.
            guard earlier.revision == found.revision else {
                throw .refused(.tooLarge("a key has changed between two reads"))
            }
            if found.isExact, !earlier.isExact { revisions[key] = found }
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
        if changes[record.key] != nil, revisions[record.key]?.revision ?? 0 == 0 { shortLived.insert(record.key) }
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
