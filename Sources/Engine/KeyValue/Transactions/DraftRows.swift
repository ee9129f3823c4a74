// The rows of a ``KeyDraft``: its changes, and the conditions under which its reads of the rows below would find the
// same. A condition must cover all that a step has used of a read, and should cover no more.

/// The parts of the visited keys that the running steps use.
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

    /// A range of stored rows that a walk has read. A condition already covers it for this kind of reading.
    private struct Walked {
        let from: [UInt8]
        let to: [UInt8]?
        let reading: DraftReading

        func contains(_ row: [UInt8]) -> Bool {
            KeyRange.span(from: from, to: to).contains(row) && KeyDatabase(ofRow: row) == KeyDatabase(ofRow: from)
        }
    }

    /// The memory of a change, a read or a condition beside its bytes: in its table, and again in the effects.
    private static let bytesPerItem: Int = 256
    /// The most expired keys that one attempt of a script deletes, and the bytes of their names. They must fit into one
    /// entry of the log. An attempt that meets more deletes these, and the script runs again.
    private static let expiredMax: (count: Int, bytes: Int) = (KeyspaceLimits.stepsMax / 2, 8 << 20)

    private(set) var reading: DraftReading = .records
    /// Nil for a deletion.
    private(set) var changes: [HeldBytes: KeyRecord?] = [:]
    private(set) var cleared: [KeyDatabase] = []
    /// Keys that the draft has written and then deleted, and has not found in the rows below.
    private(set) var shortLived: Set<[UInt8]> = []
    /// Each key as it was first read.
    private(set) var revisions: [HeldBytes: Read] = [:]
    /// The conditions that no key has entered a range, or has left it without being read.
    private(set) var conditions: [KeyComparison] = []
    private(set) var expired: [[UInt8]] = []
    private(set) var readCount: Int = 0
    /// The searches that ranges have made among the draft's own records.
    private(set) var searchCount: Int = 0

    private let base: any KeyspaceReader
    private let now: Int64
    private let bytesMax: Int
    private var bytes: Int = 0
    private var expiredBytes: Int = 0
    /// The keys in `changes` that have a record; nil until a range is read.
    private var written: SortedKeys?
    /// The draft hides all rows here, so a loop that deletes the first keys of a range passes each of them once.
    private var hidden: Walked?
    /// The last range that was counted to its end. Changes keep its count true.
    private var counted: (range: Walked, count: Int)?

    init(base: any KeyspaceReader, now: Int64, bytesMax: Int) {
        (self.base, self.now, self.bytesMax) = (base, now, bytesMax)
    }

    /// Above every stored revision, so that the draft's own records look newer than anything a client has seen.
    var revision: UInt64 { 1 << 62 }
    var oldestRevision: UInt64 { revision }
    var hasHistory: Bool { false }

    var comparisons: [KeyComparison] { revisions.map { $1.comparison(of: $0.array) } }
    var memoryBytes: Int {
        bytes + expiredBytes + (changes.count + revisions.count + conditions.count) * Self.bytesPerItem
    }
    var hasMoreExpired: Bool { expired.count >= Self.expiredMax.count || expiredBytes >= Self.expiredMax.bytes }

    // MARK: reading

    /// Sets the parts of the visited keys that the next steps use.
    func begin(_ next: DraftReading) { reading = next }

    func record(of key: UnsafeRawBufferPointer, withValue: Bool) throws(KeyspaceError) -> HeldRecord? {
        if !changes.isEmpty, let own = changes[.lent(key)] { return own.map(HeldRecord.init) }
        guard cleared.isEmpty || !cleared.contains(KeyDatabase(ofRow: key)) else { return nil }
        let record = try base.record(of: key, withValue: true)
        return try noteRead(of: .lent(key), record?.header) ? record : nil
    }

    /// A draft has no history, so only its own revision can be asked for.
    func record(of key: [UInt8], at revision: UInt64) throws(KeyspaceError) -> KeyRecord? { try record(of: key) }

    func forEachRecord(
        from: [UInt8], to: [UInt8]?, at revision: UInt64?, withValues: Bool,
        _ body: (KeyRecord) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        let (span, database) = (Walked(from: from, to: to, reading: reading), KeyDatabase(ofRow: from))
        if written == nil {
            written = SortedKeys()
            for (row, record) in changes where record != nil { written?.insert(row.array) }
        }
        var own = writtenKey(from: from, isAfter: false, in: span)
        var (continues, end): (Bool, [UInt8]?) = (true, to)
        func visitOwn(through last: [UInt8]?) throws(KeyspaceError) {
            while continues, let key = own, last?.lexicographicallyPrecedes(key) != true {
                if case let record?? = changes[.owned(key)] { continues = try body(record) }
                own = writtenKey(from: key, isAfter: true, in: span)
            }
        }
        var names: NameDigest? = if case .names(let pattern) = reading { NameDigest(matching: pattern) } else { nil }
        if !cleared.contains(database) {
            let start = firstRow(of: span)
            var (lastOfHidden, isAllHidden) = (start, true)
            try base.forEachRecord(from: start, to: to, at: nil, withValues: withValues) {
                (record) throws(KeyspaceError) in
                let isLive = try noteRead(of: .owned(record.key), ValueHeader(record))
                let isShown = isLive && changes[.owned(record.key)] == nil
                if isAllHidden { (lastOfHidden, isAllHidden) = (record.key, !isShown) }
                try visitOwn(through: record.key)
                if continues, isShown { continues = try body(record) }
                if !continues { end = record.key }
                if continues, isLive { names?.add(KeyDatabase.key(ofRow: record.key)) }
                return continues
            }
            // The end of another database's rows is no key.
            let last = end.flatMap { KeyDatabase(ofRow: $0) == database ? KeyDatabase.key(ofRow: $0) : nil }
            let walked: KeyRange = .span(from: KeyDatabase.key(ofRow: start), to: last)
            try note(walked, in: database, names, bytes: start.count)
            if !changes.isEmpty { hidden = Walked(from: from, to: lastOfHidden, reading: reading) }
        }
        try visitOwn(through: nil)
    }

    /// Where a walk of the rows below begins.
    private func firstRow(of span: Walked) -> [UInt8] {
        guard let hidden, hidden.reading == span.reading, hidden.contains(span.from), let end = hidden.to,
            span.contains(end)
        else { return span.from }
        return end
    }

    private func writtenKey(from: [UInt8], isAfter: Bool, in span: Walked) -> [UInt8]? {
        searchCount += 1
        var key = written?.first(from: from, isAfter: isAfter)
        // The rows of the other databases lie among those of database 0.
        if let row = key, KeyDatabase(ofRow: span.from) == .zero, KeyDatabase(ofRow: row) != .zero {
            key = written?.first(from: KeyDatabase.rows.to)
        }
        return key.flatMap { span.contains($0) ? $0 : nil }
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
        if let (range, count) = counted, range.from == from, range.to == to, range.reading == reading {
            return min(count, limit)
        }
        var count = 0
        try forEachRecord(from: from, to: to, at: nil, withValues: false) { (_) throws(KeyspaceError) in
            count += 1
            return count < limit
        }
        if count < limit { counted = (Walked(from: from, to: to, reading: reading), count) }
        return min(count, limit)
    }

    func lastDeletion(of key: [UInt8]) throws(KeyspaceError) -> UInt64 {
        let database = KeyDatabase(ofRow: key)
        // A key that the draft takes for expired has yet to be deleted.
        guard changes[.owned(key)] == nil, !cleared.contains(database), !expired.contains(key) else {
            return revision + 1
        }
        let last = try base.lastDeletion(of: key)
        let range: KeyRange = .key(KeyDatabase.key(ofRow: key))
        try note(KeyComparison(range, .less, .lastChange(last + 1), in: database), bytes: key.count)
        return last
    }

    /// Returns whether the record is live. Reads that no transaction could hold are not noted; a draft without writes
    /// does not need them, and the effects of another are refused.
    private func noteRead(of key: HeldBytes, _ record: ValueHeader?) throws(KeyspaceError) -> Bool {
        readCount += 1
        let isExpired = now > record?.deadline ?? .max
        if isExpired, !hasMoreExpired {
            expired.append(key.array)
            expiredBytes += key.count
        }
        guard reading == .records || reading == .existence else { return record != nil && !isExpired }
        let found = Read(revision: isExpired ? 0 : record?.modRevision ?? 0, isExact: reading == .records)
        if let earlier = revisions[key] {
            // A key that is missing again at the end would pass the condition.
            guard earlier.revision == found.revision else {
                throw .refused(.tooLarge("a key has changed between two reads"))
            }
            if found.isExact, !earlier.isExact { revisions[key]?.isExact = true }
        } else if revisions.count <= KeyspaceLimits.stepsMax {
            revisions[.owned(key.array)] = found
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

    func put(key: UnsafeRawBufferPointer, value: HeldBytes, lease: Int64, deadline: Int64?) throws(KeyspaceError) {
        let (key, header) = (Array(key), ValueHeader(modRevision: revision + 1, lease: lease, deadline: deadline))
        try change(key, to: header.record(key: key, value: value.array))
    }

    func delete(key: UnsafeRawBufferPointer, _ record: HeldRecord) throws(KeyspaceError) {
        if changes[.lent(key)] != nil, revisions[.lent(key)]?.revision ?? 0 == 0 { shortLived.insert(Array(key)) }
        try change(Array(key), to: nil)
    }

    func deleteAll(in database: KeyDatabase, countsValuesOnce: Bool) throws(KeyspaceError) {
        changes = changes.filter { KeyDatabase(ofRow: $0.key.array) != database }
        (written, counted) = (nil, nil)
        if !cleared.contains(database) { cleared.append(database) }
    }

    func pendingBytes(of key: UnsafeRawBufferPointer) -> Int? {
        changes[.lent(key)]?.map { key.count + $0.value.count }
    }

    func releaseValue(of key: UnsafeRawBufferPointer) -> Int {
        guard case let record?? = changes[.lent(key)] else { return 0 }
        changes[.owned(record.key)] = KeyRecord(key: record.key)
        bytes -= record.value.count
        return record.value.count
    }

    func charge(rows: Int, bytes: Int) throws(KeyspaceError) {
        if bytes > bytesMax { throw tooLarge }
    }

    private func change(_ key: [UInt8], to record: KeyRecord?) throws(KeyspaceError) {
        let former = changes.updateValue(record, forKey: .owned(key))
        let wasWritten = former.map { $0 != nil } ?? false
        if record != nil, !wasWritten { written?.insert(key) }
        if record == nil, wasWritten { written?.remove(key) }
        if counted?.range.contains(key) == true {
            let isBelow = former == nil && !cleared.contains(KeyDatabase(ofRow: key))
            let existed = isBelow ? try base.record(of: key)?.isExpired(at: now) == false : wasWritten
            counted?.count += (record == nil ? 0 : 1) - (existed ? 1 : 0)
        }
        try add(bytes: (record?.value.count ?? 0) - (former??.value.count ?? 0) + (former == nil ? key.count : 0))
        guard changes.count > KeyspaceLimits.stepsMax else { return }
        throw .refused(.tooLarge("one call can change at most \(KeyspaceLimits.stepsMax) keys; send several"))
    }

    private func add(bytes count: Int) throws(KeyspaceError) {
        bytes += count
        if bytes > bytesMax { throw tooLarge }
    }

    private var tooLarge: KeyspaceError {
        .refused(.tooLarge("the keys and the new values of one call may have at most \(bytesMax) bytes; send several"))
    }
}
