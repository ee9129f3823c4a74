// Cuts a request's body into its JSON objects, however the bytes arrive. It reads only brackets and strings, and leaves
// the grammar to the decoder. Its limits bound the memory and the stack that decoding one object can take.
import NIOCore

/// Finds the ends of JSON objects that follow each other.
struct JSONSplitter {
    enum Failure: Error {
        case notAnObject, tooLong, tooComplex
    }

    /// The deepest nesting of objects and arrays; a transaction inside another takes three levels. A deeper request
    /// gets 400, "too many operations in txn request".
    static let depthMax: Int = 100

    private let bytesMax: Int
    /// The most objects and arrays of one message. A request with more fails like one that is too deep.
    private let containersMax: Int
    private var text: [UInt8] = []
    private var depth: Int = 0
    private var containers: Int = 0
    private var isInString: Bool = false
    private var isEscaped: Bool = false

    /// - Parameter partsMax: the parts of a transaction, each of which takes up to two objects.
    init(bytesMax: Int, partsMax: Int) { (self.bytesMax, containersMax) = (bytesMax, 2 * partsMax) }

    /// The bytes of an object that has begun and not ended.
    var heldBytes: Int { text.count }

    /// Reads up to the end of the next object and returns it; nil if the input ends first.
    mutating func next(from input: inout ByteBuffer) throws(Failure) -> [UInt8]? {
        if depth == 0 {
            let blanks = input.readableBytesView.prefix { $0 == 0x20 || $0 == 0x09 || $0 == 0x0A || $0 == 0x0D }
                .count
            input.moveReaderIndex(forwardBy: blanks)
            guard let first: UInt8 = input.peekInteger() else { return nil }
            guard first == UInt8(ascii: "{") else { throw .notAnObject }
        }
        var count = 0
        for byte: UInt8 in input.readableBytesView {
            count += 1
            try scan(byte)
            if depth == 0 { break }
        }
        guard count <= bytesMax - text.count else { throw .tooLong }
        text += input.readBytes(length: count) ?? []
        guard depth == 0 else { return nil }
        containers = 0
        return exchange(&text, with: [])
    }

    private mutating func scan(_ byte: UInt8) throws(Failure) {
        if isInString {
            isInString = isEscaped || byte != UInt8(ascii: "\"")
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
            return
        }
        switch byte {
        case UInt8(ascii: "\""): isInString = true
        case UInt8(ascii: "{"), UInt8(ascii: "["):
            depth += 1
            containers += 1
            guard depth <= Self.depthMax, containers <= containersMax else { throw .tooComplex }
        case UInt8(ascii: "}"), UInt8(ascii: "]"): depth -= 1
        default: break
        }
    }
}
