// The fields of encoded requests and answers: bytes, LEB128 varints, zigzag varints for signed numbers, and byte
// strings with their length in front. An optional field follows a byte that is 0 or 1. Reading trusts nothing.
import Base

/// Appends fields to an array.
struct KeyspaceFieldWriter {
    var bytes: [UInt8] = []

    /// Lends a writer that appends to `bytes`, without copying them.
    static func append(to bytes: inout [UInt8], _ body: (inout KeyspaceFieldWriter) -> Void) {
        var writer = KeyspaceFieldWriter()
        swap(&writer.bytes, &bytes)
        body(&writer)
        swap(&writer.bytes, &bytes)
    }

    mutating func choice(_ value: some RawRepresentable<UInt8>) { bytes.append(value.rawValue) }

    mutating func flag(_ value: Bool) { bytes.append(value ? 1 : 0) }

    mutating func number(_ value: UInt64) { bytes.append(varint: value) }

    mutating func signed(_ value: Int64) { number(UInt64(bitPattern: (value << 1) ^ (value >> 63))) }

    mutating func integer(_ value: Int) { signed(Int64(value)) }

    mutating func string(_ value: [UInt8]) { bytes.append(lengthPrefixed: value) }

    mutating func string(_ value: UnsafeRawBufferPointer) { bytes.append(lengthPrefixed: value) }

    mutating func optional<Value>(_ value: Value?, _ write: (inout KeyspaceFieldWriter, Value) -> Void) {
        flag(value != nil)
        if let value { write(&self, value) }
    }

    mutating func list<Value>(_ values: [Value], _ write: (inout KeyspaceFieldWriter, Value) -> Void) {
        number(UInt64(values.count))
        for value in values { write(&self, value) }
    }
}

/// Reads what ``KeyspaceFieldWriter`` wrote.
struct KeyspaceFieldReader {
    struct Malformed: Error {}

    /// Unsafe: a reader lives only during the call that has lent these bytes.
    private var rest: UnsafeRawBufferPointer
    /// The comparisons, steps or results that may still follow. They take far more space in memory than in their
    /// encoding.
    private var partsLeft: Int = KeyspaceLimits.stepsMax

    /// Returns the value that `body` reads; nil if it fails or leaves bytes over.
    static func whole<Value>(
        _ bytes: ArraySlice<UInt8>, _ body: (inout KeyspaceFieldReader) throws -> Value
    ) -> Value? {
        beginning(of: bytes) { reader in
            let value = try body(&reader)
            guard reader.isAtEnd else { throw Malformed() }
            return value
        }
    }

    /// Returns the value that `body` reads from the first bytes; nil if it fails.
    static func beginning<Value>(
        of bytes: ArraySlice<UInt8>, _ body: (inout KeyspaceFieldReader) throws -> Value
    ) -> Value? {
        try? bytes.withUnsafeBytes { bytes in
            var reader = KeyspaceFieldReader(bytes)
            return try body(&reader)
        }
    }

    private init(_ bytes: UnsafeRawBufferPointer) { rest = bytes }

    var isAtEnd: Bool { rest.isEmpty }

    /// `count` must not exceed what is left.
    @inline(__always)  // runs for each byte
    private mutating func take(_ count: Int) -> UnsafeRawBufferPointer {
        defer { rest = UnsafeRawBufferPointer(start: rest.baseAddress?.advanced(by: count), count: rest.count - count) }
        return UnsafeRawBufferPointer(start: rest.baseAddress, count: count)
    }

    @inline(__always)  // runs for each byte
    private mutating func byte() throws -> UInt8 {
        guard !rest.isEmpty else { throw Malformed() }
        return take(1)[0]
    }

    mutating func flag() throws -> Bool {
        let value = try byte()
        guard value <= 1 else { throw Malformed() }
        return value == 1
    }

    mutating func choice<Choice: RawRepresentable<UInt8>>() throws -> Choice {
        guard let value = Choice(rawValue: try byte()) else { throw Malformed() }
        return value
    }

    @inline(__always)  // most numbers have one byte
    mutating func number() throws -> UInt64 {
        let first = try byte()
        return first < 0x80 ? UInt64(first) : try number(beginning: first)
    }

    private mutating func number(beginning first: UInt8) throws -> UInt64 {
        var value = UInt64(first & 0x7F)
        for shift in stride(from: 7, through: 63, by: 7) {
            let next = try byte()
            guard shift < 63 || next <= 1 else { break }
            value |= UInt64(next & 0x7F) << shift
            if next < 0x80 { return value }
        }
        throw Malformed()
    }

    mutating func signed() throws -> Int64 {
        let value = try number()
        return Int64(value >> 1) ^ -Int64(value & 1)
    }

    mutating func integer() throws -> Int { Int(try signed()) }

    mutating func string() throws -> [UInt8] { Array(try lentString()) }

    /// The bytes are valid as long as the reader's.
    mutating func lentString() throws -> UnsafeRawBufferPointer { take(try length()) }

    mutating func optional<Value>(_ read: (inout KeyspaceFieldReader) throws -> Value) throws -> Value? {
        try flag() ? read(&self) : nil
    }

    mutating func list<Value>(_ read: (inout KeyspaceFieldReader) throws -> Value) throws -> [Value] {
        let count = try length()
        guard count > 0 else { return [] }
        var values: [Value] = []
        // The count is not trusted, and a value is much larger than its encoding.
        values.reserveCapacity(min(count, 128))
        for _ in 0..<count { values.append(try read(&self)) }
        return values
    }

    /// Counts one comparison, step or result against ``KeyspaceLimits/stepsMax``.
    mutating func countPart() throws {
        guard partsLeft > 0 else { throw Malformed() }
        partsLeft -= 1
    }

    /// The length of a string or a list, whose elements take at least one byte each.
    mutating func length() throws -> Int {
        let count = try number()
        guard count <= UInt64(rest.count) else { throw Malformed() }
        return Int(count)
    }
}
