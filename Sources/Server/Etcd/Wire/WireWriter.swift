// Writes the protobuf wire format, for the answers that are too frequent for generated messages. As in proto3, a number
// that is zero and an empty run of bytes are left out.
import KeyValue

/// The `ResponseHeader` that begins each answer.
struct EtcdResponseHeader: Hashable, Sendable {
    /// An upper bound of the encoded size, as a field.
    static let bytesMax: Int = 46

    var clusterID: UInt64 = 0
    var memberID: UInt64 = 0
    var revision: UInt64
    var term: UInt64 = 0
}

/// Appends fields to a message. Field numbers are 1 to 15, so that a tag is one byte.
package struct WireWriter {
    package private(set) var bytes: [UInt8] = []

    package init(capacity: Int = 0) { bytes.reserveCapacity(capacity) }

    package mutating func write(_ field: UInt8, number: UInt64) {
        guard number != 0 else { return }
        bytes.append(field << 3)
        varint(number)
    }

    mutating func write(_ field: UInt8, integer: Int64) { write(field, number: UInt64(bitPattern: integer)) }

    mutating func write(_ field: UInt8, flag: Bool) { write(field, number: flag ? 1 : 0) }

    mutating func write(_ field: UInt8, bytes content: [UInt8]) {
        guard !content.isEmpty else { return }
        begin(field, length: content.count)
        bytes.append(contentsOf: content)
    }

    /// Begins a nested message whose size is known.
    mutating func begin(_ field: UInt8, length: Int) {
        bytes.append(field << 3 | 2)
        varint(UInt64(length))
    }

    /// Writes a nested message, also an empty one. Its bytes are moved once if they are more than 127.
    mutating func write(_ field: UInt8, message body: (inout WireWriter) -> Void) {
        begin(field, length: 0)
        let start: Int = bytes.count
        body(&self)
        var length: Int = bytes.count - start
        let extra: Int = Self.size(of: UInt64(length)) - 1
        if extra > 0 { bytes.insert(contentsOf: repeatElement(0, count: extra), at: start) }
        for place in start - 1..<start + extra {
            bytes[place] = UInt8(length & 0x7F) | (length > 0x7F ? 0x80 : 0)
            length >>= 7
        }
    }

    /// Writes field 1 of an answer.
    mutating func write(_ header: EtcdResponseHeader) {
        write(1) {
            $0.write(1, number: header.clusterID)
            $0.write(2, number: header.memberID)
            $0.write(3, number: header.revision)
            $0.write(4, number: header.term)
        }
    }

    /// Writes an `mvccpb.KeyValue`.
    mutating func write(_ field: UInt8, record: KeyRecord) {
        begin(field, length: Self.size(of: record))
        write(1, bytes: record.key)
        write(2, number: record.createRevision)
        write(3, number: record.modRevision)
        write(4, number: record.version)
        write(5, bytes: record.value)
        write(6, integer: record.lease)
    }

    /// The size of an `mvccpb.KeyValue`, without its tag and length.
    static func size(of record: KeyRecord) -> Int {
        func run(_ count: Int) -> Int { count == 0 ? 0 : fieldSize(length: count) }
        func number(_ value: UInt64) -> Int { value == 0 ? 0 : 1 + size(of: value) }
        let revisions: Int = number(record.createRevision) + number(record.modRevision) + number(record.version)
        return run(record.key.count) + run(record.value.count) + revisions + number(UInt64(bitPattern: record.lease))
    }

    /// The size of a nested message or a run of bytes, with its tag and length.
    static func fieldSize(length: Int) -> Int { 1 + size(of: UInt64(length)) + length }

    private static func size(of value: UInt64) -> Int { (70 - (value | 1).leadingZeroBitCount) / 7 }

    private mutating func varint(_ value: UInt64) {
        var rest: UInt64 = value
        while rest > 0x7F {
            bytes.append(UInt8(rest & 0x7F) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }
}
