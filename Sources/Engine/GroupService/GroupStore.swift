// Each coordinator has a small store of its own; Docs/Formats/consumer-groups.md describes the records. Loading reads
// all records from disk into memory. The store serves restarts and snapshots for new replicas.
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
        _ store: any KeyValueStore, limits: GroupLimits
    ) throws(StorageError) -> (groups: GroupCoordinator, transactions: TransactionCoordinator, time: UInt64) {
        var records: [(key: [UInt8], value: [UInt8])] = []
        var time: UInt64 = 0
        var from: [UInt8] = []
        while true {
            let page = try store.scan(from: from, to: nil, limit: pageCount)
            for record in page {
                guard record.key == timeKey else {
                    records.append(record)
                    continue
                }
                var reader = ByteReader(record.value[...])
                guard let stored = reader.read(UInt64.self), reader.isAtEnd else { throw damage("its time") }
                time = stored
            }
            guard page.count == pageCount, let last = page.last else { break }
            from = last.key + [0]
        }
        do throws(GroupError) {
            var transactions = TransactionCoordinator()
            for (key, value) in records where TransactionCoordinator.owns(key: key) {
                try transactions.load(key: key, value: value)
            }
            records.removeAll { TransactionCoordinator.owns(key: $0.key) }
            return (try GroupCoordinator(limits: limits, records: records), transactions, time)
        } catch {
            throw damage("\(error)")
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

    private static func damage(_ what: String) -> StorageError {
        .corruption(path: "consumer groups", position: 0, detail: what)
    }
}
