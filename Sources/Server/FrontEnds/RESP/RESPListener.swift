// The RESP listener: binds, serves, and on shutdown lets every connection answer what is in flight.
package import Cluster
package import FrontEndKit
package import Logging
import NIOCore
package import ServerConfig
import ServiceLifecycle

package struct RESPListener: Sendable {
    private let address: ListenAddress
    private let layer: RequestLayer
    private let status: any NodeStatusService
    private let outlook: NodeOutlook
    private let group: SocketLoopGroup
    private let requests: RequestMetrics
    private let diagnostics: Diagnostics
    private let connections: ConnectionGate
    private let authenticator: Authenticator
    private let logger: Logger

    package init(
        address: ListenAddress, layer: RequestLayer, status: any NodeStatusService, outlook: NodeOutlook,
        group: SocketLoopGroup, requests: RequestMetrics, diagnostics: Diagnostics,
        connections: ConnectionGate = ConnectionGate(), authenticator: Authenticator, logger: Logger
    ) {
        self.address = address
        self.layer = layer
        self.status = status
        self.outlook = outlook
        self.group = group
        self.requests = requests
        self.diagnostics = diagnostics
        self.connections = connections
        self.authenticator = authenticator
        self.logger = logger
    }

    /// - Parameter listening: called once the port is bound.
    package func run(listening: () -> Void) async throws {
        let server = try await RESPServer.start(
            host: address.host, port: address.port, group: group, layer: layer, status: status, outlook: outlook,
            requests: requests, diagnostics: diagnostics, gate: connections, authenticator: authenticator)
        logger.info("RESP is listening", metadata: ["port": "\(server.port)"])
        listening()
        try? await gracefulShutdown()
        await server.close()
    }
}
