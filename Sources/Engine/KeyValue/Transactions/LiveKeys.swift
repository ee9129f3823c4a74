// The keys as one transaction sees them: without the expired ones, and within the limits of its work. An expired key is
// never just hidden, because a clock that goes back would bring it back. A command deletes it; a read reports it.
//
// With `countsValuesOnce`, the limits count only the last value of a key as written, and a value counts as read only
// when it is fetched or copied. Without it every step counts whole values, as entries below feature level 7 must.

struct LiveKeys<Keys: KeyspaceReader> {
    /// Where a transaction runs, if that changes its limits.
    enum Place { case usual, draft, longRead }

    let stored: Keys
    let time: KeyTime
    /// The same keys as `stored`; nil for a read outside the log.
    let writer: (any KeyspaceWriter)?
    /// The expired keys that a read has met.
    private(set) var expired: [[UInt8]] = []
    private var walkedKeysLeft: Int = 0
    private var readBytesLeft: Int = KeyspaceLimits.readBytesMax
    private var deletedKeysLeft: Int = KeyspaceLimits.keysDeletedMax
    private var writtenBytesLeft: Int = KeyspaceLimits.writtenBytesMax
    private let countsValuesOnce: Bool
    private let place: Place
    private var cache: RecordCache = RecordCache()
    /// The database of the keys that this type takes and returns. Only this type maps those keys to rows.
    private(set) var database: KeyDatabase = .zero

    init(_ stored: Keys, writer: (any KeyspaceWriter)?, time: KeyTime, countsValuesOnce: Bool, place: Place = .usual) {
        (self.countsValuesOnce, self.place) = (countsValuesOnce, place)
        self.stored = stored
        self.writer = writer
        self.time = time
        walkedKeysLeft = walkedKeysMax
    }

    private var walkedKeysMax: Int {
        writer == nil || place == .draft ? KeyspaceLimits.keysWalkedByReadMax : KeyspaceLimits.keysWalkedMax
    }

    /// The expired keys that a page with a limit meets, and that a read reports.
    private var expiredKeysMax: Int {
        place == .longRead ? KeyspaceLimits.keysDeletedMax : KeyspaceLimits.expiredKeysMax
    }

    /// Lifts the limits, for the commands that predate transactions and are never refused as too large.
    mutating func liftLimits() { (readBytesLeft, deletedKeysLeft) = (.max, .max) }

    /// Goes on in another database, and returns the former one.
    @discardableResult
    mutating func select(_ other: KeyDatabase) -> KeyDatabase { exchange(&database, with: other) }

    /// The newest record of a key.
    /// - Parameter withValue: a command of the log reads the value anyway, because its cost decides what the replicas
    ///   apply.
    mutating func record(of key: UnsafeRawBufferPointer, withValue: Bool = true) throws(KeyspaceError) -> HeldRecord? {
        guard database != .zero || KeyDatabase(ofRow: key) == .zero else { return nil }
        let withValue = withValue || writer != nil
        return try database.withRow(of: key) { (row) throws(KeyspaceError) in
            try record(ofRow: row, withValue: withValue)
        }
    }

    /// A copy of a key's record. At a given revision, a record counts until it was deleted, whatever its deadline.
    mutating func record(
        of key: [UInt8], at revision: UInt64? = nil, withValue: Bool = true
    ) throws(KeyspaceError) -> KeyRecord? {
        guard let revision else {
            return try key.lend { (key) throws(KeyspaceError) in try record(of: key, withValue: withValue) }?.named(key)
        }
        guard database != .zero || KeyDatabase(ofRow: key) == .zero else { return nil }
        guard readBytesLeft > 0 else { throw Self.readsTooMuch }
        guard var record = try stored.record(of: database.row(of: key), at: revision) else { return nil }
        readBytesLeft -= record.key.count + record.value.count
        record.key = key
        return record
    }

    /// See ``KeyspaceReader/lastDeletion(of:)``.
    func lastDeletion(of key: [UInt8]) throws(KeyspaceError) -> UInt64 {
        try stored.lastDeletion(of: database.row(of: key))
    }

    private mutating func record(
        ofRow key: UnsafeRawBufferPointer, withValue: Bool
    ) throws(KeyspaceError) -> HeldRecord? {
        if withValue {
            guard readBytesLeft > 0 else { throw Self.readsTooMuch }
            if let record = cache.record(of: key) { return record }
        }
        guard let record = try stored.record(of: key, withValue: withValue) else { return nil }
        let isExpired = record.isExpired(at: time.expiry)
        if withValue, !countsValuesOnce || record.header.modRevision <= stored.revision {
            readBytesLeft -= key.count + record.valueBytes
            if countsValuesOnce, !isExpired { cache.note(record, of: key) }
        }
        guard isExpired else { return record }
        if writer != nil {
            try delete(row: key, record)
        } else if expired.count < expiredKeysMax {
            expired.append(Array(key))
        }
        return nil
    }

    /// Counts bytes that a step copies or fills, because the final size of its write may not show that work.
    mutating func chargeCopy(bytes: Int) throws(KeyspaceError) {
        guard countsValuesOnce else { return }
        readBytesLeft -= bytes
        try writer?.charge(rows: 0, bytes: bytes)
    }

    /// Edits a record that was just read, and stores it. Many edits of one key copy its value once.
    /// - Returns: the size of the new value.
    mutating func edit(
        _ key: UnsafeRawBufferPointer, _ record: inout HeldRecord?, _ body: (inout [UInt8]) -> Void
    ) throws(KeyspaceError) -> Int {
        let writer = try requireWriter()
        let released = try database.withRow(of: key) { writer.releaseValue(of: $0) }
        if countsValuesOnce { writtenBytesLeft += released }
        var value = record?.value.detach() ?? []
        body(&value)
        try put(key: key, value: .owned(value), lease: record?.header.lease ?? 0, deadline: record?.header.deadline)
        return value.count
    }

    /// Visits the records of a span in ascending order, until `body` returns false. A limit refuses the transaction,
    /// unless the walk is for a page and has made progress.
    ///
    /// - Parameter limit: the ``RangeQuery/limit``, if the walk is for a page.
    /// - Returns: the key at which `body` or a limit ended the walk; nil at the end of the span.
    @discardableResult
    mutating func walk(
        from: [UInt8], to: [UInt8]?, at revision: UInt64? = nil, withValues: Bool, forPageOf limit: Int? = nil,
        _ body: (KeyRecord) -> Bool
    ) throws(KeyspaceError) -> [UInt8]? {
        if let to, !from.lexicographicallyPrecedes(to) { return nil }
        let isPage = limit != nil
        let keysMax = isPage ? min(walkedKeysLeft, KeyspaceLimits.keysWalkedMax) : walkedKeysLeft
        let expiredMax: Int = (limit ?? 0) > 0 ? expiredKeysMax : KeyspaceLimits.keysDeletedMax
        let now = time.expiry
        var bytesLeft = readBytesLeft
        var walked = 0
        var expiredKeys: [[UInt8]] = []
        var end: [UInt8]?
        var isCut = false
        let (rows, isNumbered) = (database.rows(from: from, to: to), database != .zero)
        func visit(_ record: KeyRecord) -> Bool {
            isCut = walked >= keysMax || bytesLeft <= 0 || expiredKeys.count >= expiredMax
            if !isCut {
                walked += 1
                bytesLeft -= record.key.count + record.value.count
                if revision == nil, record.isExpired(at: now) {
                    expiredKeys.append(record.key)
                    return true
                }
                if body(record) { return true }
            }
            end = record.key
            return false
        }
        try stored.forEachRecord(from: rows.from, to: rows.to, at: revision, withValues: withValues) {
            (row: KeyRecord) throws(KeyspaceError) -> Bool in
            guard isNumbered else { return visit(row) }
            var record = row
            record.key = KeyDatabase.key(ofRow: row.key)
            return visit(record)
        }
        walkedKeysLeft -= walked
        readBytesLeft = bytesLeft
        for key in expiredKeys { _ = try record(of: key) }
        if isCut, !isPage || walked == 0 { throw bytesLeft <= 0 ? Self.readsTooMuch : walksTooFar }
        return end
    }

    /// Counts the records of a span up to `limit`, expired ones included.
    mutating func count(
        from: [UInt8], to: [UInt8]?, at revision: UInt64? = nil, limit: Int = .max
    ) throws(KeyspaceError) -> Int {
        if let to, !from.lexicographicallyPrecedes(to) { return 0 }
        let rows = database.rows(from: from, to: to)
        let count = try stored.count(from: rows.from, to: rows.to, at: revision, limit: min(limit, walkedKeysLeft + 1))
        guard count <= walkedKeysLeft else { throw walksTooFar }
        walkedKeysLeft -= count
        return count
    }

    mutating func put(
        key: UnsafeRawBufferPointer, value: HeldBytes, lease: Int64, deadline: Int64?
    ) throws(KeyspaceError) {
        try database.withRow(of: key) { (row) throws(KeyspaceError) in
            willChange(row)
            writtenBytesLeft -= row.count + value.count
            guard writtenBytesLeft >= 0 else { throw Self.writesTooMuch }
            try requireWriter().put(key: row, value: value, lease: lease, deadline: deadline)
        }
    }

    /// Deletes a record that was just read.
    mutating func delete(key: UnsafeRawBufferPointer, _ record: HeldRecord) throws(KeyspaceError) {
        try database.withRow(of: key) { (row) throws(KeyspaceError) in try delete(row: row, record) }
    }

    private mutating func delete(row: UnsafeRawBufferPointer, _ record: HeldRecord) throws(KeyspaceError) {
        guard deletedKeysLeft > 0 else { throw Self.deletesTooMany }
        deletedKeysLeft -= 1
        willChange(row)
        try requireWriter().delete(key: row, record)
    }

    /// Deletes the records of a span and returns them, with their values if history or the caller needs those.
    mutating func delete(from: [UInt8], to: [UInt8]?, withValues: Bool) throws(KeyspaceError) -> [KeyRecord] {
        let keysMax = deletedKeysLeft
        var bytesLeft = writtenBytesLeft
        var records: [KeyRecord] = []
        try walk(from: from, to: to, withValues: withValues || stored.hasHistory) { record in
            records.append(record)
            bytesLeft -= record.key.count + record.value.count
            return records.count <= keysMax && bytesLeft >= 0
        }
        guard records.count <= deletedKeysLeft else { throw Self.deletesTooMany }
        guard bytesLeft >= 0 else { throw Self.writesTooMuch }
        writtenBytesLeft = bytesLeft
        for record in records {
            try record.key.lend { (key) throws(KeyspaceError) in try delete(key: key, HeldRecord(record)) }
        }
        return records
    }

    mutating func deleteAll() throws(KeyspaceError) {
        cache = RecordCache()
        try requireWriter().deleteAll(in: database, countsValuesOnce: countsValuesOnce)
    }

    private mutating func willChange(_ key: UnsafeRawBufferPointer) {
        guard countsValuesOnce else { return }
        cache.remove(key)
        if writtenBytesLeft < KeyspaceLimits.writtenBytesMax { writtenBytesLeft += writer?.pendingBytes(of: key) ?? 0 }
    }

    private func requireWriter() throws(KeyspaceError) -> any KeyspaceWriter {
        guard let writer else { throw .refused(.invalid("a transaction that writes must go through the log")) }
        return writer
    }

    private var walksTooFar: KeyspaceError {
        .refused(.tooLarge("the transaction would visit more than \(walkedKeysMax) keys; use narrower ranges"))
    }

    private static var readsTooMuch: KeyspaceError {
        .refused(.tooLarge("the transaction would read more than \(KeyspaceLimits.readBytesMax) bytes; send several"))
    }

    private static var writesTooMuch: KeyspaceError {
        .refused(
            .tooLarge("the transaction would change more than \(KeyspaceLimits.writtenBytesMax) bytes; send several"))
    }

    private static var deletesTooMany: KeyspaceError {
        .refused(
            .tooLarge("the transaction would delete more than \(KeyspaceLimits.keysDeletedMax) keys; delete in parts"))
    }
}
