// Builds a message of little-endian integers and byte strings that carry their length. ``ByteReader`` reads it back.

/// A message under construction.
public struct ByteWriter: Sendable {
    /// The bytes written so far. Callers may append already encoded parts directly.
    public var bytes: [UInt8]

    /// Creates a writer that appends to `bytes`.
    @inlinable
    public init(bytes: [UInt8] = []) {
        self.bytes = bytes
    }

    /// Writes an integer in as many bytes as its type has.
    @inlinable
    public mutating func write<Integer: FixedWidthInteger>(_ value: Integer) {
        bytes.append(littleEndian: value)
    }

    /// Writes the length, in four bytes, and then the bytes.
    @inlinable
    public mutating func write(counted: some Collection<UInt8>) {
        write(UInt32(counted.count))
        bytes.append(contentsOf: counted)
    }

    /// Reserves four bytes for a length that is known later, and returns where its content begins.
    @inlinable
    public mutating func reserveLength() -> Int {
        write(UInt32(0))
        return bytes.count
    }

    /// Sets a reserved length to the bytes written since `start`, plus `more` bytes that are still to come.
    @inlinable
    public mutating func fillLength(from start: Int, adding more: Int = 0) {
        fill(UInt32(bytes.count - start + more), at: start - 4)
    }

    /// Overwrites the four bytes at `position` with a little-endian value.
    @inlinable
    public mutating func fill(_ value: UInt32, at position: Int) {
        bytes.store(littleEndian: value, at: position)
    }
}
