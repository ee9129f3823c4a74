// The services, methods, fields and enum values of the compiled .proto files.
import StrataProtocol
import SwiftProtobuf

enum Protos {
    static func lines() throws -> Set<String> {
        var lines: [String] = []
        for file in try Google_Protobuf_FileDescriptorSet(serializedBytes: ProtocolDescriptors.fileSet).file {
            for service in file.service {
                for method in service.method {
                    let request = (method.clientStreaming ? "stream " : "") + method.inputType.dropFirst()
                    let response = (method.serverStreaming ? "stream " : "") + method.outputType.dropFirst()
                    lines.append("\(file.package).\(service.name)/\(method.name)(\(request)) returns (\(response))")
                }
            }
            lines += file.messageType.flatMap { fields(of: $0, in: file.package) }
            lines += file.enumType.flatMap { values(of: $0, in: file.package) }
        }
        return Set(lines)
    }

    private static func fields(of message: Google_Protobuf_DescriptorProto, in scope: String) -> [String] {
        let name = "\(scope).\(message.name)"
        var lines = [name]
        for field in message.field {
            var type = field.hasTypeName ? String(field.typeName.dropFirst()) : "\(field.type)"
            if field.label == .repeated {
                type = "repeated \(type)"
            } else if field.proto3Optional {
                type = "optional \(type)"
            } else if field.hasOneofIndex {
                type += " in \(message.oneofDecl[Int(field.oneofIndex)].name)"
            }
            lines.append("\(name).\(field.name) = \(field.number): \(type)")
        }
        lines += message.nestedType.flatMap { fields(of: $0, in: name) }
        return lines + message.enumType.flatMap { values(of: $0, in: name) }
    }

    private static func values(of type: Google_Protobuf_EnumDescriptorProto, in scope: String) -> [String] {
        type.value.map { "\(scope).\(type.name).\($0.name) = \($0.number)" }
    }
}
