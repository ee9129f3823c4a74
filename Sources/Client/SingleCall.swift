// A unary call that also reports whether the request may have been sent. That decides whether a write can be retried,
// and gRPC's own unary call does not report it.
internal import GRPCCore
internal import GRPCProtobuf
internal import SwiftProtobuf

extension GRPCClient {
    /// Sends one request as a client stream, which is a unary call on the wire.
    /// - Parameter sent: set before the first byte can leave.
    func once<Request: Message, Response: Message>(
        _ request: Request, _ method: MethodDescriptor, options: CallOptions, sent: SentFlag
    ) async throws -> Response {
        // gRPC runs the producer only when it has a stream on a connection: a call that fails before is certainly not
        // sent.
        let outgoing = StreamingClientRequest<Request> { writer in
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
}
