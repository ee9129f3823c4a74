// Reads the protobuf wire format, for the requests that are too frequent for generated messages. It trusts nothing, and
// allocates only for the bytes that it is asked for.
package import GRPCCore

/// The fields of one message, in their order. Malformed bytes throw ``EtcdError/malformed``.
package struct WireReader {
    private enum WireType: UInt64 { case varint = 0, fixed64 = 1, delimited = 2, fixed32 = 5 }

    private let source: [UInt8]
    private var position: Int
    private let end: Int
    /// Of the field whose number was read last.
    private var type: WireType = .varint

    package init(_ message: [UInt8]) { self.init(message, 0..<message.count) }

    private init(_ source: [UInt8], _ part: Range<Int>) {
        self.source = source
        (position, end) = (part.lowerBound, part.upperBound)
    }

    /// The number of the next field; nil at the end. The caller then reads or skips the field's value.
    package mutating func nextField() throws(RPCError) -> UInt64? {
        guard position < end else { return nil }
        let tag: UInt64 = try varint()
        guard let type = WireType(rawValue: tag & 7), tag >> 3 != 0, tag <= UInt32.max else {
            throw EtcdError.malformed
        }
        self.type = type
        return tag >> 3
    }

    package mutating func integer() throws(RPCError) -> Int64 {
        guard type == .varint else { throw EtcdError.malformed }
        return Int64(bitPattern: try varint())
    }

    mutating func flag() throws(RPCError) -> Bool { try integer() != 0 }

    /// Reads one entry of a repeated number, or a packed run of them.
    mutating func integers(_ body: (Int64) -> Void) throws(RPCError) {
        guard type == .delimited else { return body(try integer()) }
        var packed: WireReader = try message()
        while packed.position < packed.end { body(try packed.integer()) }
    }

    package mutating func bytes() throws(RPCError) -> [UInt8] {
        let part: Range<Int> = try delimited()
        return Array(source[part])
    }

    mutating func message() throws(RPCError) -> WireReader { WireReader(source, try delimited()) }

    package mutating func skip() throws(RPCError) {
        switch type {
        case .varint: _ = try varint()
        case .fixed64: _ = try advance(by: 8)
        case .delimited: _ = try delimited()
        case .fixed32: _ = try advance(by: 4)
        }
    }

    private mutating func delimited() throws(RPCError) -> Range<Int> {
        guard type == .delimited else { throw EtcdError.malformed }
        return try advance(by: try varint())
    }

    private mutating func advance(by count: UInt64) throws(RPCError) -> Range<Int> {
        guard count <= UInt64(end - position) else { throw EtcdError.malformed }
        defer { position += Int(count) }
        return position..<position + Int(count)
    }

    private mutating func varint() throws(RPCError) -> UInt64 {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while position < end, shift < 70 {
            let byte: UInt8 = source[position]
            position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw EtcdError.malformed
    }
}
