// The RESP front end as a service: binds, serves, and on shutdown lets every connection answer what is in flight.
import Cluster
import KeyValue
import Logging
import NIOCore
import ServiceLifecycle

struct RESPListener: Service {
    let address: ListenAddress
    let store: any KeyValueService
    let status: any NodeStatusService
    let group: any EventLoopGroup
    let requests: RequestMetrics
    let diagnostics: Diagnostics
    var connections = ConnectionGate()
    var authenticator = Authenticator.off
    let logger: Logger

    func run() async throws {
        let server = try await RESPServer.start(
            host: address.host, port: address.port, group: group, service: store, status: status,
            requests: requests, diagnostics: diagnostics, gate: connections, authenticator: authenticator)
        logger.info("RESP is listening", metadata: ["port": "\(server.port)"])
        try? await gracefulShutdown()
        await server.close()
    }
}
