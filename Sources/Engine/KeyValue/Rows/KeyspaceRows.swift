// The keys of the reserved rows that describe the users' keys. Numbers in keys are big endian, so that rows are in
// their order. See Docs/Formats/key-value-rows.md.
import Base
import Storage

/// Builds and splits the keys of reserved rows.
enum KeyspaceRows {
    /// The keys of all rows of one kind; `to` is excluded.
    typealias Span = (from: [UInt8], to: [UInt8])

    static let state: [UInt8] = name("state")
    static let oldRows: Span = span(of: name("old/"))
    static let changesRows: Span = span(of: name("changes/"))
    static let dueRows: Span = span(of: name("due/"))
    static let leaseRows: Span = span(of: name("lease/"))
    static let attachedRows: Span = span(of: name("attached/"))
    static let deletedRows: Span = span(of: name("deleted/"))

    /// The users' keys lie in these two spans, around the reserved rows.
    static let userSpans: [Span] = [
        ([], ReservedKeys.prefix),
        (ReservedKeys.end, [UInt8](repeating: 0xFF, count: KeyValueLimits.keyBytesMax + 1)),
    ]

    /// All keys share this many `deleted` rows, by their hash. So the deletion of another key may needlessly abort a
    /// transaction that watches a missing key.
    static let deletionBuckets: Int = 4096

    /// The row with the stored value that `key` had until `revision` replaced or deleted it.
    static func old(_ key: [UInt8], endedBy revision: UInt64) -> [UInt8] {
        var row = oldStart(of: key)
        row.append(0)
        row.append(0)
        row.append(littleEndian: revision.byteSwapped)
        return row
    }

    /// A bound behind the `old` rows of all smaller keys, and before those of `key`. A zero byte becomes `00 FF` and
    /// `00 00` ends the key, so that the revision behind it can't change the order of keys.
    static func oldStart(of key: [UInt8]) -> [UInt8] {
        var row: [UInt8] = []
        row.reserveCapacity(oldRows.from.count + key.count + 16)
        row.append(contentsOf: oldRows.from)
        for byte in key {
            row.append(byte)
            if byte == 0 { row.append(0xFF) }
        }
        return row
    }

    /// Splits the key of an `old` row.
    static func parseOld(_ row: UnsafeRawBufferPointer) -> (key: [UInt8], endedBy: UInt64)? {
        let end = row.count - 10
        guard end >= oldRows.from.count, row[end] == 0, row[end + 1] == 0 else { return nil }
        var key: [UInt8] = []
        key.reserveCapacity(end - oldRows.from.count)
        var place = oldRows.from.count
        while place < end {
            key.append(row[place])
            place += row[place] == 0 ? 2 : 1
        }
        return place == end ? (key, number(in: row, at: end + 2)) : nil
    }

    /// The row of a ``ChangesRow`` whose last change has `revision`.
    static func changes(through revision: UInt64) -> [UInt8] { join(changesRows.from, revision) }

    /// The row that says that `key` may end at `deadline`. Its value is empty.
    static func due(_ key: [UInt8], deadline: Int64) -> [UInt8] {
        var row: [UInt8] = []
        key.withUnsafeBytes { due($0, at: DuePosition($0, deadline: deadline), into: &row) }
        return row
    }

    /// As ``due(_:deadline:)``, into a buffer whose memory is reused.
    static func due(_ key: UnsafeRawBufferPointer, at position: DuePosition, into row: inout [UInt8]) {
        row.removeAll(keepingCapacity: true)
        row.reserveCapacity(dueRows.from.count + 16 + key.count)
        row.append(contentsOf: dueRows.from)
        row.append(littleEndian: UInt64(bitPattern: position.deadline ^ .min).byteSwapped)
        row.append(littleEndian: position.hash.byteSwapped)
        row.append(contentsOf: key)
    }

    /// A bound before the `due` rows at `position`.
    static func dueStart(_ position: DuePosition) -> [UInt8] {
        var row: [UInt8] = []
        due(UnsafeRawBufferPointer(start: nil, count: 0), at: position, into: &row)
        return row
    }

    /// Splits the key of a `due` row.
    static func parseDue(_ row: UnsafeRawBufferPointer) -> DueKey? {
        let start = dueRows.from.count
        guard row.count > start + 16 else { return nil }
        return DueKey(
            key: [UInt8](row[(start + 16)...]), deadline: Int64(bitPattern: number(in: row, at: start)) ^ .min)
    }

    /// The row of a ``LeaseRow``.
    static func lease(_ id: Int64) -> [UInt8] { join(leaseRows.from, UInt64(bitPattern: id)) }

    /// The row that says that `key` may belong to a lease. Its value is empty.
    static func attached(_ key: [UInt8], to lease: Int64) -> [UInt8] {
        var row = join(attachedRows.from, UInt64(bitPattern: lease), spare: key.count)
        row.append(contentsOf: key)
        return row
    }

    /// The `attached` rows of one lease.
    static func attached(to lease: Int64) -> Span { span(of: attached([], to: lease)) }

    /// The number of the `deleted` row that covers `key`.
    static func deletionBucket(of key: some Sequence<UInt8>) -> Int { Int(hash(key) % UInt64(deletionBuckets)) }

    /// The row with the last revision that deleted a key of a bucket. Its value is ``deletedValue(_:)``.
    static func deleted(bucket: Int) -> [UInt8] { join(deletedRows.from, UInt64(bucket)) }

    static func deletedValue(_ revision: UInt64) -> [UInt8] {
        var value: [UInt8] = []
        value.append(littleEndian: revision)
        return value
    }

    /// FNV-1a, with the high half folded into the low one. Rows depend on it, so it must never change.
    static func hash(_ key: some Sequence<UInt8>) -> UInt64 {
        let hash = key.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
        return hash ^ (hash >> 32)
    }

    /// The big-endian number at `place`, where the caller has made sure of eight bytes.
    static func number(in row: UnsafeRawBufferPointer, at place: Int) -> UInt64 {
        UInt64(bigEndian: row.loadUnaligned(fromByteOffset: place, as: UInt64.self))
    }

    private static func name(_ text: String) -> [UInt8] { ReservedKeys.prefix + Array(text.utf8) }

    private static func span(of prefix: [UInt8]) -> Span {
        (prefix, IteratorOptions(prefix: prefix).upper ?? ReservedKeys.end)
    }

    private static func join(_ prefix: [UInt8], _ number: UInt64, spare: Int = 0) -> [UInt8] {
        var row: [UInt8] = []
        row.reserveCapacity(prefix.count + 8 + spare)
        row.append(contentsOf: prefix)
        row.append(littleEndian: number.byteSwapped)
        return row
    }
}

/// A key with a deadline that it has, or once had.
struct DueKey: Hashable, Sendable {
    var key: [UInt8]
    var deadline: Int64

    var position: DuePosition { DuePosition(key, deadline: deadline) }
    var row: [UInt8] { KeyspaceRows.due(key, deadline: deadline) }
}

/// A place among the `due` rows. The key's hash makes it exact and short, however many keys share a deadline.
struct DuePosition: Hashable, Comparable, Sendable {
    var deadline: Int64
    var hash: UInt64

    static func < (one: DuePosition, other: DuePosition) -> Bool {
        (one.deadline, one.hash) < (other.deadline, other.hash)
    }
}

extension DuePosition {
    init(_ key: some Sequence<UInt8>, deadline: Int64) {
        self.init(deadline: deadline, hash: KeyspaceRows.hash(key))
    }
}
