// A strict JSON parser: only RFC 8259, no duplicate names in an object, no invalid UTF-8, no lone surrogates. The input
// is untrusted. The parser returns a value or an error with a position, never traps, and uses memory and stack at most
// in proportion to the input.

/// Why bytes were not read as a JSON document.
package struct JSONFailure: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The bytes are not JSON.
        case syntax
        /// It may be JSON, but it nests too deeply, or an object repeats a name or has too many.
        case structure
        /// It may be JSON, but it has too many values.
        case size
    }

    /// A description of the problem.
    package var what: String
    package var line: Int
    /// Bytes into the line, from 1.
    var column: Int
    package var kind: Kind = .syntax

    /// A phrase that describes the document, such as "is not JSON".
    package var verdict: String {
        switch kind {
        case .syntax: "is not JSON"
        case .structure: "is refused"
        case .size: "is too large"
        }
    }

    package var description: String { "line \(line), column \(column): \(what)" }
}

/// A reader over one document.
package struct JSONReader {
    /// The deepest nesting of objects and arrays. The reader recurses, so it refuses a deeper document.
    static let depthMax = 32

    private let bytes: UnsafeRawBufferPointer
    private var position = 0
    private var depth = 0
    private var valueCount = 0
    private let valuesMax: Int

    /// Parses a whole document. Only whitespace may follow it.
    /// - Parameter valuesMax: the most values at all depths. A value needs far more memory than its text.
    /// - Complexity: O(n) in the bytes, O(m²) in the names of one object, which are few.
    package static func read(_ bytes: UnsafeRawBufferPointer, valuesMax: Int = .max) throws(JSONFailure) -> JSONValue {
        var reader = JSONReader(bytes: bytes, valuesMax: valuesMax)
        reader.skipBlanks()
        let value = try reader.value()
        reader.skipBlanks()
        guard reader.position == bytes.count else { throw reader.failure("something follows the end of the document") }
        return value
    }

    package static func read(_ bytes: [UInt8], valuesMax: Int = .max) throws(JSONFailure) -> JSONValue {
        let result: Result<JSONValue, JSONFailure> = bytes.withUnsafeBytes { buffer in
            Result { () throws(JSONFailure) in try read(buffer, valuesMax: valuesMax) }
        }
        return try result.get()
    }

    private init(bytes: UnsafeRawBufferPointer, valuesMax: Int) {
        self.valuesMax = valuesMax
        self.bytes = bytes
    }

    private func failure(_ what: String, at place: Int? = nil, kind: JSONFailure.Kind = .syntax) -> JSONFailure {
        let before = bytes[..<min(place ?? position, bytes.count)]
        let start = before.lastIndex(of: 0x0a).map { $0 + 1 } ?? 0
        return JSONFailure(
            what: what, line: 1 + before.count { $0 == 0x0a }, column: 1 + before.count - start, kind: kind)
    }

    private var next: UInt8? { position < bytes.count ? bytes[position] : nil }

    private mutating func skipBlanks() {
        while let byte = next, byte == 0x20 || byte == 0x0a || byte == 0x0d || byte == 0x09 { position += 1 }
    }

    private mutating func take(_ byte: UInt8) -> Bool {
        guard next == byte else { return false }
        position += 1
        return true
    }

    private mutating func value() throws(JSONFailure) -> JSONValue {
        valueCount += 1
        guard valueCount <= valuesMax else { throw failure("it has more than \(valuesMax) values", kind: .size) }
        switch next {
        case UInt8(ascii: "{"): return .object(try object())
        case UInt8(ascii: "["): return .array(try list())
        case UInt8(ascii: "\""): return .string(try string())
        case UInt8(ascii: "t"): return try word("true", .bool(true))
        case UInt8(ascii: "f"): return try word("false", .bool(false))
        case UInt8(ascii: "n"): return try word("null", .null)
        case let byte? where byte == UInt8(ascii: "-") || isDigit(byte): return .number(try number())
        case nil: throw failure(position == 0 ? "it is empty" : "it ends in the middle")
        default: throw failure("a value is expected here")
        }
    }

    private mutating func word(_ word: StaticString, _ value: JSONValue) throws(JSONFailure) -> JSONValue {
        let text = UnsafeBufferPointer(start: word.utf8Start, count: word.utf8CodeUnitCount)
        guard bytes[position...].starts(with: text) else { throw failure("a value is expected here") }
        position += text.count
        return value
    }

    private mutating func enter() throws(JSONFailure) {
        depth += 1
        guard depth <= Self.depthMax else {
            throw failure("more than \(Self.depthMax) objects and lists within each other", kind: .structure)
        }
        position += 1
        skipBlanks()
    }

    private mutating func object() throws(JSONFailure) -> [JSONValue.Field] {
        try enter()
        defer { depth -= 1 }
        var fields: [JSONValue.Field] = []
        if take(UInt8(ascii: "}")) { return fields }
        while true {
            let start = position
            guard next == UInt8(ascii: "\"") else { throw failure("a name in quotes is expected here") }
            let name = String(decoding: try string(), as: UTF8.self)
            guard !fields.contains(where: { $0.name == name }) else {
                throw failure("the name \"\(JSONValue.shortened(name))\" appears twice", at: start, kind: .structure)
            }
            guard fields.count < Self.fieldsMax else {
                throw failure("an object has more than \(Self.fieldsMax) names", at: start, kind: .structure)
            }
            skipBlanks()
            guard take(UInt8(ascii: ":")) else { throw failure("':' is expected here") }
            skipBlanks()
            fields.append(JSONValue.Field(name: name, value: try value()))
            skipBlanks()
            if take(UInt8(ascii: "}")) { return fields }
            guard take(UInt8(ascii: ",")) else { throw failure("',' or '}' is expected here") }
            skipBlanks()
        }
    }

    /// The most fields in one object; more than any of Strata's documents has. A larger object is refused.
    static let fieldsMax = 256

    private mutating func list() throws(JSONFailure) -> [JSONValue] {
        try enter()
        defer { depth -= 1 }
        var values: [JSONValue] = []
        if take(UInt8(ascii: "]")) { return values }
        while true {
            values.append(try value())
            skipBlanks()
            if take(UInt8(ascii: "]")) { return values }
            guard take(UInt8(ascii: ",")) else { throw failure("',' or ']' is expected here") }
            skipBlanks()
        }
    }

    private mutating func number() throws(JSONFailure) -> String {
        let start = position
        _ = take(UInt8(ascii: "-"))
        if take(UInt8(ascii: "0")) {
            if let byte = next, isDigit(byte) { throw failure("a number must not have a leading zero") }
        } else {
            try digits()
        }
        if take(UInt8(ascii: ".")) { try digits() }
        if take(UInt8(ascii: "e")) || take(UInt8(ascii: "E")) {
            if !take(UInt8(ascii: "+")) { _ = take(UInt8(ascii: "-")) }
            try digits()
        }
        return String(decoding: bytes[start..<position], as: UTF8.self)
    }

    private mutating func digits() throws(JSONFailure) {
        guard let byte = next, isDigit(byte) else { throw failure("a digit is expected here") }
        while let byte = next, isDigit(byte) { position += 1 }
    }

    private func isDigit(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9") }

    /// Parses a string. The bytes between escapes are copied in bulk.
    private mutating func string() throws(JSONFailure) -> [UInt8] {
        let start = position
        position += 1
        var text: [UInt8] = []
        while true {
            let run = position
            while let byte = next, byte != 0x22, byte != 0x5c, byte >= 0x20 { position += 1 }
            text.append(contentsOf: bytes[run..<position])
            switch next {
            case 0x22:
                position += 1
                guard String(validating: text, as: UTF8.self) != nil else {
                    throw failure("a string is not UTF-8", at: start)
                }
                return text
            case 0x5c: try escape(into: &text)
            case nil: throw failure("a string has no closing quote", at: start)
            default: throw failure("a control character must be escaped")
            }
        }
    }

    private mutating func escape(into text: inout [UInt8]) throws(JSONFailure) {
        position += 1
        guard let byte = next else { throw failure("it ends in the middle") }
        position += 1
        switch byte {
        case 0x22, 0x5c, UInt8(ascii: "/"): text.append(byte)
        case UInt8(ascii: "b"): text.append(0x08)
        case UInt8(ascii: "f"): text.append(0x0c)
        case UInt8(ascii: "n"): text.append(0x0a)
        case UInt8(ascii: "r"): text.append(0x0d)
        case UInt8(ascii: "t"): text.append(0x09)
        case UInt8(ascii: "u"):
            var code = try hexadecimal()
            if (0xd800..<0xdc00).contains(code), next == 0x5c, position + 1 < bytes.count,
                bytes[position + 1] == UInt8(ascii: "u")
            {
                position += 2
                let low = try hexadecimal()
                guard (0xdc00..<0xe000).contains(low) else { throw failure("half of a surrogate pair stands alone") }
                code = 0x10000 + (code - 0xd800) << 10 + (low - 0xdc00)
            }
            guard let scalar = Unicode.Scalar(code) else { throw failure("half of a surrogate pair stands alone") }
            text.append(contentsOf: Array(String(Character(scalar)).utf8))
        default:
            position -= 1
            throw failure("there is no such escape")
        }
    }

    /// Four digits.
    private mutating func hexadecimal() throws(JSONFailure) -> UInt32 {
        var code: UInt32 = 0
        for _ in 0..<4 {
            guard let byte = next, let digit = Character(Unicode.Scalar(byte)).hexDigitValue else {
                throw failure("four hexadecimal digits are expected here")
            }
            position += 1
            code = code << 4 | UInt32(digit)
        }
        return code
    }
}
