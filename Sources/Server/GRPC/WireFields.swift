// Walks the fields of an encoded protobuf message without building anything. Two bytes on the wire can become a hundred
// in memory, so elements are counted before a message is decoded.

/// The fields of one message, in their order. It ends early at malformed bytes, which the decoder then refuses.
struct WireFields: IteratorProtocol, Sequence {
    struct Field {
        let number: UInt64
        /// The content of a length-delimited field; nil for the other wire types.
        let bytes: ArraySlice<UInt8>?
    }

    private let message: ArraySlice<UInt8>
    private var position: Int

    init(_ message: ArraySlice<UInt8>) { (self.message, position) = (message, message.startIndex) }

    mutating func next() -> Field? {
        guard let tag: UInt64 = varint() else { return nil }
        let length: UInt64?
        switch tag & 7 {
        case 0: length = varint() == nil ? nil : 0
        case 1: length = 8
        case 2: length = varint()
        // A group's fields count as the message's own.
        case 3, 4: length = 0
        case 5: length = 4
        default: length = nil
        }
        guard let length, length <= UInt64(message.endIndex - position) else {
            position = message.endIndex
            return nil
        }
        defer { position += Int(length) }
        return Field(number: tag >> 3, bytes: tag & 7 == 2 ? message[position..<position + Int(length)] : nil)
    }

    private mutating func varint() -> UInt64? {
        var (value, shift): (UInt64, UInt64) = (0, 0)
        while position < message.endIndex, shift < 70 {
            let byte: UInt8 = message[position]
            position += 1
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        return nil
    }
}
