// A client sends its requests and closes without reading, so the first answer meets a reset. All requests must run.
import Cluster
import KafkaProtocol
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import PeerNetworking
import ServerRuntime
import SuiteTraits
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit
@testable import KafkaFrontEnd
@testable import RESPFrontEnd
@testable import ServerConfig

@Suite(.exclusive) struct ClosedClientTests {
    private final class Counter: Sendable {
        let value: Atomic<Int> = Atomic(0)
    }

    /// Closes the socket itself, so TLS says no goodbye.
    private func sendAndClose(_ bytes: ByteBuffer, to port: Int, withTLS: Bool = false) async throws {
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.certificateVerification = .none
        let tls = try NIOSSLContext(configuration: configuration)
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    guard withTLS else { return }
                    let handler = try NIOSSLClientHandler(context: tls, serverHostname: nil)
                    try channel.pipeline.syncOperations.addHandler(handler)
                }
            }
            .connect(host: "127.0.0.1", port: port).get()
        try await channel.writeAndFlush(bytes)
        try await channel.eventLoop.submit {
            let context = try? channel.pipeline.syncOperations.context(handlerType: NIOSSLClientHandler.self)
            if let context { context.close(promise: nil) } else { channel.close(promise: nil) }
        }.get()
        try await channel.closeFuture.get()
    }

    @Test(arguments: [false, true]) func redisCommandsRun(withTLS: Bool) async throws {
        let (users, store, authority) = (try await FakeUsers(), FakeStore(), try IssuingAuthority())
        let certificates = withTLS ? try NodeCertificates(authority.issue("n1"), node: "n1") : nil
        let gate = ConnectionGate(
            certificates: certificates, isSecured: withTLS, memory: MemoryBudget(totalBytes: 4 << 30))
        let table = users.authenticator().table()
        let authenticator = Authenticator(
            AccessSettings(mode: .require), connections: gate, hasher: users.hasher, table: { table })
        let server = try await RESPServer.start(
            host: "127.0.0.1", port: 0, group: .ofTests, layer: store.layer, status: FakeNode(), gate: gate,
            authenticator: authenticator)
        // The answers to the reads fill the channel many times.
        store.set("a/large", Array(repeating: 1, count: 1_500_000))
        let others = "GET a/large\r\nMULTI\r\nSET a/queued x\r\nEXEC\r\nEVAL \"return 1\" 0\r\n"
        let commands = (0..<20).map { "SET a/\($0) x\r\n" + others }.joined()
        store.stall()
        let bytes = ByteBuffer(string: "AUTH ada secret\r\n" + commands + "SET a/unfinished x")
        try await sendAndClose(bytes, to: server.port, withTLS: withTLS)
        store.thaw()
        #expect(try await until { (0..<20).allSatisfy { store.value("a/\($0)") != nil } })
        #expect(try await until { gate.memory.usedBytes(of: .connections) == 0 && gate.output.usedBytes == 0 })
        await server.close()
        #expect(store.value("a/unfinished") == nil)
    }

    @Test func kafkaProduceRequestsRun() async throws {
        let started = Counter()
        let member = Member(name: "n1", incarnation: "a", address: "127.0.0.1:1")
        let node = ServiceGate(directory: PeerDirectory(member: member, expected: 1, formed: nil))
        let services = KafkaServices(
            nodeName: "n1", members: { [] }, cluster: node.describe,
            engine: node.handle { KafkaEngine(broker: $0.broker, groups: $0.consumerGroups) }, inbox: nil,
            settings: KafkaSettings(), metrics: RequestMetrics())
        let produce = KafkaAPI(pipelined: { (_, reply: KafkaReply<ProduceRequest>) in
            started.value.add(1, ordering: .relaxed)
            let loop = try #require(reply.connection.flow.channel).eventLoop
            loop.scheduleTask(in: .milliseconds(20)) { reply.send(ProduceResponse()) }
        })
        let server = KafkaServer(
            services: services, authenticator: .off, logger: Logger(label: "test"), apis: KafkaAPI.session + [produce])
        let listener = try await ListeningChannel.bind(
            host: "127.0.0.1", port: 0, on: .ofTests, name: "test", diagnostics: Diagnostics()
        ) { channel in
            try ConnectionMeter.install(on: channel, ConnectionMetrics())
            let accepted = try server.authenticator.connections.accept(channel, on: .grpc)
            try server.serve(accepted, on: channel, executor: EventLoopExecutor(SocketLoopGroup.ofTests))
        }
        // ApiVersions runs alone, so the next Produce waits in the connection's buffer.
        var bytes = ByteBuffer()
        for _ in 0..<10 {
            bytes.writeImmutableBuffer(
                try KafkaFrame.request(ProduceRequest(), version: 3, correlationID: 1, clientID: "test"))
            bytes.writeImmutableBuffer(
                try KafkaFrame.request(ApiVersionsRequest(), version: 0, correlationID: 2, clientID: "test"))
        }
        try await sendAndClose(bytes, to: try #require(listener.localAddress?.port))
        #expect(try await until { started.value.load(ordering: .relaxed) == 10 })
        try await listener.close()
    }
}
