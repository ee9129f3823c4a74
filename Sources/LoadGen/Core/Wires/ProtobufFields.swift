// Protobuf's wire format, field by field. Generated messages copy each key and value into a `Data`, which would cost
// the generator more processor time for an event than it costs the servers.

/// Writes one message.
struct ProtobufWriter {
    private(set) var bytes: [UInt8] = []

    init(capacity: Int) { bytes.reserveCapacity(capacity) }

    mutating func write(_ field: UInt8, number: UInt64) {
        bytes.append(field << 3)
        insert(number, at: bytes.count)
    }

    /// Writes a field of `count` bytes, which `fill` sets.
    mutating func write(_ field: UInt8, count: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        bytes.append(field << 3 | 2)
        insert(UInt64(count), at: bytes.count)
        let start: Int = bytes.count
        bytes.append(contentsOf: repeatElement(0, count: count))
        // Unsafe: `fill` uses the bytes only during the call.
        bytes.withUnsafeMutableBytes { fill(UnsafeMutableRawBufferPointer(rebasing: $0[start...])) }
    }

    mutating func write(_ field: UInt8, message: (inout ProtobufWriter) -> Void) {
        bytes.append(field << 3 | 2)
        let start: Int = bytes.count
        message(&self)
        insert(UInt64(bytes.count - start), at: start)
    }

    private mutating func insert(_ number: UInt64, at start: Int) {
        var (rest, position): (UInt64, Int) = (number, start)
        while rest >= 0x80 {
            bytes.insert(UInt8(truncatingIfNeeded: rest) | 0x80, at: position)
            rest >>= 7
            position += 1
        }
        bytes.insert(UInt8(rest), at: position)
    }
}

/// Reads one message. Unsafe: the caller keeps the bytes alive while it uses the reader and its `content`.
struct ProtobufReader {
    private let bytes: UnsafeRawBufferPointer
    private var offset: Int = 0
    /// The value of the current field if it is a number, else 0.
    private(set) var number: UInt64 = 0
    /// The value of the current field if it is bytes or a message, else empty.
    private(set) var content: UnsafeRawBufferPointer = .empty

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    /// Moves to the next field and returns its number; nil at the end.
    mutating func next() throws(LoadGenError) -> UInt64? {
        guard offset < bytes.count else { return nil }
        let tag: UInt64 = try varint()
        (number, content) = (0, .empty)
        switch tag & 7 {
        case 0: number = try varint()
        case 1: _ = try skip(8)
        case 2: content = try skip(try varint())
        case 5: _ = try skip(4)
        default: throw Self.malformed
        }
        return tag >> 3
    }

    /// A reader that stands at the first field with this number, or at a default value without one.
    static func find(_ field: UInt64, in bytes: UnsafeRawBufferPointer) throws(LoadGenError) -> ProtobufReader {
        var reader: ProtobufReader = ProtobufReader(bytes)
        while let found: UInt64 = try reader.next() {
            if found == field { return reader }
        }
        return ProtobufReader(.empty)
    }

    private mutating func skip(_ count: UInt64) throws(LoadGenError) -> UnsafeRawBufferPointer {
        guard count <= UInt64(bytes.count - offset) else { throw Self.malformed }
        defer { offset += Int(count) }
        return UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + Int(count)])
    }

    private mutating func varint() throws(LoadGenError) -> UInt64 {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while offset < bytes.count, shift < 64 {
            let byte: UInt8 = bytes[offset]
            offset += 1
            value |= UInt64(byte & 0x7F) &<< shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw Self.malformed
    }

    private static var malformed: LoadGenError { .cluster("the server sent a message that is not protobuf") }
}

extension UnsafeRawBufferPointer {
    static var empty: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
}
