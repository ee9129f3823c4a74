// A JSON document as it was written: names in order, numbers as digits, strings as UTF-8 bytes. A typed decoder skips
// unknown fields, but request bodies and the configuration file must report them as mistakes. `JSONReader` is the
// parser.

/// One value of a JSON document (RFC 8259).
package enum JSONValue: Hashable, Sendable {
    case null
    case bool(Bool)
    /// The digits as written.
    case number(String)
    /// UTF-8.
    case string([UInt8])
    case array([JSONValue])
    case object([Field])

    package struct Field: Hashable, Sendable {
        package var name: String
        package var value: JSONValue
    }

    /// Describes the value for an error message: "the number 5", "a list".
    package var kind: String {
        switch self {
        case .null: "null"
        case .bool(let value): "\(value)"
        case .number(let digits): "the number \(Self.shortened(digits))"
        case .string(let bytes): "the text \"\(Self.shortened(String(decoding: bytes, as: UTF8.self)))\""
        case .array: "a list"
        case .object: "an object"
        }
    }

    static func shortened(_ text: String) -> String {
        text.unicodeScalars.count > 40 ? String(String.UnicodeScalarView(text.unicodeScalars.prefix(40))) + "…" : text
    }
}
