// The HTTP front end as a service: Hummingbird with our routes, bound to one address. It starts listening when it is
// run and ends, after the requests in flight, when the group that runs it shuts down.
package import Cluster
package import EtcdFrontEnd
package import FrontEndKit
import Hummingbird
import HummingbirdCore
package import Logging
package import NIOCore
import NIOHTTPTypes
package import ServerConfig
import ServiceLifecycle
package import StrataNode

/// An HTTP listener over a store.
package struct HTTPServer: Service {
    /// The limit of open connections; more wait in the kernel's queue. Watches can't take all of them.
    static let connectionsMax = 30_000
    /// The idle time after which a connection is closed.
    static let idleSecondsMax: Int64 = 120

    private let address: ListenAddress
    private let watchStreams: HTTPWatches
    private let application: Application<RouterResponder<HTTPRequestContext>>

    /// - Parameters:
    ///   - diagnostics: told when connections can't be accepted.
    ///   - routes: each adds the routes of another part of the server.
    ///   - requests: counts what clients do.
    ///   - addresses: where clients reach this node, for `/status`.
    ///   - etcd: serves etcd's JSON gateway.
    ///   - metrics: makes the text of `/metrics`; called on Swift's thread pool.
    ///   - onListening: called once with the bound port; useful with port 0.
    package init(
        address: ListenAddress, layer: RequestLayer, node: any NodeStatusService,
        hashes: ServiceHandle<any StateHashService>, cluster: any ClusterReports,
        group: any EventLoopGroup, diagnostics: Diagnostics = Diagnostics(), logger: Logger,
        authenticator: Authenticator, routes: [(HTTPRouteTable) -> Void] = [],
        requests: RequestMetrics = RequestMetrics(), addresses: [(listener: String, address: String)] = [],
        connections: ConnectionGate = ConnectionGate(), exposure: Exposure? = nil, etcd: EtcdService? = nil,
        metrics: @escaping @Sendable () -> String,
        onListening: @escaping @Sendable (Int) async -> Void = { _ in }
    ) {
        self.address = address
        let configuration = ApplicationConfiguration(
            address: .hostname(address.host, port: address.port), backlog: 1024,
            availableConnectionsDelegate: .maximum(Self.connectionsMax, logger: logger))
        let operations = HTTPOperations(requests)
        watchStreams = HTTPWatches(layer: layer, node: node, budget: connections.output)
        let handlers = HTTPRoutes(
            layer: layer, node: node, hashes: hashes, cluster: cluster, metrics: metrics,
            operations: operations, authenticator: authenticator, addresses: addresses, exposure: exposure,
            watchStreams: watchStreams)
        application = Application(
            responder: handlers.responder { table in for add in routes { add(table) } },
            server: HTTPServerBuilder { responder in
                HTTPConnections(responder: responder, metrics: requests.http, gate: connections, etcd: etcd) {
                    connection, loop in
                    DirectKeyRoutes(
                        requests: layer.requests(on: loop), operations: operations.keys, authenticator: authenticator,
                        connection: connection)
                }
            },
            configuration: configuration,
            onServerRunning: { channel in
                // Fails only on a channel that is closed already.
                try? await AcceptPause.install(on: channel, listener: "HTTP", diagnostics: diagnostics).get()
                await onListening(channel.localAddress?.port ?? 0)
            },
            eventLoopGroupProvider: .shared(group), logger: logger)
    }

    /// Serves until shutdown.
    /// - Throws: `CommandError` with a message that names the address, when it can't be bound.
    package func run() async throws {
        do {
            try await application.run()
            await watchStreams.waitForEnds()
        } catch let error as IOError {
            throw address.unusable(by: "HTTP", because: error, option: "--http")
        }
    }
}

/// Hummingbird's HTTP/1 with ``HTTPConnectionHandler`` and ``RouteDispatcher`` on every connection.
private struct HTTPConnections: ServerChildChannel {
    let responder: HTTPChannelHandler.Responder
    let metrics: ConnectionMetrics
    let gate: ConnectionGate
    let etcd: EtcdService?
    let keyRoutes: @Sendable (AcceptedConnection, any EventLoop) -> DirectKeyRoutes

    /// Takes the place of Hummingbird's own setup, which can't be given another decoder.
    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<HTTP1Channel.Value> {
        channel.eventLoop.makeCompletedFuture {
            let pipeline = channel.pipeline.syncOperations
            // A connection keeps its first buffer, also as an idle watch. The buffer grows with the requests.
            try channel.syncOptions?.setOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 64, initial: 256, maximum: 65_536))
            try ConnectionMeter.install(on: channel, metrics)
            let connection = try gate.accept(channel, on: .http)
            let keys = keyRoutes(connection, channel.eventLoop)
            try pipeline.addHandlers(
                RequestDecoder.handlers(for: connection, gate: gate, keys: keys, etcd: etcd, logger: logger))
            let lent = try pipeline.handler(type: RouteDispatcher.self).lend(channel)
            return try HTTP1Channel.Value(
                wrappingChannelSynchronously: lent, configuration: .init(isOutboundHalfClosureEnabled: true))
        }
    }

    func handle(value: HTTP1Channel.Value, logger: Logger) async {
        guard let lent = value.channel as? LentChannel else { preconditionFailure("the setup lends every channel") }
        let http = HTTP1Channel { [responder] (request, writer: consuming ResponseWriter, _) in
            // Requests that were pipelined behind a watch can get no answer, so they must not run.
            if lent.isLent { try await responder(request, writer, lent.socket) }
        }
        await http.handle(value: value, logger: logger)
    }
}
