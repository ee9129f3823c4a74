// The encoding of commands and stored records. Integers are little endian, strings and lists have a four-byte count,
// and optionals have a presence byte. Decoding never reserves memory from an untrusted count.
import Base

protocol GroupCoded {
    func write(to writer: inout ByteWriter)
    /// Nil if the bytes are truncated or invalid.
    init?(from reader: inout ByteReader)
}

extension GroupCoded where Self: FixedWidthInteger {
    func write(to writer: inout ByteWriter) { writer.write(self) }

    init?(from reader: inout ByteReader) {
        guard let value = reader.read(Self.self) else { return nil }
        self = value
    }
}

extension UInt8: GroupCoded {}
extension Int16: GroupCoded {}
extension Int64: GroupCoded {}
extension UInt32: GroupCoded {}
extension UInt64: GroupCoded {}
extension Int32: GroupCoded {}

extension Bool: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.write(UInt8(self ? 1 : 0)) }

    init?(from reader: inout ByteReader) {
        guard let value = reader.read(UInt8.self), value < 2 else { return nil }
        self = value == 1
    }
}

extension String: GroupCoded {
    func write(to writer: inout ByteWriter) { writer.write(counted: utf8) }

    init?(from reader: inout ByteReader) {
        guard let bytes = reader.readCounted(), let text = String(validating: bytes, as: UTF8.self) else { return nil }
        self = text
    }
}

extension Optional: GroupCoded where Wrapped: GroupCoded {
    func write(to writer: inout ByteWriter) {
        (self != nil).write(to: &writer)
        self?.write(to: &writer)
    }

    init?(from reader: inout ByteReader) {
        guard let isPresent = Bool(from: &reader) else { return nil }
        guard isPresent else {
            self = .none
            return
        }
        guard let value = Wrapped(from: &reader) else { return nil }
        self = .some(value)
    }
}

extension Array: GroupCoded where Element: GroupCoded {
    func write(to writer: inout ByteWriter) {
        writer.write(UInt32(count))
        for element in self { element.write(to: &writer) }
    }

    init?(from reader: inout ByteReader) {
        guard let count = reader.read(UInt32.self) else { return nil }
        self = []
        for _ in 0..<count {
            guard let element = Element(from: &reader) else { return nil }
            append(element)
        }
    }
}

extension ByteWriter {
    mutating func put<each Value: GroupCoded>(_ value: repeat each Value) {
        repeat (each value).write(to: &self)
    }
}

extension ByteReader {
    /// Reads values in order; nil if one is truncated or invalid.
    mutating func take<each Value: GroupCoded>(_ types: repeat (each Value).Type) -> (repeat each Value)? {
        try? (repeat take(one: each types))
    }

    private mutating func take<Value: GroupCoded>(one _: Value.Type) throws -> Value {
        guard let value = Value(from: &self) else { throw GroupError.corruptRecord("a field") }
        return value
    }
}
