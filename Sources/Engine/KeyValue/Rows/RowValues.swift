// The values of `lease` and `changes` rows. See Docs/Formats/key-value-rows.md.
import Base
import Storage

/// A lease as it is stored.
struct LeaseRow: Hashable, Sendable {
    var id: Int64
    var grantedSeconds: Int64
    /// The cluster time in milliseconds after which the lease is over.
    var deadline: UInt64
    /// Names the last grant or renewal. An expiry that names another one is void.
    var renewal: UInt64
    /// The lease is over, and some of its keys are still to be deleted.
    var isEnding: Bool = false

    var encoded: [UInt8] {
        var value: [UInt8] = []
        for number in [UInt64(bitPattern: id), UInt64(bitPattern: grantedSeconds), deadline, renewal, isEnding ? 1 : 0]
        {
            value.append(varint: number)
        }
        return value
    }

    static func decode(_ value: UnsafeRawBufferPointer) -> LeaseRow? {
        var reader = BufferReader(value)
        guard let id = reader.readVarint(), let seconds = reader.readVarint(), let deadline = reader.readVarint(),
            let renewal = reader.readVarint(), let ending = reader.readVarint(), ending <= 1, reader.remaining == 0
        else { return nil }
        return LeaseRow(
            id: Int64(bitPattern: id), grantedSeconds: Int64(bitPattern: seconds), deadline: deadline, renewal: renewal,
            isEnding: ending == 1)
    }
}

/// The changes of some whole revisions, in their order and without values. A key has one change in a revision.
struct ChangesRow: Hashable, Sendable {
    struct Change: Hashable, Sendable {
        var revision: UInt64
        var kind: KeyEvent.Kind
        var key: [UInt8]
    }

    /// The cluster time of the changes, in milliseconds.
    var time: UInt64
    /// The bytes that this row and the `old` rows of its changes count towards the history's limit.
    var bytes: UInt64 = 0
    var changes: [Change] = []

    /// The last revision, which names the row.
    var revision: UInt64 { changes.last?.revision ?? 0 }

    var encoded: [UInt8] {
        var value: [UInt8] = []
        value.reserveCapacity(changes.reduce(32) { $0 + $1.key.count + 4 })
        value.append(varint: time)
        value.append(varint: bytes)
        var last: UInt64 = 0
        for change in changes {
            value.append(varint: (change.revision - last) << 1 | UInt64(change.kind.rawValue))
            value.append(lengthPrefixed: change.key)
            last = change.revision
        }
        return value
    }

    static func decode(_ value: UnsafeRawBufferPointer) -> ChangesRow? {
        var reader = BufferReader(value)
        guard let time = reader.readVarint(), let bytes = reader.readVarint() else { return nil }
        var row = ChangesRow(time: time, bytes: bytes)
        var revision: UInt64 = 0
        while reader.remaining > 0 {
            guard let step = reader.readVarint(), let key = reader.readLengthPrefixed() else { return nil }
            revision += step >> 1
            guard revision < 1 << 62 else { return nil }
            row.changes.append(Change(revision: revision, kind: step & 1 == 0 ? .put : .delete, key: [UInt8](key)))
        }
        return row.changes.isEmpty ? nil : row
    }
}
