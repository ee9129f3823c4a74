// The gRPC listener as a service: clients' and peers' calls on one port. Peer streams never end by themselves, so a
// graceful stop gives running calls a moment and then closes what is left.
package import Cluster
package import FrontEndKit
package import GRPCCore
import GRPCNIOTransportHTTP2
package import Logging
package import ServerConfig
import ServiceLifecycle

package struct GRPCListener: Service {
    /// How long running calls may go on after a stop was asked for.
    static let gracePeriod = Duration.milliseconds(300)

    package let address: ListenAddress
    package let services: [any RegistrableRPCService]
    let operations: GRPCOperations
    package let connections: ConnectionMetrics
    var gate: ConnectionGate
    package let diagnostics: Diagnostics
    let logger: Logger
    package var access: AccessInterceptor

    package init(
        address: ListenAddress, services: [any RegistrableRPCService], operations: GRPCOperations,
        connections: ConnectionMetrics, gate: ConnectionGate = ConnectionGate(), diagnostics: Diagnostics,
        logger: Logger, access: AccessInterceptor = AccessInterceptor(authenticator: .off, rules: GRPCRules())
    ) {
        self.address = address
        self.services = services
        self.operations = operations
        self.connections = connections
        self.gate = gate
        self.diagnostics = diagnostics
        self.logger = logger
        self.access = access
    }

    /// How long to wait for calls after closing their connections. Remaining calls end with the process.
    private static let closingPeriod = Duration.seconds(2)

    package func run() async throws {
        let open = OpenConnections()
        let server = GRPCServer(
            transport: try GRPCServerSettings.transport(
                address: address, diagnostics: diagnostics, connections: connections, open: open, gate: gate),
            services: services, interceptorPipeline: operations.interceptors + access.pipeline)
        let (serving, served) = AsyncStream<Result<Void, any Error>>.makeStream()
        // The task is unstructured because it must never be cancelled: see `OpenConnections`. Calls are its children
        // and inherit the executor.
        Task(executorPreference: GRPCServerSettings.executor) {
            do { served.yield(.success(try await server.serve())) } catch { served.yield(.failure(error)) }
        }
        let end = await withTaskGroup(of: Result<Void, any Error>?.self) { group in
            group.addTask { await serving.first { _ in true } }
            group.addTask {
                // Wait until the server listens: if stopped earlier, it fails or never reports its address. If it can't
                // listen, the result is nil and `serve()` throws.
                if (try? await server.listeningAddress) != nil {
                    logger.info("gRPC is listening", metadata: ["address": "\(address)"])
                }
                try? await gracefulShutdown()
                server.beginGracefulShutdown()
                try? await Task.sleep(for: Self.gracePeriod)
                open.closeAll()
                try? await Task.sleep(for: Self.closingPeriod)
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
        do { try end?.get() } catch {
            throw address.unusable(by: "gRPC", because: error, option: "--address")
        }
    }
}
