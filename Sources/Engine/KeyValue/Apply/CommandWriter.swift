// Collects the writes of one command beside the entry's rows. Nothing reaches the batch before the command has
// succeeded, so a refusal needs no undo. A key has one change, however often the command writes it.
import Storage

/// The keys as the running command sees them.
final class CommandWriter: KeyspaceWriter {
    /// The command's change to one key.
    struct Change {
        var key: HeldBytes
        /// The record before the command; nil if there was none or it was not read. Without history it has no value.
        var previous: HeldRecord?
        var wasRead: Bool
        /// Nil if the key is deleted.
        var record: HeldRecord?

        var database: KeyDatabase { key.withBytes { KeyDatabase(ofRow: $0) } }

        /// A method, because Swift 6.3 leaks the old value if this assignment goes through a consuming parameter.
        mutating func dropPreviousValue() { previous?.value = .empty }
    }

    let rows: EntryRows
    /// In the order of each key's first write.
    private(set) var changes: [Change] = []
    /// The databases whose keys are all deleted, without a change for each, before `changes` apply.
    private(set) var cleared: [KeyDatabase] = []
    /// Whether other databases had keys when database 0 was cleared. Their deadlines and leases must stay.
    private(set) var hasOtherDatabases: Bool = false

    private var base: StoredKeyspace<EntryRows>
    private var now: Int64 = .min
    private var limits: ApplyLimits = ApplyLimits()
    /// The position of each key in `changes`; empty while there are few. It is never iterated, so hash order has no
    /// effect.
    private var places: [HeldBytes: Int] = [:]
    private var byKey: WritesByKey = WritesByKey()
    /// Whether a walk counts all changes only if it passes them. Commands of earlier feature levels always count them.
    private var countsOnlyPasses: Bool = false
    /// The last record that was read from `base`, which a write often follows.
    private var lastRead: (key: HeldBytes, record: HeldRecord?)?
    /// Holds the lent bytes of `changes`, and of the records that were read.
    private var scratch: CommandScratch = CommandScratch()
    /// An estimate of the bytes that the changes add to the batch.
    private var bytesWritten: Int = 0
    /// The bytes of the previous values in `changes`.
    private var previousBytes: Int = 0
    private var start: Work = Work()

    /// Up to this many changes are searched one by one. It must stay below ``WritesByKey/writesMin``.
    private static let searchedMax: Int = 32
    /// A key also stands in up to four derived rows.
    private static let rowsPerKey: Int = 5
    private static let overheadBytes: Int = 128

    init(rows: EntryRows) {
        self.rows = rows
        base = StoredKeyspace(rows: rows, state: KeyspaceState(marker: 1, base: 0))
    }

    /// Starts a command.
    func begin(at state: KeyspaceState, now: Int64, limits: ApplyLimits, countsOnlyPasses: Bool = false) {
        removeAll()
        scratch.reset()
        self.countsOnlyPasses = countsOnlyPasses
        base.state = state
        (self.now, self.limits, start) = (now, limits, rows.work)
    }

    /// Drops all changes.
    func removeAll() {
        if changes.count > Self.searchedMax {
            (changes, places, byKey) = ([], [:], WritesByKey())
        } else if !changes.isEmpty {
            changes.removeAll(keepingCapacity: true)
        }
        if !cleared.isEmpty { cleared = [] }
        (lastRead, bytesWritten, previousBytes) = (nil, 0, 0)
    }

    var hasChanges: Bool { !changes.isEmpty || !cleared.isEmpty }

    /// Whether database 0 is cleared, which ends watches and history.
    var isCleared: Bool { isCleared(.zero) }

    private func isCleared(_ database: @autoclosure () -> KeyDatabase) -> Bool {
        !cleared.isEmpty && cleared.contains(database())
    }

    /// Drops all changes, except that records past their deadline stay deleted: the command may have told of that.
    func keepOnlyExpiries() {
        let expired = changes.filter { $0.previous?.isExpired(at: now) == true }
        removeAll()
        for change in expired { add(Change(key: change.key, previous: change.previous, wasRead: true)) }
    }

    /// Whether the command has done as much as one step of a large deletion may.
    var hasFilledStep: Bool {
        let work = rows.work
        return Work(
            rowsRead: work.rowsRead - start.rowsRead, bytesRead: work.bytesRead - start.bytesRead,
            bytesWritten: bytesWritten
        ).exceeds(limits.deletionStep)
    }

    // MARK: reading

    var revision: UInt64 { base.revision }
    var oldestRevision: UInt64 { base.oldestRevision }
    var hasHistory: Bool { base.hasHistory }

    /// It reads the value in any case, because the cost of a command decides what the replicas apply.
    func record(of key: UnsafeRawBufferPointer, withValue: Bool) throws(KeyspaceError) -> HeldRecord? {
        if let place = place(of: key) { return changes[place].record }
        return try storedRecord(of: key)
    }

    func record(of key: [UInt8], at revision: UInt64) throws(KeyspaceError) -> KeyRecord? {
        try base.record(of: key, at: revision)
    }

    func forEachRecord(
        from: [UInt8], to: [UInt8]?, at revision: UInt64?, withValues: Bool,
        _ body: (KeyRecord) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError) {
        guard revision == nil else {
            return try base.forEachRecord(from: from, to: to, at: revision, withValues: withValues, body)
        }
        let database = KeyDatabase(ofRow: from)
        let passed = countsOnlyPasses && byKey.covers(changes.count) ? 0 : changes.count
        let own = byKey.places(from: from, to: to, among: changes.count, key: ownedKey)
            .compactMap { changes[$0].database == database ? (key: ownedKey(at: $0), record: changes[$0].record) : nil }
        try rows.countWalk(over: passed, sorted: own.count)
        var next = 0
        var continues = true
        /// Visits the next of the command's own changes.
        func visitOwn() throws(KeyspaceError) {
            next += 1
            guard var record = own[next - 1].record else { return }
            if !withValues { record.value = .empty }
            continues = try body(record.named(own[next - 1].key))
        }
        if !isCleared(database) {
            try base.forEachRecord(from: from, to: to, at: nil, withValues: withValues) {
                (record) throws(KeyspaceError) in
                while continues, next < own.count, !record.key.lexicographicallyPrecedes(own[next].key) {
                    try visitOwn()
                    if own[next - 1].key == record.key { return continues }
                }
                if continues { continues = try body(record) }
                return continues
            }
        }
        while continues, next < own.count { try visitOwn() }
    }

    /// Walks compare a key often, so it is copied only once.
    private func ownedKey(at place: Int) -> [UInt8] {
        let key = changes[place].key.array
        changes[place].key = .owned(key)
        return key
    }

    func count(from: [UInt8], to: [UInt8]?, at revision: UInt64?, limit: Int) throws(KeyspaceError) -> Int {
        guard revision == nil, hasChanges, limit > 0 else {
            return try base.count(from: from, to: to, at: revision, limit: limit)
        }
        var count = 0
        try forEachRecord(from: from, to: to, at: nil, withValues: false) { (_) throws(KeyspaceError) in
            count += 1
            return count < limit
        }
        return count
    }

    func lastDeletion(of key: [UInt8]) throws(KeyspaceError) -> UInt64 {
        let isDeleted = key.withUnsafeBytes(place).map { changes[$0].record == nil } == true
        if isDeleted || isCleared(KeyDatabase(ofRow: key)) { return revision + 1 }
        return try base.lastDeletion(of: key)
    }

    // MARK: writing

    func put(key: UnsafeRawBufferPointer, value: HeldBytes, lease: Int64, deadline: Int64?) throws(KeyspaceError) {
        // A key may stay with a lease that is ending.
        if lease != 0, try record(of: key, withValue: true)?.header.lease != lease { _ = try base.liveLease(lease) }
        var header = ValueHeader(modRevision: revision + 1, lease: lease, deadline: deadline)
        if hasHistory { (header.createRevision, header.version) = (revision + 1, 1) }
        if let place = place(of: key) {
            if let own = changes[place].record?.header {
                (header.createRevision, header.version) = (own.createRevision, own.version)
            }
            bytesWritten += value.count - (changes[place].record?.value.count ?? 0)
            changes[place].record = HeldRecord(header, scratch.keep(value))
            return try checkSize()
        }
        let reads = hasHistory || lease != 0 || lastRead?.key.equals(key) == true
        let previous = reads ? try storedRecord(of: key) : nil
        if hasHistory, let previous, !previous.isExpired(at: now) {
            (header.createRevision, header.version) = (previous.header.createRevision, previous.header.version + 1)
        }
        let record = HeldRecord(header, scratch.keep(value))
        add(Change(key: scratch.keep(key), previous: previous, wasRead: reads, record: record))
        try checkSize()
    }

    func delete(key: UnsafeRawBufferPointer, _ record: HeldRecord) throws(KeyspaceError) {
        guard let place = place(of: key) else {
            add(Change(key: scratch.keep(key), previous: record, wasRead: true))
            return try checkSize()
        }
        bytesWritten -= changes[place].record?.value.count ?? 0
        changes[place].record = nil
        guard !changes[place].wasRead else { return }
        // A blind put came first. The deletion has an event only if the key existed before that.
        var previous = try storedRecord(of: key)
        previous?.value = .empty
        (changes[place].previous, changes[place].wasRead) = (previous, true)
    }

    func pendingBytes(of key: UnsafeRawBufferPointer) -> Int? {
        place(of: key).flatMap { changes[$0].record?.value.count }.map { key.count + $0 }
    }

    func releaseValue(of key: UnsafeRawBufferPointer) -> Int {
        guard let place = place(of: key), let count = changes[place].record?.value.count else { return 0 }
        changes[place].record?.value = .empty
        bytesWritten -= count
        return count
    }

    func deleteAll(in database: KeyDatabase, countsValuesOnce: Bool) throws(KeyspaceError) {
        guard let records = countsValuesOnce ? try fewRecordsOrFixedCost(in: database) : try fewRecords(in: database)
        else {
            return try clear(database)
        }
        for record in records { try delete(record) }
    }

    private func clear(_ database: KeyDatabase) throws(KeyspaceError) {
        let (kept, earlier) = (changes.filter { $0.database != database }, cleared)
        removeAll()
        cleared = earlier.filter { $0 != database } + [database]
        for change in kept { add(change) }
        guard database == .zero else { return }
        hasOtherDatabases = false
        // This read is not counted, so that entries which were written before databases existed keep their cost.
        _ = try rows.measure { () throws(KeyspaceError) in
            try rows.forEachRow(from: KeyDatabase.rows.from, to: KeyDatabase.rows.to) { (_, _) throws(KeyspaceError) in
                hasOtherDatabases = true
                return false
            }
        }
    }

    /// As ``fewRecords(in:)``. Only the hash log knows its number of keys, so the cost must not tell whether it walked.
    private func fewRecordsOrFixedCost(in database: KeyDatabase) throws(KeyspaceError) -> [KeyRecord]? {
        var (records, cost): ([KeyRecord]?, Work) = (nil, Work())
        if isCleared || database != .zero || rows.userKeyCountMin - changes.count <= KeyspaceLimits.keysDeletedMax {
            cost = try rows.measure { () throws(KeyspaceError) in records = try fewRecords(in: database) }
        }
        // A command pays the fixed cost only once, so that it can clear all databases.
        if records == nil { cost = cleared.isEmpty ? limits.deletionStep : Work() }
        try rows.count(rows: cost.rowsRead, bytes: cost.bytesRead)
        return records
    }

    /// All records; nil if they are too many to delete them one by one.
    private func fewRecords(in database: KeyDatabase) throws(KeyspaceError) -> [KeyRecord]? {
        var records: [KeyRecord] = []
        var bytes = 0
        var fits = true
        let (from, to) = database.rows(from: [], to: nil)
        try forEachRecord(from: from, to: to, at: nil, withValues: hasHistory) { (record) throws(KeyspaceError) in
            records.append(record)
            bytes += Self.size(ofKey: record.key.count) + record.value.count
            fits =
                records.count <= KeyspaceLimits.keysDeletedMax && bytes <= limits.deletionStep.bytesWritten
                && !hasFilledStep
            return fits
        }
        return fits ? records : nil
    }

    func charge(rows count: Int, bytes: Int) throws(KeyspaceError) { try rows.count(rows: count, bytes: bytes) }

    private func storedRecord(of key: UnsafeRawBufferPointer) throws(KeyspaceError) -> HeldRecord? {
        guard !isCleared(KeyDatabase(ofRow: key)) else { return nil }
        if lastRead?.key.equals(key) == true { return lastRead?.record }
        let record = try base.record(of: key, isCopied: true) { scratch.keep($0) }
        lastRead = (scratch.keep(key), record)
        return record
    }

    private func place(of key: UnsafeRawBufferPointer) -> Int? {
        guard changes.count <= Self.searchedMax else { return places[.lent(key)] }
        // Keys often share their beginning.
        return changes.indices.first { changes[$0].key.withBytes { $0.last == key.last && $0.hasSameBytes(as: key) } }
    }

    private func add(_ change: consuming Change) {
        // A plain deletion is never refused. Once the previous values exceed the entry's limit for history, the entry
        // keeps no history, so further values are dropped.
        if !hasHistory || rows.limit == nil && previousBytes > limits.historyBatchBytes { change.dropPreviousValue() }
        previousBytes += change.previous?.value.count ?? 0
        bytesWritten += Self.size(ofKey: change.key.count)
        bytesWritten += (change.previous?.value.count ?? 0) + (change.record?.value.count ?? 0)
        changes.append(change)
        guard changes.count > Self.searchedMax else { return }
        for place in places.count..<changes.count { places[changes[place].key] = place }
        assert(places.count == changes.count, "a key has one change")
    }

    private func checkSize() throws(KeyspaceError) {
        guard let limit = rows.limit, start.bytesWritten + bytesWritten > limit.bytesWritten else { return }
        throw .refused(.tooLarge("the request writes or replaces too much for one step of the log; split it"))
    }

    /// The bytes that a change of a key counts, without its values.
    private static func size(ofKey bytes: Int) -> Int { bytes * rowsPerKey + overheadBytes }
}
