// The row that describes all keys of a store. Each entry that changes it writes it in the entry's batch, so a view has
// the data, the newest revision and the oldest revision of the same moment. A store without this row has no headers and
// no derived rows.
package import Storage

/// The replicated state of keys with revisions.
package struct KeyspaceState: Hashable, Sendable {
    /// Begins each record's header. It is never 0, and never changes.
    package var marker: UInt64
    /// The revision of all values without a header.
    package var base: UInt64
    /// The newest revision.
    package var revision: UInt64
    /// With history, the oldest revision that can be read, and whose events are all known.
    package var oldestRevision: UInt64
    package var hasHistory: Bool = false
    /// The newest cluster time that an entry had, in milliseconds.
    package var clusterTime: UInt64 = 0
    /// The last revision that may have deleted any key without a note in a `deleted` row.
    package var deletedAllAt: UInt64 = 0
    /// The number of `lease` rows.
    package var leaseCount: UInt64 = 0
    /// The sum of ``ChangesRow/bytes`` over all `changes` rows.
    package var historyBytes: UInt64 = 0
    /// No `changes` row ends at or before this revision. Walks begin behind it, so they pass no tombstones.
    package var sweptThrough: UInt64 = 0
    /// No `due` row lies before this place; nil if there are none. Walks begin here, so they pass no tombstones.
    var firstDue: DuePosition?

    private static let historyFlag: UInt8 = 1
    private static let dueFlag: UInt8 = 2
    /// The marker, the flags, nine varints and a hash.
    private static let bytesMax: Int = 8 + 1 + 9 * 10 + 8

    /// The state of a store that begins to keep revisions at its sequence `base`.
    package init(marker: UInt64, base: UInt64) {
        self.marker = marker
        self.base = base
        revision = base
        oldestRevision = base
    }

    /// Reads a store's state; nil if it keeps no revisions yet.
    package static func read(from store: any StorageEngine) throws(StorageError) -> KeyspaceState? {
        guard let row = try store.get(KeyspaceRows.state) else { return nil }
        return try KeyspaceState(row: row)
    }

    init(row: [UInt8]) throws(StorageError) {
        guard let state = row.withUnsafeBytes(Self.decode) else { throw Self.damage }
        self = state
    }

    static var damage: StorageError { .damagedRow("the state of the keys") }

    static func decode(_ row: UnsafeRawBufferPointer) -> KeyspaceState? {
        var reader = BufferReader(row)
        guard let marker = reader.read(UInt64.self), marker != 0, let flags = reader.read(UInt8.self),
            flags <= historyFlag | dueFlag, let base = reader.readVarint(), let revision = reader.readVarint(),
            let oldestRevision = reader.readVarint(), let clusterTime = reader.readVarint(),
            let deletedAllAt = reader.readVarint(), let leaseCount = reader.readVarint(),
            let historyBytes = reader.readVarint(), let sweptThrough = reader.readVarint(),
            revision < 1 << 62,
            max(base, oldestRevision, deletedAllAt, sweptThrough) <= revision
        else { return nil }
        var state = KeyspaceState(marker: marker, base: base)
        state.revision = revision
        state.oldestRevision = oldestRevision
        state.hasHistory = flags & historyFlag != 0
        state.clusterTime = clusterTime
        state.deletedAllAt = deletedAllAt
        state.leaseCount = leaseCount
        state.historyBytes = historyBytes
        state.sweptThrough = sweptThrough
        if flags & dueFlag != 0 {
            guard let deadline = reader.readVarint(), let hash = reader.read(UInt64.self) else { return nil }
            state.firstDue = DuePosition(deadline: Int64(bitPattern: deadline), hash: hash)
        }
        return reader.remaining == 0 ? state : nil
    }

    /// Adds the state's row to a batch, without an allocation of its own.
    package func put(into batch: inout WriteBatch) {
        FieldWriter.withBytes(atMost: Self.bytesMax) { writer in
            writer.write(fixed: marker)
            writer.write(byte: (hasHistory ? Self.historyFlag : 0) | (firstDue != nil ? Self.dueFlag : 0))
            writer.write(varint: base)
            writer.write(varint: revision)
            writer.write(varint: oldestRevision)
            writer.write(varint: clusterTime)
            writer.write(varint: deletedAllAt)
            writer.write(varint: leaseCount)
            writer.write(varint: historyBytes)
            writer.write(varint: sweptThrough)
            if let firstDue {
                writer.write(varint: UInt64(bitPattern: firstDue.deadline))
                writer.write(fixed: firstDue.hash)
            }
        } use: { value in
            KeyspaceRows.state.withUnsafeBytes { batch.putRow(key: $0, value: value) }
        }
    }

    /// Leaves out revisions, for a copy that must not repeat those of its original. History begins behind the gap.
    package mutating func skipRevisions(through last: UInt64) {
        revision = max(revision, last)
        oldestRevision = revision
        deletedAllAt = revision
    }

    /// Notes that a `due` row was written.
    mutating func noteDue(_ position: DuePosition) {
        firstDue = min(firstDue ?? position, position)
    }

    /// Splits a user's stored value into its header and the place where the user's bytes begin.
    ///
    /// With history, a record that was written without history counts as created by its last change.
    func header(of stored: UnsafeRawBufferPointer) -> (header: ValueHeader, valueStart: Int) {
        guard var found = ValueHeader.parse(stored, marker: marker) else {
            return (ValueHeader(modRevision: base, createRevision: base, version: 1), 0)
        }
        if hasHistory, found.header.createRevision == 0 {
            found.header.createRevision = found.header.modRevision
            found.header.version = 1
        }
        return found
    }

    /// Decodes a user's stored value.
    package func record(key: [UInt8], stored: UnsafeRawBufferPointer, withValue: Bool = true) -> KeyRecord {
        let (header, start) = header(of: stored)
        return header.record(
            key: key, value: withValue ? [UInt8](UnsafeRawBufferPointer(rebasing: stored[start...])) : [])
    }
}
