// The JSON objects that the routes below `/v1` answer with, and how the commands print them.
import Base
import DocumentInput
import FrontEndKit
import NIOCore
import ServerConfig

/// An answer, a record or an event.
struct KeyDocument: Sendable {
    private let fields: [JSONValue.Field]

    init?(_ json: [UInt8]) {
        guard let value = try? JSONReader.read(json) else { return nil }
        self.init(value: value)
    }

    private init?(value: JSONValue) {
        guard case .object(let fields) = value else { return nil }
        self.fields = fields
    }

    private subscript(name: String) -> JSONValue? { fields.first { $0.name == name }?.value }

    /// The field `name`, or the decoded field `name` + `Base64`.
    func bytes(_ name: String) -> [UInt8]? {
        if case .string(let bytes)? = self[name] { return bytes }
        if case .string(let digits)? = self[name + "Base64"] { return Base64.decoded(digits) }
        return nil
    }

    func text(_ name: String) -> String? { bytes(name).map { String(decoding: $0, as: UTF8.self) } }

    func number(_ name: String) -> UInt64? { if case .number(let digits)? = self[name] { UInt64(digits) } else { nil } }

    func objects(_ name: String) -> [KeyDocument] {
        if case .array(let elements)? = self[name] { elements.compactMap(KeyDocument.init(value:)) } else { [] }
    }

    /// A record or an event as one line, with its line end. Text and hex have tabs between the fields.
    func line(in format: RecordFormat) -> [UInt8] {
        var columns = text("type").map { ["\(number("modRevision") ?? 0)", $0] } ?? []
        let content = [bytes("key"), bytes("value")].compactMap(\.self)
        switch format {
        case .text: columns += content.map(EscapedText.text)
        case .hex: columns += content.map(Self.hex)
        case .json: columns = [String(buffer: json.finished()).printableJSON]
        }
        return Array((columns.joined(separator: "\t") + "\n").utf8)
    }

    static func hex(_ bytes: [UInt8]) -> String {
        var digits: [UInt8] = []
        RecordFormat.appendHex(bytes, to: &digits)
        return String(decoding: digits, as: UTF8.self)
    }

    private var json: JSONText {
        var object = JSONText()
        if let type = text("type") { object.write("type", type) }
        for name: StaticString in ["key", "value"] {
            if let bytes = bytes("\(name)") { object.write(name, bytes: bytes) }
        }
        for name: StaticString in ["modRevision", "createRevision", "version", "expires"] {
            if let number = number("\(name)") { object.write(name, number) }
        }
        if let lease = text("lease") { object.write("lease", lease) }
        if let previous = self["previous"].flatMap(KeyDocument.init(value:)) {
            object.write("previous", object: previous.json)
        }
        return object
    }
}
