// Protobuf's wire format, field by field, for messages that are too frequent for generated code, which copies each
// run of bytes into a `Data`. Everything is inlinable, because its users are other modules.

/// Appends fields to a message. Field numbers are 1 to 15, so that a tag is one byte.
@usableFromInline
package struct ProtobufWriter {
    @usableFromInline package var bytes: [UInt8] = []

    @inlinable package init(capacity: Int = 0) { bytes.reserveCapacity(capacity) }

    /// As in proto3, zero is left out.
    @inlinable
    package mutating func write(_ field: UInt8, number: UInt64) {
        if number != 0 { write(field, present: number) }
    }

    /// Writes a member of a `oneof`, also if it is zero.
    @inlinable
    package mutating func write(_ field: UInt8, present number: UInt64) {
        bytes.append(field << 3)
        bytes.append(varint: number)
    }

    @inlinable
    package mutating func write(_ field: UInt8, integer: Int64) { write(field, number: UInt64(bitPattern: integer)) }

    @inlinable
    package mutating func write(_ field: UInt8, flag: Bool) { write(field, number: flag ? 1 : 0) }

    /// An empty run of bytes is left out.
    @inlinable
    package mutating func write(_ field: UInt8, bytes content: [UInt8]) {
        guard !content.isEmpty else { return }
        begin(field, length: content.count)
        bytes.append(contentsOf: content)
    }

    /// Writes a field of `count` bytes, which `fill` sets. Unsafe: it may use them only during the call.
    @inlinable
    package mutating func write(_ field: UInt8, count: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        begin(field, length: count)
        let start = bytes.count
        bytes.append(contentsOf: repeatElement(0, count: count))
        bytes.withUnsafeMutableBytes { fill(UnsafeMutableRawBufferPointer(rebasing: $0[start...])) }
    }

    /// Begins a nested message whose size is known.
    @inlinable
    package mutating func begin(_ field: UInt8, length: Int) {
        bytes.append(field << 3 | 2)
        bytes.append(varint: UInt64(length))
    }

    /// Writes a nested message, also an empty one. Its bytes are moved once if they are more than 127.
    @inlinable
    package mutating func write(_ field: UInt8, message body: (inout ProtobufWriter) -> Void) {
        begin(field, length: 0)
        let start = bytes.count
        body(&self)
        var length = bytes.count - start
        let extra = Self.size(ofVarint: UInt64(length)) - 1
        if extra > 0 { bytes.insert(contentsOf: repeatElement(0, count: extra), at: start) }
        for place in start - 1..<start + extra {
            bytes[place] = UInt8(length & 0x7F) | (length > 0x7F ? 0x80 : 0)
            length >>= 7
        }
    }

    /// The size of a nested message or a run of bytes, with its tag and length.
    @inlinable package static func fieldSize(length: Int) -> Int { 1 + size(ofVarint: UInt64(length)) + length }

    @inlinable package static func size(ofVarint value: UInt64) -> Int { (70 - (value | 1).leadingZeroBitCount) / 7 }
}

/// Walks the fields of one message, and trusts nothing. A group's fields count as the message's own.
///
/// Unsafe: the caller keeps the bytes alive while it uses the reader and its `content`.
@usableFromInline
package struct ProtobufReader {
    /// How a field's value is encoded.
    @usableFromInline
    package enum WireType: UInt64 { case varint, fixed64, delimited, groupStart, groupEnd, fixed32 }

    @usableFromInline let bytes: UnsafeRawBufferPointer
    /// Where the next field begins.
    @usableFromInline package var position: Int
    /// Whether the walk has ended at bytes that are no field.
    @usableFromInline package var isMalformed: Bool = false
    /// The wire type of the current field.
    @usableFromInline package var type: WireType = .varint
    /// The current field's value if it is a varint, else 0.
    @usableFromInline package var number: UInt64 = 0
    /// The current field's value if it is bytes or a message, else empty.
    @usableFromInline package var content: UnsafeRawBufferPointer = UnsafeRawBufferPointer(start: nil, count: 0)

    @inlinable
    package init(_ bytes: UnsafeRawBufferPointer, from position: Int = 0) {
        (self.bytes, self.position) = (bytes, position)
    }

    /// Moves to the next field and returns its number; nil at the end, and if it ``isMalformed``.
    @inlinable
    package mutating func nextField() -> UInt64? {
        guard position < bytes.count, !isMalformed else { return nil }
        isMalformed = true
        guard let tag = varint(), let type = WireType(rawValue: tag & 7) else { return nil }
        var value: UInt64? = 0
        if type == .varint || type == .delimited { value = varint() }
        guard let value else { return nil }
        let length = type == .delimited ? value : type == .fixed64 ? 8 : type == .fixed32 ? 4 : 0
        guard length <= UInt64(bytes.count - position) else { return nil }
        content = UnsafeRawBufferPointer(rebasing: bytes[position..<position + (type == .delimited ? Int(length) : 0)])
        position += Int(length)
        (self.type, number, isMalformed) = (type, type == .varint ? value : 0, false)
        return tag >> 3
    }

    /// Reads a number without a tag, as in a packed run; nil if it is cut short or too long.
    @inlinable
    package mutating func varint() -> UInt64? {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while position < bytes.count, shift < 70 {
            let byte = bytes[position]
            position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        return nil
    }
}
