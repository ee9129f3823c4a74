// Keys over gRPC, to etcd's v3 API and to Strata. Both get unary calls from the same plain gRPC client, without
// Strata's sessions and retries. The clients of one plan share a connection. Reads are linearizable, which is the
// default of both systems.
import Foundation
import GRPCCore
import GRPCNIOTransportHTTP2
import GRPCProtobuf
import StrataProtocol
import SwiftProtobuf

/// The gRPC service of one system.
package enum GRPCDriver: KeyValueDriver {
    case etcd
    case strata

    private typealias Connection = GRPCClient<HTTP2ClientTransport.Posix>

    private static let etcdPut = MethodDescriptor(fullyQualifiedService: "etcdserverpb.KV", method: "Put")
    private static let etcdRange = MethodDescriptor(fullyQualifiedService: "etcdserverpb.KV", method: "Range")

    /// Talks to the plan's first endpoint, whose host must be an IPv4 address.
    package func run<Workload: ClosedLoopWorkload>(
        _ plan: ClosedLoopPlan, _ workload: Workload
    ) throws(LoadGenError) -> ClosedLoopOutcome<Workload> {
        try Blocking.run {
            let connection = try Self.connection(to: plan.endpoints[0])
            // Not awaited: it may never end if the server has died. Its errors show up in the calls.
            let running = Task { try await connection.runConnections() }
            defer {
                connection.beginGracefulShutdown()
                running.cancel()
            }
            return try await CallLoop(plan, workload).run { try await send($0, on: connection) }
        }
    }

    private static func connection(to address: SocketAddress) throws -> Connection {
        var config = HTTP2ClientTransport.Posix.Config.defaults
        // Coalescing would add up to 100 µs to each call.
        config.connection.flushCoalescing = nil
        return GRPCClient(
            transport: try HTTP2ClientTransport.Posix(
                target: .ipv4(address: address.host, port: Int(address.port)), transportSecurity: .plaintext,
                config: config))
    }

    private func send(_ request: KeyRequest, on connection: Connection) async throws -> KeyAnswer {
        switch (self, request) {
        case (.etcd, .put(let key, let value)):
            let _: Google_Protobuf_Empty = try await connection.call(Self.etcdPut, EtcdRequest(key: key, value: value))
            return .stored
        case (.etcd, .get(let key)):
            let response: EtcdRangeResponse = try await connection.call(Self.etcdRange, EtcdRequest(key: key))
            return response.answer
        case (.strata, .put(let key, let value)):
            var message = Strata_V1_PutRequest()
            message.key = key
            message.value = value
            let _: Strata_V1_PutResponse = try await connection.call(Strata_V1_KeyValue.Method.Put.descriptor, message)
            return .stored
        case (.strata, .get(let key)):
            var message = Strata_V1_GetRequest()
            message.key = key
            let response: Strata_V1_GetResponse = try await connection.call(
                Strata_V1_KeyValue.Method.Get.descriptor, message)
            return response.found ? .found(response.value) : .missing
        }
    }
}

extension GRPCClient {
    fileprivate func call<Request: Message, Response: Message>(
        _ method: MethodDescriptor, _ request: Request
    ) async throws -> Response {
        try await unary(
            request: ClientRequest(message: request), descriptor: method, serializer: ProtobufSerializer<Request>(),
            deserializer: ProtobufDeserializer<Response>(), options: .defaults
        ) { try $0.message }
    }
}
