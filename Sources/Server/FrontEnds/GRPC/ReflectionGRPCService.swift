// Server reflection: tells grpcurl, Postman and the like which services there are and what their messages look like, so
// that nobody needs the .proto files. It answers from compiled descriptors and never asks the node.
import Cluster
import Foundation
import GRPCCore
import GRPCProtobuf
import StrataProtocol
import SwiftProtobuf

/// `grpc.reflection.v1.ServerReflection`, also under its older name.
package struct ReflectionGRPCService: RegistrableRPCService {
    /// Older tools know only the second; the messages are the same.
    private static let names = ["grpc.reflection.v1.ServerReflection", "grpc.reflection.v1alpha.ServerReflection"]
    static let methods = names.map { MethodDescriptor(fullyQualifiedService: $0, method: "ServerReflectionInfo") }

    let files: DescriptorIndex

    package init(files: DescriptorIndex) {
        self.files = files
    }

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        for method in Self.methods {
            router.registerHandler(
                forMethod: method,
                deserializer: ProtobufDeserializer<Grpc_Reflection_V1_ServerReflectionRequest>(),
                serializer: ProtobufSerializer<Grpc_Reflection_V1_ServerReflectionResponse>()
            ) { request, _ in
                StreamingServerResponse { writer in
                    for try await question in request.messages { try await writer.write(files.answer(question)) }
                    return [:]
                }
            }
        }
    }
}

/// An index of compiled .proto files by file name and by symbol.
package struct DescriptorIndex: Sendable {
    private struct File: Sendable {
        var bytes: Data
        var imports: [String]
    }

    private var files: [String: File] = [:]
    /// The file that declares a service, a method or a type, by its full name.
    private var declared: [String: String] = [:]
    /// Full names, sorted.
    package private(set) var services: [String] = []

    /// Indexes the program's own `google.protobuf.FileDescriptorSet`.
    /// - Throws: if it can't be parsed.
    package init() throws {
        for file in try Google_Protobuf_FileDescriptorSet(serializedBytes: ProtocolDescriptors.fileSet).file {
            files[file.name] = File(bytes: try file.serializedData(), imports: file.dependency)
            for message in file.messageType { declare(message, in: file.package, file.name) }
            for type in file.enumType { declared["\(file.package).\(type.name)"] = file.name }
            for service in file.service {
                let name = "\(file.package).\(service.name)"
                services.append(name)
                declared[name] = file.name
                for method in service.method { declared["\(name).\(method.name)"] = file.name }
            }
        }
        services.sort()
    }

    private mutating func declare(_ message: Google_Protobuf_DescriptorProto, in scope: String, _ file: String) {
        let name = "\(scope).\(message.name)"
        declared[name] = file
        for type in message.enumType { declared["\(name).\(type.name)"] = file }
        for nested in message.nestedType { declare(nested, in: name, file) }
    }

    /// A file and all that it imports, each once.
    private func withImports(_ name: String) -> [Data] {
        var found = [name]
        var next = 0
        while next < found.count {
            for name in files[found[next]]?.imports ?? [] where !found.contains(name) { found.append(name) }
            next += 1
        }
        return found.compactMap { files[$0]?.bytes }
    }

    func answer(
        _ question: Grpc_Reflection_V1_ServerReflectionRequest
    ) -> Grpc_Reflection_V1_ServerReflectionResponse {
        var answer = Grpc_Reflection_V1_ServerReflectionResponse()
        answer.validHost = question.host
        answer.originalRequest = question
        func describe(_ file: String?, _ what: String) {
            if let file, files[file] != nil {
                answer.fileDescriptorResponse.fileDescriptorProto = withImports(file)
            } else {
                refuse(.notFound, "there is no \(what)")
            }
        }
        func refuse(_ code: RPCError.Code, _ message: String) {
            answer.errorResponse.errorCode = Int32(code.rawValue)
            answer.errorResponse.errorMessage = message
        }
        switch question.messageRequest {
        case .listServices:
            answer.listServicesResponse.service = services.map { name in .with { $0.name = name } }
        case .fileByFilename(let name): describe(name, "file '\(name.excerpt)'")
        case .fileContainingSymbol(let name): describe(declared[name], "service, method or type '\(name.excerpt)'")
        case .fileContainingExtension, .allExtensionNumbersOfType: refuse(.notFound, "there are no extensions")
        case nil: refuse(.invalidArgument, "the request asks for nothing that this server knows")
        }
        return answer
    }
}
