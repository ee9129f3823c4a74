// The gRPC listener as a service: clients' and peers' calls on one port. Peer streams never end by themselves, so a
// graceful stop gives running calls a moment and then closes what is left.
package import Cluster
package import EtcdFrontEnd
package import FrontEndKit
package import GRPCCore
package import Logging
package import ServerConfig
import ServiceLifecycle

package struct GRPCListener: Service {
    /// How long running calls may go on after a stop was asked for. Then their connections are closed.
    static let gracePeriod = Duration.milliseconds(300)
    /// How long to wait for calls after closing their connections. Remaining calls end with the process.
    private static let closingPeriod = Duration.seconds(2)

    private let address: ListenAddress
    private let services: [any RegistrableRPCService]
    private let layer: RequestLayer
    private let operations: GRPCOperations
    private let connections: ConnectionMetrics
    private let diagnostics: Diagnostics
    private let logger: Logger
    private let access: AccessInterceptor
    private let etcd: EtcdService?
    private let others: [any SharedPortProtocol]

    /// - Parameters:
    ///   - layer: serves `KeyValue`, which is not among the `services`.
    ///   - etcd: serves etcd's API; without it those calls are UNIMPLEMENTED.
    ///   - others: the protocols that share the port.
    package init(
        address: ListenAddress, services: [any RegistrableRPCService], layer: RequestLayer, operations: GRPCOperations,
        connections: ConnectionMetrics, diagnostics: Diagnostics, logger: Logger, access: AccessInterceptor,
        etcd: EtcdService? = nil, others: [any SharedPortProtocol] = []
    ) {
        self.address = address
        self.services = services
        self.layer = layer
        self.operations = operations
        self.connections = connections
        self.diagnostics = diagnostics
        self.logger = logger
        self.access = access
        self.etcd = etcd
        self.others = others
    }

    /// Binds the address. The services answer once the server is served.
    func bind() async throws -> (transport: GRPCTransport, server: GRPCServer<GRPCTransport>) {
        let keys = KeyMethods(
            layer: layer, authenticator: access.authenticator, operations: operations.keys, tracer: operations.tracer)
        let produce = services.lazy.compactMap { $0 as? BrokerGRPCService }.first.map {
            ProduceMethods(batches: $0.batches, requests: access.requests)
        }
        let transport = try await GRPCTransport(
            address: address, keys: keys, etcd: etcd, produce: produce, diagnostics: diagnostics, metrics: connections,
            gate: access.authenticator.connections, others: others)
        let interceptors = operations.interceptors + access.pipeline
        return (transport, GRPCServer(transport: transport, services: services, interceptorPipeline: interceptors))
    }

    package func run() async throws {
        let (transport, server) = try await bind()
        logger.info("gRPC is listening", metadata: ["address": "\(address)"])
        let (serving, served) = AsyncStream<Result<Void, any Error>>.makeStream()
        // The task is unstructured, so that a call which does not end can't keep the node from stopping.
        Task(executorPreference: GRPCServerSettings.executor) {
            do { served.yield(.success(try await server.serve())) } catch { served.yield(.failure(error)) }
        }
        let end = await withTaskGroup(of: Result<Void, any Error>?.self) { group in
            group.addTask { await serving.first { _ in true } }
            group.addTask {
                try? await gracefulShutdown()
                transport.beginGracefulShutdown()
                try? await Task.sleep(for: Self.gracePeriod)
                transport.close()
                try? await Task.sleep(for: Self.closingPeriod)
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
        try end?.get()
    }
}
