// Reads the fields of a server's answers in place. Generated messages copy each key and value, which would cost the
// generator more processor time for an event than it costs the servers.
import Base

extension ProtobufReader {
    /// Moves to the next field and returns its number; nil at the end.
    mutating func next() throws(LoadGenError) -> UInt64? {
        let field = nextField()
        guard !isMalformed else { throw .cluster("the server sent a message that is not protobuf") }
        return field
    }

    /// Returns a reader at the first field with this number. If there is no such field, the reader gives default
    /// values.
    static func find(_ field: UInt64, in bytes: UnsafeRawBufferPointer) throws(LoadGenError) -> ProtobufReader {
        var reader = ProtobufReader(bytes)
        while let found = try reader.next() {
            if found == field { return reader }
        }
        return ProtobufReader(.empty)
    }
}

extension UnsafeRawBufferPointer {
    static var empty: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
}
