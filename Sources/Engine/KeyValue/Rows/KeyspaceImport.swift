// Fills an empty store with the records and leases of another system, and keeps their revisions and ids. The rows are
// those that commands would have written, without a history. See Docs/Formats/key-value-rows.md. Blocks.
import Cluster
package import Storage

/// Writes the keys of one revision into a store that no group uses yet.
package struct KeyspaceImport {
    /// Why the source can't be stored.
    package enum Refusal: Error, Hashable {
        case record(key: [UInt8], reason: String)
        case tooManyLeases(count: Int, limit: Int)
        case impossibleRevision
    }

    /// A store has 2^55 sequences, and they continue above the revision.
    private static let revisionMax: UInt64 = 1 << 54
    private static let batchBytes: Int = 1 << 20

    private let store: any StorageEngine
    private var state: KeyspaceState
    private var batch: WriteBatch = WriteBatch()
    /// The leases that the records name.
    private var usedLeases: Set<Int64> = []

    /// - Parameters:
    ///   - revision: the source's revision at which all records are read.
    ///   - marker: a random number, which begins each record's header.
    package init(into store: any StorageEngine, revision: UInt64, marker: UInt64) throws(Refusal) {
        guard revision <= Self.revisionMax else { throw .impossibleRevision }
        self.store = store
        state = KeyspaceState(marker: max(marker, 1), base: revision)
        state.hasHistory = true
    }

    /// Adds a record. Its deadline is not kept.
    /// - Throws: ``Refusal`` or `StorageError`.
    package mutating func add(_ record: KeyRecord) throws {
        if let problem = KeyValueLimits.check(key: record.key, value: record.value) {
            throw Refusal.record(key: record.key, reason: "\(problem)")
        }
        guard record.version > 0, record.createRevision > 0, record.createRevision <= record.modRevision,
            record.modRevision <= state.revision
        else { throw Refusal.record(key: record.key, reason: "its revisions or its version are impossible") }
        var record = record
        record.deadline = nil
        record.key.withUnsafeBytes { batch.putRecord(HeldRecord(record), as: $0, marker: state.marker) }
        if record.lease != 0 {
            usedLeases.insert(record.lease)
            batch.putRow(key: KeyspaceRows.attached(record.key, to: record.lease), value: [])
        }
        if batch.bytes.count >= Self.batchBytes { try applyBatch() }
    }

    /// Adds the leases and the state; durable on return. History begins above the source's revision.
    ///
    /// A lease that a record names and `leases` lacks has ended since that revision. It is stored as ending, so the
    /// cluster deletes its keys at once.
    /// - Throws: ``Refusal`` or `StorageError`.
    package mutating func finish(leases: [LeaseDescription]) throws {
        var rows: [Int64: LeaseRow] = [:]
        for id in usedLeases { rows[id] = LeaseRow(id: id, grantedSeconds: 1, deadline: 0, renewal: 0, isEnding: true) }
        for lease in leases {
            // The cluster's clock begins at 0.
            rows[lease.id] = LeaseRow(
                id: lease.id, grantedSeconds: lease.grantedSeconds,
                deadline: UInt64(clamping: lease.remainingMilliseconds), renewal: 0)
        }
        let limit = Int(ApplyLimits().leases)
        guard rows.count <= limit else { throw Refusal.tooManyLeases(count: rows.count, limit: limit) }
        for row in rows.values { batch.putRow(key: KeyspaceRows.lease(row.id), value: row.encoded) }
        state.leaseCount = UInt64(rows.count)
        state.skipRevisions(through: state.revision + 1)
        state.put(into: &batch)
        try applyBatch()
        try store.flush()
        while try store.performMaintenance() {}
    }

    private mutating func applyBatch() throws(StorageError) {
        _ = try store.apply(batch, at: LogPosition(index: store.applied.index + 1, term: 1))
        batch.removeAll()
        while store.needsBackpressure, try store.performMaintenance() {}
    }
}

/// Reads the result of an import in the way that a node will.
package struct ImportedKeyspace {
    private static let pageBytes: Int = 1 << 20
    /// The bytes that a record takes in memory besides its key and its value.
    private static let recordBytes: Int = 128

    private let keys: StoredKeyspace<StoreRows>

    /// The store must stay open while this is used.
    package init(_ store: any StorageEngine) throws(KeyspaceError) {
        guard let keys = try StoredKeyspace(rows: StoreRows(store)) else {
            throw .storage(.damagedRow("the state of the keys"))
        }
        self.keys = keys
    }

    package var revision: UInt64 { keys.revision }

    /// Some records from a key on, ascending; empty if there are none.
    package func records(from start: [UInt8]) throws(KeyspaceError) -> [KeyRecord] {
        var page: [KeyRecord] = []
        var bytes = 0
        try keys.forEachRecord(from: start, to: nil, at: nil, withValues: true) { (record) throws(KeyspaceError) in
            page.append(record)
            bytes += record.key.count + record.value.count + Self.recordBytes
            return bytes < Self.pageBytes
        }
        return page
    }

    /// The leases that have not ended.
    package func leases() throws(KeyspaceError) -> [LeaseDescription] {
        try keys.leases().filter { !$0.isEnding }.map { $0.description(at: keys.state.clusterTime) }
    }
}
