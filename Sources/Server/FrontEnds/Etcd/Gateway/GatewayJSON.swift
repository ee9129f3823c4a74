// Prepares a request's JSON for SwiftProtobuf, which differs from etcd's gateway in two ways: it refuses escapes in
// base64, and it ignores unknown names of enums along with unknown fields. The descriptors say which strings are which.
// Only brackets and strings are read here. The grammar is left to the decoder.
import GRPCCore
import StrataProtocol
import SwiftProtobuf

/// One pass over the text of a request.
enum GatewayJSON {
    /// The type of a field, or of the entries of a list.
    private enum Kind: Sendable {
        case message(String)
        case bytes
        case enumeration(field: String, names: [String])
        case other
    }

    /// An open object or array.
    private struct Level {
        /// By name; nil for an array.
        let fields: [String: Kind]?
        /// The kind of the next value; nil if the name of a field comes next.
        var next: Kind?
    }

    private static let quote: UInt8 = UInt8(ascii: "\"")
    private static let backslash: UInt8 = UInt8(ascii: "\\")

    /// Returns the text without escapes in its base64. ``JSONSplitter`` has bounded its depth.
    /// - Throws: INVALID_ARGUMENT for a name that its enum does not have.
    static func prepared(_ text: [UInt8], for message: String) throws(RPCError) -> [UInt8] {
        var level = Level(fields: nil, next: .message("." + message))
        var outer: [Level] = []
        var output: [UInt8] = []
        var (position, copied) = (0, 0)
        while position < text.count {
            switch text[position] {
            case UInt8(ascii: "{"): outer.append(exchange(&level, with: Level(fields: fields(of: level.next))))
            case UInt8(ascii: "["): outer.append(exchange(&level, with: Level(fields: nil, next: level.next)))
            case UInt8(ascii: "}"), UInt8(ascii: "]"): level = outer.popLast() ?? level
            case UInt8(ascii: ","): if level.fields != nil { level.next = nil }
            case quote:
                let (content, hasEscapes) = string(in: text, from: position + 1)
                position = content.endIndex
                switch level.next {
                case nil: level.next = level.fields?[name(content)] ?? .other
                case .enumeration(let field, let names)? where !names.contains(name(content)):
                    let (given, known) = (name(content.prefix(64)), names.joined(separator: ", "))
                    throw RPCError(code: .invalidArgument, message: "\(field) '\(given)' is not known; use \(known)")
                case .bytes? where hasEscapes:
                    output += text[copied..<content.startIndex]
                    // Go's decoder of base64 skips the ends of lines.
                    output += unescaped(content).filter { $0 != 0x0A && $0 != 0x0D }
                    copied = position
                default: break
                }
            default: break
            }
            position += 1
        }
        return copied == 0 ? text : output + text[copied...]
    }

    private static func string(in text: [UInt8], from start: Int) -> (ArraySlice<UInt8>, hasEscapes: Bool) {
        var (end, hasEscapes) = (start, false)
        while end < text.count, text[end] != quote {
            if text[end] == backslash { (end, hasEscapes) = (end + 1, true) }
            end += 1
        }
        return (text[start..<min(end, text.count)], hasEscapes)
    }

    private static func name(_ content: ArraySlice<UInt8>) -> String {
        String(decoding: content.contains(backslash) ? unescaped(content)[...] : content, as: UTF8.self)
    }

    /// Replaces the escapes that can occur in a name or in base64. The others stay, so the string ends where it did.
    private static func unescaped(_ content: ArraySlice<UInt8>) -> [UInt8] {
        var (rest, result) = (content, [UInt8]())
        while let byte = rest.popFirst() {
            guard byte == backslash, let letter = rest.popFirst() else {
                result.append(byte)
                continue
            }
            if letter == UInt8(ascii: "n") || letter == UInt8(ascii: "r") {
                result.append(letter == UInt8(ascii: "n") ? 0x0A : 0x0D)
            } else if letter == UInt8(ascii: "u"), rest.count >= 4, rest.first == UInt8(ascii: "0"),
                let code = UInt8(String(decoding: rest.prefix(4), as: UTF8.self), radix: 16),
                code < 0x80, code != quote, code != backslash
            {
                result.append(code)
                rest.removeFirst(4)
            } else {
                result.append(backslash)
                result.append(letter)
            }
        }
        return result
    }

    // MARK: From the descriptors

    private static func fields(of kind: Kind?) -> [String: Kind] {
        if case .message(let name)? = kind { messages[name] ?? [:] } else { [:] }
    }

    /// The fields of etcd's messages, by both of their names.
    private static let messages: [String: [String: Kind]] = {
        guard let set = try? Google_Protobuf_FileDescriptorSet(serializedBytes: ProtocolDescriptors.fileSet)
        else { preconditionFailure("the descriptors that are compiled into the program can't be parsed") }
        var messages: [String: [String: Kind]] = [:]
        for file in set.file where EtcdMethod.packages.contains(file.package) {
            for message in file.messageType {
                var fields: [String: Kind] = [:]
                for field in message.field {
                    fields[field.name] = kind(of: field, enums: message.enumType + file.enumType)
                    fields[field.jsonName] = fields[field.name]
                }
                messages[".\(file.package).\(message.name)"] = fields
            }
        }
        return messages
    }()

    private static func kind(
        of field: Google_Protobuf_FieldDescriptorProto, enums: [Google_Protobuf_EnumDescriptorProto]
    ) -> Kind {
        switch field.type {
        case .message: return .message(field.typeName)
        case .bytes: return .bytes
        case .enum:
            let values = enums.first { field.typeName.hasSuffix("." + $0.name) }?.value ?? []
            return .enumeration(field: field.name, names: values.map(\.name))
        default: return .other
        }
    }
}
