// A client of any protocol for ``ConnectionCasesTests``. Its one request reads a value, and it counts the values that
// come back.
import Cluster
import HTTPTypes
import KafkaProtocol
import Logging
import NIOCore
import NIOEmbedded
import NIOHTTPTypes
import NIOPosix
import ServerRuntime
import Synchronization
import TestSupport
import Testing

@testable import FrontEndKit
@testable import GRPCFrontEnd
@testable import HTTPFrontEnd
@testable import KafkaFrontEnd
@testable import KeyValue
@testable import PeerNetworking
@testable import RESPFrontEnd
@testable import ServerConfig

enum ClientProtocol: CaseIterable {
    case resp, http, kafka, grpc

    /// The end of a gRPC connection's input is the end of the connection.
    var allowsHalfClose: Bool { self != .grpc }
}

final class CaseClient {
    fileprivate static let mark = "<the value>"
    private static let key = "a/" + String(repeating: "k", count: 40)

    let users: FakeUsers
    let store: OneValueStore
    let socket = CaseSocket()
    let gate: ConnectionGate
    private let spoken: ClientProtocol
    private let channel = NIOAsyncTestingChannel()
    private var requestCount = 0

    /// Signs in, and has one answer, which is not counted.
    init(_ spoken: ClientProtocol, valueBytes: Int = 0) async throws {
        self.spoken = spoken
        users = try await FakeUsers()
        store = OneValueStore(value: Self.mark + String(repeating: "v", count: valueBytes))
        let authenticator = users.authenticator()
        gate = authenticator.connections
        let accepted = try await channel.testingEventLoop.executeInContext { [channel, socket, store] in
            try channel.pipeline.syncOperations.addHandler(socket)
            return try Self.serve(spoken, on: channel, store, authenticator)
        }
        try await channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1))
        _ = await authenticator.identify(authorization, on: accepted)
        try await send(greeting())
        try await ask()
        try await expect { $0.answerCount == 1 }
        socket.forget()
    }

    deinit { channel.close(promise: nil) }

    var answerCount: Int { socket.markCount }
    var isClosed: Bool { !channel.isActive }
    private var authorization: String { "Bearer " + users.token.text }

    /// Sends a request, and returns its last bytes if it leaves them out.
    @discardableResult
    func ask(leavingOut count: Int = 0) async throws -> [UInt8] {
        requestCount += 1
        let (head, body) = try request()
        try await send(head)
        try await send(body: body.dropLast(count), isLast: count == 0)
        return body.suffix(count)
    }

    func send(body: [UInt8], isLast: Bool) async throws {
        try await send(spoken == .grpc ? frame(.data, flags: isLast ? 1 : 0, on: 2 * requestCount - 1, body) : body)
    }

    func closeSending() async throws {
        try await run { [spoken] channel in
            guard spoken.allowsHalfClose else { return channel.close(promise: nil) }
            channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
    }

    func stopNode() async throws { try await run { $0.pipeline.fireUserInboundEventTriggered(ConnectionDrain()) } }

    func wait(seconds: Int) async { await channel.testingEventLoop.advanceTime(by: .seconds(Int64(seconds))) }

    func expect(_ condition: (CaseClient) -> Bool, sourceLocation: SourceLocation = #_sourceLocation) async throws {
        let isReached = try await until {
            await channel.testingEventLoop.run()
            return condition(self)
        }
        try #require(isReached, sourceLocation: sourceLocation)
    }

    private func send(_ bytes: [UInt8]) async throws {
        try await run { channel in
            guard channel.isActive, !bytes.isEmpty else { return }
            channel.pipeline.fireChannelRead(ByteBuffer(bytes: bytes))
            channel.pipeline.fireChannelReadComplete()
        }
    }

    private func run(_ body: @escaping @Sendable (NIOAsyncTestingChannel) -> Void) async throws {
        try await channel.testingEventLoop.executeInContext { [channel] in body(channel) }
        await channel.testingEventLoop.run()
    }

    // MARK: The protocols

    private func greeting() throws -> [UInt8] {
        switch spoken {
        case .resp: return Array("AUTH \(users.token.text)\r\n".utf8)
        case .http: return []
        case .grpc:
            return Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + frame(.settings) + frame(.settings, flags: 1)
        case .kafka:
            var (handshake, signIn) = (SaslHandshakeRequest(), SaslAuthenticateRequest())
            (handshake.mechanism, signIn.authBytes) = ("PLAIN", Array("\0ada\0\(users.token.text)".utf8))
            return try kafkaFrame(handshake, version: 1) + kafkaFrame(signIn, version: 1)
        }
    }

    private func request() throws -> (head: [UInt8], body: [UInt8]) {
        switch spoken {
        case .resp: return ([], Array(SteppedRedis.encode(["GET", Self.key]).utf8))
        case .kafka: return ([], try kafkaFrame(ProduceRequest(), version: 3))
        case .http:
            let head = "GET /get?key=\(Self.key) HTTP/1.1\r\nHost: localhost\r\nAuthorization: \(authorization)\r\n"
            return (Array((head + "Content-Length: 40\r\n\r\n").utf8), Array(repeating: 0x20, count: 40))
        case .grpc:
            let fields = [
                (":method", "POST"), (":path", "/strata.v1.KeyValue/Get"), ("content-type", "application/grpc"),
                ("authorization", authorization),
            ]
            let block: [UInt8] = fields.flatMap { [0] + Self.counted($0) + Self.counted($1) }
            let message = ByteBuffer(message: [0x0a] + Self.counted(Self.key))
            return (frame(.headers, flags: 4, on: 2 * requestCount - 1, block), Array(buffer: message))
        }
    }

    private static func counted(_ text: String) -> [UInt8] { [UInt8(text.utf8.count)] + text.utf8 }

    private func frame(_ kind: GRPCWire.Kind, flags: UInt8 = 0, on stream: Int = 0, _ payload: [UInt8] = []) -> [UInt8]
    {
        var bytes = ByteBuffer()
        bytes.writeMultipleIntegers(UInt32(payload.count) << 8 | UInt32(kind.rawValue), flags, UInt32(stream))
        return Array(buffer: bytes) + payload
    }

    private func kafkaFrame(_ request: some KafkaRequest, version: Int16) throws -> [UInt8] {
        Array(buffer: try KafkaFrame.request(request, version: version, correlationID: 1, clientID: Self.key))
    }

    private static func serve(
        _ spoken: ClientProtocol, on channel: any Channel, _ store: OneValueStore, _ authenticator: Authenticator
    ) throws -> AcceptedConnection {
        let (gate, pipeline, metrics) = (authenticator.connections, channel.pipeline.syncOperations, RequestMetrics())
        let (layer, logger) = (RequestLayer { .success(store) }, Logger(label: "test"))
        let accepted = try gate.accept(channel, on: spoken == .resp ? .resp : spoken == .http ? .http : .grpc)
        switch spoken {
        case .resp:
            try pipeline.addHandler(
                RESPConnection(
                    requests: layer.requests(on: channel.eventLoop),
                    information: RESPInformation(node: FakeNode(), metrics: metrics, connectionsMax: 1),
                    scripts: ScriptEngine(), id: 1, operations: RESPOperations(metrics), authenticator: authenticator))
        case .http:
            let keys = DirectKeyRoutes(
                requests: layer.requests(on: channel.eventLoop), operations: KeyMetrics(metrics, of: .http),
                authenticator: authenticator, connection: accepted)
            try pipeline.addHandlers(
                RequestDecoder.handlers(for: accepted, gate: gate, keys: keys, etcd: nil, logger: logger))
            try pipeline.addHandler(RefusingRouter())
        case .grpc:
            let keys = KeyMethods(
                layer: layer, authenticator: authenticator, operations: KeyMetrics(metrics, of: .grpc), tracer: nil)
            try pipeline.addHandler(
                GRPCConnection(accepted, gate: gate, keys: keys, etcd: nil, produce: nil, on: channel.eventLoop) { _ in
                })
        case .kafka:
            try ConnectionMeter.install(on: channel, ConnectionMetrics())
            try kafkaServer(store, authenticator).serve(
                accepted, on: channel, executor: EventLoopExecutor(SocketLoopGroup.ofTests))
        }
        return accepted
    }

    /// It answers Produce with the store's value as the name of a topic.
    private static func kafkaServer(_ store: OneValueStore, _ authenticator: Authenticator) -> KafkaServer {
        let member = Member(name: "n1", incarnation: "a", address: "127.0.0.1:1")
        let node = ServiceGate(directory: PeerDirectory(member: member, expected: 1, formed: nil))
        let services = KafkaServices(
            nodeName: "n1", members: { [] }, cluster: node.describe,
            engine: node.handle { KafkaEngine(broker: $0.broker, groups: $0.consumerGroups) }, inbox: nil,
            settings: KafkaSettings(), metrics: RequestMetrics())
        let produce = KafkaAPI(pipelined: { (_, reply: KafkaReply<ProduceRequest>) in
            let loop = try #require(reply.connection.flow.channel).eventLoop
            store.confirm(.linearizable, reads: 1) { _ in
                var (response, topic) = (ProduceResponse(), ProduceResponse.Topic())
                topic.name = store.value
                response.topics = [topic]
                loop.execute { [response] in reply.send(response) }
            }
        })
        return KafkaServer(
            services: services, authenticator: authenticator, logger: Logger(label: "test"),
            apis: KafkaAPI.session + [produce])
    }
}

/// Every key has the same value. The test can make reads wait.
final class OneValueStore: PlainKeysOnly {
    let value: String
    private let held = Mutex<[@Sendable () -> Void]?>(nil)

    init(value: String) { self.value = value }

    func hold() { held.withLock { $0 = [] } }

    func release() { for work in held.withLock({ $0.take() }) ?? [] { work() } }

    func confirmAtOnce(_: ReadConsistency) -> Bool { held.withLock { $0 == nil } }

    func confirm(_: ReadConsistency, reads: Int, completion: @escaping @Sendable (Result<Void, RequestError>) -> Void) {
        let work: @Sendable () -> Void = { completion(.success(())) }
        if held.withLock({ $0?.append(work) == nil }) { work() }
    }

    func withValueInMemory(of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Void) -> Bool {
        Array(value.utf8).withUnsafeBytes { body($0) }
        return true
    }

    func propose(_ runs: [WriteRun], completion: @escaping @Sendable (Int, Result<RunAnswer, RequestError>) -> Void) {
        Issue.record("nobody writes")
    }

    func read(_: [[UInt8]], bytesMax: Int, completion: @escaping @Sendable ([Result<[UInt8]?, RequestError>]) -> Void) {
        Issue.record("all keys are in memory")
    }
}

/// Stands for the socket. While the client does not read, no write completes and the channel fills.
final class CaseSocket: ChannelOutboundHandler, Sendable {
    typealias OutboundIn = IOData

    private let state = Mutex<(text: String, isRead: Bool, open: [EventLoopPromise<Void>])>(("", true, []))

    var byteCount: Int { state.withLock { $0.text.utf8.count } }
    var markCount: Int { state.withLock { $0.text.ranges(of: CaseClient.mark).count } }

    func forget() { state.withLock { $0.text = "" } }

    func stopReading() { state.withLock { $0.isRead = false } }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .byteBuffer(let bytes) = unwrapOutboundIn(data) else { return }
        state.withLock { state in
            state.text += String(decoding: bytes.readableBytesView.map { $0 & 0x7F | 0x20 }, as: UTF8.self)
            if let promise { state.open.append(promise) }
        }
    }

    func flush(context: ChannelHandlerContext) {
        for promise in state.withLock({ $0.isRead ? exchange(&$0.open, with: []) : [] }) { promise.succeed() }
        guard context.channel.isWritable, byteCount > 64 * 1024, !state.withLock({ $0.isRead }) else { return }
        (context.channel as? NIOAsyncTestingChannel)?.isWritable = false
        context.fireChannelWritabilityChanged()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if mode == .all { context.close(promise: promise) } else { promise?.succeed() }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        for promise in state.withLock({ exchange(&$0.open, with: []) }) { promise.fail(ChannelError.ioOnClosedChannel) }
    }
}

/// Stands for Hummingbird's task, which gets the requests whose caller is not known.
private final class RefusingRouter: ChannelInboundHandler {
    typealias InboundIn = HTTPRequestPart
    typealias OutboundOut = HTTPResponsePart

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .end = unwrapInboundIn(data) else { return }
        context.write(wrapOutboundOut(.head(HTTPResponse(status: .unauthorized))), promise: nil)
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed = event { context.close(mode: .output, promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
