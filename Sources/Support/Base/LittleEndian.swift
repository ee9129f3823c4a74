// Little-endian integers and LEB128 varints into byte arrays: the writing half of Strata's own formats, on disk and
// between nodes.

extension [UInt8] {
    /// Appends a fixed-width integer in little-endian order.
    @inlinable
    public mutating func append<Integer: FixedWidthInteger>(littleEndian value: Integer) {
        Swift.withUnsafeBytes(of: value.littleEndian) { append(contentsOf: $0) }
    }

    /// Appends an LEB128 varint: seven bits per byte, low bits first.
    @inlinable
    public mutating func append(varint value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(truncatingIfNeeded: rest))
    }

    /// Appends the buffer's length as a varint, then its bytes.
    @inlinable
    public mutating func append(lengthPrefixed bytes: UnsafeRawBufferPointer) {
        append(varint: UInt64(bytes.count))
        append(contentsOf: bytes)
    }

    /// Appends the array's length as a varint, then its bytes.
    @inlinable
    public mutating func append(lengthPrefixed bytes: [UInt8]) {
        append(varint: UInt64(bytes.count))
        append(contentsOf: bytes)
    }

    /// Overwrites an integer in place.
    @inlinable
    public mutating func store<Integer: FixedWidthInteger>(littleEndian value: Integer, at position: Int) {
        precondition(position >= 0 && position + MemoryLayout<Integer>.size <= count, "store outside the array")
        withUnsafeMutableBytes { $0.storeBytes(of: value.littleEndian, toByteOffset: position, as: Integer.self) }
    }
}
