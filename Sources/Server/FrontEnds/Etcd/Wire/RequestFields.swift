// The fields of a request as values of the types that it must have. It allocates only for the bytes that it is asked
// for.
import Base
package import GRPCCore

/// The fields of one message, in their order. Malformed bytes and wrong types throw ``EtcdError/malformed``.
package struct RequestFields {
    private let source: [UInt8]
    private var rest: Range<Int>
    /// The type and the content of the field whose number was read last.
    private var type: ProtobufReader.WireType = .varint
    private var number: UInt64 = 0
    private var content: Range<Int> = 0..<0

    package init(_ message: [UInt8]) { self.init(message, 0..<message.count) }

    private init(_ source: [UInt8], _ part: Range<Int>) { (self.source, rest) = (source, part) }

    /// The number of the next field; nil at the end.
    package mutating func nextField() throws(RPCError) -> UInt64? {
        guard !rest.isEmpty else { return nil }
        let (field, type, number, length, end) = reading(rest) {
            ($0.nextField(), $0.type, $0.number, $0.content.count, $0.position)
        }
        guard let field, (1..<1 << 29).contains(field), type != .groupStart, type != .groupEnd else {
            throw EtcdError.malformed
        }
        (self.type, self.number, content, rest) = (type, number, end - length..<end, end..<rest.upperBound)
        return field
    }

    package func integer() throws(RPCError) -> Int64 {
        guard type == .varint else { throw EtcdError.malformed }
        return Int64(bitPattern: number)
    }

    func flag() throws(RPCError) -> Bool { try integer() != 0 }

    /// Reads one entry of a repeated number, or a packed run of them.
    func integers(_ body: (Int64) -> Void) throws(RPCError) {
        guard type == .delimited else { return body(try integer()) }
        let isWhole = reading(content) { reader in
            while reader.position < content.upperBound {
                guard let number = reader.varint() else { return false }
                body(Int64(bitPattern: number))
            }
            return true
        }
        guard isWhole else { throw EtcdError.malformed }
    }

    package func bytes() throws(RPCError) -> [UInt8] { Array(source[try delimited()]) }

    func message() throws(RPCError) -> RequestFields { RequestFields(source, try delimited()) }

    private func delimited() throws(RPCError) -> Range<Int> {
        guard type == .delimited else { throw EtcdError.malformed }
        return content
    }

    private func reading<Value>(_ part: Range<Int>, _ body: (inout ProtobufReader) -> Value) -> Value {
        // Only positions and numbers leave the call.
        source.withUnsafeBytes { bytes in
            var reader = ProtobufReader(
                UnsafeRawBufferPointer(rebasing: bytes[..<part.upperBound]), from: part.lowerBound)
            return body(&reader)
        }
    }
}
