// The interfaces through which a transaction reads and writes keys. One evaluation serves reads from a view of the
// store and commands of the log.

/// The users' keys at one moment, each under the name of its row; see ``KeyDatabase``. An interval lies in the
/// database of its first bound. Records past their deadline are shown like any other.
protocol KeyspaceReader {
    /// The newest revision. It does not count the writes of the running command.
    var revision: UInt64 { get }
    /// The oldest revision that can be read; `revision` while history is off.
    var oldestRevision: UInt64 { get }
    var hasHistory: Bool { get }

    /// The newest record of a key. Without `withValue`, its value may be left out.
    func record(of key: UnsafeRawBufferPointer, withValue: Bool) throws(KeyspaceError) -> HeldRecord?

    /// The record that a key had at a revision within `oldestRevision...revision`.
    func record(of key: [UInt8], at revision: UInt64) throws(KeyspaceError) -> KeyRecord?

    /// Visits the records from `from` to `to` (excluded; nil for no end), ascending, until `body` returns false.
    func forEachRecord(
        from: [UInt8], to: [UInt8]?, at revision: UInt64?, withValues: Bool,
        _ body: (KeyRecord) throws(KeyspaceError) -> Bool
    ) throws(KeyspaceError)

    /// Returns a key from which at least `count` of the newest records lie before `to`, or else `from`.
    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8]

    /// Counts the records of an interval, up to `limit`, without copying them.
    func count(from: [UInt8], to: [UInt8]?, at revision: UInt64?, limit: Int) throws(KeyspaceError) -> Int

    /// A revision that is at least that of the key's last deletion.
    func lastDeletion(of key: [UInt8]) throws(KeyspaceError) -> UInt64
}

extension KeyspaceReader {
    func start(ofLast count: Int, from: [UInt8], to: [UInt8]?) throws(KeyspaceError) -> [UInt8] { from }

    /// A copy of a key's newest record.
    func record(of key: [UInt8]) throws(KeyspaceError) -> KeyRecord? {
        try key.lend { (key) throws(KeyspaceError) in try record(of: key, withValue: true) }?.named(key)
    }
}

/// The keys as one command of the log sees and changes them. Reads of the newest state see its writes, which have the
/// revision `revision + 1`. Its owner keeps or drops all of them together.
protocol KeyspaceWriter: KeyspaceReader, AnyObject {
    /// Stores a record. It reads the old one only if history or a lease needs it. An unknown lease is refused.
    func put(key: UnsafeRawBufferPointer, value: HeldBytes, lease: Int64, deadline: Int64?) throws(KeyspaceError)

    /// Deletes a record that was just read from the newest state.
    func delete(key: UnsafeRawBufferPointer, _ record: HeldRecord) throws(KeyspaceError)

    /// See ``TransactionStep/deleteAll``.
    /// - Parameter countsValuesOnce: whether keys that are too many for events have a fixed cost, so that none must be
    /// read.
    func deleteAll(in database: KeyDatabase, countsValuesOnce: Bool) throws(KeyspaceError)

    /// The size of the key and of the value that this command has put there; nil if it has put none, or deleted it.
    func pendingBytes(of key: UnsafeRawBufferPointer) -> Int?

    /// Empties the value that this command has put at a key, so that the caller can edit it without a copy. The caller
    /// must put the key again.
    /// - Returns: the size of that value; 0 if there is none.
    func releaseValue(of key: UnsafeRawBufferPointer) -> Int

    /// Counts a computation against the command's limits, as if it had read this many rows and bytes.
    func charge(rows: Int, bytes: Int) throws(KeyspaceError)
}

extension KeyspaceWriter {
    func delete(_ record: KeyRecord) throws(KeyspaceError) {
        try record.key.lend { (key) throws(KeyspaceError) in try delete(key: key, HeldRecord(record)) }
    }
}
