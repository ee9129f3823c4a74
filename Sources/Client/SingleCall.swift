// A unary call that also reports whether the request may have been sent. That decides whether a write can be retried,
// and gRPC's own unary call does not report it.
internal import GRPCCore
internal import GRPCProtobuf
internal import SwiftProtobuf

extension GRPCClient {
    /// Sends one request as a client stream, which is a unary call on the wire.
    /// - Parameter sent: set before the first byte can leave.
    func once<Request: Message, Response: Message>(
        _ request: Request, _ method: MethodDescriptor, metadata: Metadata = [:], options: CallOptions, sent: SentFlag
    ) async throws -> Response {
        // gRPC runs the producer only when it has a stream on a connection: a call that fails before is certainly not
        // sent.
        let outgoing = StreamingClientRequest<Request>(metadata: metadata) { writer in
            sent.set()
            try await writer.write(request)
        }
        return try await clientStreaming(
            request: outgoing, descriptor: method, serializer: ProtobufSerializer<Request>(),
            deserializer: ProtobufDeserializer<Response>(), options: options
        ) { response in
            try response.message
        }
    }

    /// Sends one request, and passes on each response.
    /// - Parameter request: called when the call has a stream on a connection, and not at all if it fails before.
    func once<Request: Message, Response: Message>(
        _ method: MethodDescriptor, options: CallOptions, request: @escaping @Sendable () -> Request,
        receive: @escaping @Sendable (Response) -> Void
    ) async throws {
        try await bidirectionalStreaming(
            request: StreamingClientRequest<Request> { try await $0.write(request()) }, descriptor: method,
            serializer: ProtobufSerializer<Request>(), deserializer: ProtobufDeserializer<Response>(), options: options
        ) { response in
            for try await message in response.messages { receive(message) }
        }
    }
}
