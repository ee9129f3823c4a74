// What readers of a compacted partition may see, judged from the acknowledged records alone. It knows nothing of the
// cleaner. A record may be missing only behind a newer one of its key. A tombstone may be missing once no value of its
// key has been served for `delete.retention.ms`, and no such value may be served again.

/// A record as it was written or read. Without a value it is a tombstone.
struct KeyedRecord: Hashable, CustomStringConvertible {
    var offset: UInt64 = 0
    var key: String?
    var value: String?
    var time: Int64 = 0

    var description: String { "\(offset):\(key ?? "-")=\(value?.prefix(8) ?? "-")" }
}

struct CompactionOracle {
    /// A consumer that builds a table from the partition's first record on.
    struct Reader {
        var position: UInt64
        /// When it began.
        let time: Int64
        /// Whether it reads as a Kafka client, which takes batches with holes.
        let takesHoles: Bool
        var records: [KeyedRecord] = []
    }

    /// `delete.retention.ms`.
    static let retention: Int64 = 300_000

    private(set) var written: [KeyedRecord] = []
    private(set) var problems: [String] = []
    /// The first offset that was not deleted on purpose.
    var start: UInt64 = 0
    /// The offset of the next record.
    var end: UInt64 = 0
    private var newest: [String: UInt64] = [:]
    /// When a value of each key was last served.
    private var served: [String: Int64] = [:]
    /// The offset of each key's newest tombstone that a reader has missed.
    private var missed: [String: UInt64] = [:]

    mutating func acknowledge(_ records: [KeyedRecord], at offset: UInt64) {
        if offset != end { problems.append("a batch was stored at \(offset), not at \(end)") }
        end = offset
        for var record in records {
            record.offset = end
            written.append(record)
            if let key = record.key { newest[key] = end }
            end += 1
        }
    }

    /// Judges the answer to a read, which has moved its reader over `offsets`.
    mutating func observe(_ records: [KeyedRecord], in offsets: Range<UInt64>, at time: Int64) {
        var rest = records[...]
        for record in written where offsets.contains(record.offset) {
            guard rest.first == record else {
                judge(missing: record, at: time)
                continue
            }
            rest.removeFirst()
            guard let key = record.key, record.value != nil else { continue }
            served[key] = time
            if record.offset < missed[key] ?? 0 { problems.append("the deleted \(record) is back") }
        }
        if let record = rest.first { problems.append("\(record) was not written, or is out of order") }
    }

    private mutating func judge(missing record: KeyedRecord, at time: Int64) {
        guard let key = record.key else { return problems.append("the keyless \(record) is lost") }
        guard newest[key] == record.offset else { return }
        guard record.value == nil else { return problems.append("the last value \(record) is lost") }
        missed[key] = record.offset
        if time < max(record.time, served[key] ?? 0) + Self.retention {
            problems.append("the tombstone \(record) went early")
        }
    }

    /// Judges the table of a reader that has reached the end. One that took too long has no promise.
    mutating func finish(_ reader: Reader, at time: Int64) {
        guard time < reader.time + Self.retention else { return }
        let (found, wanted) = (Self.table(reader.records), Self.table(written.filter { $0.offset >= start }))
        for key in Set(found.keys).union(wanted.keys).sorted() where found[key] != wanted[key] {
            problems.append("a reader ends with a wrong value of \(key)")
        }
    }

    private static func table(_ records: [KeyedRecord]) -> [String: String] {
        records.reduce(into: [:]) { table, record in if let key = record.key { table[key] = record.value } }
    }

    /// The result that a round defines: of the records before `end` each key keeps its newest, unless that is a
    /// tombstone before `tombstonesEnd`.
    func records(cleanedBefore end: UInt64, tombstonesEnd: UInt64) -> [KeyedRecord] {
        var last: [String?: UInt64] = [:]
        for record in written where record.offset < end { last[record.key] = record.offset }
        return written.filter { record in
            guard record.offset >= start else { return false }
            guard record.offset < end, record.key != nil else { return true }
            return last[record.key] == record.offset && (record.value != nil || record.offset >= tombstonesEnd)
        }
    }
}
