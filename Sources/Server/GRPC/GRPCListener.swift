// The gRPC listener as a service: clients' and peers' calls on one port. Peer streams never end by themselves, so a
// graceful stop gives running calls a moment and then closes what is left.
import Cluster
import GRPCCore
import GRPCNIOTransportHTTP2
import Logging
import ServiceLifecycle

struct GRPCListener: Service {
    /// How long running calls may go on after a stop was asked for.
    static let gracePeriod = Duration.milliseconds(300)

    let address: ListenAddress
    let services: [any RegistrableRPCService]
    let operations: GRPCOperations
    let connections: ConnectionMetrics
    var gate = ConnectionGate()
    let diagnostics: Diagnostics
    let logger: Logger
    var access = AccessInterceptor(authenticator: .off, rules: GRPCRules())

    /// How long calls may take to end after their connections. What is left then ends with the process.
    private static let closingPeriod = Duration.seconds(2)

    func run() async throws {
        let open = OpenConnections()
        let server = GRPCServer(
            transport: try GRPCServerSettings.transport(
                address: address, diagnostics: diagnostics, connections: connections, open: open, gate: gate),
            services: services, interceptorPipeline: operations.interceptors + access.pipeline)
        let (serving, served) = AsyncStream<Result<Void, any Error>>.makeStream()
        // Nobody's child, because nobody may cancel it: see OpenConnections. Its calls are its children and inherit the
        // executor.
        Task(executorPreference: GRPCServerSettings.executor) {
            do { served.yield(.success(try await server.serve())) } catch { served.yield(.failure(error)) }
        }
        let end = await withTaskGroup(of: Result<Void, any Error>?.self) { group in
            group.addTask { await serving.first { _ in true } }
            group.addTask {
                // A server that is stopped before it listens fails, or never tells its address. So a stop waits for
                // this. Nil when it can't listen, which `serve()` throws.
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
