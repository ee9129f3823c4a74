// The changes of one entry, back to back in one buffer. The machine only copies bytes into it; a change becomes a
// ``KeyEvent`` when a watcher wants it. The bytes never leave this process, so the reader trusts them.
//
//     change = flags, revision - base, key, [record], [previous mod revision, record]
//     record = flags, [create revision], [version], [lease], [deadline], value
import Base

/// The changes of one entry, in the order of their revisions.
struct ChangeList: Sendable {
    /// A change that is not decoded yet.
    struct Change {
        let revision: UInt64
        /// Valid during the visit.
        let key: UnsafeRawBufferPointer
        /// The change's position in the buffer, for ``ChangeList/event(at:)``.
        let offset: Int
        let byteCount: Int
        let kind: KeyEvent.Kind
        /// 1 if it creates the key, -1 if it deletes it, else 0. Only known with history.
        let keysAdded: Int
    }

    private static let isPut: UInt8 = 1
    private static let hasPrevious: UInt8 = 2

    /// The list has every change after this revision.
    private(set) var after: UInt64
    private let base: UInt64
    private var bytes: [UInt8] = []
    private var start: Int = 0

    /// - Parameter revision: the store's revision before the entry.
    init(after revision: UInt64, reserving count: Int) {
        (after, base) = (revision, revision)
        if count > 0 { bytes.reserveCapacity(count) }
    }

    var isEmpty: Bool { start == bytes.count }
    /// The memory that the list holds.
    var byteCount: Int { bytes.capacity }

    /// Notes that the changes of a revision are too many to tell. Watches can't pass it.
    mutating func interrupt(at revision: UInt64) {
        assert(revision >= after, "interruptions are in the order of revisions")
        (start, after) = (bytes.count, revision)
    }

    /// Adds a change at `revision`, and copies its bytes.
    /// - Parameters:
    ///   - record: nil for a deletion.
    ///   - previous: the replaced or deleted record, if history is on.
    mutating func add(key: UnsafeRawBufferPointer, _ record: HeldRecord?, previous: HeldRecord?, at revision: UInt64) {
        begin((record == nil ? 0 : Self.isPut) | (previous == nil ? 0 : Self.hasPrevious), revision: revision)
        bytes.append(lengthPrefixed: key)
        if let record { append(record) }
        guard let previous else { return }
        bytes.append(varint: previous.header.modRevision)
        append(previous)
    }

    private mutating func begin(_ flags: UInt8, revision: UInt64) {
        assert(revision > after, "a list has only whole revisions of its own entry")
        bytes.append(flags)
        bytes.append(varint: revision &- base)
    }

    private mutating func append(_ record: HeldRecord) {
        let header = record.header
        var fields: Fields = []
        if header.createRevision != 0 { fields.insert(.createRevision) }
        if header.version != 0 { fields.insert(.version) }
        if header.lease != 0 { fields.insert(.lease) }
        if header.deadline != nil { fields.insert(.deadline) }
        bytes.append(fields.rawValue)
        if header.createRevision != 0 { bytes.append(varint: header.createRevision) }
        if header.version != 0 { bytes.append(varint: header.version) }
        if header.lease != 0 { bytes.append(varint: UInt64(bitPattern: header.lease)) }
        if let deadline = header.deadline { bytes.append(varint: UInt64(bitPattern: deadline)) }
        record.value.withBytes { bytes.append(lengthPrefixed: $0) }
    }

    // MARK: Reading

    /// Visits the changes in order, until `body` returns false. It allocates nothing.
    /// - Returns: whether it came to the end.
    @discardableResult
    func forEach(_ body: (Change) -> Bool) -> Bool {
        // Keys are not used after the visit.
        bytes.withUnsafeBytes { bytes in
            var reader = Reader(bytes: bytes, position: start)
            while reader.position < bytes.count {
                let offset = reader.position
                let flags = reader.byte()
                let revision = base &+ reader.varint()
                let key = reader.counted()
                if flags & Self.isPut != 0 { reader.skipRecord() }
                if flags & Self.hasPrevious != 0 {
                    _ = reader.varint()
                    reader.skipRecord()
                }
                let change = Change(
                    revision: revision, key: key, offset: offset, byteCount: reader.position - offset,
                    kind: flags & Self.isPut == 0 ? .delete : .put,
                    keysAdded: (flags & Self.isPut == 0 ? 0 : 1) - (flags & Self.hasPrevious == 0 ? 0 : 1))
                guard body(change) else { return false }
            }
            return true
        }
    }

    /// Whether the revisions never decrease, and end at or before `last`.
    func isOrdered(through last: UInt64) -> Bool {
        var previous = after
        return forEach { exchange(&previous, with: $0.revision) <= $0.revision } && previous <= last
    }

    /// Decodes a change, with its previous record if the list has it.
    func event(at offset: Int) -> KeyEvent {
        // Everything is copied out.
        bytes.withUnsafeBytes { bytes in
            var reader = Reader(bytes: bytes, position: offset)
            let flags = reader.byte()
            let revision = base &+ reader.varint()
            let key = Array(reader.counted())
            var event =
                flags & Self.isPut != 0
                ? KeyEvent(.put, reader.record(key: key, modRevision: revision))
                : KeyEvent(.delete, KeyRecord(key: key, modRevision: revision))
            if flags & Self.hasPrevious != 0 {
                let modRevision = reader.varint()
                event.previous = reader.record(key: key, modRevision: modRevision)
            }
            return event
        }
    }

    /// The numbers that a record has.
    private struct Fields: OptionSet {
        let rawValue: UInt8

        static var createRevision: Fields { Fields(rawValue: 1) }
        static var version: Fields { Fields(rawValue: 2) }
        static var lease: Fields { Fields(rawValue: 4) }
        static var deadline: Fields { Fields(rawValue: 8) }
    }

    private struct Reader {
        let bytes: UnsafeRawBufferPointer
        var position: Int

        mutating func byte() -> UInt8 {
            position += 1
            return bytes[position - 1]
        }

        mutating func varint() -> UInt64 {
            var (value, shift): (UInt64, UInt64) = (0, 0)
            while true {
                let next = byte()
                value |= UInt64(next & 0x7F) &<< shift
                if next < 0x80 { return value }
                shift += 7
            }
        }

        mutating func counted() -> UnsafeRawBufferPointer {
            let count = Int(varint())
            position += count
            return UnsafeRawBufferPointer(rebasing: bytes[position - count..<position])
        }

        mutating func skipRecord() {
            for _ in 0..<byte().nonzeroBitCount { _ = varint() }
            _ = counted()
        }

        mutating func record(key: [UInt8], modRevision: UInt64) -> KeyRecord {
            let fields = Fields(rawValue: byte())
            var record = KeyRecord(key: key, modRevision: modRevision)
            if fields.contains(.createRevision) { record.createRevision = varint() }
            if fields.contains(.version) { record.version = varint() }
            if fields.contains(.lease) { record.lease = Int64(bitPattern: varint()) }
            if fields.contains(.deadline) { record.deadline = Int64(bitPattern: varint()) }
            record.value = Array(counted())
            return record
        }
    }
}
