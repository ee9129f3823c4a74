// Assembles the services of one node in start order. Later services may use earlier ones. They stop in reverse:
// leadership is handed over first, then the listeners close, then the node stops.
import Cluster
import EtcdFrontEnd
import FileIO
import Foundation
import FrontEndKit
import GRPCFrontEnd
import HTTPFrontEnd
import KafkaFrontEnd
import Logging
import NIOPosix
import PeerNetworking
import RESPFrontEnd
import ServerConfig
import ServerRuntime
import ServiceLifecycle
import WebConsole

struct NodeStack {
    let services: [any Service]

    init(
        configuration: ServerConfiguration, folder: DataFolder, starts: StartRecord, member: Member,
        fileSystem: any FileSystem, certificates: NodeCertificates? = nil, tracer: TraceFile? = nil, logger: Logger
    ) async throws {
        let (runtimeOptions, memory) = (configuration.runtimeOptions, configuration.makeMemoryBudget())
        let connections = ConnectionGate(
            certificates: certificates, isSecured: configuration.isSecured, limits: configuration.connectionLimits,
            memory: memory)
        let metrics = NodeMetrics(
            runtimeOptions: runtimeOptions, connections: connections, exposure: configuration.exposure, tracer: tracer,
            logger: logger)
        let directory = PeerDirectory(
            member: member, expected: configuration.peers.count + 1, isJoining: configuration.isJoining,
            timing: configuration.timing, featureLevel: configuration.featureLevel, run: starts.run,
            knownRuns: starts.peers, formed: folder.identity.cluster, certificates: certificates)
        let runtime = NodeRuntime(logger: logger, metrics: metrics, fileSystem: fileSystem, memory: memory)
        let gate = ServiceGate(directory: directory, needsUsers: configuration.access.mode != .off)
        let authenticator = try Authenticator.ofNode(
            configuration, gate: gate, inbox: runtime.inbox, connections: connections, logger: logger)
        let isRejoining = folder.identity.cluster?.members.count ?? 1 > 1
        let hasPeers = isRejoining || !configuration.peers.isEmpty
        let layer = Self.layer(configuration, gate, metrics, connections, hasPeers: hasPeers)
        let etcd = Self.etcd(configuration, gate, layer, runtime.inbox, metrics, authenticator)
        let fatal = FatalSignal(logger: logger)
        // Bind the peer listener before its port is advertised. A node without peers needs neither it nor their loops.
        var listeners: [any Service] = []
        if runtimeOptions.transport == .tcp, hasPeers {
            let listener = try await TCPPeerListener(
                host: configuration.address.host, port: configuration.peerPort, directory: directory,
                inbox: runtime.inbox, connections: connections, group: PeerLoops.incoming, logger: logger)
            directory.tcpAddress =
                configuration.advertised.addresses[.peers] ?? ListenAddress(host: "", port: listener.port)
            listeners.append(listener)
        }
        let transport = PeerNetwork(
            kind: runtimeOptions.transport, directory: directory, inbox: runtime.inbox,
            logger: logger
        ) { fatal.fail(.refused($0)) }
        let resp = configuration.resp.map { address in
            let listener = RESPListener(
                address: address, layer: layer, status: gate, outlook: gate.outlook(of: configuration, memory: memory),
                group: Self.respLoops, requests: metrics.requests, diagnostics: runtime.inbox.diagnostics,
                connections: connections, authenticator: authenticator, logger: logger)
            return LateListener(delay: isRejoining ? LateListener.standardDelay : .zero) {
                try await listener.run(listening: $0)
            }
        }
        var services: [any Service] = [
            NodeService(
                configuration: configuration, folder: folder, starts: starts, runtime: runtime,
                transport: transport, gate: gate, fileSystem: fileSystem, fatal: fatal, isRejoining: isRejoining,
                late: resp, logger: logger),
            try Self.grpc(configuration, gate, layer, etcd, runtime.inbox, metrics.requests, authenticator, logger),
        ]
        if let audit = authenticator.audit { services.insert(audit, at: 0) }
        services += listeners
        services += Self.http(configuration, gate, layer, etcd, runtime.inbox, metrics, authenticator, logger)
        if let resp { services.append(resp) }
        if let certificates {
            let host = try? ListenAddress(parsing: member.address).host
            services.append(CertificateReload(certificates: certificates, host: host, logger: logger))
            services.append(RemovedPeers(gate: gate, logger: logger))
        }
        if configuration.access.mode == .off {
            services.append(UnguardedUsers(settings: configuration.access, gate: gate, logger: logger))
        }
        services.append(RefusalReport(requests: metrics.requests, logger: logger))
        services.append(HandoverService(gate: gate, runtime: runtime, logger: logger))
        self.services = services
    }

    private static let respLoops: SocketLoopGroup = SocketLoopGroup(name: "strata-resp")

    /// The request layer. Only the loops of RESP may sync the log, because the others answer probes.
    private static func layer(
        _ configuration: ServerConfiguration, _ gate: ServiceGate, _ metrics: NodeMetrics,
        _ connections: ConnectionGate, hasPeers: Bool
    ) -> RequestLayer {
        let respSyncs = configuration.loopSyncs && configuration.resp != nil && !hasPeers
        return RequestLayer(
            timer: metrics.requests.stages, output: connections.output,
            syncingLoops: respSyncs ? respLoops : nil, store: gate.keyValue)
    }

    /// etcd's API, which both the gRPC and the HTTP listener serve.
    private static func etcd(
        _ configuration: ServerConfiguration, _ gate: ServiceGate, _ layer: RequestLayer, _ inbox: HostInbox,
        _ metrics: NodeMetrics, _ authenticator: Authenticator
    ) -> EtcdService {
        EtcdService(
            node: EtcdNode(gate: gate, keepsHistory: configuration.keepsHistory), layer: layer,
            authenticator: authenticator, metrics: metrics.requests, settings: configuration.etcd,
            exposition: exposition(gate, inbox, metrics, authenticator))
    }

    /// The answer to `GET /metrics`.
    private static func exposition(
        _ gate: ServiceGate, _ inbox: HostInbox, _ metrics: NodeMetrics, _ authenticator: Authenticator
    ) -> @Sendable () -> String {
        {
            metrics.exposition(gate: gate, host: inbox.counters, diagnostics: inbox.diagnostics)
                + authenticator.exposition()
        }
    }

    /// The HTTP listener and the services behind its routes; nothing if the node has no such listener.
    private static func http(
        _ configuration: ServerConfiguration, _ gate: ServiceGate, _ layer: RequestLayer, _ etcd: EtcdService,
        _ inbox: HostInbox, _ metrics: NodeMetrics, _ authenticator: Authenticator, _ logger: Logger
    ) -> [any Service] {
        guard let address = configuration.http else { return [] }
        let console = Console(configuration, gate: gate, metrics: metrics)
        let token =
            authenticator.mode == .off
            ? nil : BootstrapToken(data: configuration.data, authenticator: authenticator, logger: logger)
        let users = UserRoutes(service: gate.handle { $0.access }, authenticator: authenticator, bootstrapToken: token)
        // Like the other groups of loops, it runs until the process ends.
        let loops =
            configuration.httpThreads == configuration.threads
            ? .singleton : MultiThreadedEventLoopGroup(numberOfThreads: configuration.httpThreads)
        let server = HTTPServer(
            address: address, layer: layer, node: gate, hashes: gate.handle { $0.stateHash }, cluster: gate,
            group: loops, diagnostics: inbox.diagnostics, logger: logger,
            authenticator: authenticator, routes: [console.addRoutes, users.add], requests: metrics.requests,
            addresses: configuration.advertisedAddresses, connections: authenticator.connections,
            exposure: configuration.exposure, etcd: etcd,
            metrics: exposition(gate, inbox, metrics, authenticator),
            onListening: { logger.info("HTTP is listening", metadata: ["port": "\($0)"]) })
        var services: [any Service] = [server, console]
        if let token { services.append(token) }
        return services
    }

    /// The listener of clients' and peers' calls.
    private static func grpc(
        _ configuration: ServerConfiguration, _ gate: ServiceGate, _ layer: RequestLayer, _ etcd: EtcdService,
        _ inbox: HostInbox, _ requests: RequestMetrics, _ authenticator: Authenticator, _ logger: Logger
    ) throws -> GRPCListener {
        let connections = authenticator.connections
        let operations = GRPCOperations(requests)
        let descriptors = try DescriptorIndex()
        var others: [any SharedPortProtocol] = [SharedPortHTTP(etcd: etcd, logger: logger)]
        if let server: KafkaServer = kafka(configuration, gate, inbox, requests, authenticator, logger) {
            others.append(server)
        }
        return GRPCListener(
            address: configuration.address,
            services: [
                PeerService(directory: gate.directory, inbox: inbox, connections: connections, logger: logger),
                BrokerGRPCService(broker: gate.handle { $0.broker }, inbox: inbox, operations: operations),
                AdminGRPCService(
                    broker: gate.handle { $0.broker }, cluster: gate.administration,
                    requests: requests, node: { gate.details(of: configuration) }),
                TransactionsGRPCService(transactions: gate.handle { $0.consumerGroups }, operations: operations),
                GroupsGRPCService(groups: gate.handle { $0.consumerGroups }, operations: operations),
                BackupGRPCService(backups: gate.handle { $0.backups }, transactions: gate.handle { $0.consumerGroups }),
                HealthGRPCService(node: gate, services: descriptors.services),
                ReflectionGRPCService(files: descriptors),
            ],
            layer: layer, operations: operations, connections: requests.grpc, diagnostics: inbox.diagnostics,
            logger: logger,
            access: AccessInterceptor(authenticator: authenticator, requests: ServiceAdmission { gate.topicName($0) }),
            etcd: etcd, others: others)
    }

    /// Kafka's protocol, which shares the gRPC listener; nil if it is turned off.
    private static func kafka(
        _ configuration: ServerConfiguration, _ gate: ServiceGate, _ inbox: HostInbox, _ requests: RequestMetrics,
        _ authenticator: Authenticator, _ logger: Logger
    ) -> KafkaServer? {
        guard configuration.kafka.isEnabled else { return nil }
        let services = KafkaServices(
            nodeName: gate.directory.member.name, members: { gate.directory.view.members.map(\.memberAddress) },
            cluster: gate.describe, engine: gate.handle { KafkaEngine(broker: $0.broker, groups: $0.consumerGroups) },
            inbox: inbox, settings: configuration.kafka, metrics: requests,
            dataFolder: URL(fileURLWithPath: configuration.data).path)
        return KafkaServer(services: services, authenticator: authenticator, logger: logger)
    }
}
