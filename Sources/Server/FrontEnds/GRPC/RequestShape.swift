// Bounds the cost of decoding a request. Two bytes on the wire can become a hundred in memory, so the elements of a
// message are counted before it is decoded. The descriptors say which fields are elements; no method has its own code.
import Base
import EtcdFrontEnd
import GRPCCore
import StrataProtocol
import SwiftProtobuf

/// The fields of one type of message, as far as they decide the cost of decoding it.
struct RequestShape: Sendable {
    /// The most elements of a request, at all depths together. An element is an entry of a list or a map, a nested
    /// message, or a field that this version does not know. A request that exceeds this or one of the next two limits
    /// gets RESOURCE_EXHAUSTED; a ProduceStream first answers its earlier batches.
    static let elementsMax: Int = 250_000
    /// The most fields of a request. A field may be sent again and again, which takes time but no memory.
    static let fieldsMax: Int = 8 * elementsMax
    /// The most nested messages of one message, outside its lists. The decoder merges those of one field, and may copy
    /// the earlier ones each time.
    static let nestedMax: Int = 16
    /// A request of at most this size is cheap whatever it holds, and is not checked.
    static let uncheckedBytesMax: Int = 16 * 1024

    private enum Kind: Sendable {
        case unknown
        /// One number, text or run of bytes.
        case single
        case message(RequestShape)
        /// A list of messages, or a map.
        case messages(RequestShape)
        case texts
        case varints
        case fixedNumbers(bytes: Int)
    }

    private struct Tally {
        var elements: Int = 0
        var fields: Int = 0
    }

    /// By field number. Numbers beyond the end are unknown.
    private var kinds: [Kind] = []

    /// Refuses an encoded request that would cost too much to decode. Malformed bytes are left to the decoder.
    /// - Parameter path: the method, as in `/strata.v1.LogBroker/Produce`.
    /// - Throws: RESOURCE_EXHAUSTED with the code of a message that is too large.
    /// - Complexity: O(fields), and it stops at the first limit. The content of texts and bytes is not read.
    static func check(_ request: [UInt8], to path: String) throws(RPCError) {
        guard request.count > uncheckedBytesMax else { return }
        var tally = Tally()
        // Nothing is kept of the buffer.
        try request.span.bytes.withUnsafeBytes { (bytes) throws(RPCError) in
            try (byPath[path] ?? RequestShape()).count(bytes, into: &tally)
        }
    }

    private func count(_ message: UnsafeRawBufferPointer, into tally: inout Tally) throws(RPCError) {
        var nested = 0
        var reader = ProtobufReader(message)
        while let field = reader.nextField() {
            tally.fields += 1
            let kind = field < UInt64(kinds.count) ? kinds[Int(field)] : .unknown
            switch kind {
            case .single: break
            case .unknown, .texts: tally.elements += 1
            case .message(let shape):
                nested += 1
                guard nested <= Self.nestedMax else { throw Self.tooMany(Self.nestedMax, "copies of a nested message") }
                tally.elements += 1
                try shape.count(reader.content, into: &tally)
            case .messages(let shape):
                tally.elements += 1
                try shape.count(reader.content, into: &tally)
            case .varints: tally.elements += max(Self.varintCount(in: reader.content), 1)
            case .fixedNumbers(let width): tally.elements += max(reader.content.count / width, 1)
            }
            guard tally.elements <= Self.elementsMax else {
                throw Self.tooMany(Self.elementsMax, "elements (records, headers, names and the like)")
            }
            guard tally.fields <= Self.fieldsMax else { throw Self.tooMany(Self.fieldsMax, "fields") }
        }
    }

    /// Counts the numbers of a packed list, up to the first one beyond the limit.
    private static func varintCount(in bytes: UnsafeRawBufferPointer) -> Int {
        var count = 0
        for byte in bytes where byte < 0x80 {
            count += 1
            if count > elementsMax { break }
        }
        return count
    }

    private static func tooMany(_ limit: Int, _ what: String) -> RPCError {
        RPCError(
            code: .resourceExhausted,
            message: "the message has too many \(what); at most \(limit) are allowed, send smaller ones",
            metadata: [StatusMetadata.errorCode: "\(Strata_V1_ErrorCode.errorMessageTooLarge.rawValue)"])
    }
}

// MARK: - From the descriptors

extension RequestShape {
    private typealias Types = [String: Google_Protobuf_DescriptorProto]

    /// The shape of each method's request, by the method's path.
    static let byPath: [String: RequestShape] = {
        guard let set = try? Google_Protobuf_FileDescriptorSet(serializedBytes: ProtocolDescriptors.fileSet) else {
            preconditionFailure("the descriptors that are compiled into the program can't be parsed")
        }
        var types: Types = [:]
        for file in set.file { declare(file.messageType, in: ".\(file.package)", into: &types) }
        var shapes: [String: RequestShape] = [:]
        // etcd's requests contain their own type. Their module reads them, with limits of its own.
        for file in set.file where !EtcdMethod.packages.contains(file.package) {
            for service in file.service {
                for method in service.method {
                    let path = "/\(file.package).\(service.name)/\(method.name)"
                    shapes[path] = shape(of: method.inputType, in: types)
                }
            }
        }
        // Reflection's older name has no descriptor.
        for method in ReflectionGRPCService.methods {
            shapes["/" + method.fullyQualifiedMethod] = shape(
                of: ".grpc.reflection.v1.ServerReflectionRequest", in: types)
        }
        return shapes
    }()

    private static func declare(
        _ messages: [Google_Protobuf_DescriptorProto], in scope: String, into types: inout Types
    ) {
        for message in messages {
            let name = "\(scope).\(message.name)"
            types[name] = message
            declare(message.nestedType, in: name, into: &types)
        }
    }

    /// No request contains its own type, so this recursion ends, and it bounds the depth of `count(_:into:)`.
    private static func shape(of name: String, in types: Types) -> RequestShape {
        let fields = types[name]?.field ?? []
        let highest = fields.map { $0.number }.max() ?? 0
        var result = RequestShape()
        result.kinds = [Kind](repeating: .unknown, count: Int(highest) + 1)
        for field in fields { result.kinds[Int(field.number)] = kind(of: field, in: types) }
        return result
    }

    private static func kind(of field: Google_Protobuf_FieldDescriptorProto, in types: Types) -> Kind {
        guard field.label == .repeated else {
            return field.type == .message ? .message(shape(of: field.typeName, in: types)) : .single
        }
        switch field.type {
        case .message: return .messages(shape(of: field.typeName, in: types))
        case .string, .bytes: return .texts
        case .fixed32, .sfixed32, .float: return .fixedNumbers(bytes: 4)
        case .fixed64, .sfixed64, .double: return .fixedNumbers(bytes: 8)
        default: return .varints
        }
    }
}
