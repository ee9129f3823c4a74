// A method that takes requests and never answers. It replaces the method of a fake node.
import GRPCCore
import GRPCProtobuf
import SwiftProtobuf
import Synchronization

final class SilentService: RegistrableRPCService {
    private typealias AnyMessage = Google_Protobuf_Empty

    private let method: MethodDescriptor
    private let arrived = Mutex<[Metadata]>([])

    init(_ method: MethodDescriptor) {
        self.method = method
    }

    /// The metadata of each call whose first message has arrived.
    var calls: [Metadata] { arrived.withLock { $0 } }

    func registerMethods<Transport: ServerTransport>(with router: inout RPCRouter<Transport>) {
        router.registerHandler(
            forMethod: method, deserializer: ProtobufDeserializer<AnyMessage>(),
            serializer: ProtobufSerializer<AnyMessage>()
        ) { request, context -> StreamingServerResponse<AnyMessage> in
            var messages = request.messages.makeAsyncIterator()
            if try await messages.next() != nil { self.arrived.withLock { $0.append(request.metadata) } }
            throw await context.hang()
        }
    }
}

extension ServerContext {
    /// Waits until the client gives the call up.
    func hang() async -> RPCError {
        try? await cancellation.cancelled
        return RPCError(code: .cancelled, message: "the call was given up")
    }
}
