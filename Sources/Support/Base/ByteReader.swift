// Reads messages that ``ByteWriter`` builds. It never trusts a length: where the input ends too early it answers nil,
// and the caller refuses the message.

/// A cursor that reads little-endian values from an array slice. It returns byte strings as slices, without copying.
public struct ByteReader: Sendable {
    /// The whole input, including the bytes already read.
    public let bytes: ArraySlice<UInt8>
    @usableFromInline var next: Int

    /// Creates a reader positioned at the first byte.
    @inlinable
    public init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        next = bytes.startIndex
    }

    /// The index in ``bytes`` of the next byte to read.
    @inlinable
    public var position: Int { next }

    /// Whether everything was read.
    @inlinable
    public var isAtEnd: Bool { next == bytes.endIndex }

    /// The unread bytes.
    @inlinable
    public var rest: ArraySlice<UInt8> { bytes[next...] }

    /// Reads a little-endian integer. Returns nil, without advancing, if too few bytes remain.
    @inlinable
    public mutating func read<Integer: FixedWidthInteger>(_ type: Integer.Type) -> Integer? {
        let size = MemoryLayout<Integer>.size
        guard bytes.endIndex - next >= size else { return nil }
        defer { next += size }
        return bytes.withUnsafeBytes {
            Integer(littleEndian: $0.loadUnaligned(fromByteOffset: next - bytes.startIndex, as: type))
        }
    }

    /// The next byte string with a length of four bytes in front; nil when it would reach beyond the end.
    @inlinable
    public mutating func readCounted() -> ArraySlice<UInt8>? {
        guard let count = read(UInt32.self), bytes.endIndex - next >= Int(count) else { return nil }
        defer { next += Int(count) }
        return bytes[next..<next + Int(count)]
    }
}
