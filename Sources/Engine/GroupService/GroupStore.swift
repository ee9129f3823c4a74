// Each coordinator has a small store of its own; Docs/Formats/consumer-groups.md describes the records. Loading reads
// all records into memory, except for the archives of groups and transactional ids. The store also serves snapshots for
// new replicas.
import Base
import ConsumerGroups
import Storage

enum GroupStore {
    /// The key of the log's latest time, in milliseconds. No group or offset key starts with this byte.
    private static let timeKey = [UInt8(ascii: "t")]
    /// Records read at a time.
    private static let pageCount = 4096

    /// Loads all groups, all transactional ids and the latest time.
    /// - Throws: ``StorageError/corruption(path:position:detail:)`` for a record that can't be read.
    static func load(
        _ store: any StorageEngine, limits: GroupLimits
    ) throws(StorageError) -> (groups: GroupCoordinator, transactions: TransactionCoordinator, time: UInt64) {
        var records = try store.scan(from: IDArchive.firstAgeKey, to: IDArchive.keys.to, limit: 1)
        try read(store, from: [], to: GroupArchive.groupKeys.from, into: &records)
        try read(store, from: GroupArchive.deadlineKeys.to, to: IDArchive.keys.from, into: &records)
        try read(store, from: IDArchive.keys.to, to: nil, into: &records)
        let archive = try loadArchive(store)
        var time: UInt64 = 0
        if let place = records.firstIndex(where: { $0.key == timeKey }) {
            var reader = ByteReader(records.remove(at: place).value[...])
            guard let stored = reader.read(UInt64.self), reader.isAtEnd else { throw damage("its time") }
            time = stored
        }
        do throws(GroupError) {
            var transactions = TransactionCoordinator()
            for (key, value) in records where TransactionCoordinator.owns(key: key) {
                try transactions.load(key: key, value: value)
            }
            records.removeAll { TransactionCoordinator.owns(key: $0.key) }
            var groups = try GroupCoordinator(limits: limits, records: records)
            groups.load(archive)
            return (groups, transactions, time)
        } catch {
            throw damage("\(error)")
        }
    }

    /// Returns the records of groups that a salvaged store has lost in whole or in part.
    static func missingGroups(in store: any StorageEngine) throws(StorageError) -> WriteBatch {
        var records: [KeyValue] = []
        try read(store, from: GroupArchive.deadlineKeys.to, to: nil, into: &records)
        var time = ByteReader((try store.get(timeKey) ?? [])[...])
        let groups = GroupChange.mending(records.map { ($0.key, $0.value) }, time: time.read(UInt64.self) ?? 0)
        return try batch(groups, time: nil)
    }

    private static func read(
        _ store: any StorageEngine, from first: [UInt8], to end: [UInt8]?, into records: inout [KeyValue]
    ) throws(StorageError) {
        var from = first
        while true {
            let page = try store.scan(from: from, to: end, limit: pageCount)
            records += page
            guard page.count == pageCount, let last = page.last else { return }
            from = last.key + [0]
        }
    }

    /// Reads a transactional id from the archive, even if it has expired.
    /// - Parameter unwritten: a change of its record that the store does not have yet.
    static func archived(
        _ name: String, in store: any StorageEngine, unwritten: GroupChange?
    ) throws(StorageError) -> TransactionalID? {
        let record = unwritten != nil ? unwritten?.value : try store.get(IDArchive.key(of: name))
        guard let record else { return nil }
        guard let id = TransactionalID(record: record, name: name.utf8) else { throw damage("an archived id") }
        return id
    }

    /// Calls `body` with each archived id, also those that have expired, until it returns false.
    static func visitArchivedIDs(_ store: any StorageEngine, _ body: (TransactionalID) -> Bool) throws(StorageError) {
        var from = IDArchive.keys.from
        while true {
            let page = try store.scan(from: from, to: IDArchive.firstAgeKey, limit: pageCount)
            for (key, value) in page {
                guard let id = TransactionalID(record: value, name: key.dropFirst()) else {
                    throw damage("an archived id")
                }
                guard body(id) else { return }
            }
            guard page.count == pageCount, let last = page.last else { return }
            from = last.key + [0]
        }
    }

    /// Turns an entry's changes into one write batch.
    static func batch(_ changes: [GroupChange], time: UInt64?) throws(StorageError) -> WriteBatch {
        var batch = WriteBatch()
        for change in changes {
            if let value = change.value {
                try batch.put(key: change.key, value: value)
            } else {
                try batch.delete(key: change.key)
            }
        }
        if let time {
            var writer = ByteWriter()
            writer.write(time)
            try batch.put(key: timeKey, value: writer.bytes)
        }
        return batch
    }

    static func damage(_ what: String) -> StorageError {
        .corruption(path: "consumer groups", position: 0, detail: what)
    }
}
